/* test_request_bounds.c: the operator's bound on running calls (E-240, E-241, E-3105). */
#include "unit.h"

#include "load_model.h"
#include "thresholds.h"

enum { POOL = 10, CAPACITY = 500, BOUND = 20 };

static struct work pooled(const struct model_call *c)
{
    return (struct work){.us = 20 * MS, .needs_pool = c->function < 2};
}

static struct work takes_a_second(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = SECOND};
}

static struct work always_raises(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 20 * MS, .raises = true};
}

static void bound(const char *match, uint32_t max)
{
    assert_true(gateway_set_bounds(model.world.gw, &(struct bound_settings){{.match = match}, max, false}, 1));
}

static void begin(const char *fields, struct work (*work)(const struct model_call *c))
{
    model_init(1, fields, model_adjust);
    model.pool = POOL;
    model.work = work;
}

static int finish(void **state)
{
    (void)state;
    model_fini();
    return 0;
}

static void ask(unsigned times, uint32_t function, uint32_t user)
{
    for (unsigned i = 0; i < times; i++)
        model_ask(function, user);
}

/* Each call has a user of its own, so that the calls can fill a bound. */
static void crowd(unsigned users, uint32_t function)
{
    for (uint32_t user = 0; user < users; user++)
        model_ask(function, user);
}

static void a_rush_is_answered_from_its_first_second(void **state)
{
    (void)state;
    begin(", timeout: 5000, retry: {:all_nodes, 2}", pooled);
    bound("svc/*", BOUND);
    model_offer(5 * CAPACITY, 10, 2);
    const struct tally t = model_tally(2, 0, 10);
    assert_true(t.useful >= 10 * CAPACITY * 99 / 100);
    assert_int_equal(t.failed, 0);
    assert_int_equal(model_tally(2, 6, 10).slow, 0); /* At first it is taken for a burst, which may wait (E-3102). */
    assert_int_equal(model.nodes[0].most_running, BOUND);
}

static void other_functions_are_not_bound(void **state)
{
    (void)state;
    begin(", timeout: 5000", takes_a_second);
    bound("svc/f0", 2);
    crowd(5, 0);
    crowd(5, 1);
    assert_int_equal(model.nodes[0].running, 2 + 5);
    model_pass(4 * SECOND);
    assert_int_equal(model_tally(1, 0, 4).useful, 5);
    assert_int_equal(model.seconds[0][1].useful, 2);
    assert_int_equal(model.seconds[1][1].useful, 5);
}

static void those_who_wait_take_turns(void **state)
{
    (void)state;
    begin(", timeout: 5000", pooled);
    bound("svc/*", 2);
    ask(200, 0, 1);
    ask(200, 0, 3);
    assert_int_equal(model.nodes[0].running, 2);
    ask(3, 1, 2);
    model_pass(130 * MS);
    assert_int_equal(model.seconds[1][0].useful, 3);
}

static void a_call_under_two_bounds_holds_neither_while_it_waits(void **state)
{
    (void)state;
    begin(", timeout: 60000", takes_a_second);
    const struct bound_settings both[] = {{{.match = "svc/*"}, 3, false}, {{.match = "svc/f0"}, 1, false}};
    assert_true(gateway_set_bounds(model.world.gw, both, 2));
    ask(4, 0, 2);
    crowd(2, 1);
    assert_int_equal(model.nodes[0].running, 3);
    model_pass(5 * SECOND);
    assert_int_equal(model_tally(2, 0, 5).useful, 6);
    assert_int_equal(model.nodes[0].most_running, 3);
}

static void acknowledged_calls_wait_until_they_can_run(void **state)
{
    (void)state;
    begin(", timeout: 5000, response_type: :none", takes_a_second);
    bound("svc/*", 2);
    crowd(60, 0);
    model_pass(31 * SECOND);
    assert_int_equal(model.nodes[0].calls, 60);
    assert_int_equal(model.nodes[0].most_running, 2);
}

static void few_async_places(struct gateway_options *o)
{
    model_adjust(o);
    o->set.async_limit = 4;
    o->set.async_queue = 4;
}

static void begin_with_few_async_places(void)
{
    model_init(1, ", timeout: 5000, response_type: :none", few_async_places);
    model.work = takes_a_second;
}

static void a_backlog_under_one_bound_refuses_nothing_under_another(void **state)
{
    (void)state;
    begin_with_few_async_places();
    const struct bound_settings both[] = {{{.match = "svc/f0"}, 1, false}, {{.match = "svc/f1"}, 1, false}};
    assert_true(gateway_set_bounds(model.world.gw, both, 2));
    for (uint32_t user = 0; user < 20; user++)
        model_ask(0, user);
    model_ask(1, 21);
    assert_int_equal(model.nodes[0].running, 2);
}

static void a_call_that_waits_for_an_async_place_does_not_count_as_running(void **state)
{
    (void)state;
    struct running_view v;
    begin_with_few_async_places();
    bound("svc/f1", 1);
    for (uint32_t user = 0; user < 4; user++)
        model_ask(0, user);
    model_ask(1, 5);
    assert_true(gateway_next_running(model.world.gw, &(struct load_walk){0}, &v));
    assert_int_equal(v.running, 0);
    model_pass(3 * SECOND);
    assert_int_equal(model.nodes[0].calls, 5);
}

static void a_retry_gets_no_place_before_a_first_try(void **state)
{
    (void)state;
    begin(", timeout: 5000, retry: {:same_node, 2}", always_raises);
    bound("svc/*", 2);
    ask(1, 0, 1);
    model_pass(5 * SECOND);
    assert_int_equal(model.nodes[0].calls, 3);
    model_offer(500, 5, 1);
    assert_in_range(model.nodes[0].calls - 3, 400, model_tally(1, 5, 10).failed + 5);
}

static uint64_t a_moment(void)
{
    return 10 * MS;
}

static void calls_of_those_who_have_left_keep_their_places(void **state)
{
    (void)state;
    begin(", timeout: 5000", takes_a_second);
    bound("svc/*", 5);
    model.patience_us = a_moment;
    model_offer(200, 5, 1);
    assert_int_equal(model.nodes[0].most_running, 5);
}

static void a_reload_changes_the_bound_of_calls_that_wait(void **state)
{
    (void)state;
    begin(", timeout: 60000", takes_a_second);
    bound("svc/*", 2);
    crowd(10, 0);
    bound("svc/*", 4);
    model_pass(MS);
    assert_int_equal(model.nodes[0].running, 4);
    assert_true(gateway_set_bounds(model.world.gw, NULL, 0));
    model_pass(MS);
    assert_int_equal(model.nodes[0].running, 10);
}

static uint32_t next_to_start;

/* Users have called in the order of their numbers. */
static struct work starts_in_order(const struct model_call *c)
{
    assert_int_equal(c->user, next_to_start++);
    return takes_a_second(c);
}

static void one_turn(void)
{
    timers_run(&model.world.timers, model.world.timers.now_us + 1, 0);
}

static void calls_that_wait_start_in_order_in_one_turn_and_in_several(void **state)
{
    const uint32_t turn = (uint32_t)threshold("c_src/functions/request/load/request_places.c", "TURN_REQUESTS");
    const uint32_t counts[] = {turn - 1, turn, turn + 1, turn + 2 + (uint32_t)draw_below(MODEL_USERS - turn - 3)};
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
        const uint32_t waiting = counts[i];
        if (i > 0)
            finish(state);
        begin(", timeout: 60000", starts_in_order);
        next_to_start = 0;
        bound("svc/*", 1);
        crowd(1 + waiting, 0);
        bound("svc/*", 4 * MODEL_USERS);
        one_turn();
        assert_int_equal(next_to_start, 1 + (waiting < turn ? waiting : turn));
        model_ask(0, 1 + waiting); /* There is room, but a newcomer passes nobody. */
        one_turn();
        assert_int_equal(next_to_start, 2 + waiting);
        model_pass(2 * SECOND);
        assert_int_equal(model_tally(1, 0, 3).useful, 2 + waiting);
    }
}

/* ---- a user's share (E-3105) ---- */

static struct work first_is_slow(const struct model_call *c)
{
    return (struct work){.us = c->function == 0 ? 1500 * MS : 20 * MS};
}

static void begin_shared(bool is_per_node)
{
    begin(", timeout: 5000", first_is_slow);
    const struct bound_settings set = {{.match = "svc/*"}, BOUND, is_per_node};
    assert_true(gateway_set_bounds(model.world.gw, &set, 1));
}

static void one_user_holds_half_and_delays_nobody(void **state)
{
    for (int is_per_node = 0; is_per_node < 2; is_per_node++) {
        if (is_per_node)
            finish(state);
        begin_shared(is_per_node);
        ask(100, 0, 1);
        for (uint32_t user = 2; user < 42; user++) {
            assert_int_equal(model.nodes[0].running, BOUND / 2);
            model_ask(1, user);
            assert_int_equal(model.nodes[0].running, BOUND / 2 + 1);
            model_pass(107 * MS);
        }
    }
}

static void two_users_get_a_third_each(void **state)
{
    (void)state;
    begin_shared(false);
    ask(50, 0, 1);
    ask(50, 0, 2);
    model_pass(3100 * MS);
    assert_in_range(model.nodes[0].running, 2 * BOUND / 3, 2 * BOUND / 3 + 1);
}

/* Three rounds of 1.5 s: the last begins after more than half the timeout. */
static void a_call_waits_its_whole_timeout_for_its_share(void **state)
{
    (void)state;
    begin_shared(true);
    ask(50, 0, 1);
    model_pass(4900 * MS);
    assert_int_equal(model_tally(1, 0, 5).refused, 0);
    model_pass(3 * SECOND);
    assert_int_equal(model.nodes[0].calls, 40);
    assert_int_equal(model_tally(1, 0, 8).refused, 10);
}

static void a_call_that_met_a_full_bound_goes_on_waiting_for_its_share(void **state)
{
    (void)state;
    begin_shared(false);
    crowd(BOUND, 1);
    ask(30, 0, BOUND);
    model_pass(6 * SECOND);
    assert_int_equal(model.nodes[0].calls, BOUND + 30);
}

static void a_users_reads_do_not_wait_behind_its_jobs(void **state)
{
    (void)state;
    begin_shared(true);
    fake_function(&model.world, "f0", ", nodes: [:n00@host], mfa: {M, :f0, [\"001\"]}, response_type: :none");
    ask(30, 0, 1);
    assert_int_equal(model.nodes[0].running, BOUND / 2);
    ask(3, 1, 1);
    assert_int_equal(model.nodes[0].running, BOUND / 2 + 3);
}

static struct work drawn_work(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = MS * (1 + unit_random() % 400)};
}

/* After each event, nobody waits who may take a free slot. */
static void no_slot_is_idle_that_a_waiting_user_may_take(void **state)
{
    enum { USERS = 12, EVENTS = 3000 };
    (void)state;
    begin(", timeout: 300000", drawn_work);
    bound("svc/*", BOUND);
    for (unsigned event = 0; event < EVENTS; event++) {
        const uint32_t busy = 1 + event / 100 % USERS;
        ask(unit_random() % 40 == 0 ? 25 : unit_random() % 2, 0, (uint32_t)(unit_random() % busy));
        model_pass(MS * (unit_random() % 60));
        while (timers_next(&model.world.timers) <= model.world.timers.now_us + 1)
            model_pass(1); /* A slot that came free in the last moment is offered by a timer. */
        unsigned unanswered[USERS] = {0};
        unsigned running_of[USERS] = {0};
        const struct visit *v;
        const struct model_call *c;
        for (uint32_t pos = 0; (v = slots_next(&model.visits, &pos, NULL)) != NULL;)
            unanswered[v->user] += !v->is_answered;
        for (uint32_t pos = 0; (c = slots_next(&model.calls, &pos, NULL)) != NULL;)
            running_of[c->user]++;
        for (uint32_t user = 0; user < USERS; user++) {
            assert_true(running_of[user] <= BOUND / 2);
            assert_true(unanswered[user] == running_of[user] || running_of[user] >= BOUND - model.nodes[0].running);
        }
    }
    assert_int_equal(model_tally(1, 0, MODEL_SECONDS).refused, 0);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_teardown(fn, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_rush_is_answered_from_its_first_second),
        TEST(other_functions_are_not_bound),
        TEST(one_user_holds_half_and_delays_nobody),
        TEST(two_users_get_a_third_each),
        TEST(a_call_waits_its_whole_timeout_for_its_share),
        TEST(a_call_that_met_a_full_bound_goes_on_waiting_for_its_share),
        TEST(a_users_reads_do_not_wait_behind_its_jobs),
        TEST(no_slot_is_idle_that_a_waiting_user_may_take),
        TEST(those_who_wait_take_turns),
        TEST(a_call_under_two_bounds_holds_neither_while_it_waits),
        TEST(acknowledged_calls_wait_until_they_can_run),
        TEST(a_backlog_under_one_bound_refuses_nothing_under_another),
        TEST(a_call_that_waits_for_an_async_place_does_not_count_as_running),
        TEST(a_retry_gets_no_place_before_a_first_try),
        TEST(calls_of_those_who_have_left_keep_their_places),
        TEST(a_reload_changes_the_bound_of_calls_that_wait),
        TEST(calls_that_wait_start_in_order_in_one_turn_and_in_several),
    };
    return cmocka_run_group_tests_name("request_bounds", tests, NULL, NULL);
}
