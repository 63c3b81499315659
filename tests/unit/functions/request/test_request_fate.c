/* test_request_fate.c: what a client is told of a failed call: whether it has run (E-3200), and its atom (E-3201). */
#include "unit.h"

#include "base/outcomes.h"
#include "fake_world.h"
#include "functions/request/request_load.h"

#define CALL "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\""

static struct fake_world world;

static void with_declared_errors(struct gateway_options *o)
{
    world.tells_specs = true;
    o->set.spec_arguments = TOGGLE_OFF;
}

static int setup(void **state)
{
    (void)state;
    fake_world_init(&world, with_declared_errors);
    fake_function(&world, "f", "");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_world_fini(&world);
    return 0;
}

static void request(void)
{
    fake_request(&world, "\"1\"", CALL ",\"with_outcome\":true}");
}

static void assert_told(const char *text)
{
    assert_true(world.frames >= 2);
    if (!strstr(world.frame[world.frames - 2], text))
        fail_msg("%s lacks %s", world.frame[world.frames - 2], text);
}

static void only_a_client_that_asks_is_told_the_outcome(void **state)
{
    (void)state;
    request();
    fake_answer(&world, 0, CALL_BUSY, NULL);
    assert_told("\"outcome\":\"not_run\"");
    fake_request(&world, "\"2\"", CALL "}");
    fake_answer(&world, 1, CALL_TIMEOUT, NULL);
    assert_told("\"code\":\"deadline_exceeded\",\"async\"");
}

static void an_answer_to_a_retry_says_nothing_about_a_try_that_timed_out(void **state)
{
    (void)state;
    fake_function(&world, "f", ", retry: {:same_node, 1}");
    request();
    fake_answer(&world, 0, CALL_TIMEOUT, NULL);
    timers_run(&world.timers, world.timers.now_us + 1000000, 100);
    fake_answer(&world, 1, CALL_RETURN, "{:error, :not_found}");
    assert_told("\"code\":\"not_found\",\"outcome\":\"unknown\"");
}

static void let_two_errors_wait(void)
{
    request();
    request();
    fake_answer(&world, 0, CALL_RETURN, "{:error, :sold_out}");
    fake_answer(&world, 1, CALL_RETURN, "{:error, :sold_out}");
    assert_int_equal(world.calls, 3);
    assert_int_equal(world.frames, 0);
}

static void errors_wait_only_once_for_a_silent_node(void **state)
{
    (void)state;
    let_two_errors_wait();
    fake_answer(&world, 2, CALL_TIMEOUT, NULL);
    timers_run(&world.timers, world.timers.now_us + 2000000, 100);
    request();
    fake_answer(&world, 3, CALL_RETURN, "{:error, :sold_out}");
    assert_int_equal(world.frames, 6);
    assert_told("\"code\":\"internal\",\"outcome\":\"answered\"");
}

static void errors_stop_waiting_when_their_node_is_lost(void **state)
{
    (void)state;
    let_two_errors_wait();
    world.up[0] = NULL;
    gateway_node_down(world.gw, SLICE_LIT("svc@localhost"));
    assert_int_equal(world.frames, 4);
    assert_told("\"code\":\"internal\",\"outcome\":\"answered\"");
}

enum { OUTAGE_CALLS = 100 };

/* What follows when one of two nodes answers each call with :db_down. */
struct outage {
    unsigned failing_calls, named_errors;
    uint64_t outcomes[OUTCOME_COUNT]; /* of the function and its nodes, from which health is made */
    bool is_node_avoided;
};

static void answer_with_text(struct fake_call *c, const char *text)
{
    struct buf term = {0};
    term_put_binary(&term, slice_str(text));
    c->open = false;
    c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&term));
    buf_fini(&term);
}

static struct outage play_outage(const char *specs)
{
    struct outage seen = {0};
    struct outcome_row row;
    struct avoided_view avoided;
    fake_world_init(&world, with_declared_errors);
    struct outcomes outcomes = {&world.timers, OUTCOME_STEP_US, calloc(1, outcome_pages_size(1)), 1, 0, NULL};
    world.metrics.outcomes = &outcomes;
    world.up[1] = "bad@localhost";
    fake_function(&world, "f", ", nodes: [:svc@localhost, :bad@localhost], choose_node_mode: :round_robin");
    for (int i = 0; i < OUTAGE_CALLS; i++) {
        const uint32_t call = world.calls;
        request();
        const bool fails = strcmp(world.call[call % FAKE_CALLS].node, world.up[1]) == 0;
        fake_answer(&world, call, CALL_RETURN, fails ? "{:error, :db_down}" : "{:ok, 1}");
        if (world.calls > call + 1)
            answer_with_text(&world.call[(call + 1) % FAKE_CALLS], specs);
        seen.failing_calls += fails;
        seen.named_errors += strstr(world.frame[world.frames - 2], "db_down") != NULL;
        timers_run(&world.timers, world.timers.now_us + 10000, 100);
    }
    for (uint32_t pos = 0; outcome_next_row(&outcomes, 1u << ATTEMPT_CALL | 1u << ATTEMPT_CALL_ON_NODE, &pos, &row);)
        for (int how = 0; how < OUTCOME_COUNT; how++)
            seen.outcomes[how] += row.counts[how];
    seen.is_node_avoided = gateway_next_avoided(world.gw, &(struct load_walk){0}, &avoided);
    fake_world_fini(&world);
    world.metrics.outcomes = NULL;
    free(outcomes.pages);
    return seen;
}

static void a_declared_error_changes_neither_health_nor_the_choice_of_nodes(void **state)
{
    (void)state;
    const struct outage hidden = play_outage("{}");
    const struct outage named = play_outage("{\"$errors\":{\"f/0\":[\"db_down\"]}}");
    assert_int_equal(hidden.named_errors, 0);
    assert_int_equal(named.named_errors, named.failing_calls);
    assert_in_range(named.failing_calls, 1, OUTAGE_CALLS);
    assert_int_equal(named.failing_calls, hidden.failing_calls);
    assert_int_equal(named.is_node_avoided, hidden.is_node_avoided);
    assert_memory_equal(named.outcomes, hidden.outcomes, sizeof(named.outcomes));
    assert_true(named.outcomes[OUTCOME_FAILED] + named.outcomes[OUTCOME_REFUSED] >= named.failing_calls);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        CASE(only_a_client_that_asks_is_told_the_outcome),
        CASE(an_answer_to_a_retry_says_nothing_about_a_try_that_timed_out),
        CASE(errors_wait_only_once_for_a_silent_node),
        CASE(errors_stop_waiting_when_their_node_is_lost),
        cmocka_unit_test(a_declared_error_changes_neither_health_nor_the_choice_of_nodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
