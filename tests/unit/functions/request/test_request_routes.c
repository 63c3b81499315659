/* test_request_routes.c: when a call's node is chosen, and for which nodes a call with a key waits (E-170, E-171). */
#include "route_rig.h"

#include "functions/request/request_load.h"
#include "functions/routes/node_selector.h"
#include "functions/routes/nodes_cache.h"

#define BOTH "nodes: [:a@h, :b@h], timeout: 20000"
#define HASH ", choose_node_mode: {:hash, \"k\"}"
#define STICKY ", choose_node_mode: {:sticky, \"k\"}"
#define called_are(nodes) assert_string_equal(open_on("M:f"), nodes)

enum { UNKNOWN_MS = 5000, LOOK_MS = 100 };

static void both_offer(const char *fields)
{
    offers('a', 1, fields);
    offers('b', 1, fields);
    pass_ms(UNKNOWN_MS);
}

static char answer_one(void)
{
    char node = open_on("M:f")[0];
    assert_true(node);
    ends(node, "M:f", CALL_RETURN, "1");
    return node;
}

static unsigned key_of(char node)
{
    for (unsigned key = 0;; key++) {
        ask_for(key);
        if (answer_one() == node)
            return key;
    }
}

static void set_unlinked(char node, bool is_dialled)
{
    set_state(node, (struct node_state){NODE_RANK_AWAY, .is_dialled = is_dialled});
    gateway_node_leaves(world.gw);
    gateway_links_changed(world.gw);
}

static void link_breaks(char node)
{
    gateway_link_lost(world.gw, slice_str(rig_names[node - 'a']));
    set_unlinked(node, true);
}

static void link_returns(char node)
{
    set_linked(node, NODE_RANK_READY);
    gateway_links_changed(world.gw);
}

static void set_bound(uint32_t max)
{
    assert_true(gateway_set_bounds(world.gw, &(struct bound_settings){.functions.match = "svc/*", .max = max}, 1));
}

/* ---- calls with a key ---- */

static void a_key_waits_for_its_own_node_and_for_no_other(void **state)
{
    static const char *const ways[] = {BOTH HASH, BOTH STICKY, "nodes: {Node, :list, []}" STICKY};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
        both_offer(ways[i]);
        unsigned of_a = key_of('a');
        unsigned of_b = key_of('b');
        link_breaks('a');
        ask_for(of_a);
        ask_for(of_b);
        assert_int_equal(answer_one(), 'b');
        pass_ms(1000);
        called_are("");
        link_returns('a');
        assert_int_equal(answer_one(), 'a');
    }
    assert_int_equal(world.metrics.value[METRIC_CALLS_STAND_IN], 0);
}

static void a_free_call_does_not_wait(void **state)
{
    (void)state;
    both_offer(BOTH ", choose_node_mode: :round_robin");
    link_breaks('a');
    ask_for(1);
    ask_for(1);
    called_are("bb");
}

/* E-172 */
static void a_failed_dial_moves_the_key_at_once_and_is_counted(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned key = key_of('a');
    link_breaks('a');
    ask_for(key);
    set_unlinked('a', false);
    ask_for(key);
    called_are("bb");
    assert_int_equal(world.metrics.value[METRIC_CALLS_STAND_IN], 2);
}

static void a_node_is_unknown_for_five_seconds_and_once(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned key = key_of('a');
    link_breaks('a');
    ask_for(key);
    pass_ms(UNKNOWN_MS - 1);
    called_are("");
    pass_ms(LOOK_MS);
    ask_for(key);
    called_are("bb");
}

static void a_node_that_has_announced_its_stop_is_not_awaited(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned key = key_of('a');
    gateway_node_stops(world.gw, SLICE_LIT("a@h"));
    link_breaks('a');
    ask_for(key);
    called_are("b");
}

static void the_one_node_is_awaited_and_its_spare_is_not(void **state)
{
    (void)state;
    offers('a', 1, "nodes: [:a@h]");
    offers('b', 1, "nodes: [:b@h]");
    link_breaks('b');
    ask_for(1);
    assert_int_equal(answer_one(), 'a');
    link_returns('b');
    link_breaks('a');
    ask_for(1);
    called_are("");
    link_returns('a');
    called_are("a");
}

static void a_service_with_one_node_does_not_wait_for_it(void **state)
{
    (void)state;
    offers('a', 1, "nodes: [:a@h]" HASH);
    link_breaks('a');
    ask_for(1);
    assert_int_equal(refusals(), 1);
}

static void a_canary_without_a_key_takes_none_from_an_unknown_node(void **state)
{
    (void)state;
    offers('a', 1, BOTH HASH);
    offers('b', 2, BOTH);
    link_breaks('a');
    ask_for(1);
    called_are("");
    link_returns('a');
    called_are("a");
}

static void a_link_that_breaks_during_the_callback_is_awaited(void **state)
{
    (void)state;
    both_offer(BOTH HASH ", permission_callback: {P, :may, []}");
    ask_for(1);
    char node = open_on(":may")[0];
    link_breaks(node);
    ends(node, ":may", CALL_RETURN, "true");
    called_are("");
    link_returns(node);
    assert_int_equal(answer_one(), node);
}

static void a_call_that_had_not_left_waits_for_its_node_without_its_place(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned of_b = key_of('b');
    set_bound(1);
    ask_for(key_of('a'));
    link_breaks('a');
    ends('a', "M:f", CALL_BUSY, NULL);
    called_are("");
    ask_for(of_b);
    assert_int_equal(answer_one(), 'b');
    link_returns('a');
    called_are("a");
}

static void its_callback_waits_for_the_module_on_its_own_node(void **state)
{
    (void)state;
    both_offer(BOTH HASH ", permission_callback: {P, :may, []}");
    ask_for(1);
    char node = open_on(":may")[0];
    ends(node, ":may", CALL_RETURN, "false");
    gateway_node_up(world.gw, slice_str(rig_names[node - 'a']));
    ask_for(1);
    assert_string_equal(open_on(":may"), "");
    ends(node, "ensure_loaded", CALL_RETURN, "{:module, P}");
    assert_int_equal(open_on(":may")[0], node);
}

/* ---- the deadline ---- */

static void all_waits_for_a_route_end_at_the_timeout(void **state)
{
    (void)state;
    both_offer("nodes: {N, :nodes, []}, timeout: 1000" HASH);
    ask_for(1);
    pass_ms(600);
    link_breaks('a');
    link_breaks('b');
    ends('a', ":nodes", CALL_RETURN, "[:a@h, :b@h]");
    pass_ms(399);
    assert_int_equal(refusals(), 0);
    pass_ms(1);
    assert_int_equal(refusals(), 1);
}

static void beside_a_function_that_hangs_it_takes_the_other_release_then(void **state)
{
    struct hanging_function hanging;
    (void)state;
    offers('a', 1, "nodes: {N, :nodes, []}, timeout: 4000" HASH);
    offers('c', 2, "nodes: {N, :nodes, []}, timeout: 4000" HASH);
    ask_for(1);
    ends('c', ":nodes", CALL_RETURN, "[:c@h]");
    assert_false(nodes_cache_next_hanging(gateway_nodes_cache(world.gw), &(size_t){0}, &hanging));
    pass_ms(4000);
    called_are("c");
    assert_true(nodes_cache_next_hanging(gateway_nodes_cache(world.gw), &(size_t){0}, &hanging));
    assert_slice_is(hanging.function, "nodes");
}

static void after_a_rollback_a_waiting_call_asks_the_release_that_is_left(void **state)
{
    (void)state;
    offers('a', 1, "nodes: {N, :nodes, []}, timeout: 4000");
    offers('c', 2, "nodes: {N, :nodes, []}, timeout: 4000");
    ask_for(1);
    ends('c', ":nodes", CALL_RETURN, "[:c@h]");
    states['c' - 'a'].is_stopping = true;
    set_state('c', states['c' - 'a']);
    set_unlinked('c', false);
    assert_false(service->is_mixed);
    ends('a', ":nodes", CALL_RETURN, "[:a@h]");
    assert_string_equal(open_on(":nodes"), "a");
    ends('a', ":nodes", CALL_RETURN, "[:a@h]");
    called_are("a");
}

static uint32_t pick_first(void *ctx, bool *is_final)
{
    (void)ctx;
    *is_final = true;
    return 0;
}

/* Moves the only sticky value as another worker does, whose nodes function has just named that node alone. */
static void another_worker_moves_the_value_to(struct slice node)
{
    struct sticky_records *records = gateway_sticky_records(world.gw);
    struct sticky_view record;
    assert_true(sticky_records_next(records, &(size_t){0}, &record));
    const struct sticky_question q = {.fc = config_db_next(world.db, &(size_t){0}),
                                      .value = record.value,
                                      .nodes = &node,
                                      .nodes_count = 1,
                                      .listed_us = world.timers.now_us,
                                      .now_us = world.timers.now_us,
                                      .pick = pick_first};
    assert_true(sticky_choose(records, &q).is_recorded);
}

/* E-167 */
static void a_cached_list_does_not_take_a_sticky_value_from_a_newer_node(void **state)
{
    (void)state;
    both_offer("nodes: {N, :nodes, []}" STICKY);
    ask_for(1);
    ends(open_on(":nodes")[0], ":nodes", CALL_RETURN, "[:a@h]");
    assert_int_equal(answer_one(), 'a');
    pass_ms(1);
    ask_for(1);
    assert_int_equal(answer_one(), 'a'); /* The list is still cached. */

    another_worker_moves_the_value_to(SLICE_LIT("b@h"));
    ask_for(1);
    called_are("");
    ends(open_on(":nodes")[0], ":nodes", CALL_RETURN, "[:a@h, :b@h]");
    called_are("b");
}

/* ---- calls that wait for a place ---- */

static void queue_jobs(const char *fields, unsigned count)
{
    both_offer(fields);
    set_bound(8); /* The one client gets half. */
    for (unsigned i = 0; i < count; i++)
        ask_for(i);
    pass_ms(100);
}

static void queued_calls_go_to_the_node_that_has_room(void **state)
{
    (void)state;
    queue_jobs(BOTH ", response_type: :none", 40);
    for (int i = 0; i < 30; i++) {
        char node = answer_one();
        pass_ms(100);
        assert_int_equal(open_on("M:f")[3], node);
    }
}

static void an_added_node_gets_queued_calls(void **state)
{
    static const char fields[] = "nodes: {Node, :list, []}, response_type: :none, choose_node_mode: :round_robin";
    unsigned on_new_node = 0;
    (void)state;
    queue_jobs(fields, 34);
    offers('c', 1, fields);
    for (int i = 0; i < 34; i++) {
        on_new_node += answer_one() == 'c';
        pass_ms(1);
    }
    assert_int_equal(on_new_node, 10);
}

static void lose_both_nodes(void)
{
    for (int i = 0; i < 4; i++)
        (void)answer_one();
    set_unlinked('a', false);
    set_unlinked('b', false);
}

/* E-216 */
static void acknowledged_calls_outlast_the_restart_of_their_nodes(void **state)
{
    (void)state;
    queue_jobs(BOTH ", response_type: :async", 7);
    lose_both_nodes();
    pass_ms(29000);
    link_returns('a');
    offers('a', 1, BOTH ", response_type: :async");
    pass_ms(500);
    for (int i = 0; i < 3; i++) { /* E-175 */
        called_are("a");
        (void)answer_one();
        pass_ms(2);
    }
    assert_int_equal(world.metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST], 0);
}

static void after_thirty_seconds_they_are_lost_and_health_is_told(void **state)
{
    (void)state;
    queue_jobs(BOTH ", response_type: :none", 14);
    lose_both_nodes();
    pass_ms(30500);
    assert_int_equal(world.metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST], 10);
    assert_string_equal(gateway_last_lost_call(world.gw)->service, "svc");
}

static void calls_of_a_dead_service_leave_most_of_the_queue_to_others(void **state)
{
    struct gateway_options usual;
    (void)state;
    gateway_options_default(&usual);
    both_offer(BOTH ", response_type: :none");
    set_unlinked('a', false);
    set_unlinked('b', false);
    for (unsigned i = 0; i < usual.set.async_queue / 2; i++) {
        ask_for(i);
        while (world.frames > 0)
            free(world.frame[--world.frames]);
    }
    assert_in_range(gateway_in_flight(world.gw), 1, usual.set.async_queue / 4);
    assert_int_equal(world.metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST], 0); /* The others were refused. */
}

/* E-247: the draws are those of the nodes in turn, so only the comparison can give one node more than half. */
static uint64_t in_turn(void *count)
{
    return (*(uint64_t *)count)++ / 2;
}

static void a_node_that_errs_at_once_gets_half_at_most(void **state)
{
    uint64_t draws = 0;
    unsigned on_broken_node = 0;
    unsigned answers = 0;
    (void)state;
    both_offer(BOTH);
    node_selector_set_random(gateway_node_selector(world.gw), in_turn, &draws);
    for (unsigned i = 0; i < 100; i++) {
        ask_for(i);
        if (strchr(open_on("M:f"), 'a')) {
            on_broken_node++;
            ends('a', "M:f", CALL_RETURN, "{:error, :db_down}");
        }
        pass_ms(40);
        if (strlen(open_on("M:f")) > 2)
            ends('b', "M:f", CALL_RETURN, answers++ % 2 ? "{:error, :not_found}" : "1");
    }
    assert_in_range(on_broken_node, 1, 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_key_waits_for_its_own_node_and_for_no_other),
        RIG_TEST(a_free_call_does_not_wait),
        RIG_TEST(a_failed_dial_moves_the_key_at_once_and_is_counted),
        RIG_TEST(a_node_is_unknown_for_five_seconds_and_once),
        RIG_TEST(a_node_that_has_announced_its_stop_is_not_awaited),
        RIG_TEST(the_one_node_is_awaited_and_its_spare_is_not),
        RIG_TEST(a_service_with_one_node_does_not_wait_for_it),
        RIG_TEST(a_canary_without_a_key_takes_none_from_an_unknown_node),
        RIG_TEST(a_link_that_breaks_during_the_callback_is_awaited),
        RIG_TEST(a_call_that_had_not_left_waits_for_its_node_without_its_place),
        RIG_TEST(its_callback_waits_for_the_module_on_its_own_node),
        RIG_TEST(all_waits_for_a_route_end_at_the_timeout),
        RIG_TEST(beside_a_function_that_hangs_it_takes_the_other_release_then),
        RIG_TEST(after_a_rollback_a_waiting_call_asks_the_release_that_is_left),
        RIG_TEST(a_cached_list_does_not_take_a_sticky_value_from_a_newer_node),
        RIG_TEST(queued_calls_go_to_the_node_that_has_room),
        RIG_TEST(an_added_node_gets_queued_calls),
        RIG_TEST(acknowledged_calls_outlast_the_restart_of_their_nodes),
        RIG_TEST(after_thirty_seconds_they_are_lost_and_health_is_told),
        RIG_TEST(calls_of_a_dead_service_leave_most_of_the_queue_to_others),
        RIG_TEST(a_node_that_errs_at_once_gets_half_at_most),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
