/* test_deferred_changes.c: a change that finds its shared table locked is made later, and not dropped (W-7502). */
#include "shared_rig.h"

#include "base/shared_journal.h"
#include "c_src/api/idempotency.h"
#include "c_src/hosted/replies_due.h"
#include "functions/routes/node_reports.h"
#include "functions/rules/rate_limiter.h"
#include "functions/rules/rate_rows.h"

enum { TABLE_BYTES = 16 << 20, NOW_US = 5000000, TTL_US = 1000000, LARGE_BYTES = 1500000 };

static struct shared_table *holder; /* another worker's view of the table */
static struct buf out;

static struct shared_table *open_table(enum shared_region region)
{
    struct shared_table *t = shared_table_open(&memory, region, TABLE_BYTES, NULL);
    assert_non_null(t);
    return t;
}

static void stall(enum shared_region region)
{
    holder = open_table(region);
    assert_true(shared_table_lock(holder));
}

static void go_on(void)
{
    shared_table_unlock(holder);
    shared_table_close(holder);
    shared_tables_retry();
}

static int teardown(void **state)
{
    buf_fini(&out);
    return shared_teardown(state);
}

/* ---- the table ---- */

static void note_change(struct shared_table *t, const void *letter, struct slice bytes)
{
    (void)t, (void)bytes;
    buf_add(&out, letter, 1);
}

static void changes_keep_their_order_and_are_bounded_in_bytes_and_in_each_turn(void **state)
{
    static char large[20 << 20];
    struct shared_table *t = open_table(SHARED_CLIENTS);
    (void)state;
    stall(SHARED_CLIENTS);
    for (const char *letter = "abcd"; *letter; letter++)
        shared_table_change(t, note_change, slice_make(letter, 1), slice_make(large, sizeof(large)));
    assert_int_equal(out.len, 0);
    go_on();
    assert_slice_is(buf_slice(&out), "a");
    shared_table_change(t, note_change, SLICE_LIT("e"), SLICE_NONE);
    for (int turn = 0; turn < 2; turn++)
        shared_tables_retry();
    assert_slice_is(buf_slice(&out), "abce");
    assert_false(shared_table_is_stalled(t));
    stall(SHARED_CLIENTS);
    shared_table_change(t, note_change, SLICE_LIT("f"), SLICE_NONE);
    shared_table_close(t);
    go_on();
    assert_slice_is(buf_slice(&out), "abce");
}

/* ---- idempotency keys ---- */

static struct idempotency_key key = {.owner = 1, .name = 2, .request = 3};
static uint8_t code;

static enum idempotency_state ask(const struct idempotency *keys)
{
    buf_reset(&out);
    return idempotency_begin(keys, &key, NOW_US, &code, &out);
}

static void a_key_is_freed_late(void **state)
{
    const struct idempotency keys = {.table = open_table(SHARED_IDEMPOTENCY), .ttl_us = TTL_US};
    (void)state;
    assert_int_equal(ask(&keys), IDEMPOTENCY_NEW);
    stall(SHARED_IDEMPOTENCY);
    idempotency_forget(&keys, &key);
    assert_int_equal(ask(&keys), IDEMPOTENCY_LOCKED);
    go_on();
    assert_int_equal(ask(&keys), IDEMPOTENCY_NEW);
    shared_table_close(keys.table);
}

static void a_large_answer_is_written_and_read_on_after_a_stall(void **state)
{
    static char text[LARGE_BYTES];
    const struct slice answer = slice_make(text, sizeof(text));
    const struct idempotency keys = {.table = open_table(SHARED_IDEMPOTENCY), .ttl_us = TTL_US};
    (void)state;
    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = (char)(i % 101);
    assert_int_equal(ask(&keys), IDEMPOTENCY_NEW);
    assert_int_equal(idempotency_finish(&keys, &key, NOW_US, 0, answer), IDEMPOTENCY_MORE);
    stall(SHARED_IDEMPOTENCY);
    assert_int_equal(idempotency_finish(&keys, &key, NOW_US, 0, answer), IDEMPOTENCY_LOCKED);
    go_on();
    assert_int_equal(idempotency_finish(&keys, &key, NOW_US, 0, answer), IDEMPOTENCY_ANSWERED);
    assert_int_equal(ask(&keys), IDEMPOTENCY_MORE);
    stall(SHARED_IDEMPOTENCY);
    assert_int_equal(idempotency_read_on(&keys, &key, &code, &out), IDEMPOTENCY_LOCKED);
    go_on();
    assert_int_equal(idempotency_read_on(&keys, &key, &code, &out), IDEMPOTENCY_ANSWERED);
    assert_true(slice_eq(buf_slice(&out), answer));
    shared_table_close(keys.table);
}

static void a_fleets_keys_are_entered_late_and_no_page_is_cut_short(void **state)
{
    const struct idempotency keys = {.table = open_table(SHARED_IDEMPOTENCY), .ttl_us = TTL_US};
    const struct idempotency peer = {.table = open_table(SHARED_CLIENTS), .ttl_us = TTL_US};
    (void)state;
    assert_int_equal(ask(&peer), IDEMPOTENCY_NEW);
    assert_int_equal(idempotency_finish(&peer, &key, NOW_US, 0, SLICE_LIT("paid")), IDEMPOTENCY_ANSWERED);
    assert_int_equal(idempotency_page(&peer, 0, NOW_US, &out), 0);
    stall(SHARED_IDEMPOTENCY);
    assert_true(idempotency_take(&keys, buf_slice(&out), NOW_US));
    buf_fini(&out);
    (void)idempotency_page(&keys, 0, NOW_US, &out);
    assert_false(buf_ok(&out));
    go_on();
    assert_int_equal(ask(&keys), IDEMPOTENCY_ANSWERED);
    assert_slice_is(buf_slice(&out), "paid");
    shared_table_close(keys.table);
    shared_table_close(peer.table);
}

/* ---- the other tables ---- */

static bool has_counted_calls(struct shared_table *t)
{
    struct buf rows = {0};
    (void)rate_rows_page(t, 0, NOW_US, &rows);
    bool has_rows = rows.len > 0;
    buf_fini(&rows);
    return has_rows;
}

static void rate_limits_take_a_fleets_calls_and_are_cleared_late(void **state)
{
    static struct rate_batch calls;
    struct shared_table *t = open_table(SHARED_RATE_LIMITS);
    struct rate_limiter *limiter = rate_limiter_new(&(struct rate_limiter_options){&metrics, RATE_BYTES_MIN, true});
    (void)state;
    rate_limiter_share(limiter, t);
    rate_batch_add(&calls, 7, 1000, NOW_US);
    rate_batch_put(&calls, NOW_US, &out);
    stall(SHARED_RATE_LIMITS);
    assert_true(rate_rows_take(t, buf_slice(&out), false, false, NOW_US));
    (void)rate_rows_page(t, 0, NOW_US, &out);
    assert_false(buf_ok(&out));
    go_on();
    assert_true(has_counted_calls(t));
    stall(SHARED_RATE_LIMITS);
    rate_limiter_clear(limiter);
    go_on();
    assert_false(has_counted_calls(t));
    rate_limiter_free(limiter);
    shared_table_close(t);
}

static void the_journal_is_kept_late(void **state)
{
    struct shared_journal *j = shared_journal_open(&memory, TABLE_BYTES, NULL);
    uint64_t refused = shared_journal_add(j, SLICE_LIT("refused "), true);
    uint64_t older = shared_journal_add(j, SLICE_LIT("older "), true);
    uint64_t newer = shared_journal_add(j, SLICE_LIT("newer "), true);
    uint64_t sum = 0;
    (void)state;
    stall(SHARED_JOURNAL);
    shared_journal_remove(j, refused);
    shared_journal_file(j, 1, older, 1);
    shared_journal_file(j, 1, newer, 1);
    shared_journal_add_to_sum(j, newer, 5);
    shared_journal_pass(j, SLICE_LIT("passing"));
    assert_false(shared_journal_sum(j, newer, &sum));
    go_on();
    for (uint64_t number = 1; shared_journal_read(j, &number, shared_journal_last(j), &out) == BG_OK;)
        number++;
    assert_slice_is(buf_slice(&out), "newer passing");
    assert_true(shared_journal_sum(j, newer, &sum));
    assert_int_equal(sum, 5);
    shared_journal_close(j);
}

static void note_report(void *unused, const struct node_report *report)
{
    (void)unused;
    buf_add_slice(&out, report->node);
}

static void a_sibling_hears_of_a_node_late(void **state)
{
    struct shared_memory siblings_memory;
    struct node_reports own, sibling;
    (void)state;
    assert_int_equal(shared_memory_open(&siblings_memory, memory.fd, &metrics, NULL), BG_OK);
    assert_int_equal(node_reports_open(&own, &memory, SHARED_NODE_REPORTS, NULL), BG_OK);
    assert_int_equal(node_reports_open(&sibling, &siblings_memory, SHARED_NODE_REPORTS, NULL), BG_OK);
    stall(SHARED_NODE_REPORTS);
    node_reports_publish(&own, &(struct node_report){.node = SLICE_LIT("a@h"), .at_us = NOW_US});
    go_on();
    node_reports_read(&sibling, NOW_US, note_report, NULL);
    assert_slice_is(buf_slice(&out), "a@h");
    node_reports_close(&own);
    node_reports_close(&sibling);
}

static void a_reply_stays_due_during_a_stall(void **state)
{
    struct replies_due due;
    (void)state;
    assert_int_equal(replies_due_init(&due, &memory, &metrics, NULL), BG_OK);
    stall(SHARED_REPLIES_DUE);
    replies_due_add(&due, 1, SLICE_LIT("a push"), NOW_US);
    assert_true(replies_are_due(&due, 1, NOW_US));
    go_on();
    assert_true(replies_are_due(&due, 1, NOW_US));
    stall(SHARED_REPLIES_DUE);
    replies_due_subtract(&due, 1, SLICE_LIT("phx_reply"));
    go_on();
    assert_false(replies_are_due(&due, 1, NOW_US));
    replies_due_fini(&due);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, shared_setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_keep_their_order_and_are_bounded_in_bytes_and_in_each_turn),
        TEST(a_key_is_freed_late),
        TEST(a_large_answer_is_written_and_read_on_after_a_stall),
        TEST(a_fleets_keys_are_entered_late_and_no_page_is_cut_short),
        TEST(rate_limits_take_a_fleets_calls_and_are_cleared_late),
        TEST(the_journal_is_kept_late),
        TEST(a_sibling_hears_of_a_node_late),
        TEST(a_reply_stays_due_during_a_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
