/* test_expiry.c: nobody is told before the token's end, and a crowd is told a batch at a time (P-086). */
#include "unit.h"

#include "edge/auth/expiry.h"

enum { NOW_MS = 1000000, CROWD = 1000 };

static struct timers timers;
static struct expiries all;
static struct expiry *clients[CROWD];
static unsigned told;
static int64_t wall_offset_ms;

static int64_t wall_ms(void)
{
    return wall_offset_ms + (int64_t)((timers.now_us - 1) / 1000);
}

static int begin(void **state)
{
    (void)state;
    timers_init(&timers, 1);
    wall_offset_ms = NOW_MS;
    expiries_init(&all, &timers, wall_ms);
    told = 0;
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (unsigned i = 0; i < CROWD; i++) {
        expiry_free(clients[i]);
        clients[i] = NULL;
    }
    expiries_fini(&all);
    assert_int_equal(timers.count, 0);
    timers_fini(&timers);
    return 0;
}

static void leave(void *owner)
{
    struct expiry **client = (struct expiry **)owner;
    expiry_free(*client);
    *client = NULL;
    told++;
}

static void enter(unsigned i, uint64_t expires_ms)
{
    clients[i] = expiry_new(&all, expires_ms, leave, (void *)&clients[i]);
    assert_non_null(clients[i]);
}

static void pass(uint64_t us)
{
    timers_run(&timers, timers.now_us + us, 0);
}

static void each_is_told_after_its_own_time(void **state)
{
    (void)state;
    enter(0, NOW_MS - 5);
    enter(1, NOW_MS + 3000);
    enter(2, UINT64_MAX);
    pass(0);
    pass(2999999);
    assert_int_equal(told, 1);
    assert_null(clients[0]);
    pass(1);
    pass(EXPIRY_INTERVAL_US);
    assert_null(clients[1]);
    pass(UINT64_C(1) << 50);
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 2);
}

static void one_that_came_late_in_a_long_turn_is_not_told_early(void **state)
{
    enum { TURN_MS = 200 };
    (void)state;
    wall_offset_ms = NOW_MS + TURN_MS; /* The loop's clock still shows the start of the turn. */
    enter(0, NOW_MS + 1000);
    wall_offset_ms = NOW_MS;
    pass((1000 - TURN_MS) * UINT64_C(1000));
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 0);
    pass(TURN_MS * UINT64_C(1000));
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 1);
}

static void a_crowd_is_told_in_batches(void **state)
{
    (void)state;
    for (unsigned i = 0; i < CROWD; i++)
        enter(i, NOW_MS + 1000);
    pass(1000000 - EXPIRY_INTERVAL_US);
    for (unsigned expected = EXPIRY_BATCH; expected < CROWD; expected += EXPIRY_BATCH) {
        pass(EXPIRY_INTERVAL_US);
        assert_int_equal(told, expected);
    }
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, CROWD);
}

static void one_that_leaves_the_queue_is_not_told(void **state)
{
    (void)state;
    enter(0, NOW_MS);
    enter(1, NOW_MS);
    pass(0);
    expiry_free(clients[0]);
    clients[0] = NULL;
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 1);
}

static void a_step_of_the_clock_counts_in_both_directions(void **state)
{
    enum { HOUR_MS = 3600000 };
    (void)state;
    enter(0, NOW_MS + HOUR_MS);
    wall_offset_ms -= HOUR_MS;
    pass(HOUR_MS * UINT64_C(1000));
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 0);
    wall_offset_ms += HOUR_MS;
    pass(1000000);
    pass(EXPIRY_INTERVAL_US);
    assert_int_equal(told, 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_is_told_after_its_own_time),
        TEST(one_that_came_late_in_a_long_turn_is_not_told_early),
        TEST(a_step_of_the_clock_counts_in_both_directions),
        TEST(a_crowd_is_told_in_batches),
        TEST(one_that_leaves_the_queue_is_not_told),
    };
    return cmocka_run_group_tests_name("expiry", tests, NULL, NULL);
}
