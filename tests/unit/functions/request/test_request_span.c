/* test_request_span.c: which requests are sampled, and what a distributed trace learns of them. */
#include "unit.h"

#include "fake_world.h"

#include "base/hex.h"

#define PARENT "00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01"
#define ASK(type, more) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"r\"" more "}"
#define OF_TRACE(text) ",\"traceparent\":\"" text "\""

enum { MOST = 8 };

struct told {
    char trace[2 * TRACE_ID_BYTES + 1], id[2 * SPAN_ID_BYTES + 1], parent[2 * SPAN_ID_BYTES + 1];
    char what[64]; /* "svc/f error" or "M.f@node error" */
};

static struct fake_world world;
static struct told told[MOST];
static unsigned count;
static uint32_t one_in, max_per_s;
static bool ignores_parent, is_declared;

static void on_span(void *ctx, const struct trace_span *s)
{
    struct told *t = &told[count++ % MOST];
    (void)ctx;
    assert_true(s->start_us > 0 && s->end_us >= s->start_us && s->context.sampled);
    hex_print(s->context.trace_id, TRACE_ID_BYTES, t->trace);
    hex_print(s->context.span_id, SPAN_ID_BYTES, t->id);
    t->parent[0] = '\0';
    if (s->parent)
        hex_print(s->parent, SPAN_ID_BYTES, t->parent);
    if (s->is_call)
        snprintf(t->what, sizeof(t->what), "%.*s.%.*s@%.*s", (int)s->module.len, s->module.ptr, (int)s->function.len,
                 s->function.ptr, (int)s->node.len, s->node.ptr);
    else
        snprintf(t->what, sizeof(t->what), "%.*s/%.*s", (int)s->service.len, s->service.ptr, (int)s->request_type.len,
                 s->request_type.ptr);
    if (s->error) {
        size_t n = strlen(t->what);
        snprintf(t->what + n, sizeof(t->what) - n, " %s", s->error);
    }
}

static void adjust(struct gateway_options *o)
{
    o->span = (struct span_ops){NULL, on_span, one_in, max_per_s, ignores_parent};
    world.tells_specs = is_declared;
    o->set.spec_arguments = is_declared ? TOGGLE_OFF : TOGGLE_ON;
}

static void begin(uint32_t one_of, uint32_t most)
{
    one_in = one_of;
    max_per_s = most;
    count = 0;
    fake_world_init(&world, adjust);
    fake_function(&world, "f", "");
}

static void a_request_and_its_call_go_on_with_the_trace(void **state)
{
    (void)state;
    begin(0, 10);
    fake_request(&world, "1", ASK("f", OF_TRACE(PARENT)));
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 2);
    assert_string_equal(told[0].what, "Elixir.M.f@svc@localhost");
    assert_string_equal(told[1].what, "svc/f");
    assert_string_equal(told[1].parent, "eee19b7ec3c1b174");
    assert_string_equal(told[0].parent, told[1].id);
    for (int i = 0; i < 2; i++)
        assert_string_equal(told[i].trace, "5b8efff798038103d269b633813fc60c");
    char label[TRACEPARENT_LEN + 1];
    snprintf(label, sizeof(label), "00-%s-%s-01", told[0].trace, told[0].id);
    assert_string_equal(world.label, label);
    fake_world_fini(&world);
}

static void who_samples_decides_for_what_follows(void **state)
{
    (void)state;
    begin(1, 10);
    fake_request(&world, "1", ASK("f", OF_TRACE("00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-00")));
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 0);
    fake_request(&world, "1", ASK("f", OF_TRACE("nonsense")));
    fake_answer(&world, 1, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 2);
    assert_string_equal(told[1].parent, "");
    fake_world_fini(&world);
}

static void without_regard_to_the_parent_the_id_of_the_trace_decides(void **state)
{
    (void)state;
    ignores_parent = true;
    begin(2, 10);
    ignores_parent = false;
    fake_request(&world, "1", ASK("f", OF_TRACE("00-5b8efff798038103d269b633813fc60d-eee19b7ec3c1b174-01")));
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 0);
    fake_request(&world, "1", ASK("f", OF_TRACE("00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-00")));
    fake_answer(&world, 1, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 2);
    assert_string_equal(told[1].parent, "eee19b7ec3c1b174");
    fake_world_fini(&world);
}

static void a_client_may_name_a_trace_for_all_its_requests(void **state)
{
    (void)state;
    begin(0, 10);
    world.session.traceparent = SLICE_LIT(PARENT);
    fake_request(&world, "1", ASK("f", ""));
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    fake_request(&world, "2", ASK("f", OF_TRACE("00-000000000000000000000000000000aa-00000000000000bb-01")));
    fake_answer(&world, 1, CALL_RETURN, "{:ok, 1}");
    assert_int_equal(count, 4);
    assert_string_equal(told[1].parent, "eee19b7ec3c1b174");
    assert_string_equal(told[3].parent, "00000000000000bb");
    fake_world_fini(&world);
}

static void request_info_has_the_trace(void **state)
{
    char want[200];
    (void)state;
    begin(0, 10);
    fake_function(&world, "info", ", request_info: true");
    fake_request(&world, "1", ASK("info", OF_TRACE(PARENT)));
    fake_request(&world, "2", ASK("info", ""));
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    snprintf(want, sizeof(want), "[%%{request_id: \"r\", user_id: \"u1\", device_id: nil, traceparent: \"00-%s-%s-01\"}]",
             told[1].trace, told[1].id);
    assert_call_args(&world, 0, want);
    assert_call_args(&world, 1, "[%{request_id: \"r\", user_id: \"u1\", device_id: nil}]");
    fake_world_fini(&world);
}

static void failures_and_clients_that_leave_end_their_spans(void **state)
{
    (void)state;
    begin(1, 10);
    fake_request(&world, "1", ASK("f", ""));
    fake_answer(&world, 0, CALL_TIMEOUT, NULL);
    fake_request(&world, "1", ASK("none", ""));
    fake_request(&world, "1", ASK("f", ""));
    gateway_channel_closed(world.gw, &world.waiting);
    static const char *const want[] = {"Elixir.M.f@svc@localhost timeout", "svc/f timeout", "/ invalid_request",
                                       "Elixir.M.f@svc@localhost dropped", "svc/f"};
    assert_int_equal(count, ARRAY_SIZE(want));
    for (size_t i = 0; i < ARRAY_SIZE(want); i++)
        assert_string_equal(told[i].what, want[i]);
    fake_world_fini(&world);
}

/* Clients may ask for it as often as they like. */
/* E-3201 */
static void a_declared_error_gives_its_span_its_name(void **state)
{
    (void)state;
    is_declared = true;
    begin(1, 100);
    is_declared = false;
    fake_request(&world, "1", ASK("f", ""));
    fake_answer(&world, 0, CALL_RETURN, "{:error, :out_of_stock}");
    struct fake_call *question = &world.call[1];
    struct buf specs = {0};
    term_put_binary(&specs, SLICE_LIT("{\"$errors\":{\"f/0\":[\"out_of_stock\"]}}"));
    question->open = false;
    question->done(question->owner, question->tag, CALL_RETURN, buf_slice(&specs));
    buf_fini(&specs);
    assert_string_equal(told[count - 1].what, "svc/f out_of_stock");
    fake_world_fini(&world);
}

static void so_many_a_second_and_no_more(void **state)
{
    (void)state;
    begin(0, 3);
    for (int i = 0; i < 5; i++)
        fake_request(&world, "1", ASK("none", OF_TRACE(PARENT)));
    assert_int_equal(count, 3);
    assert_int_equal(world.metrics.value[METRIC_SPANS_DROPPED], 2);
    world.timers.now_us += 1000000;
    fake_request(&world, "1", ASK("none", OF_TRACE(PARENT)));
    assert_int_equal(count, 4);
    fake_world_fini(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_and_its_call_go_on_with_the_trace),
        cmocka_unit_test(who_samples_decides_for_what_follows),
        cmocka_unit_test(without_regard_to_the_parent_the_id_of_the_trace_decides),
        cmocka_unit_test(a_client_may_name_a_trace_for_all_its_requests),
        cmocka_unit_test(request_info_has_the_trace),
        cmocka_unit_test(failures_and_clients_that_leave_end_their_spans),
        cmocka_unit_test(a_declared_error_gives_its_span_its_name),
        cmocka_unit_test(so_many_a_second_and_no_more),
    };
    return cmocka_run_group_tests_name("request_span", tests, NULL, NULL);
}
