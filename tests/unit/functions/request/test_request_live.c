/* test_request_live.c: how twins and background calls give way to other work (F-5805, F-7410 to F-7416). */
#include "route_rig.h"

#include "functions/request/request_load.h"

#define ON_A ", nodes: [:a@h]"
#define ON_BOTH ", nodes: [:a@h, :b@h]"
#define IN_TURN ", choose_node_mode: :round_robin"
#define TAKES_KEY ", arg_types: %{\"k\" => :num}, arg_orders: [\"k\"]"
#define TWIN                                                                                                           \
    ", arg_types: %{\"k\" => :num}, arg_orders: [\"k\"]"                                                               \
    ", response_type: :stream, timeout: :infinity, beamgate_twin: true, beamgate_expose: :anyone"

enum mark { PLAIN, MARKED };
enum { CLIENT_MAX = 20 };

static struct client_limits limits;
static uint32_t of_socket;
static bool is_a_silent;

/* As in call_status.c, only a node's state knows of its silence. */
static struct node_state state_of(void *ctx, struct slice node)
{
    struct node_state state = rig_state(ctx, node);
    state.is_silent = is_a_silent && slice_is(node, "a@h");
    state.rank = state.is_silent ? NODE_RANK_AVOIDED : state.rank;
    return state;
}

static void adjust(struct gateway_options *o)
{
    rig_adjust(o);
    limit_init(&limits, o->metrics);
    limits.value[LIMIT_CLIENT_IN_FLIGHT] = CLIENT_MAX;
    o->limits = &limits;
    o->call.node_state = state_of;
}

static int setup(void **state)
{
    (void)state;
    is_a_silent = false;
    fake_world_init(&world, adjust);
    world.waiting.of_socket = &of_socket;
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    set_linked('b', NODE_RANK_READY);
    fake_function(&world, "get", ON_A ", mfa: {M, :get, []}, timeout: 5000");
    fake_function(&world, "save", ON_A ", mfa: {M, :save, []}, timeout: 5000");
    fake_function(&world, "get:changes", ON_A TWIN);
    return 0;
}

/* Sends so many requests, with the keys 0, 1 and so on. Returns how many calls that has begun. */
static uint32_t ask(unsigned times, const char *name, enum mark mark)
{
    const uint32_t before = world.calls;
    for (unsigned key = 0; key < times; key++) {
        char payload[160];
        (void)snprintf(payload, sizeof(payload),
                       "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":1,\"with_outcome\":true,"
                       "\"background\":%s,\"args\":{\"k\":%u}}",
                       name, mark == MARKED ? "true" : "false", key);
        fake_request(&world, "1", payload);
    }
    return world.calls - before;
}

static void follow(unsigned times, const char *name)
{
    assert_int_equal(ask(times, name, PLAIN), times);
    for (uint32_t n = world.calls - times; n < world.calls; n++)
        fake_answer(&world, n, CALL_RETURN, "{:ok, :\"$no_chunk\"}");
}

static unsigned frames_with(const char *text)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < world.frames; i++)
        count += strstr(world.frame[i], text) != NULL;
    return count;
}

static void bound(const char *match, uint32_t max, bool is_per_node)
{
    assert_true(gateway_set_bounds(world.gw, &(struct bound_settings){{.match = match}, max, is_per_node}, 1));
}

/* Ends the only running call, and returns the initial of the function that runs next. */
static char next_turn(void)
{
    fake_answer(&world, world.calls - 1, CALL_RETURN, "{:ok, 1}");
    pass_ms(1);
    return strchr(world.call[(world.calls - 1) % FAKE_CALLS].function, ':')[1];
}

static void a_twin_counts_under_its_functions_bound(void **state)
{
    (void)state;
    bound("svc/get", 1, false);
    assert_int_equal(ask(1, "get", PLAIN), 1);
    assert_int_equal(ask(1, "get:changes", PLAIN), 0);
    assert_int_equal(next_turn(), 'f');
}

/* F-7411 */
static void background_calls_wait_behind_other_calls(void **state)
{
    (void)state;
    for (int is_per_node = 0; is_per_node <= 1; is_per_node++) {
        bound("svc/*", 1, is_per_node);
        assert_int_equal(ask(3, "get", MARKED) + ask(3, "save", PLAIN), 1);
        for (const char *expected = "sssgg"; *expected; expected++)
            assert_int_equal(next_turn(), *expected);
        (void)next_turn();
    }
}

static void a_lasting_queue_of_background_calls_does_not_shorten_a_saves_wait(void **state)
{
    (void)state;
    bound("svc/*", 1, false);
    for (int n = 0; n < 12; n++, pass_ms(300))
        (void)ask(1, "get", MARKED);
    (void)ask(1, "save", PLAIN);
    pass_ms(2000);
    assert_int_equal(next_turn(), 's');
}

static void a_background_call_takes_the_end_of_a_lasting_queue(void **state)
{
    (void)state;
    bound("svc/*", 1, false);
    (void)ask(2, "save", PLAIN);
    for (int n = 0; n < 15; n++) {
        pass_ms(200);
        (void)ask(1, "save", PLAIN);
        (void)next_turn();
    }
    (void)ask(1, "get", MARKED);
    (void)ask(1, "save", PLAIN);
    for (const char *expected = "sgs"; *expected; expected++)
        assert_int_equal(next_turn(), *expected);
}

/* F-7412 */
static void live_results_leave_their_client_room(void **state)
{
    (void)state;
    assert_int_equal(ask(CLIENT_MAX, "get:changes", PLAIN), CLIENT_MAX - 2);
    assert_int_equal(ask(2, "get", MARKED), 1);
    assert_int_equal(ask(2, "save", PLAIN), 1);
    assert_int_equal(frames_with("unavailable: too many live results"), 3);
    assert_int_equal(refusals(), 4);
}

/* F-7413 */
static void only_other_streams_are_work_for_a_drain(void **state)
{
    (void)state;
    fake_function(&world, "feed", ON_A ", response_type: :stream");
    follow(2, "get:changes");
    gateway_drain_twins(world.gw);
    for (int feeds = 0; feeds <= 1; feeds++, follow(1, "feed")) {
        assert_int_equal(gateway_twins(&world.waiting), 2);
        assert_int_equal(gateway_has_stream(&world.waiting), feeds);
        assert_int_equal(gateway_owes_answer(&world.waiting), feeds);
        assert_int_equal(gateway_has_streams_on(world.gw, SLICE_LIT("a@h")), feeds);
    }
}

static void a_drain_ends_and_refuses_twins_without_a_socket(void **state)
{
    (void)state;
    world.waiting.of_socket = NULL;
    follow(2, "get:changes");
    gateway_drain_twins(world.gw);
    assert_int_equal(frames_with("\"interrupted\":true"), 2);
    assert_int_equal(ask(1, "get:changes", PLAIN), 0);
    assert_int_equal(refusals(), 1);
    assert_int_equal(ask(1, "get", MARKED), 1);
}

static void silence_a(void)
{
    is_a_silent = true;
    gateway_node_is_silent(world.gw, SLICE_LIT("a@h"));
}

/* F-7414 */
static void live_results_leave_a_silent_node(void **state)
{
    (void)state;
    fake_function(&world, "get", ON_BOTH IN_TURN ", mfa: {M, :get, []}");
    fake_function(&world, "get:changes", ON_BOTH IN_TURN TWIN);
    fake_function(&world, "feed", ON_BOTH IN_TURN ", response_type: :stream");
    follow(2, "get:changes");
    follow(2, "feed");
    assert_int_equal(ask(2, "get", MARKED) + ask(2, "get", PLAIN), 4);
    set_linked('b', NODE_RANK_STARTING);
    silence_a();
    assert_int_equal(frames_with("\"interrupted\":true"), 1);
    assert_int_equal(frames_with("\"outcome\":\"unknown\""), 2);
    assert_int_equal(gateway_in_flight(world.gw), 6);
    (void)ask(4, "get:changes", PLAIN);
    assert_string_equal(open_on(":f"), "bbbb");
}

static void free_calls_avoid_a_silent_node_while_it_is_silent(void **state)
{
    (void)state;
    fake_function(&world, "any", ON_BOTH IN_TURN);
    silence_a();
    assert_int_equal(ask(2, "any", MARKED) + ask(2, "any", PLAIN), 4);
    is_a_silent = false;
    (void)ask(2, "any", MARKED);
    assert_string_equal(open_on(":f"), "bbbbab");
}

static void a_full_node_sends_no_call_to_a_silent_one(void **state)
{
    (void)state;
    fake_function(&world, "any", ON_BOTH IN_TURN);
    bound("svc/*", 1, true);
    silence_a();
    (void)ask(3, "any", PLAIN);
    assert_string_equal(open_on(":f"), "b");
}

static void keyed_requests_stay_with_a_silent_node(void **state)
{
    (void)state;
    enum { KEYS = 4 };
    fake_function(&world, "hashed:changes", ON_BOTH TWIN TAKES_KEY ", choose_node_mode: {:hash, \"k\"}");
    fake_function(&world, "sticky", ON_BOTH TAKES_KEY ", choose_node_mode: {:sticky, \"k\"}");
    for (int round = 0; round < 2; round++, silence_a())
        assert_int_equal(ask(KEYS, "hashed:changes", MARKED) + ask(KEYS, "sticky", MARKED), 2 * KEYS);
    const char *nodes = open_on(":f");
    assert_true(memchr(nodes, 'a', KEYS) && memchr(nodes + KEYS, 'a', KEYS));
    assert_memory_equal(nodes, nodes + (size_t)2 * KEYS, (size_t)2 * KEYS);
    assert_int_equal(gateway_in_flight(world.gw), 4 * KEYS);
}

static void a_live_result_stays_unless_another_node_can_take_it(void **state)
{
    (void)state;
    follow(1, "get:changes");
    offers('a', 1, "nodes: [:a@h]");
    offers('b', 1, "nodes: [:b@h]");
    (void)ask(1, "f", MARKED);
    assert_string_equal(open_on(":f"), "a");
    silence_a();
    assert_int_equal(gateway_in_flight(world.gw), 2);
}

static void a_node_that_its_nodes_function_leaves_out_cannot_take_it(void **state)
{
    (void)state;
    offers('a', 1, "nodes: {N, :nodes, []}");
    offers('b', 1, "nodes: {N, :nodes, []}");
    (void)ask(1, "f", MARKED);
    ends(open_on(":nodes")[0], ":nodes", CALL_RETURN, "[:a@h]");
    assert_string_equal(open_on(":f"), "a");
    silence_a();
    assert_int_equal(gateway_in_flight(world.gw), 1);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_twin_counts_under_its_functions_bound),
        TEST(background_calls_wait_behind_other_calls),
        TEST(a_lasting_queue_of_background_calls_does_not_shorten_a_saves_wait),
        TEST(a_background_call_takes_the_end_of_a_lasting_queue),
        TEST(live_results_leave_their_client_room),
        TEST(only_other_streams_are_work_for_a_drain),
        TEST(a_drain_ends_and_refuses_twins_without_a_socket),
        TEST(live_results_leave_a_silent_node),
        TEST(free_calls_avoid_a_silent_node_while_it_is_silent),
        TEST(a_full_node_sends_no_call_to_a_silent_one),
        TEST(keyed_requests_stay_with_a_silent_node),
        TEST(a_live_result_stays_unless_another_node_can_take_it),
        TEST(a_node_that_its_nodes_function_leaves_out_cannot_take_it),
    };
    return cmocka_run_group_tests_name("request_live", tests, NULL, NULL);
}
