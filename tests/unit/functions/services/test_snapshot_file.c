/* test_snapshot_file.c: when the snapshot is written, with a held clock and a disk that fails or is slow (S-035). */
#define _GNU_SOURCE /* nftw */
#include "faulty_disk.h"

#include "base/conditions.h"
#include "base/file.h"
#include "base/log.h"
#include "codec/term/term.h"
#include "functions/services/snapshot_file.h"

enum { RECORDS = 3, SECOND_US = 1000000, RETRY_US = 5 * SECOND_US, DAMAGED = -1, NO_RECORDS = -2 };

static uv_loop_t loop;
static struct timers timers;
static struct offer_store store;
static struct config_receiver *receiver;
static struct snapshot *snapshot;
static char path[128];
static int64_t version; /* what each record holds */
static bool is_writer;
static atomic_bool was_damaged;

static bool save(void *ctx, size_t *pos, struct buf *body)
{
    struct buf term = {0};
    (void)ctx;
    if (*pos == RECORDS)
        return false;
    ++*pos;
    term_put_int(&term, version);
    snapshot_put(body, SLICE_LIT(SNAPSHOT_FLEET_PREFIX "a fleet with a long name"), buf_slice(&term));
    buf_fini(&term);
    return true;
}

struct found {
    unsigned count;
    int64_t version;
};

static void note(void *ctx, struct slice nodes, struct slice term)
{
    struct found *f = ctx;
    int64_t own = (uint8_t)term.ptr[1];
    (void)nodes;
    f->version = f->count++ == 0 || f->version == own ? own : DAMAGED;
}

/* Returns the version that all records of the file have. */
static int64_t stored(void)
{
    struct buf file = {0};
    struct found f = {0};
    struct err e;
    bool is_sound =
        file_read_disk(path, 4096, &file, NULL, &e) == BG_OK && snapshot_read(buf_slice(&file), note, &f, &e) == BG_OK;
    buf_fini(&file);
    if (is_sound && f.count == 0)
        return NO_RECORDS;
    return is_sound && f.count == RECORDS ? f.version : DAMAGED;
}

static void look_at_file(void)
{
    was_damaged = was_damaged || stored() < 0;
}

static bool writes(void *ctx)
{
    (void)ctx;
    return is_writer;
}

static void change(void)
{
    version++;
    snapshot_file_changed(snapshot);
}

/* Moves the clock, and lets the gathering end. */
static void pass(uint64_t us)
{
    for (uint64_t step_us = us; timers_run(&timers, timers.now_us + step_us, 0) > 0;)
        step_us = 1;
}

static void await_write(void)
{
    uv_run(&loop, UV_RUN_DEFAULT);
}

static void write_after(uint64_t us)
{
    pass(us);
    await_write();
}

static void begin_slow_write(void)
{
    disk.is_stalled = true;
    change();
    pass(SECOND_US);
    while (!disk.is_waiting)
        usleep(1000);
}

static void stop(void)
{
    snapshot_file_close(snapshot);
    snapshot = NULL;
    disk.is_stalled = false;
    await_write();
}

static bool health_complains(void)
{
    size_t pos = 0;
    return condition_next(CONDITION_SNAPSHOT, &pos) != NULL;
}

static void start(void)
{
    const struct snapshot_file_options o = {
        .path = path, .loop = &loop, .timers = &timers, .receiver = receiver, .is_writer = writes, .fleet.save = save};
    is_writer = true;
    snapshot = snapshot_file_open(&o);
}

/* The file begins with version 1, and must be whole at each later step of the disk. */
static int setup(void **state)
{
    (void)state;
    log_set_level(LOG_ERROR);
    disk_begin();
    (void)snprintf(path, sizeof(path), "%s/pushes", disk.folder);
    assert_int_equal(uv_loop_init(&loop), 0);
    timers_init(&timers, SECOND_US);
    store = (struct offer_store){.timers = &timers};
    receiver = config_receiver_new(&(struct config_receiver_options){.self = SLICE_LIT("gateway@h"), .store = &store});
    version = 0;
    was_damaged = false;
    start();
    change();
    write_after(SECOND_US);
    disk.before_step = look_at_file;
    return stored() == 1 ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    stop();
    config_receiver_free(receiver);
    offer_store_fini(&store);
    timers_fini(&timers);
    disk_end();
    return uv_loop_close(&loop) != 0 || was_damaged ? -1 : 0;
}

static void a_change_is_written_a_second_later_although_more_come(void **state)
{
    (void)state;
    change();
    write_after(SECOND_US - 1);
    change();
    assert_int_equal(stored(), 1);
    write_after(1);
    assert_int_equal(stored(), 3);
    assert_disk_is_synced();
}

static void each_failure_keeps_a_whole_file_and_is_repeated(void **state)
{
    char temporary[sizeof(path) + 4];
    unsigned step = 1;
    (void)state;
    (void)snprintf(temporary, sizeof(temporary), "%s.tmp", path);
    for (;; step++) {
        disk_fail_at(step);
        change();
        write_after(SECOND_US);
        if (!disk.has_failed)
            break;
        assert_in_range(stored(), version - 1, version);
        assert_true(health_complains());
        assert_int_not_equal(access(temporary, F_OK), 0);
        write_after(RETRY_US - 1);
        assert_true(health_complains());
        write_after(1);
        assert_int_equal(stored(), version);
        assert_false(health_complains());
        assert_disk_is_synced();
    }
    assert_true(step > 7);
}

static void a_change_while_records_are_gathered_mixes_no_versions(void **state)
{
    (void)state;
    for (unsigned turns = 1; turns <= RECORDS; turns++) {
        change();
        for (unsigned i = 0; i < turns; i++)
            timers_run(&timers, timers.now_us + SECOND_US, 0);
        change();
        write_after(1);
        assert_int_equal(stored(), version);
    }
}

static void a_change_during_a_slow_write_is_written_after_it(void **state)
{
    (void)state;
    begin_slow_write();
    change();
    pass(RETRY_US);
    disk.is_stalled = false;
    await_write();
    assert_int_equal(stored(), 2);
    write_after(SECOND_US);
    assert_int_equal(stored(), 3);
}

static void begin_gathering(void)
{
    change();
    timers_run(&timers, timers.now_us + SECOND_US, 0);
}

static void change_during_slow_write(void)
{
    begin_slow_write();
    change();
}

static void fail_a_write(void)
{
    disk_fail_at(1);
    change();
    write_after(SECOND_US);
}

static void begin_slow_write_that_fails(void)
{
    begin_slow_write();
    disk_fail_at(1);
}

static void (*const before_stop[])(void) = {
    change, begin_gathering, begin_slow_write, change_during_slow_write, fail_a_write, begin_slow_write_that_fails};

static void a_stop_at_any_moment_writes_the_last_change(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(before_stop); i++) {
        before_stop[i]();
        stop();
        assert_int_equal(stored(), version);
        assert_disk_is_synced();
        start();
    }
}

/* Its successor in an upgrade has taken over the file. */
static void a_worker_that_is_no_longer_the_writer_leaves_the_file_alone(void **state)
{
    void (*const before[])(void) = {change, begin_gathering, fail_a_write};
    (void)state;
    for (size_t i = 0; i < 2 * ARRAY_SIZE(before); i++) {
        before[i / 2]();
        is_writer = false;
        write_after(i % 2 * RETRY_US);
        stop();
        assert_int_equal(stored(), 1);
        start();
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_change_is_written_a_second_later_although_more_come),
        TEST(each_failure_keeps_a_whole_file_and_is_repeated),
        TEST(a_change_while_records_are_gathered_mixes_no_versions),
        TEST(a_change_during_a_slow_write_is_written_after_it),
        TEST(a_stop_at_any_moment_writes_the_last_change),
        TEST(a_worker_that_is_no_longer_the_writer_leaves_the_file_alone),
    };
    return cmocka_run_group_tests_name("snapshot_file", tests, NULL, NULL);
}
