/* test_rate_shared.c: limiters that share a table answer as one limiter does (W-052). */
#include "shared_rig.h"

#include <stdio.h>

#include "base/shared_table.h"
#include "functions/rules/rate_limiter.h"

enum { WORKERS = 3 };

static struct shared_table *table;
static struct rate_limiter *workers[WORKERS];
static struct rate_limiter *single;
static const struct rate_key by_user = {RATE_KEY_USER_ID, {NULL, 0}};

static struct rate_limiter *limiter_new(bool fail_open, const struct rate_limit *limits, size_t count)
{
    const struct rate_limiter_options o = {&metrics, RATE_BYTES_MIN, fail_open};
    struct rate_limiter *rl = rate_limiter_new(&o);
    assert_non_null(rl);
    assert_int_equal(rate_limiter_set_global(rl, limits, count, NULL), BG_OK);
    return rl;
}

static void start(bool fail_open, const struct rate_limit *limits, size_t count)
{
    table = shared_table_open(&memory, SHARED_RATE_LIMITS, 65536, NULL);
    assert_non_null(table);
    single = limiter_new(fail_open, limits, count);
    for (size_t i = 0; i < WORKERS; i++) {
        workers[i] = limiter_new(fail_open, limits, count);
        rate_limiter_share(workers[i], table);
    }
}

static int teardown(void **state)
{
    for (size_t i = 0; i < WORKERS; i++)
        rate_limiter_free(workers[i]);
    rate_limiter_free(single);
    shared_table_close(table);
    return shared_teardown(state);
}

static struct rate_result result;

static enum rate_verdict call(struct rate_limiter *rl, uint64_t now_ms, unsigned user)
{
    char id[16];
    const struct rate_subject s = {.function = {SLICE_LIT("s"), SLICE_LIT("f")},
                                   .user_id = slice_make(id, (size_t)snprintf(id, sizeof(id), "%u", user)),
                                   .ip_address = SLICE_LIT("192.0.2.1")};
    return rate_limiter_check(rl, now_ms * 1000, &s, &result);
}

static void three_workers_allow_what_one_limiter_allows(void **state)
{
    (void)state;
    const struct rate_limit limits[] = {{RATE_GLOBAL, by_user, 4, 100, true},
                                        {RATE_GLOBAL, by_user, 9, 100, false},
                                        {RATE_GLOBAL, {RATE_KEY_IP_ADDRESS, SLICE_NONE}, 60, 250, false}};
    uint64_t seed = 7;
    uint64_t now_ms = 1000;
    unsigned refused = 0;
    start(true, limits, ARRAY_SIZE(limits));
    for (int i = 0; i < 20000; i++) {
        seed = seed * 6364136223846793005U + 1442695040888963407U;
        now_ms += (seed >> 20) % 500 ? (seed >> 30) % 7 : 300;
        enum rate_verdict expected = call(single, now_ms, (unsigned)(seed >> 40) % 3);
        uint32_t dry = result.dry_count;
        assert_int_equal(call(workers[(seed >> 50) % WORKERS], now_ms, (unsigned)(seed >> 40) % 3), expected);
        assert_true(expected != RATE_ALLOWED || result.dry_count == dry);
        refused += expected == RATE_LIMITED;
    }
    assert_in_range(refused, 2000, 18000);
}

static void status_reset_and_clear_are_of_all_workers(void **state)
{
    (void)state;
    const struct rate_limit limit = {RATE_GLOBAL, by_user, 2, 1000, false};
    struct rate_status status;
    size_t pos = 0;
    start(true, &limit, 1);
    assert_int_equal(call(workers[0], 1000, 1), RATE_ALLOWED);
    assert_int_equal(call(workers[1], 1200, 1), RATE_ALLOWED);
    assert_int_equal(call(workers[2], 1300, 1), RATE_LIMITED);
    assert_int_equal(result.refused.retry_after_ms, 700);
    assert_true(rate_limiter_next_status(workers[2], 1300000, RATE_GLOBAL, by_user, SLICE_LIT("1"), &pos, &status));
    assert_int_equal(status.current_requests, 2);
    rate_limiter_reset(workers[0], RATE_GLOBAL, by_user, SLICE_LIT("1"));
    assert_int_equal(call(workers[2], 1300, 1), RATE_ALLOWED);
    assert_int_equal(call(workers[2], 1300, 1), RATE_ALLOWED);
    assert_int_equal(call(workers[0], 1300, 1), RATE_LIMITED);
    rate_limiter_clear(workers[1]);
    assert_int_equal(call(workers[0], 1300, 1), RATE_ALLOWED);
}

static void a_full_table_refuses_new_values_without_fail_open(void **state)
{
    (void)state;
    const struct rate_limit limit = {RATE_GLOBAL, by_user, 2, 1000, false};
    unsigned user = 0;
    start(false, &limit, 1);
    while (call(workers[0], 1000, user) == RATE_ALLOWED)
        user++;
    assert_in_range(user, 400, 512);
    assert_int_equal(call(workers[1], 1000, user), RATE_UNAVAILABLE);
    assert_int_equal(call(workers[1], 1000, 0), RATE_ALLOWED);
    assert_int_equal(call(workers[1], 2000, user), RATE_ALLOWED);
}

static void hold_the_lock(void)
{
    assert_always(shared_table_lock(table));
}

static void with_fail_open_a_worker_keeps_the_limit_by_itself(void **state)
{
    (void)state;
    const struct rate_limit limit = {RATE_GLOBAL, by_user, 1, 1000, false};
    start(true, &limit, 1);
    for (unsigned user = 0; user < 2000; user++)
        assert_int_equal(call(workers[0], 1000, user), RATE_ALLOWED);
    assert_in_range(metrics.value[METRIC_RATE_LIMIT_EVICTED], 1400, 1600);
    pid_t pid = other_worker(hold_the_lock, NULL);
    assert_int_equal(call(workers[1], 1000, 1), RATE_ALLOWED);
    assert_int_equal(call(workers[1], 1000, 1), RATE_LIMITED);
    kill_worker(pid);
}

/* F-7410 */
static void background_requests_leave_a_quarter_of_a_limit(void **state)
{
    (void)state;
    const struct rate_subject marked = {.user_id = SLICE_LIT("1"), .is_background = true};
    start(true, &(struct rate_limit){RATE_GLOBAL, by_user, 8, 1000, false}, 1);
    for (int is_shared = 0; is_shared <= 1; is_shared++) {
        for (uint64_t n = 0; n < 9; n++) {
            struct rate_limiter *rl = is_shared ? workers[n % WORKERS] : single;
            const uint64_t now_ms = 1000 + 10 * n;
            assert_int_equal(rate_limiter_would_refuse(rl, now_ms * 1000, &marked), n >= 6);
            assert_int_equal(rate_limiter_check(rl, now_ms * 1000, &marked, &result) == RATE_LIMITED, n >= 6);
            if (n < 6)
                continue;
            assert_int_equal(result.refused.retry_after_ms, 940);
            assert_int_equal(call(rl, now_ms, 1), n < 8 ? RATE_ALLOWED : RATE_LIMITED);
        }
    }
}

/* F-7417: the limit allows a call each 10 ms, so the slack ends at one each 15 ms, which are 20 in a quarter. */
static void only_a_user_below_two_thirds_of_the_rate_has_slack(void **state)
{
    (void)state;
    const struct rate_subject user = {.user_id = SLICE_LIT("1")};
    start(true, &(struct rate_limit){RATE_GLOBAL, by_user, 120, 1200, false}, 1);
    for (int is_shared = 0; is_shared <= 1; is_shared++) {
        uint64_t now_ms = 1000;
        for (uint64_t gap_ms = 14; gap_ms <= 15; gap_ms++, now_ms += 1200) {
            for (int n = 1; n <= 100; n++, now_ms += gap_ms) {
                struct rate_limiter *rl = is_shared ? workers[n % WORKERS] : single;
                assert_int_equal(call(rl, now_ms, 1), RATE_ALLOWED);
                assert_int_equal(rate_limiter_has_slack(rl, now_ms * 1000, &user), gap_ms == 15 || n <= 20);
            }
        }
        struct rate_limiter *rl = is_shared ? workers[0] : single;
        for (int n = 0; n < 50; n++)
            assert_int_equal(call(rl, now_ms, 1), RATE_ALLOWED);
        assert_false(rate_limiter_has_slack(rl, (now_ms + 599) * 1000, &user));
        assert_true(rate_limiter_has_slack(rl, (now_ms + 600) * 1000, &user));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(three_workers_allow_what_one_limiter_allows, shared_setup, teardown),
        cmocka_unit_test_setup_teardown(status_reset_and_clear_are_of_all_workers, shared_setup, teardown),
        cmocka_unit_test_setup_teardown(a_full_table_refuses_new_values_without_fail_open, shared_setup, teardown),
        cmocka_unit_test_setup_teardown(with_fail_open_a_worker_keeps_the_limit_by_itself, shared_setup, teardown),
        cmocka_unit_test_setup_teardown(background_requests_leave_a_quarter_of_a_limit, shared_setup, teardown),
        cmocka_unit_test_setup_teardown(only_a_user_below_two_thirds_of_the_rate_has_slack, shared_setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
