/* The budget for unsent output, with a held clock (E-3100). */
#include "net/unsent_budget.h"
#include "thresholds.h"
#include "unit.h"

static struct timers timers;
static struct client_limits limits;
static struct unsent_budget budget;
static struct unsent_reader readers[4];
static uint64_t acknowledged[4];
static char closed[8]; /* the readers' numbers, in the order in which they were closed */

static void on_close(struct unsent_reader *reader)
{
    closed[strlen(closed)] = (char)('0' + (reader - readers));
}

static uint64_t acknowledged_by(struct unsent_reader *reader)
{
    return acknowledged[reader - readers];
}

static int begin(void **state)
{
    (void)state;
    memset(readers, 0, sizeof(readers));
    memset(acknowledged, 0, sizeof(acknowledged));
    memset(closed, 0, sizeof(closed));
    timers_init(&timers, 1);
    unsent_init(&budget, &timers);
    limits.value[LIMIT_UNSENT] = 1000;
    limits.dry_run[LIMIT_UNSENT] = false;
    budget.limits = &limits;
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
        unsent_forget(&budget, &readers[i]);
    unsent_fini(&budget);
    timers_fini(&timers);
    return budget.used != 0;
}

static void pass_ms(uint64_t ms)
{
    timers_run(&timers, timers.now_us + ms * 1000, 100);
}

static void watch(size_t reader, size_t held, size_t left)
{
    static const struct unsent_ops ops = {.close = on_close, .acknowledged = acknowledged_by};
    unsent_watch(&budget, &readers[reader], held, left, &ops);
}

static void those_that_have_read_nothing_for_longest_go_until_the_rest_fits(void **state)
{
    (void)state;
    for (size_t i = 0; i < 3; i++)
        watch(i, 300, 300);
    watch(0, 300, 299);
    watch(1, 350, 350);
    pass_ms(15000);
    assert_string_equal(closed, "");
    watch(3, 600, 600);
    pass_ms(10);
    assert_string_equal(closed, "12");
}

static void clients_that_read_may_take_twice_the_budget(void **state)
{
    (void)state;
    for (size_t left = 1000; left > 990; left--) {
        watch(0, 1000, left);
        watch(1, 1000, left);
        pass_ms(900);
    }
    assert_string_equal(closed, "");
    watch(2, 10, 10);
    pass_ms(10);
    assert_string_equal(closed, "0");
    pass_ms(14100);
    assert_string_equal(closed, "01");
}

static void a_client_reads_as_long_as_its_kernel_acknowledges(void **state)
{
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        acknowledged[i] = 1;
        watch(i, 600, 600);
    }
    for (int second = 0; second < 30; second++) {
        acknowledged[0]++;
        acknowledged[2]++;
        pass_ms(1000);
    }
    assert_string_equal(closed, "1");
}

/* A proxy goes on only when a third of its buffer of 4 MB is free, which at 1 Mbit/s takes 11 s. */
static void a_client_behind_a_proxy_reads_in_large_steps(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++)
        watch(i, 600, 600);
    for (int second = 0; second < 60; second++) {
        acknowledged[0] += second % 11 == 0;
        acknowledged[1] += second % 12 == 0;
        pass_ms(1000);
    }
    assert_string_equal(closed, "");
}

static void beyond_twice_the_budget_a_stalled_client_goes_before_readers(void **state)
{
    (void)state;
    for (size_t i = 0; i < 4; i++)
        acknowledged[i] = 1;
    watch(0, 600, 600);
    pass_ms(20000);
    watch(1, 600, 600);
    pass_ms(10);
    watch(2, 600, 600);
    pass_ms(10);
    watch(3, 600, 600);
    pass_ms(10);
    assert_string_equal(closed, "0");
}

static uint64_t always_more(struct unsent_reader *reader)
{
    return ++acknowledged[reader - readers];
}

static void beyond_twice_the_budget_readers_are_spared_only_once(void **state)
{
    static const struct unsent_ops ops = {.close = on_close, .acknowledged = always_more};
    (void)state;
    for (size_t i = 0; i < 4; i++)
        unsent_watch(&budget, &readers[i], 900, 900, &ops);
    pass_ms(10);
    assert_string_equal(closed, "01");
}

static void only_clients_with_unsent_output_are_held_back_and_only_beyond_the_budget(void **state)
{
    (void)state;
    watch(0, 500, 500);
    watch(1, 500, 500);
    assert_false(unsent_holds_back(&budget, &readers[0]));
    watch(2, 1, 1);
    assert_true(unsent_holds_back(&budget, &readers[0]));
    assert_false(unsent_holds_back(&budget, &readers[3]));
    limits.dry_run[LIMIT_UNSENT] = true;
    assert_false(unsent_holds_back(&budget, &readers[0]));
    limits.dry_run[LIMIT_UNSENT] = false;
    unsent_forget(&budget, &readers[1]);
    assert_false(unsent_holds_back(&budget, &readers[0]));
}

static void one_client_alone_stays_and_so_do_all_without_a_budget(void **state)
{
    (void)state;
    watch(0, 5000, 5000);
    pass_ms(5000);
    limits.value[LIMIT_UNSENT] = 0;
    watch(1, 5000, 5000);
    pass_ms(5000);
    assert_string_equal(closed, "");
}

static struct unsent_reader crowd[1024];
static size_t crowd_closed;

static void close_in_order(struct unsent_reader *reader)
{
    assert_ptr_equal(reader, &crowd[crowd_closed++]);
}

static uint64_t nothing_acknowledged(struct unsent_reader *reader)
{
    (void)reader;
    return 0;
}

/* Each holds the whole budget, so two may stay. */
static void a_crowd_is_closed_in_order_in_one_turn_and_in_several(void **state)
{
    static const struct unsent_ops ops = {.close = close_in_order, .acknowledged = nothing_acknowledged};
    const size_t turn = threshold("c_src/net/unsent_budget.c", "TURN_READERS");
    const size_t counts[] = {turn, turn + 1, turn + 2 + draw_below(turn - 1)};
    (void)state;
    for (size_t k = 0; k < ARRAY_SIZE(counts); k++) {
        assert_true(counts[k] + 2 <= ARRAY_SIZE(crowd));
        memset(crowd, 0, sizeof(crowd));
        crowd_closed = 0;
        for (size_t i = 0; i < counts[k] + 2; i++)
            unsent_watch(&budget, &crowd[i], 1000, 1000, &ops);
        pass_ms(10);
        assert_int_equal(crowd_closed, turn);
        timers_run(&timers, timers.now_us + 1, 0);
        assert_int_equal(crowd_closed, counts[k]);
        for (size_t i = 0; i < counts[k] + 2; i++)
            unsent_forget(&budget, &crowd[i]);
        pass_ms(1000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(those_that_have_read_nothing_for_longest_go_until_the_rest_fits, begin, end),
        cmocka_unit_test_setup_teardown(clients_that_read_may_take_twice_the_budget, begin, end),
        cmocka_unit_test_setup_teardown(a_client_reads_as_long_as_its_kernel_acknowledges, begin, end),
        cmocka_unit_test_setup_teardown(a_client_behind_a_proxy_reads_in_large_steps, begin, end),
        cmocka_unit_test_setup_teardown(beyond_twice_the_budget_a_stalled_client_goes_before_readers, begin, end),
        cmocka_unit_test_setup_teardown(beyond_twice_the_budget_readers_are_spared_only_once, begin, end),
        cmocka_unit_test_setup_teardown(only_clients_with_unsent_output_are_held_back_and_only_beyond_the_budget, begin,
                                        end),
        cmocka_unit_test_setup_teardown(one_client_alone_stays_and_so_do_all_without_a_budget, begin, end),
        cmocka_unit_test_setup_teardown(a_crowd_is_closed_in_order_in_one_turn_and_in_several, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
