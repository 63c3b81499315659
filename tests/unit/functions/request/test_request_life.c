/* test_request_life.c: what becomes of a call whose client leaves, or reads slowly (E-013, E-216, E-217). */
#include "unit.h"

#include "fake_world.h"
#include "functions/request/request_load.h"
#include "thresholds.h"

#define ASK(type, id) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"" id "\"}"

enum { PLACES = 4 /* of which one asker gets two */, NODELESS_MS = 30000 };

static struct fake_world world;
static struct asker asker;
static int holds;
static bool is_full;
static enum liveness liveness;

static bool client_is_full(void *ctx, handle_t channel)
{
    (void)ctx, (void)channel;
    return is_full && !world.gone;
}

static enum liveness client_liveness(void *ctx, handle_t channel)
{
    (void)ctx, (void)channel;
    return liveness;
}

static void hold(void *ctx, struct asker *a)
{
    (void)ctx, (void)a;
    holds++;
}

static void release(void *ctx, struct asker *a)
{
    (void)ctx, (void)a;
    holds--;
}

static void adjust(struct gateway_options *o)
{
    o->calls_run_on = true;
    o->set.async_limit = PLACES;
    o->set.max_in_flight = 20;
    o->set.max_kept_bytes = 21000;
    o->client.is_full = client_is_full;
    o->client.liveness = client_liveness;
    o->client.hold = hold;
    o->client.release = release;
}

static void killing(struct gateway_options *o)
{
    adjust(o);
    o->calls_run_on = false;
}

static void begin(void (*options)(struct gateway_options *o))
{
    fake_world_init(&world, options);
    asker_init(&asker, 1, true);
    world.waiting.asker = &asker;
    is_full = false;
    liveness = LIVENESS_SHOWN;
    fake_function(&world, "sync", ", retry: 2");
    fake_function(&world, "async", ", response_type: :async");
    fake_function(&world, "none", ", response_type: :none");
    fake_function(&world, "retried", ", response_type: :none, retry: 2");
    fake_function(&world, "stream", ", response_type: :stream");
}

static int finish(void **state)
{
    (void)state;
    gateway_channel_closed(world.gw, &world.waiting);
    (void)gateway_lines_end(world.gw);
    for (int kind = 0; kind < COMMON_KINDS; kind++)
        assert_int_equal(asker.held[kind], 0);
    assert_int_equal(holds, 0);
    fake_world_fini(&world);
    return 0;
}

static void ask(int times, const char *payload)
{
    for (int i = 0; i < times; i++)
        fake_request(&world, "1", payload);
}

static void leave(void)
{
    (void)gateway_channel_left(world.gw, &world.waiting, &(struct line_owner){0});
    gateway_channel_closed(world.gw, &world.waiting);
    world.gone = true;
}

static void pass_ms(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 5)
        timers_run(&world.timers, world.timers.now_us + 5000, 0);
}

static void answer_all(void)
{
    for (uint32_t i = 0; i < world.calls; i++)
        if (world.call[i].open)
            fake_answer(&world, i, CALL_RETURN, "1");
}

static uint64_t metric(enum metric which)
{
    return world.metrics.value[which];
}

static bool frame_has(uint32_t n, const char *text)
{
    return n < world.frames && strstr(world.frame[n], text);
}

/* ---- E-216 ---- */

static void queued_calls_run_after_their_client_has_left(void)
{
    ask(3, ASK("none", "n"));
    ask(3, ASK("async", "a"));
    leave();
    pass_ms(60000);
    assert_int_equal(world.calls, 2);
    answer_all();
    assert_int_equal(world.calls, 6);
    assert_int_equal(world.cancelled + metric(METRIC_REQUESTS_QUEUE_TIMEOUT), 0);
    assert_false(gateway_has_lines(world.gw));
}

static void acknowledged_calls_outlast_their_channel(void **state)
{
    (void)state;
    begin(adjust);
    queued_calls_run_after_their_client_has_left();
}

static void also_where_calls_are_killed(void **state)
{
    (void)state;
    begin(killing);
    queued_calls_run_after_their_client_has_left();
}

static void only_a_call_whose_client_is_told_waits_too_long(void **state)
{
    (void)state;
    begin(adjust);
    ask(3, ASK("none", "n"));
    ask(1, ASK("async", "a"));
    pass_ms(10100);
    assert_true(frame_has(world.frames - 1, "\"request_id\":\"a\",\"can_retry\":true"));
    answer_all();
    assert_int_equal(world.calls, 3);
}

static void a_call_waits_while_its_client_is_silent(void **state)
{
    (void)state;
    begin(adjust);
    liveness = LIVENESS_ASKED;
    world.busy = world.up[0];
    ask(3, ASK("async", "a"));
    pass_ms(60000);
    assert_int_equal(gateway_in_flight(world.gw), 3);
    world.busy = NULL;
    pass_ms(600);
    assert_int_equal(world.calls, 2);
    liveness = LIVENESS_SHOWN;
    pass_ms(10300);
    assert_int_equal(metric(METRIC_REQUESTS_QUEUE_TIMEOUT), 1);
    answer_all();
}

static void an_acknowledged_call_has_its_retries(void **state)
{
    (void)state;
    begin(adjust);
    ask(1, ASK("retried", "r"));
    leave();
    for (uint32_t i = 0; i < 3; i++) {
        fake_answer(&world, i, CALL_EXIT, ":boom");
        pass_ms(1000);
    }
    assert_int_equal(world.calls, 3);
    assert_int_equal(gateway_in_flight(world.gw), 0);
}

static void it_waits_for_a_node_without_room_but_not_long_for_a_lost_one(void **state)
{
    (void)state;
    begin(adjust);
    world.busy = world.up[0];
    ask(1, ASK("none", "n"));
    pass_ms(60000);
    world.busy = NULL;
    pass_ms(300);
    fake_answer(&world, 0, CALL_BUSY, NULL);
    pass_ms(300);
    assert_int_equal(world.calls, 2);
    world.up[0] = NULL;
    fake_answer(&world, 1, CALL_BUSY, NULL);
    pass_ms(300 + NODELESS_MS);
    assert_int_equal(gateway_in_flight(world.gw), 0);
    assert_int_equal(metric(METRIC_REQUESTS_UNAVAILABLE), 1);
}

static void a_withheld_acknowledgement_promises_nothing(void **state)
{
    (void)state;
    begin(adjust);
    world.waiting.withholds_ack = true;
    ask(3, ASK("async", "a"));
    leave();
    answer_all();
    assert_int_equal(world.calls, 2);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 0);
}

static void the_end_counts_what_has_not_run_and_starts_nothing(void **state)
{
    (void)state;
    begin(adjust);
    ask(5, ASK("none", "n"));
    leave();
    world.gone = false;
    ask(2, ASK("none", "n"));
    assert_int_equal(gateway_lines_end(world.gw), 5);
    leave();
    assert_int_equal(world.calls, 2);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 5);
}

static void a_call_that_has_waited_goes_to_the_nodes_of_its_start(void **state)
{
    (void)state;
    begin(adjust);
    ask(4, ASK("retried", "r"));
    leave();
    fake_function(&world, "retried", ", response_type: :none, retry: 2, nodes: [:new@localhost]");
    world.up[0] = "new@localhost";
    fake_answer(&world, 0, CALL_RETURN, "1");
    fake_answer(&world, 1, CALL_NODEDOWN, NULL);
    pass_ms(1000);
    answer_all();
    assert_int_equal(world.calls, 5);
    for (uint32_t i = 2; i < world.calls; i++)
        assert_string_equal(world.call[i].node, "new@localhost");
}

static void its_nodes_function_is_asked_again_and_its_permission_is_not(void **state)
{
    (void)state;
    begin(adjust);
    fake_function(&world, "moving",
                  ", response_type: :none, nodes: {M, :nodes, []}, permission_callback: {M, :may, []}");
    world.serving[0] = "svc@localhost";
    world.up[1] = "old@localhost";
    ask(3, ASK("moving", "m"));
    fake_answer(&world, 0, CALL_RETURN, "[:old@localhost]");
    for (uint32_t call = 1; call <= 3; call++)
        fake_answer(&world, call, CALL_RETURN, "true");
    assert_int_equal(world.calls, 6);
    world.up[1] = "new@localhost";
    pass_ms(200);
    fake_answer(&world, 4, CALL_RETURN, "1");
    fake_answer(&world, 6, CALL_RETURN, "[:new@localhost]");
    assert_string_equal(world.call[7].node, "new@localhost");
    assert_string_equal(world.call[7].function, "Elixir.M:f");
}

/* Gives the function these other members, on a node that takes the place of all others. */
static void move_to(const char *node, const char *name, const char *members)
{
    char text[300];
    (void)snprintf(text, sizeof(text), ", response_type: :none, nodes: [:%s]%s", node, members);
    fake_function(&world, name, text);
    world.up[0] = node;
}

static void assert_last_call(const char *node, const char *function)
{
    assert_string_equal(world.call[world.calls - 1].node, node);
    assert_string_equal(world.call[world.calls - 1].function, function);
}

static void answer_last(enum call_outcome outcome, const char *value)
{
    fake_answer(&world, world.calls - 1, outcome, value);
}

static void a_large_call_follows_its_function_through_any_number_of_deploys(void **state)
{
    static const char *const nodes[] = {"a@localhost", "b@localhost", "c@localhost", "d@localhost", "e@localhost"};
    char payload[2200];
    (void)state;
    begin(adjust);
    move_to("svc@localhost", "big", ", retry: 5");
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"svc\",\"request_type\":\"big\",\"request_id\":\"b\",\"pad\":\"%2000s\"}", "");
    ask(1, payload);
    for (size_t i = 0; i < ARRAY_SIZE(nodes); i++) {
        move_to(nodes[i], "big", ", retry: 5");
        answer_last(CALL_NODEDOWN, NULL);
        pass_ms(5000);
        assert_last_call(nodes[i], "Elixir.M:f");
    }
}

#define CHECKED ", retry: 2, before_execute: {M, :before}, permission_callback: {M, :may, []}"
#define HOOKED(nodes)                                                                                                  \
    "{:ok, %{}, %{service: \"svc\", request_type: \"checked\", response_type: :none, retry: 2, timeout: 5000, "        \
    "mfa: {M, :hooked, []}, nodes: " nodes "}}"

static void run_checked(const char *hooks_answer)
{
    begin(adjust);
    move_to("svc@localhost", "checked", CHECKED);
    ask(1, ASK("checked", "c"));
    answer_last(CALL_RETURN, hooks_answer);
}

static void what_its_hook_has_decided_holds_on_the_new_node(void **state)
{
    (void)state;
    run_checked(HOOKED("[:svc@localhost]"));
    move_to("new@localhost", "checked", CHECKED);
    answer_last(CALL_NODEDOWN, NULL);
    pass_ms(200);
    assert_last_call("new@localhost", "Elixir.M:hooked");
    assert_int_equal(world.calls, 3);
}

static void the_nodes_that_its_hook_has_named_hold_too(void **state)
{
    (void)state;
    run_checked(HOOKED("[:svc@localhost, :ghost@localhost]"));
    move_to("new@localhost", "checked", CHECKED);
    answer_last(CALL_NODEDOWN, NULL);
    pass_ms(2000 + NODELESS_MS);
    assert_int_equal(world.calls, 2);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 1);
}

static void another_fun_config_checks_again_and_its_refusal_is_counted(void **state)
{
    (void)state;
    run_checked(HOOKED("[:svc@localhost]"));
    move_to("new@localhost", "checked", CHECKED ", request_info: true");
    answer_last(CALL_NODEDOWN, NULL);
    pass_ms(200);
    assert_last_call("new@localhost", "Elixir.M:before");
    answer_last(CALL_RETURN, "{:error, :duplicate}");
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 1);
}

static void a_round_without_room_uses_up_no_retry(void **state)
{
    (void)state;
    begin(adjust);
    fake_function(&world, "heard", ", response_type: :async, retry: 1");
    world.busy = world.up[0];
    ask(1, ASK("heard", "h"));
    pass_ms(1000);
    world.busy = NULL;
    pass_ms(300);
    answer_last(CALL_EXIT, ":boom");
    pass_ms(300);
    assert_int_equal(world.calls, 2);
}

static void a_call_without_room_has_its_retries_before_it_is_refused(void **state)
{
    (void)state;
    begin(adjust);
    fake_function(&world, "heard", ", response_type: :async, retry: 10");
    world.busy = world.up[0];
    ask(1, ASK("heard", "h"));
    pass_ms(12000);
    world.busy = NULL;
    pass_ms(8000);
    assert_int_equal(world.calls, 1);
    world.busy = world.up[0];
    answer_last(CALL_BUSY, NULL);
    pass_ms(60000);
    assert_true(frame_has(world.frames - 1, "\"can_retry\":true"));
}

/* The function has this type on the node that replaces that of a running call. */
static void retype(const char *from, const char *to)
{
    char members[100];
    (void)snprintf(members, sizeof(members), ", retry: 1, response_type: :%s", from);
    fake_function(&world, "retyped", members);
    ask(1, ASK("retyped", "r"));
    (void)snprintf(members, sizeof(members), ", retry: 1, response_type: :%s, nodes: [:new@localhost]", to);
    fake_function(&world, "retyped", members);
    world.up[0] = "new@localhost";
    answer_last(CALL_NODEDOWN, NULL);
    pass_ms(200);
}

static void a_call_is_answered_as_it_was_acknowledged_whatever_the_new_type(void **state)
{
    static const struct {
        const char *from, *to;
        uint32_t pushes;
    } cases[] = {{"none", "async", 0}, {"none", "sync", 0}, {"async", "none", 1}, {"async", "sync", 1}};
    (void)state;
    begin(adjust);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        world.up[0] = "svc@localhost";
        retype(cases[i].from, cases[i].to);
        assert_last_call("new@localhost", "Elixir.M:f");
        uint32_t frames = world.frames;
        answer_last(CALL_RETURN, "1");
        assert_int_equal(world.frames - frames, cases[i].pushes);
    }
}

static void a_stream_cannot_take_it(void **state)
{
    (void)state;
    begin(adjust);
    retype("none", "stream");
    assert_int_equal(world.calls, 1);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 1);
}

static void a_hook_that_names_no_nodes_leaves_them_to_the_new_nodes_function(void **state)
{
    (void)state;
    begin(adjust);
    world.serving[0] = "svc@localhost";
    world.up[1] = "old@localhost";
    fake_function(&world, "checked", ", response_type: :none, nodes: {M, :blue, []}" CHECKED);
    ask(1, ASK("checked", "c"));
    answer_last(CALL_RETURN, "[:old@localhost]");
    answer_last(CALL_RETURN, HOOKED("{M, :blue, []}"));
    if (strcmp(world.call[world.calls - 1].function, "Elixir.M:blue") == 0)
        answer_last(CALL_RETURN, "[:old@localhost]");
    assert_last_call("old@localhost", "Elixir.M:hooked");
    fake_function(&world, "checked", ", response_type: :none, nodes: {M, :green, []}" CHECKED);
    world.up[1] = "new@localhost";
    answer_last(CALL_NODEDOWN, NULL);
    pass_ms(200);
    assert_last_call("svc@localhost", "Elixir.M:green");
    answer_last(CALL_RETURN, "[:new@localhost]");
    assert_last_call("new@localhost", "Elixir.M:hooked");
}

enum { LARGE = 9000 };

static void roomy(struct gateway_options *o)
{
    adjust(o);
    o->set.max_kept_bytes = 100 * LARGE;
}

/* One large call takes more than a quarter of this. */
static void tight(struct gateway_options *o)
{
    adjust(o);
    o->set.max_kept_bytes = 6 * LARGE;
}

static void ask_large(void (*options)(struct gateway_options *o), const char *members)
{
    static char text[LARGE + 100];
    begin(options);
    (void)snprintf(text, sizeof(text),
                   ", response_type: :none, arg_types: %%{\"a\" => {:string, 100000}}, arg_orders: [\"a\"]%s", members);
    fake_function(&world, "big", text);
    (void)snprintf(text, sizeof(text),
                   "{\"service\":\"svc\",\"request_type\":\"big\",\"request_id\":\"b\",\"args\":{\"a\":\"%*s\"}}",
                   LARGE, "");
    ask(1, text);
    assert_int_equal(world.calls, 1);
}

static void a_large_call_that_its_node_does_not_take_is_sent_again(void **state)
{
    (void)state;
    ask_large(roomy, "");
    answer_last(CALL_BUSY, NULL);
    pass_ms(1000);
    assert_int_equal(world.calls, 2);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 0);
}

static void when_memory_is_short_it_keeps_nothing_in_its_last_round(void **state)
{
    (void)state;
    ask_large(tight, "");
    assert_in_range(metric(METRIC_REQUESTS_KEPT_BYTES), 1, 2000);
    answer_last(CALL_BUSY, NULL);
    pass_ms(1000);
    assert_int_equal(world.calls, 1);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 1);
}

static void with_a_round_left_it_weighs_its_length(void **state)
{
    (void)state;
    ask_large(roomy, ", retry: 1");
    assert_in_range(metric(METRIC_REQUESTS_KEPT_BYTES), 2 * LARGE, 2 * LARGE + 2000);
}

static void a_retry_that_waits_for_a_bound_holds_no_place(void **state)
{
    (void)state;
    begin(adjust);
    fake_function(&world, "db_sync", ", timeout: 100000");
    fake_function(&world, "db_none", ", response_type: :none, retry: 1");
    assert_true(gateway_set_bounds(world.gw, &(struct bound_settings){{.match = "svc/db_*"}, 3, false}, 1));
    ask(2, ASK("db_none", "n"));
    ask(3, ASK("db_sync", "s"));
    fake_answer(&world, 0, CALL_EXIT, ":boom");
    fake_answer(&world, 1, CALL_EXIT, ":boom");
    pass_ms(1000);
    ask(1, ASK("async", "a"));
    assert_int_equal(world.calls, 6);
    for (int i = 0; i < 2; i++) {
        answer_all();
        pass_ms(300);
    }
    assert_int_equal(world.calls, 8);
}

static void a_call_that_finds_no_node_is_counted_as_lost(void **state)
{
    (void)state;
    begin(adjust);
    ask(3, ASK("none", "n"));
    world.up[0] = NULL;
    answer_all();
    pass_ms(NODELESS_MS);
    assert_int_equal(world.calls, 2);
    assert_int_equal(metric(METRIC_REQUESTS_ACKNOWLEDGED_LOST), 1);
}

static void calls_that_wait_for_their_node_hold_no_place(void **state)
{
    (void)state;
    begin(adjust);
    fake_function(&world, "other", ", response_type: :none, nodes: [:other@localhost]");
    world.up[1] = "other@localhost";
    world.busy = "svc@localhost";
    ask(4, ASK("none", "n"));
    pass_ms(1000);
    ask(1, ASK("other", "o"));
    assert_int_equal(world.calls, 1);
    world.busy = NULL;
    pass_ms(300);
    assert_int_equal(world.calls, 2);
    answer_all();
    assert_int_equal(world.calls, 5);
}

static void a_call_without_a_result_does_not_wait_for_a_full_client(void **state)
{
    (void)state;
    begin(adjust);
    is_full = true;
    ask(1, ASK("sync", "s"));
    ask(1, ASK("none", "n"));
    assert_int_equal(world.calls, 1);
}

/* ---- E-217 ---- */

static void a_sync_call_counts_until_it_ends_and_is_not_retried(void **state)
{
    (void)state;
    begin(adjust);
    ask(10, ASK("sync", "s"));
    leave();
    assert_int_equal(metric(METRIC_REQUESTS_ABANDONED), 10);
    assert_int_equal(metric(METRIC_REQUESTS_DROPPED), 10);
    world.gone = false;
    ask(1, ASK("sync", "one too many"));
    assert_true(frame_has(0, "\"can_retry\":true"));
    fake_answer(&world, 0, CALL_TIMEOUT, NULL);
    pass_ms(1000);
    assert_int_equal(world.calls, 10);
    ask(1, ASK("sync", "s"));
    assert_int_equal(world.calls, 11);
}

static void a_killed_call_counts_no_longer(void **state)
{
    (void)state;
    begin(killing);
    ask(10, ASK("sync", "s"));
    leave();
    assert_int_equal(world.cancelled, 10);
    assert_int_equal(asker.held[COMMON_REQUESTS], 0);
}

static void a_stopped_stream_keeps_its_place_until_its_call_returns(void **state)
{
    (void)state;
    begin(adjust);
    for (int i = 0; i < 3; i++) {
        ask(1, ASK("stream", "s"));
        assert_true(gateway_stream_stop(&world.waiting, SLICE_LIT("\"s\"")));
    }
    ask(1, ASK("stream", "last"));
    assert_int_equal(world.calls, 2);
    uint32_t frames = world.frames;
    fake_answer(&world, 0, CALL_RETURN, "1");
    assert_int_equal(world.calls, 3);
    assert_int_equal(world.frames, frames);
}

/* ---- E-013 ---- */

static void results_and_new_calls_wait_for_a_full_client_in_order(void **state)
{
    (void)state;
    begin(adjust);
    ask(1, ASK("sync", "first"));
    ask(1, ASK("sync", "second"));
    is_full = true;
    fake_answer(&world, 1, CALL_RETURN, "2");
    fake_answer(&world, 0, CALL_RETURN, "1");
    ask(1, ASK("sync", "third"));
    pass_ms(1000);
    assert_int_equal(world.frames, 0);
    assert_int_equal(world.calls, 2);
    is_full = false;
    pass_ms(5);
    assert_true(frame_has(0, "\"result\":2,\"request_id\":\"second\""));
    assert_true(frame_has(2, "\"result\":1,\"request_id\":\"first\""));
    assert_int_equal(world.calls, 3);
}

static void unbounded(struct gateway_options *o)
{
    adjust(o);
    o->set.max_in_flight = FAKE_FRAMES;
    o->set.max_kept_bytes = 1 << 24;
}

/* So many calls wait for a full client. Checks that they start in order, and at most at_once in a turn. */
static void expect_resumed(size_t count, size_t at_once)
{
    enum { FRAMES_EACH = 2 }; /* the response and the reply */
    char text[128];
    begin(unbounded);
    is_full = true;
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(text, sizeof(text), ASK("unknown", "%zu"), i);
        ask(1, text);
    }
    assert_int_equal(world.frames, 0);
    is_full = false;
    pass_ms(5);
    assert_int_equal(world.frames, FRAMES_EACH * at_once);
    timers_run(&world.timers, world.timers.now_us + 1, 0);
    assert_int_equal(world.frames, FRAMES_EACH * count);
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(text, sizeof(text), "\"request_id\":\"%u\"", i);
        assert_true(frame_has(FRAMES_EACH * i, text));
    }
}

static void calls_for_a_full_client_go_on_in_order_in_one_turn_and_in_several(void **state)
{
    const size_t at_once = threshold("c_src/functions/request/quotas/request_pace.c", "TURN_REQUESTS");
    const size_t counts[] = {at_once, at_once + 1, at_once + 2 + draw_below(at_once - 1)};
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
        if (i > 0)
            finish(state);
        expect_resumed(counts[i], at_once);
    }
}

static void a_result_that_waits_gives_its_place_back(void **state)
{
    (void)state;
    begin(adjust);
    ask(3, ASK("async", "a"));
    is_full = true;
    fake_answer(&world, 0, CALL_RETURN, "1");
    assert_int_equal(world.calls, 3);
}

static void assert_waiting_result_is_encoded_on(const char *node)
{
    is_full = false;
    pass_ms(10);
    assert_int_equal(world.frames, 0);
    assert_string_equal(world.call[world.calls - 1].node, node);
}

static void return_a_struct_to_a_full_client(const char *members)
{
    begin(adjust);
    fake_function(&world, "user", members);
    ask(1, ASK("user", "u"));
    is_full = true;
    answer_last(CALL_RETURN, "%{__struct__: App.User, id: 1}");
}

static void another_of_its_nodes_encodes_a_result_that_has_waited(void **state)
{
    (void)state;
    return_a_struct_to_a_full_client(", nodes: [:svc@localhost, :other@localhost]");
    world.up[0] = "other@localhost";
    assert_waiting_result_is_encoded_on("other@localhost");
}

static void so_does_the_node_that_has_replaced_them(void **state)
{
    (void)state;
    return_a_struct_to_a_full_client("");
    fake_function(&world, "user", ", nodes: [:ghost@localhost, :new@localhost]");
    world.up[0] = "new@localhost";
    assert_waiting_result_is_encoded_on("new@localhost");
}

static void beyond_the_share_a_result_is_a_final_error(void **state)
{
    char large[6003] = "\"";
    (void)state;
    memset(large + 1, 'x', sizeof(large) - 3);
    large[sizeof(large) - 2] = '"';
    begin(adjust);
    ask(2, ASK("sync", "s"));
    is_full = true;
    fake_answer(&world, 0, CALL_RETURN, large);
    fake_answer(&world, 1, CALL_RETURN, large);
    assert_int_equal(world.frames, 2);
    assert_true(frame_has(0, "Internal Server Error") && frame_has(0, "\"can_retry\":false"));
    is_full = false;
    pass_ms(5);
    assert_true(frame_has(2, "\"result\":\"xxx"));
}

static void a_line_that_waits_for_its_client_goes_on_without_it(void **state)
{
    (void)state;
    begin(adjust);
    world.rules.in_order = true;
    is_full = true;
    ask(2, ASK("sync", "s"));
    leave();
    pass_ms(10);
    answer_all();
    pass_ms(10);
    assert_int_equal(world.calls, 2);
}

#define TEST(fn) cmocka_unit_test_teardown(fn, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(acknowledged_calls_outlast_their_channel),
        TEST(also_where_calls_are_killed),
        TEST(only_a_call_whose_client_is_told_waits_too_long),
        TEST(a_call_waits_while_its_client_is_silent),
        TEST(an_acknowledged_call_has_its_retries),
        TEST(it_waits_for_a_node_without_room_but_not_long_for_a_lost_one),
        TEST(a_withheld_acknowledgement_promises_nothing),
        TEST(the_end_counts_what_has_not_run_and_starts_nothing),
        TEST(a_call_that_has_waited_goes_to_the_nodes_of_its_start),
        TEST(its_nodes_function_is_asked_again_and_its_permission_is_not),
        TEST(a_large_call_follows_its_function_through_any_number_of_deploys),
        TEST(what_its_hook_has_decided_holds_on_the_new_node),
        TEST(the_nodes_that_its_hook_has_named_hold_too),
        TEST(another_fun_config_checks_again_and_its_refusal_is_counted),
        TEST(a_round_without_room_uses_up_no_retry),
        TEST(a_call_without_room_has_its_retries_before_it_is_refused),
        TEST(a_call_is_answered_as_it_was_acknowledged_whatever_the_new_type),
        TEST(a_stream_cannot_take_it),
        TEST(a_hook_that_names_no_nodes_leaves_them_to_the_new_nodes_function),
        TEST(a_large_call_that_its_node_does_not_take_is_sent_again),
        TEST(when_memory_is_short_it_keeps_nothing_in_its_last_round),
        TEST(with_a_round_left_it_weighs_its_length),
        TEST(a_retry_that_waits_for_a_bound_holds_no_place),
        TEST(a_call_that_finds_no_node_is_counted_as_lost),
        TEST(calls_that_wait_for_their_node_hold_no_place),
        TEST(a_call_without_a_result_does_not_wait_for_a_full_client),
        TEST(a_sync_call_counts_until_it_ends_and_is_not_retried),
        TEST(a_killed_call_counts_no_longer),
        TEST(a_stopped_stream_keeps_its_place_until_its_call_returns),
        TEST(results_and_new_calls_wait_for_a_full_client_in_order),
        TEST(calls_for_a_full_client_go_on_in_order_in_one_turn_and_in_several),
        TEST(a_result_that_waits_gives_its_place_back),
        TEST(another_of_its_nodes_encodes_a_result_that_has_waited),
        TEST(so_does_the_node_that_has_replaced_them),
        TEST(beyond_the_share_a_result_is_a_final_error),
        TEST(a_line_that_waits_for_its_client_goes_on_without_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
