/* test_request_spec.c: which node's spec checks a request, and when that node is asked (E-9503). */
#include "unit.h"

#include "fake_world.h"

#define SPEC(max) "{\"f/1\":[{\"kinds\":[\"integer\"],\"max\":" #max "}]}"
#define N ", arg_types: %{\"n\" => :num}, arg_orders: [\"n\"], timeout: 5000"

static struct fake_world world;

static void with_specs(struct gateway_options *o)
{
    (void)o;
    world.tells_specs = true;
}

static int setup(void **state)
{
    (void)state;
    fake_world_init(&world, with_specs);
    fake_function(&world, "f", N);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_world_fini(&world);
    return 0;
}

static void pass(uint64_t us)
{
    timers_run(&world.timers, world.timers.now_us + us, 100);
}

static void request(const char *n)
{
    char payload[128];
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\",\"args\":{\"n\":%s}}", n);
    pass(1);
    fake_request(&world, "\"1\"", payload);
}

static struct fake_call *newest(void)
{
    return &world.call[world.calls - 1];
}

static void say(uint32_t call, const char *json)
{
    struct fake_call *c = &world.call[call];
    struct buf term = {0};
    assert_true(c->open);
    assert_call_args(&world, call, "[:arguments, M]");
    term_put_text(&term, json);
    c->open = false;
    c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&term));
    buf_fini(&term);
}

static void assert_answered(const char *text)
{
    assert_int_equal(world.frames, 2);
    assert_true(strstr(world.frame[0], text) || strstr(world.frame[1], text));
}

static void first_calls_share_one_question(void **state)
{
    (void)state;
    request("1.0");
    request("2");
    assert_int_equal(world.calls, 1);
    pass(3000000); /* longer than a request waits for a connection */
    say(0, SPEC(5));
    assert_call_args(&world, 1, "[1]");
    assert_call_args(&world, 2, "[2]");
    request("3");
    assert_call_args(&world, 3, "[3]");
}

static void a_refusal_needs_a_question_sent_after_the_request(void **state)
{
    (void)state;
    request("1");
    request("6");
    say(0, SPEC(5));
    assert_int_equal(world.frames, 0);
    pass(1000);
    say(2, SPEC(9));
    assert_int_equal(fake_waited_us(&world, "spec"), 1000); /* O-170 */
    assert_call_args(&world, 3, "[6]");
    request("10");
    say(4, SPEC(9));
    assert_answered("expected integer up to 9, got 10");
}

static void with_specs_only_for_errors(struct gateway_options *o)
{
    with_specs(o);
    o->set.spec_arguments = TOGGLE_OFF;
}

/* O-170 */
static void the_wait_for_the_spec_of_an_error_has_its_name(void **state)
{
    (void)state;
    fake_world_fini(&world);
    fake_world_init(&world, with_specs_only_for_errors);
    fake_function(&world, "f", N);
    request("1");
    fake_answer(&world, 0, CALL_RETURN, "{:error, :sold_out}");
    pass(1000);
    fake_answer(&world, 1, CALL_TIMEOUT, NULL);
    assert_int_equal(fake_waited_us(&world, "error_spec"), 1000);
}

static void the_last_answer_of_a_silent_node_holds(void **state)
{
    (void)state;
    request("1");
    say(0, SPEC(5));
    request("6");
    fake_answer(&world, 2, CALL_TIMEOUT, NULL);
    assert_answered("expected integer up to 5, got 6");
}

static void a_node_that_does_not_answer_is_called_as_declared(void **state)
{
    (void)state;
    request("1.5");
    fake_answer(&world, 0, CALL_TIMEOUT, NULL);
    assert_call_args(&world, 1, "[1.5]");
    pass(2000000);
    request("2.5"); /* The node is asked again, but nobody waits for that. */
    assert_call_args(&world, 3, "[2.5]");
    say(2, SPEC(5));
    request("3.0");
    assert_call_args(&world, 4, "[3]");
}

static void a_request_with_a_short_timeout_does_not_wait_the_question_out(void **state)
{
    (void)state;
    fake_function(&world, "f", ", arg_types: %{\"n\" => :num}, arg_orders: [\"n\"], timeout: 1000");
    request("1.5");
    pass(2000000);
    assert_call_args(&world, 1, "[1.5]");
}

static void a_node_that_cannot_load_the_module_is_called_as_declared(void **state)
{
    (void)state;
    request("1.5");
    fake_answer(&world, 0, CALL_EXIT, ":undef");
    fake_answer(&world, 1, CALL_EXIT, ":no_elixir");
    assert_call_args(&world, 2, "[1.5]");
}

static void a_new_link_and_a_missing_module_are_asked_again(void **state)
{
    (void)state;
    request("1");
    say(0, SPEC(9));
    gateway_node_down(world.gw, SLICE_LIT("svc@localhost"));
    request("1");
    say(2, "{\"$lack\":\"absent\"}");
    assert_call_args(&world, 3, "[1]");
    request("6");
    say(4, SPEC(5));
    assert_answered("up to 5");
}

static void each_node_checks_by_its_own_spec(void **state)
{
    (void)state;
    world.up[1] = "new@localhost";
    fake_function(&world, "f", N ", nodes: [:svc@localhost, :new@localhost], choose_node_mode: :round_robin");
    request("1");
    for (uint32_t i = 0; i < 2; i++)
        say(i, strcmp(world.call[i].node, "new@localhost") == 0 ? "{\"f/1\":[{\"kinds\":[\"float\"]}]}" : SPEC(5));
    unsigned to_new = 0;
    for (int i = 0; i < 4; i++) {
        request("2");
        bool is_new = strcmp(newest()->node, "new@localhost") == 0;
        assert_call_args(&world, world.calls - 1, is_new ? "[2.0]" : "[2]");
        to_new += is_new;
    }
    assert_int_equal(to_new, 2);
}

static void a_retry_is_checked_on_a_node_that_has_come_meanwhile(void **state)
{
    (void)state;
    fake_function(&world, "f", N ", retry: 2");
    world.up[0] = NULL;
    request("6");
    world.up[0] = "svc@localhost";
    pass(1000000);
    say(0, SPEC(5));
    assert_answered("up to 5");
}

static void pass_a_minute(void)
{
    for (unsigned i = 0; i < 600; i++)
        pass(100000);
}

/* E-9503 */
static void a_call_under_test_waits_for_a_slow_node(void **state)
{
    (void)state;
    gateway_await_specs(world.gw);
    request("1.0");
    pass_a_minute();
    assert_int_equal(world.calls, 1);
    say(0, SPEC(5));
    assert_call_args(&world, 2, "[1]"); /* Call 1 renews the answer, which is old by now. */
}

/* E-3201 */
static void an_error_under_test_waits_for_a_slow_node(void **state)
{
    (void)state;
    fake_world_fini(&world);
    fake_world_init(&world, with_specs_only_for_errors);
    gateway_await_specs(world.gw);
    fake_function(&world, "f", N);
    request("1");
    fake_answer(&world, 0, CALL_RETURN, "{:error, :sold_out}");
    pass_a_minute();
    say(1, "{\"$errors\":{\"f/1\":[\"sold_out\"]}}");
    assert_answered("\"code\":\"sold_out\"");
}

/* Has the function of the newest call fail with that atom, and tells whether its client learns the atom. */
static bool is_shown(const char *atom)
{
    char error[64];
    const uint32_t first = world.frames;
    assert_true(strncmp(newest()->function, "Elixir.M", 8) == 0);
    (void)snprintf(error, sizeof(error), "{:error, :%s}", atom);
    fake_answer(&world, world.calls - 1, CALL_RETURN, error);
    assert_int_equal(world.frames, first + 2);
    return strstr(world.frame[first], atom) != NULL;
}

/* E-3201 */
static void an_error_is_shown_only_if_that_very_function_declares_that_very_atom(void **state)
{
    static const char *const atoms[] = {"sold_out", "sold", "sold_out_2", "of_arity", "of_name"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(atoms); i++) {
        request("1");
        if (i == 0)
            say(0, "{\"$errors\":{\"f/2\":[\"of_arity\"],\"f2/1\":[\"of_name\"],\"f/1\":[\"sold_out\"]}}");
        assert_int_equal(is_shown(atoms[i]), i == 0);
    }
}

static void each_module_has_its_own_specs_and_the_loss_of_a_node_takes_only_its_own(void **state)
{
    (void)state;
    request("1");
    say(0, SPEC(5));
    gateway_node_down(world.gw, SLICE_LIT("svc@localhos"));
    request("2");
    assert_call_args(&world, 2, "[2]");
    fake_function(&world, "f", N ", mfa: {M2, :f, []}");
    request("3");
    assert_call_args(&world, 3, "[:arguments, M2]");
}

static void an_error_that_new_code_does_not_declare_is_hidden_after_five_seconds(void **state)
{
    (void)state;
    request("1");
    say(0, "{\"$errors\":{\"f/1\":[\"sold_out\"]}}");
    pass(5000000 - 1);
    request("1");
    assert_int_equal(world.calls, 3);
    assert_true(is_shown("sold_out"));
    request("1");
    say(3, "{\"$errors\":{\"f/1\":[]}}");
    assert_false(is_shown("sold_out"));
}

/* A refusal would tell the client that nothing has run. */
static void the_retry_of_a_call_that_may_have_run_is_not_checked_again(void **state)
{
    (void)state;
    fake_function(&world, "f", N ", retry: 2");
    request("6");
    say(0, SPEC(9));
    fake_answer(&world, 1, CALL_TIMEOUT, NULL);
    gateway_node_down(world.gw, SLICE_LIT("svc@localhost"));
    pass(1000000);
    assert_call_args(&world, 2, "[6]");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        CASE(first_calls_share_one_question),
        CASE(a_refusal_needs_a_question_sent_after_the_request),
        CASE(the_last_answer_of_a_silent_node_holds),
        CASE(the_wait_for_the_spec_of_an_error_has_its_name),
        CASE(a_node_that_does_not_answer_is_called_as_declared),
        CASE(a_request_with_a_short_timeout_does_not_wait_the_question_out),
        CASE(a_node_that_cannot_load_the_module_is_called_as_declared),
        CASE(a_new_link_and_a_missing_module_are_asked_again),
        CASE(each_node_checks_by_its_own_spec),
        CASE(a_retry_is_checked_on_a_node_that_has_come_meanwhile),
        CASE(a_call_under_test_waits_for_a_slow_node),
        CASE(an_error_under_test_waits_for_a_slow_node),
        CASE(an_error_is_shown_only_if_that_very_function_declares_that_very_atom),
        CASE(each_module_has_its_own_specs_and_the_loss_of_a_node_takes_only_its_own),
        CASE(an_error_that_new_code_does_not_declare_is_hidden_after_five_seconds),
        CASE(the_retry_of_a_call_that_may_have_run_is_not_checked_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
