/* test_request_link.c: requests whose nodes are not connected yet (E-181). */
#include "unit.h"

#include "fake_world.h"

#define ASK(type) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"r\"}"

static struct fake_world world;

static void tell_of_dials(struct gateway_options *o)
{
    o->call.node_state = fake_node_state;
}

static int setup(void **state)
{
    *state = &world;
    fake_world_init(&world, tell_of_dials);
    world.up[0] = "up@h";
    world.coming = "new@h";
    return 0;
}

static int teardown(void **state)
{
    fake_world_fini(*state);
    return 0;
}

static void last_frame_has(const struct fake_world *w, const char *what)
{
    for (uint32_t i = w->frames; i-- > 0;)
        if (strstr(w->frame[i], what))
            return;
    fail_msg("no frame has %s; the last is %s", what, w->frames ? w->frame[w->frames - 1] : "none");
}

static void connected(struct fake_world *w)
{
    w->up[1] = "new@h";
    w->coming = NULL;
    gateway_links_changed(w->gw);
}

/* Each stage that asks a node, and each kind of answer, waits for the only node there is. */
static const char *const functions[] = {
    ", nodes: [:new@h]",
    ", nodes: [\"new@h\"], response_type: :async",
    ", nodes: [:new@h], response_type: :stream, request_info: true",
    ", nodes: [:new@h], response_type: :none",
    ", nodes: [:new@h], before_execute: {G, :check}",
    ", nodes: [:new@h], permission_callback: {G, :check, []}",
    ", nodes: [:gone@h, :new@h], choose_node_mode: :round_robin",
};

static void without_a_node_a_request_waits_for_the_one_that_is_being_connected(void **state)
{
    struct fake_world *w = *state;
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        w->up[1] = NULL;
        w->coming = "new@h";
        uint32_t before = w->calls;
        fake_function(w, "f", functions[i]);
        fake_request(w, "1", ASK("f"));
        gateway_links_changed(w->gw); /* some other one */
        assert_int_equal(w->calls, before);
        connected(w);
        if (w->calls != before + 1)
            fail_msg("not called: %s", functions[i]);
        assert_string_equal(w->call[before % FAKE_CALLS].node, "new@h");
        fake_answer(w, before, CALL_EXIT, ":done");
    }
}

static void a_request_that_has_another_node_does_not_wait(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", ", nodes: [:new@h, :up@h], choose_node_mode: {:hash, \"none\"}");
    for (uint32_t i = 0; i < 8; i++) {
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, i + 1);
        assert_string_equal(w->call[i].node, "up@h");
        fake_answer(w, i, CALL_RETURN, "1");
    }
}

/* E-2215: the first thing that each of these asks a node is its call, its hook or its callback. */
static const char *const beside_a_stopping_node[] = {
    ", nodes: [:old@h, :up@h]",
    ", nodes: [:old@h, :up@h], before_execute: {G, :check}",
    ", nodes: [:old@h, :up@h], permission_callback: {G, :check, []}",
};

/* Sends a request while one of its nodes stops and the other is not ready for it, and checks that neither is called. */
static void request_beside_a_stopping_node(struct fake_world *w, const char *function)
{
    uint32_t before = w->calls;
    w->stopping = "old@h";
    w->loading = "up@h";
    fake_function(w, "f", function);
    fake_request(w, "1", ASK("f"));
    if (w->calls != before)
        fail_msg("does not wait: %s", function);
}

static void a_node_that_is_almost_ready_comes_before_one_that_stops(void **state)
{
    struct fake_world *w = *state;
    for (uint32_t i = 0; i < ARRAY_SIZE(beside_a_stopping_node); i++) {
        request_beside_a_stopping_node(w, beside_a_stopping_node[i]);
        w->loading = NULL;
        gateway_links_changed(w->gw);
        assert_int_equal(w->calls, i + 1);
        assert_string_equal(w->call[i].node, "up@h");
        fake_answer(w, i, CALL_EXIT, ":done");
    }
}

static void the_node_that_stops_is_asked_once_the_wait_is_over(void **state)
{
    struct fake_world *w = *state;
    for (uint32_t i = 0; i < ARRAY_SIZE(beside_a_stopping_node); i++) {
        request_beside_a_stopping_node(w, beside_a_stopping_node[i]);
        timers_run(&w->timers, w->timers.now_us + 2000000, 0);
        assert_int_equal(w->calls, i + 1);
        assert_string_equal(w->call[i].node, "old@h");
        fake_answer(w, i, CALL_EXIT, ":done");
    }
}

static void a_connection_that_fails_ends_the_wait(void **state)
{
    struct fake_world *w = *state;
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        w->coming = "new@h";
        fake_function(w, "f", functions[i]);
        fake_request(w, "1", ASK("f"));
        w->coming = NULL;
        gateway_links_changed(w->gw);
        if (strstr(functions[i], ":none")) /* E-1514: it waits for any node. */
            timers_run(&w->timers, w->timers.now_us + 30000000, 0);
        assert_int_equal(gateway_in_flight(w->gw), 0);
    }
    last_frame_has(w, "\"success\":false");
    assert_int_equal(w->calls, 0);
}

static void the_wait_is_short(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", functions[0]);
    fake_request(w, "1", ASK("f"));
    timers_run(&w->timers, w->timers.now_us + 1000000, 0);
    fake_request(w, "2", ASK("f"));
    assert_int_equal(gateway_in_flight(w->gw), 2);
    timers_run(&w->timers, w->timers.now_us + 1000000, 0);
    assert_int_equal(gateway_in_flight(w->gw), 1);
    timers_run(&w->timers, w->timers.now_us + 1000000, 0);
    assert_int_equal(gateway_in_flight(w->gw), 0);
    last_frame_has(w, "\"success\":false");
}

static void a_client_that_leaves_waits_no_more(void **state)
{
    struct fake_world *w = *state;
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        fake_function(w, "f", functions[i]);
        fake_request(w, "1", ASK("f"));
    }
    gateway_channel_closed(w->gw, &w->waiting);
    timers_run(&w->timers, w->timers.now_us, 0); /* The empty queue is freed in the next turn. */
    assert_int_equal(timers_next(&w->timers), UINT64_MAX);
    connected(w);
    assert_int_equal(w->calls, 0);
}

/* E-160 */
static void an_answer_that_has_run_out_is_asked_for_once(void **state)
{
    struct fake_world *w = *state;
    w->up[1] = "svc@localhost";
    fake_function(w, "f", ", nodes: {N, :nodes_of, []}");
    fake_request(w, "1", ASK("f"));
    fake_answer(w, 0, CALL_RETURN, "[:up@h]");
    fake_answer(w, 1, CALL_RETURN, "1");
    timers_run(&w->timers, w->timers.now_us + 60 * 1000000, 0);
    for (int i = 0; i < 20; i++)
        fake_request(w, "1", ASK("f"));
    assert_int_equal(w->calls, 2 + 20);
    assert_string_equal(w->call[2].function, "Elixir.N:nodes_of");
    for (uint32_t i = 3; i < w->calls; i++) {
        assert_string_equal(w->call[i].function, "Elixir.M:f");
        fake_answer(w, i, CALL_RETURN, "1");
    }
    fake_answer(w, 2, CALL_RETURN, "[:up@h]");
    fake_answer(w, w->calls - 1, CALL_RETURN, "1");
}

/* E-9505: the node may have answered before a deploy's new node came. */
static void an_answer_that_new_offers_overtake_is_not_cached(void **state)
{
    struct fake_world *w = *state;
    w->up[1] = "svc@localhost";
    fake_function(w, "f", ", nodes: {N, :nodes_of, []}");
    for (uint32_t i = 0; i < 4; i += 2) {
        fake_request(w, "1", ASK("f"));
        assert_string_equal(w->call[i].function, "Elixir.N:nodes_of");
        gateway_offers_changed(w->gw, slice_str(i == 0 ? "svc" : "other"));
        fake_answer(w, i, CALL_RETURN, "[:up@h]");
        fake_answer(w, i + 1, CALL_RETURN, "1");
    }
    fake_request(w, "1", ASK("f"));
    assert_string_equal(w->call[4].function, "Elixir.M:f");
    fake_answer(w, 4, CALL_RETURN, "1");
}

/* E-9505: a question for one request's sake must neither shorten nor prolong the answer that the others use. */
static void an_early_question_that_fails_leaves_the_expiry_alone(void **state)
{
    struct fake_world *w = *state;
    w->up[1] = "svc@localhost";
    w->coming = NULL;
    fake_function(w, "f", ", nodes: {N, :nodes_of, []}");
    fake_request(w, "1", ASK("f"));
    fake_answer(w, 0, CALL_RETURN, "[:up@h]");
    fake_answer(w, 1, CALL_RETURN, "1");
    w->up[0] = "other@h";
    w->timers.now_us += 6900000;
    fake_request(w, "1", ASK("f"));
    w->up[0] = "up@h";
    fake_answer(w, 2, CALL_TIMEOUT, NULL);
    fake_answer(w, 3, CALL_RETURN, "1");
    w->timers.now_us += 100000;
    fake_request(w, "1", ASK("f"));
    assert_string_equal(w->call[4].function, "Elixir.N:nodes_of");
    fake_answer(w, 4, CALL_RETURN, "[:up@h]");
    fake_answer(w, 5, CALL_RETURN, "1");
}

/* E-160: at a cold start there is no old answer: one asks, the others wait for it, whoever leaves meanwhile */
static void the_first_answer_is_asked_for_once(void **state)
{
    static const struct {
        enum call_outcome outcome;
        const char *value;
        const char *frame; /* NULL: it is called */
    } rows[] = {
        {CALL_RETURN, "[:up@h]", NULL},
        {CALL_RETURN, ":nothing", "\"can_retry\":false"},
        {CALL_EXIT, ":boom", "\"can_retry\":true"},
        {CALL_TIMEOUT, NULL, "\"can_retry\":true"},
    };
    struct fake_world *w = *state;
    w->up[1] = "svc@localhost";
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char fields[64];
        snprintf(fields, sizeof(fields), ", nodes: {N, :nodes_of, [%u]}", i);
        fake_function(w, "f", fields);
        fake_request(w, "0", ASK("f"));
        w->gone = true; /* the first leaves */
        gateway_channel_closed(w->gw, &w->waiting);
        w->gone = false;
        uint32_t asked = w->calls - 1, frames = w->frames;
        for (int n = 0; n < 20; n++)
            fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, asked + 1);
        assert_int_equal(gateway_in_flight(w->gw), 20);
        fake_answer(w, asked, rows[i].outcome, rows[i].value);
        assert_int_equal(w->calls, asked + 1 + (rows[i].frame ? 0 : 20));
        for (uint32_t c = asked + 1; c < w->calls; c++)
            fake_answer(w, c, CALL_RETURN, "1");
        assert_int_equal(w->frames, frames + 2 * 20);
        if (rows[i].frame)
            assert_non_null(strstr(w->frame[(w->frames - 2) % FAKE_FRAMES], rows[i].frame));
        assert_int_equal(gateway_in_flight(w->gw), 0);
    }
}

/* E-9506: what the library evaluates on the gateway is about the gateway. */
static void the_nodes_that_we_see_are_asked_of_nobody(void **state)
{
    static const char *const forms[] = {"{Node, :list, []}", "{Node, :list, [:connected]}", "{Node, :list, [:visible]}",
                                        "{:erlang, :nodes, [:visible]}", "{:erlang, :nodes, [[:connected]]}"};
    struct fake_world *w = *state;
    for (uint32_t i = 0; i < ARRAY_SIZE(forms); i++) {
        char fields[128];
        snprintf(fields, sizeof(fields), ", nodes: %s", forms[i]);
        fake_function(w, "f", fields);
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, i + 1);
        assert_string_equal(w->call[i].function, "Elixir.M:f");
        fake_answer(w, i, CALL_RETURN, "1");
    }
}

/* E-160: a deploy's new node must not wait for nodes_cache_ms. */
static void a_node_that_we_come_to_see_is_soon_called(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", ", nodes: {Node, :list, []}, choose_node_mode: :round_robin");
    fake_request(w, "1", ASK("f"));
    fake_answer(w, 0, CALL_RETURN, "1");
    w->up[1] = "new@h";
    w->timers.now_us += 100000;
    for (uint32_t i = 1; i <= 2; i++) {
        fake_request(w, "1", ASK("f"));
        fake_answer(w, i, CALL_RETURN, "1");
    }
    assert_string_not_equal(w->call[1].node, w->call[2].node);
}

static void with_unsorted_nodes(struct gateway_options *o)
{
    o->set.sort_nodes = TOGGLE_OFF;
}

/* Returns whether a key stays on its node when the nodes function names the same nodes in another order. */
static bool keeps_key(struct fake_world *w)
{
    static const char *const answers[] = {"[:up@h, :svc@localhost]", "[:svc@localhost, :up@h]"};
    w->up[0] = "up@h";
    w->up[1] = "svc@localhost";
    fake_function(w, "f", ", nodes: {N, :nodes_of, []}, choose_node_mode: :hash");
    for (uint32_t i = 0; i < ARRAY_SIZE(answers); i++) {
        fake_request(w, "1", ASK("f"));
        fake_answer(w, 2 * i, CALL_RETURN, answers[i]);
        fake_answer(w, 2 * i + 1, CALL_RETURN, "1");
        w->timers.now_us += 60000000;
    }
    assert_int_equal(w->calls, 4);
    return strcmp(w->call[1].node, w->call[3].node) == 0;
}

/* E-3551 */
static void with_sort_nodes_the_order_of_an_answer_moves_no_key(void **state)
{
    struct fake_world *w = *state;
    assert_true(keeps_key(w));
    fake_world_fini(w);
    fake_world_init(w, with_unsorted_nodes);
    assert_false(keeps_key(w));
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(without_a_node_a_request_waits_for_the_one_that_is_being_connected),
        T(a_request_that_has_another_node_does_not_wait),
        T(a_node_that_is_almost_ready_comes_before_one_that_stops),
        T(the_node_that_stops_is_asked_once_the_wait_is_over),
        T(a_connection_that_fails_ends_the_wait),
        T(the_wait_is_short),
        T(a_client_that_leaves_waits_no_more),
        T(an_answer_that_has_run_out_is_asked_for_once),
        T(an_answer_that_new_offers_overtake_is_not_cached),
        T(an_early_question_that_fails_leaves_the_expiry_alone),
        T(the_first_answer_is_asked_for_once),
        T(with_sort_nodes_the_order_of_an_answer_moves_no_key),
        T(the_nodes_that_we_see_are_asked_of_nobody),
        T(a_node_that_we_come_to_see_is_soon_called),
    };
    return cmocka_run_group_tests_name("request_link", tests, NULL, NULL);
}
