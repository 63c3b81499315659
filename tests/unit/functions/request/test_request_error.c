/* test_request_error.c: what a client reads of a function's error with typed_errors (E-205..E-208). */
#include "unit.h"

#include "fake_world.h"
#include "functions/rules/api_code.h"

#define ASK "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}"
#define TYPED(message, code) "{\"error\":\"" message "\",\"code\":\"" code "\","
#define UNTYPED TYPED("Internal Server Error", "internal") "\"async\""
#define FIELDS TYPED("Validation failed", "invalid_argument")
#define MESSAGE "\"message\":[{\"kind\":\"binary\"}]"
#define RAISED "{%{__struct__: App.Gone, __exception__: true}, []}"

static struct fake_world world;

static void typed(struct gateway_options *o)
{
    o->set.typed_errors = TOGGLE_ON;
}

static void typed_with_specs(struct gateway_options *o)
{
    world.tells_specs = true;
    o->set.typed_errors = TOGGLE_ON;
}

/* Answers the question for the module's specs, if the error has led to one. They spell out some payloads of f/0. */
static void tell_specs(void)
{
    static const char specs[] =
        "{\"$errors\":{\"f/0\":[\"internal\",\"conflict\",\"not_found\",\"aborted\",\"forbidden\"]},"
        "\"$payloads\":{\"f/0\":{\"internal\":{" MESSAGE "},\"conflict\":{" MESSAGE "},"
        "\"not_found\":{" MESSAGE ",\"details\":[{\"kind\":\"map\",\"fields\":{\"id\":[{\"kind\":\"integer\"}]}}]},"
        "\"aborted\":{" MESSAGE ",\"details\":[{\"kind\":\"list\",\"items\":[{\"kind\":\"float\"}]}]}}}}";
    struct fake_call *c = &world.call[1];
    struct buf term = {0};
    if (world.calls < 2)
        return;
    term_put_binary(&term, slice_str(specs));
    c->open = false;
    c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&term));
    buf_fini(&term);
}

static void typed_with_retries(struct gateway_options *o)
{
    o->set.typed_errors = o->set.retry_on_error = o->set.fallback_on_exit = TOGGLE_ON;
}

static void begin(void (*adjust)(struct gateway_options *o), const char *fields)
{
    fake_world_init(&world, adjust);
    fake_function(&world, "f", fields);
    fake_request(&world, "\"1\"", ASK);
}

static void end(const char *expected, enum metric counted)
{
    assert_int_equal(world.frames, 2);
    if (!strstr(world.frame[0], expected) || !strstr(world.frame[0], "\"can_retry\":false"))
        fail_msg("%s lacks %s", world.frame[0], expected);
    assert_int_equal(world.metrics.value[counted], 1);
    fake_world_fini(&world);
}

static void test_reasons(void **state)
{
    static const struct {
        const char *value, *expected;
        enum metric counted;
    } cases[] = {
        {"{:error, :not_found}", TYPED("not_found", "not_found") "\"async\"", METRIC_REQUESTS_INVALID},
        {"{:error, :forbidden}", TYPED("forbidden", "permission_denied"), METRIC_REQUESTS_DENIED},
        {"{:error, :unavailable}", TYPED("unavailable", "unavailable"), METRIC_REQUESTS_UNAVAILABLE},
        {"{:error, :timeout}", TYPED("timeout", "deadline_exceeded"), METRIC_REQUESTS_TIMEOUT},
        {"{:error, {:internal, \"m\"}}", TYPED("m", "internal"), METRIC_REQUESTS_INTERNAL},
        {"{:error, :conflict, \"m\"}", TYPED("m", "aborted"), METRIC_REQUESTS_INVALID},
        {"{:error, {:too_many_requests, \"\"}}", TYPED("too_many_requests", "resource_exhausted"),
         METRIC_REQUESTS_INVALID},
        {"{:error, {:not_found, %{id: 1}}}", TYPED("not_found", "not_found") "\"details\":{\"id\":1}",
         METRIC_REQUESTS_INVALID},
        {"{:error, %{code: :aborted, message: \"m\", details: [1.5]}}", TYPED("m", "aborted") "\"details\":[1.5]",
         METRIC_REQUESTS_INVALID},
        {"{:error, {:not_found, \"m\", %{at: {1, 2}}}}", TYPED("m", "not_found") "\"async\"", METRIC_REQUESTS_INVALID},
        {"{:error, {:forbidden, \"secret\"}}", TYPED("forbidden", "permission_denied"), METRIC_REQUESTS_DENIED},
        {"{:error, {\"unavailable\", \"secret\"}}", TYPED("unavailable", "unavailable"), METRIC_REQUESTS_UNAVAILABLE},
        {"{:error, {:conflict, \"m\", %{secret: 1}}}", TYPED("m", "aborted") "\"async\"", METRIC_REQUESTS_INVALID},
        {"{:error, {:not_found, %{id: 1, secret: 1}}}", TYPED("not_found", "not_found") "\"async\"",
         METRIC_REQUESTS_INVALID},
        {"{:error, %{code: :forbidden, message: \"secret\", beamgate_not_run: true}}",
         TYPED("forbidden", "permission_denied"), METRIC_REQUESTS_DENIED},
        {"{:error, %{code: [\"m\"], a: [%{}, %{b: [\"n\"]}]}}", FIELDS "\"details\":{\"code\"",
         METRIC_REQUESTS_INVALID},
        {"{:error, :ok}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, :enoent}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, {}}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, %{}}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, %{a: [\"m\"], b: \"secret\"}}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, %{__struct__: App.Reply, code: :not_found}}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:error, {:not_found, 1, 2, 3}}", UNTYPED, METRIC_REQUESTS_INTERNAL},
        {"{:ok, :not_found}", "{\"error\":null,\"async\"", METRIC_REQUESTS_OK},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        begin(typed_with_specs, "");
        fake_answer(&world, 0, CALL_RETURN, cases[i].value);
        tell_specs();
        end(cases[i].expected, cases[i].counted);
    }
}

/* E-207 */
static void test_limits(void **state)
{
    struct buf term = {0}, text = {0};
    (void)state;
    buf_putc(&text, 'x');
    while (text.len < ERROR_DETAILS_MAX)
        buf_puts(&text, "é");
    term_put_tagged(&term, "error", 2);
    term_put_tagged(&term, "not_found", 3);
    term_put_binary(&term, buf_slice(&text));
    term_put_binary(&term, buf_slice(&text));
    begin(typed_with_specs, "");
    world.call[0].open = false;
    world.call[0].done(world.call[0].owner, world.call[0].tag, CALL_RETURN, buf_slice(&term));
    tell_specs();
    assert_int_equal(strstr(world.frame[0], "\",\"code") - strchr(world.frame[0], 'x'), ERROR_MESSAGE_MAX - 1);
    end("é\",\"code\":\"not_found\",\"async\"", METRIC_REQUESTS_INVALID);
    buf_fini(&term);
    buf_fini(&text);
}

/* E-206 */
static void test_a_refusal_is_not_retried(void **state)
{
    (void)state;
    begin(typed_with_retries, ", retry: {:same_node, 2}");
    fake_answer(&world, 0, CALL_EXIT, RAISED);
    fake_answer(&world, 1, CALL_RETURN, "\"[404]\"");
    end(TYPED("not_found", "not_found"), METRIC_REQUESTS_INVALID);

    begin(typed_with_retries, ", retry: {:same_node, 2}");
    fake_answer(&world, 0, CALL_RETURN, "{:error, :unavailable}");
    assert_int_equal(world.metrics.value[METRIC_CALLS_RETRIED], 1);
    assert_int_equal(world.frames, 0);
    fake_world_fini(&world);
}

static void test_the_node_goes_before_it_has_explained(void **state)
{
    (void)state;
    begin(typed, "");
    fake_answer(&world, 0, CALL_RETURN, "{:error, %{__struct__: Ecto.Changeset, params: \"secret\"}}");
    fake_answer(&world, 1, CALL_NODEDOWN, NULL);
    end(FIELDS "\"async\"", METRIC_REQUESTS_INVALID);

    begin(typed, "");
    fake_answer(&world, 0, CALL_EXIT, RAISED);
    fake_answer(&world, 1, CALL_NODEDOWN, NULL);
    end(UNTYPED, METRIC_REQUESTS_INTERNAL);
}

static void test_a_timeout_says_so(void **state)
{
    (void)state;
    begin(typed, "");
    fake_answer(&world, 0, CALL_TIMEOUT, NULL);
    end(TYPED("Call timed out", "deadline_exceeded"), METRIC_REQUESTS_TIMEOUT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reasons),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_a_refusal_is_not_retried),
        cmocka_unit_test(test_the_node_goes_before_it_has_explained),
        cmocka_unit_test(test_a_timeout_says_so),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
