/* test_rate_rows.c: calls that one member has counted count on another, whose clock is elsewhere (W-2605). */
#include "shared_rig.h"
#include "thresholds.h"

#include "functions/rules/rate_limiter.h"
#include "functions/rules/rate_rows.h"

enum { MAX = 300, WINDOW_MS = 1000, BYTES = 4 * RATE_BYTES_MIN, ROW_BYTES = 20 };
static const uint64_t start_ms[] = {5000, 900000000};

static struct shared_table *tables[2];
static struct rate_limiter *members[2];
static struct rate_batch batch;
static struct buf rows;
static uint64_t now_us; /* of member 0 */

static uint64_t time_of(int member, uint64_t ms)
{
    return (start_ms[member] + ms) * 1000;
}

static void watch(void *ctx, uint64_t key, uint32_t window_ms)
{
    rate_batch_add(ctx, key, window_ms, now_us);
}

static int begin(void **state)
{
    const struct rate_limit limit = {RATE_GLOBAL, {.kind = RATE_KEY_USER_ID}, MAX, WINDOW_MS, false};
    assert_int_equal(shared_setup(state), BG_OK);
    for (int i = 0; i < 2; i++) {
        tables[i] = shared_table_open(&memory, i ? SHARED_CLIENTS : SHARED_RATE_LIMITS, BYTES, NULL);
        members[i] = rate_limiter_new(&(struct rate_limiter_options){&metrics, BYTES, true});
        rate_limiter_share(members[i], tables[i]);
        assert_int_equal(rate_limiter_set_global(members[i], &limit, 1, NULL), BG_OK);
    }
    batch.count = 0;
    rate_limiter_watch(members[0], watch, &batch);
    return 0;
}

static int end(void **state)
{
    for (int i = 0; i < 2; i++) {
        rate_limiter_free(members[i]);
        shared_table_close(tables[i]);
    }
    buf_fini(&rows);
    return shared_teardown(state);
}

/* Returns how many of the calls pass. */
static unsigned call(int member, const char *user, uint64_t ms, unsigned calls)
{
    const struct rate_subject subject = {.user_id = slice_str(user)};
    struct rate_result result;
    unsigned passed = 0;
    now_us = time_of(0, ms);
    while (calls-- > 0)
        passed += rate_limiter_check(members[member], time_of(member, ms), &subject, &result) == RATE_ALLOWED;
    return passed;
}

static void calls_count_elsewhere_until_their_own_window_is_over(void **state)
{
    (void)state;
    assert_int_equal(call(0, "ann", 0, MAX + 50), MAX);
    assert_int_equal(call(0, "bob", 0, 100), 100);
    assert_int_equal(batch.count, 2);
    rate_batch_put(&batch, time_of(0, 25), &rows);
    assert_true(rate_rows_take(tables[1], buf_slice(&rows), false, true, time_of(1, 25)));
    assert_int_equal(call(1, "bob", 30, MAX), MAX - 100);
    assert_int_equal(call(1, "eve", 30, MAX), MAX);
    assert_int_equal(call(1, "ann", WINDOW_MS - 1, 1), 0);
    assert_int_equal(call(1, "ann", WINDOW_MS, MAX), MAX);
}

static void a_copy_that_comes_twice_counts_once_and_frees_no_call_early(void **state)
{
    (void)state;
    assert_int_equal(call(0, "ann", 0, 100) + call(0, "ann", 400, 100), 200);
    assert_int_equal(rate_rows_page(tables[0], 0, time_of(0, 500), &rows), 0);
    for (int i = 0; i < 2; i++)
        assert_true(rate_rows_take(tables[1], buf_slice(&rows), true, true, time_of(1, 500)));
    assert_int_equal(call(1, "ann", WINDOW_MS - 1, MAX), 100);
    assert_int_equal(call(1, "ann", WINDOW_MS, MAX), 100);
    assert_int_equal(call(1, "ann", WINDOW_MS + 400, MAX), 100);
}

/* Returns how many steps a walk through the table takes. */
static size_t steps_of(const struct shared_table *t)
{
    size_t steps = 0;
    for (uint32_t cursor = 0; steps == 0 || cursor; steps++)
        (void)shared_table_walk(t, &cursor);
    return steps;
}

static void user_calls(size_t user, size_t calls)
{
    char name[24];
    snprintf(name, sizeof(name), "u%zu", user);
    assert_int_equal(call(0, name, 0, (unsigned)calls), calls);
    batch.count = 0;
}

/* A row ends with its number of calls. */
static uint64_t calls_in_rows(void)
{
    uint64_t calls = 0;
    for (size_t end = ROW_BYTES; end <= rows.len; end += ROW_BYTES)
        calls += get_be32(rows.data + end - 4);
    return calls;
}

/* Copies member 0's table into an empty one, checks that the two are equal, and returns the number of pages. */
static size_t copy_in_pages(void)
{
    struct shared_record *r;
    size_t pages = 0;
    uint64_t sent = 0, counted = 0;
    uint32_t cursor = 0;
    do
        if ((r = shared_table_walk(tables[1], &cursor)) != NULL)
            shared_table_remove(tables[1], r);
    while (cursor);
    do {
        buf_reset(&rows);
        cursor = rate_rows_page(tables[0], cursor, time_of(0, 1), &rows);
        assert_true(rate_rows_take(tables[1], buf_slice(&rows), true, false, time_of(1, 1)));
        sent += calls_in_rows();
        assert_true(++pages < 10);
    } while (cursor);
    do
        if ((r = shared_table_walk(tables[0], &cursor)) != NULL) {
            const struct shared_record *copy = shared_table_find(tables[1], r->key);
            assert_true(copy && copy->length == r->length);
            counted += r->length;
        }
    while (cursor);
    assert_int_equal(sent, counted);
    return pages;
}

static void a_copy_has_each_user_once_in_one_page_and_in_several(void **state)
{
    const size_t page = threshold("c_src/functions/rules/rate_rows.c", "PAGE_STEPS");
    (void)state;
    user_calls(0, 1);
    const size_t of_one = steps_of(tables[0]) - 1;
    for (size_t steps = 1 + of_one; steps < page + 3 * of_one; steps += of_one) {
        if (steps + 2 * of_one > page) {
            assert_int_equal(steps_of(tables[0]), steps);
            assert_int_equal(copy_in_pages(), steps <= page ? 1 : 2);
        }
        user_calls(steps, 1);
    }
}

static void a_page_ends_with_the_user_whose_calls_fill_it(void **state)
{
    const size_t page = threshold("c_src/functions/rules/rate_rows.c", "PAGE_CALLS");
    const size_t fitting = (page + MAX - 1) / MAX, users = fitting + 2;
    (void)state;
    for (size_t user = 0; user < users; user++) /* So all records lie within the steps of one page. */
        user_calls(user, 1);
    for (size_t user = 0; user < users; user++)
        user_calls(user, MAX - 1);
    assert_int_not_equal(rate_rows_page(tables[0], 0, time_of(0, 1), &rows), 0);
    assert_int_equal(calls_in_rows(), fitting * MAX);
    assert_true(copy_in_pages() > 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(calls_count_elsewhere_until_their_own_window_is_over, begin, end),
        cmocka_unit_test_setup_teardown(a_copy_that_comes_twice_counts_once_and_frees_no_call_early, begin, end),
        cmocka_unit_test_setup_teardown(a_copy_has_each_user_once_in_one_page_and_in_several, begin, end),
        cmocka_unit_test_setup_teardown(a_page_ends_with_the_user_whose_calls_fill_it, begin, end),
    };
    return cmocka_run_group_tests_name("rate_rows", tests, NULL, NULL);
}
