/* test_acme_store.c: the ACME folder on a disk on which each step fails once. */
#define _GNU_SOURCE /* nftw */
#include "faulty_disk.h"

#include "acme/acme_store.h"
#include "base/file.h"

static struct acme_store store;
static struct acme_state old, renewed, found;
static bool was_damaged;

static bool file_holds(const char *name, struct slice content)
{
    char path[256];
    struct buf text = {0};
    (void)snprintf(path, sizeof(path), "%s/%s", disk.folder, name);
    bool is_same = file_read_disk(path, 65536, &text, NULL, NULL) == BG_OK && slice_eq(buf_slice(&text), content);
    buf_fini(&text);
    return is_same;
}

static bool serves(const struct acme_state *s)
{
    struct buf pair = {0};
    buf_printf(&pair, "%s%s", s->certificate.chain, s->certificate.key);
    bool is_served = file_holds(ACME_CERTIFICATE_FILE, buf_slice(&pair));
    buf_fini(&pair);
    return is_served;
}

static bool has_committed(const struct acme_state *s)
{
    struct buf text = {0};
    acme_state_encode(s, &text);
    bool is_committed = file_holds("state.json", buf_slice(&text));
    buf_fini(&text);
    return is_committed;
}

/* A certificate that is served before its commit would be lost by a restart. */
static void look_at_files(void)
{
    bool is_sound = has_committed(&renewed) ? serves(&old) || serves(&renewed) : has_committed(&old) && serves(&old);
    was_damaged = was_damaged || !is_sound;
}

static void assert_all_is_stored(const struct acme_state *s)
{
    char challenge[128];
    (void)snprintf(challenge, sizeof(challenge), ".well-known/acme-challenge/%.64s", s->order.token);
    assert_true(has_committed(s) && serves(s));
    assert_true(file_holds(challenge, slice_str(s->order.proof)));
    assert_false(disk.has_renamed_unsynced);
}

static void read_states(void)
{
    struct buf sample = {0};
    assert_int_equal(file_read_disk("tests/data/fuzz/acme/state-1.json", 65536, &sample, NULL, NULL), BG_OK);
    assert_int_equal(acme_state_decode(buf_slice(&sample), &old, NULL), BG_OK);
    buf_fini(&sample);
    renewed = old;
    renewed.certificate.chain[0] = renewed.certificate.key[0] = renewed.order.token[0] = renewed.order.proof[0] = 'N';
    renewed.names[renewed.names_count++] = (struct acme_name){.host = "example.test", .failed_at = {1}};
}

/* Returns whether the save has had so many steps. */
static bool fail_a_save(unsigned step)
{
    struct err e = {.text = ""};
    read_states();
    disk_begin();
    assert_int_equal(acme_store_open(&store, disk.folder, NULL), BG_OK);
    assert_int_equal(acme_store_acquire(&store, &found, NULL), BG_OK);
    assert_int_equal(acme_store_save(&store, &old, NULL), BG_OK);
    disk.before_step = look_at_files;
    disk_fail_at(step);
    int rc = acme_store_save(&store, &renewed, &e);
    assert_int_equal(rc, disk.has_failed ? BG_ESYS : BG_OK);
    if (disk.has_failed)
        assert_non_null(strstr(e.text, "cannot be written: No space left"));
    else
        assert_disk_is_synced();
    return disk.has_failed;
}

static void end(void)
{
    look_at_files();
    assert_false(was_damaged);
    acme_store_close(&store);
    disk_end();
}

static void a_save_that_has_failed_is_completed_by_the_next(void **state)
{
    unsigned step = 1;
    (void)state;
    for (; fail_a_save(step); step++) {
        assert_int_equal(acme_store_save(&store, &renewed, NULL), BG_OK);
        assert_all_is_stored(&renewed);
        end();
    }
    assert_all_is_stored(&renewed);
    end();
    assert_true(step > 5 * 6); /* five files */
}

static void a_restart_after_a_failed_save_finds_one_whole_state(void **state)
{
    (void)state;
    for (unsigned step = 1; fail_a_save(step); step++) {
        const struct acme_state *committed = has_committed(&renewed) ? &renewed : &old;
        disk_fail_at(1); /* A repair that fails must say so too. */
        int rc = acme_store_acquire(&store, &found, NULL);
        assert_int_equal(rc, disk.has_failed ? BG_ESYS : BG_OK);
        assert_int_equal(acme_store_acquire(&store, &found, NULL), BG_OK);
        assert_string_equal(found.account_key, old.account_key);
        assert_string_equal(found.certificate.key, committed->certificate.key);
        assert_true(committed == &old || found.names_count == renewed.names_count);
        assert_all_is_stored(committed);
        end();
    }
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_save_that_has_failed_is_completed_by_the_next),
                                       cmocka_unit_test(a_restart_after_a_failed_save_finds_one_whole_state)};
    return cmocka_run_group_tests_name("acme_store", tests, NULL, NULL);
}
