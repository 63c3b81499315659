/* test_request_fate.c: what a client is told of a failed call: whether it has run (E-3200), and its atom (E-3201). */
#include "unit.h"

#include "fake_world.h"

#define CALL "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\""

static struct fake_world world;

static void with_declared_errors(struct gateway_options *o)
{
    o->set.typed_errors = o->set.declared_errors = TOGGLE_ON;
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

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        CASE(only_a_client_that_asks_is_told_the_outcome),
        CASE(an_answer_to_a_retry_says_nothing_about_a_try_that_timed_out),
        CASE(errors_wait_only_once_for_a_silent_node),
        CASE(errors_stop_waiting_when_their_node_is_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
