/* test_request_node_queue.c: the order of the calls that wait for a node, and what they tell (E-174 to E-176, O-170).
 */
#define _GNU_SOURCE
#include "route_rig.h"

#include "caught_log.h"
#include "functions/routes/unknown_nodes.h"
#include "functions/rules/breaker.h"

#define ONE "nodes: [:a@h], timeout: 20000"
#define BOTH "nodes: [:a@h, :b@h], timeout: 20000"
#define NONE ", response_type: :none"
#define ASYNC ", response_type: :async"
#define HASH ", choose_node_mode: {:hash, \"k\"}"
#define STICKY ", choose_node_mode: {:sticky, \"k\"}"
#define running_are(keys) assert_string_equal(running(), keys)

enum { UNKNOWN_MS = 5000, CATCH_UP_MS = 5000, NODELESS_MS = 30000, LOOK_MS = 250, STOP_MS = 2000, LINK_MS = 2000 };
enum { SHORT_BOOT_MS = 10000 };

/* Returns the arguments of the open calls in the order of their sending, each below 10. */
static const char *running(void)
{
    static char digits[FAKE_CALLS + 1];
    unsigned count = 0;
    for (uint32_t i = 0; i < world.calls; i++) {
        const struct buf *args = &world.call[i % FAKE_CALLS].terms;
        if (is_open_call(i, "M:f"))
            digits[count++] = (char)('0' + args->data[args->len - 2]);
    }
    digits[count] = '\0';
    return digits;
}

static void end_one(void)
{
    ends(open_on("M:f")[0], "M:f", CALL_RETURN, "1");
    pass_ms(2);
}

static void is_down(char node)
{
    set_state(node, (struct node_state){.rank = NODE_RANK_AWAY});
    gateway_node_leaves(world.gw);
    gateway_links_changed(world.gw);
}

static void boots(char node)
{
    set_state(node, (struct node_state){NODE_RANK_BOOTING, 1, (uint64_t)node, .is_connected = true, .is_known = true,
                                        .is_booting = true});
    gateway_links_changed(world.gw);
}

static void has_started(char node)
{
    set_linked(node, NODE_RANK_READY);
    gateway_links_changed(world.gw);
}

/* The service has f, a `none` function, and the `sync` function g, which has these nodes. */
static void begin(const char *nodes_of_g)
{
    char text[256];
    struct buf term = {0};
    struct fun_config_reasons why = {0};
    offers('a', 1, ONE NONE);
    (void)snprintf(
        text, sizeof(text),
        "%%{service: \"svc\", request_type: \"g\", nodes: %s, mfa: {M, :f, []}, arg_types: %%{\"k\" => :num}}",
        nodes_of_g);
    struct fun_config *fc = fun_config_from_term(term_of(&term, text), SLICE_NONE, &why);
    assert_int_equal(config_db_put(world.db, fc, SLICE_LIT("operator")), BG_OK);
    fun_config_unref(fc);
    buf_fini(&term);
    pass_ms(UNKNOWN_MS);
}

static void ask_sync(unsigned key)
{
    char payload[128];
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"svc\",\"request_type\":\"g\",\"request_id\":1,\"args\":{\"k\":%u}}", key);
    fake_request(&world, "1", payload);
}

/* Their looks for a node fall on different times. */
static void write_while_down(unsigned count)
{
    is_down('a');
    for (unsigned key = 1; key <= count; key++) {
        ask_for(key);
        pass_ms(110);
    }
    pass_ms(LINK_MS);
}

static uint64_t lost(void)
{
    return world.metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST];
}

/* ---- before the acknowledgement ---- */

/* Asks, and returns whether the client was told that its call is accepted. */
static bool is_acknowledged(unsigned key)
{
    const uint32_t first = world.frames;
    ask_for(key);
    for (uint32_t i = first; i < world.frames; i++)
        if (strstr(world.frame[i], "\"async\":true"))
            return true;
    return false;
}

static void an_async_call_that_no_node_can_take_is_refused_before_its_acknowledgement(void **state)
{
    (void)state;
    offers('a', 1, ONE ASYNC);
    pass_ms(UNKNOWN_MS);
    is_down('a');
    assert_false(is_acknowledged(1));
    assert_int_equal(refusals(), 1);
    assert_int_equal(lost(), 0);

    world.coming = "a@h";
    set_state('a', (struct node_state){NODE_RANK_AWAY, .is_dialled = true});
    assert_false(is_acknowledged(2));
    assert_int_equal(refusals(), 1);
    world.coming = NULL;
    is_down('a');
    gateway_links_changed(world.gw);
    assert_int_equal(refusals(), 2);
    assert_int_equal(lost(), 0);

    world.coming = "a@h";
    set_state('a', (struct node_state){NODE_RANK_AWAY, .is_dialled = true});
    assert_false(is_acknowledged(3));
    has_started('a');
    pass_ms(LOOK_MS);
    running_are("3");
}

static void adjust_with_breaker(struct gateway_options *o)
{
    rig_adjust(o);
    o->set.breaker_threshold = 1;
}

static int setup_with_breaker(void **state)
{
    (void)state;
    fake_world_init(&world, adjust_with_breaker);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    return 0;
}

static void an_open_breaker_refuses_an_async_call_before_its_acknowledgement(void **state)
{
    (void)state;
    offers('a', 1, ONE ASYNC);
    pass_ms(UNKNOWN_MS);
    assert_true(is_acknowledged(1));
    fake_answer(&world, world.calls - 1, CALL_TIMEOUT, NULL);
    fake_answer(&world, world.calls - 1, CALL_TIMEOUT, NULL); /* the breaker's question */
    assert_int_equal(breakers_open(gateway_breakers(world.gw)), 1);
    assert_false(is_acknowledged(2));
    assert_int_equal(lost(), 0);
}

static void a_node_that_stops_counts_as_gone(void **state)
{
    (void)state;
    offers('a', 1, ONE ASYNC);
    pass_ms(UNKNOWN_MS);
    states[0] =
        (struct node_state){NODE_RANK_AWAY, 1, 'a', .is_connected = true, .is_known = true, .is_stopping = true};
    world.up[0] = "b@h";
    assert_false(is_acknowledged(1));
    assert_int_equal(refusals(), 1);
    assert_int_equal(lost(), 0);
}

static unsigned hastened;

static void count_hastened(void *ctx, struct slice node)
{
    (void)ctx;
    hastened += slice_is(node, "a@h");
}

static void ignore_dial(void *ctx, struct slice node)
{
    (void)ctx, (void)node;
}

static void add_no_node(void *ctx, struct slice name, struct node_join *join)
{
    (void)ctx, (void)name, (void)join;
}

static void adjust_with_dials(struct gateway_options *o)
{
    static const struct dial_ops dials = {ignore_dial, count_hastened, add_no_node};
    rig_adjust(o);
    o->dials = &dials;
}

static int setup_with_dials(void **state)
{
    (void)state;
    fake_world_init(&world, adjust_with_dials);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    return 0;
}

static void a_refused_async_call_hastens_the_dial(void **state)
{
    (void)state;
    offers('a', 1, ONE ASYNC);
    pass_ms(UNKNOWN_MS);
    assert_true(is_acknowledged(1));
    end_one();
    is_down('a');
    assert_int_equal(hastened, 0);
    assert_false(is_acknowledged(2));
    assert_true(hastened > 0);
}

static void an_async_call_with_a_retry_is_acknowledged_without_a_node(void **state)
{
    (void)state;
    offers('a', 1, ONE ASYNC ", retry: {:same_node, 3}");
    pass_ms(UNKNOWN_MS);
    is_down('a');
    assert_true(is_acknowledged(1));
}

/* ---- catching up (E-175, E-9509) ---- */

static void a_clients_calls_catch_up_one_at_a_time_and_in_order(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(4);
    has_started('a');
    for (char key[] = "1"; key[0] <= '4'; key[0]++) {
        pass_ms(LOOK_MS);
        running_are(key);
        end_one();
    }
    assert_int_equal(gateway_in_flight(world.gw), 0);
}

static void later_sync_calls_wait_for_those_and_not_for_each_other(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(2);
    set_linked('a', NODE_RANK_READY); /* The queue has not heard of that. */
    ask_sync(3);
    ask_sync(4);
    pass_ms(2);
    running_are("1");
    end_one();
    running_are("2");
    end_one();
    running_are("34");
}

static void a_later_acknowledged_call_catches_up_too(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(1);
    has_started('a');
    ask_for(2);
    ask_sync(3);
    end_one();
    running_are("2");
    end_one();
    running_are("3");
    end_one();
    ask_for(4);
    ask_for(5);
    running_are("45");
}

static enum pull_listing pull_is_pending(void *puller, struct slice node, uint32_t *position)
{
    (void)puller;
    *position = 0;
    return slice_is(node, "a@h") ? PULL_PENDING : PULL_UNLISTED;
}

/* The call is acknowledged when its time for news is over, and then waits for the offer once more. */
static void a_call_that_chooses_its_nodes_again_holds_later_calls(void **state)
{
    (void)state;
    begin("[:b@h]");
    service->listing = pull_is_pending;
    set_state('a', (struct node_state){NODE_RANK_BOOTING, 2, 'a', .since_us = world.timers.now_us, .is_connected = true,
                                       .is_known = true, .is_booting = true});
    ask_for(1);
    pass_ms(LINK_MS + 1);
    assert_int_equal(world.frames, 1);
    ask_sync(2);
    running_are("");
    set_linked('a', NODE_RANK_READY);
    states[0].started_us = (uint64_t)clock_wall_us();
    offers('a', 1, ONE NONE);
    pass_ms(LOOK_MS);
    running_are("1");
    end_one();
    running_are("2");
}

static void other_clients_do_not_wait_for_them(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(2);
    world.session.user_id = SLICE_LIT("u2");
    ask_for(5);
    has_started('a');
    world.session.user_id = SLICE_LIT("u3");
    ask_sync(9);
    assert_int_equal(strlen(running()), 3);
    assert_null(strchr(running(), '2'));
}

static void its_calls_for_another_node_go_on_while_one_is_down(void **state)
{
    (void)state;
    begin("[:b@h]");
    write_while_down(3);
    ask_sync(9);
    pass_ms(2);
    running_are("9");
}

static void catching_up_goes_on_while_it_gains_and_no_sync_call_passes(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(4);
    has_started('a');
    ask_sync(9);
    for (char key[] = "1"; key[0] <= '4'; key[0]++) {
        pass_ms(3000);
        running_are(key);
        assert_int_equal(refusals(), key[0] > '1');
        end_one();
    }
    ask_sync(9);
    running_are("9");
}

static void catching_up_ends_without_progress_and_no_sync_call_races(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(3);
    has_started('a');
    ask_sync(4);
    pass_ms(CATCH_UP_MS - 1);
    running_are("1");
    pass_ms(LOOK_MS + 1);
    running_are("123");
    assert_int_equal(refusals(), 1);
    for (unsigned ended = 0; ended < 3; ended++) {
        pass_ms(3000);
        ask_sync(5);
        assert_int_equal(refusals(), 2 + ended);
        end_one();
    }
    ask_sync(5);
    running_are("5");
}

static bool g_is_read_only(void *ctx, const struct fun_config *fc)
{
    (void)ctx;
    return slice_is(fc->request_type, "g");
}

static void adjust_with_read(struct gateway_options *o)
{
    rig_adjust(o);
    o->is_read_only = g_is_read_only;
}

static int setup_with_read(void **state)
{
    (void)state;
    fake_world_init(&world, adjust_with_read);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    return 0;
}

static void a_read_passes_calls_that_catch_up_or_race(void **state)
{
    (void)state;
    begin("[:a@h], timeout: 20000");
    write_while_down(3);
    has_started('a');
    ask_sync(8);
    running_are("18");
    pass_ms(CATCH_UP_MS + LOOK_MS);
    ask_sync(9);
    running_are("18239");
    assert_int_equal(refusals(), 0);
}

static void one_long_call_only_delays_a_sync_call(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(1);
    has_started('a');
    ask_sync(2);
    pass_ms(CATCH_UP_MS + LOOK_MS);
    running_are("12");
}

static void catching_up_ends_after_thirty_seconds(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(9);
    has_started('a');
    for (unsigned i = 0; i < 7; i++) {
        pass_ms(4200);
        end_one();
    }
    running_are("8");
    pass_ms(2500);
    running_are("89");
}

/* Calls wait for the link of a listed node. With an empty list of nodes, they find none. */
static void after_the_reset_of_a_link_calls_start_together(void **state)
{
    (void)state;
    begin("[:a@h]");
    for (unsigned is_dialled = 0; is_dialled < 2; is_dialled++) {
        world.coming = is_dialled ? "a@h" : NULL;
        is_down('a');
        ask_for(1);
        ask_for(2);
        pass_ms(LOOK_MS);
        has_started('a');
        ask_sync(3);
        pass_ms(2);
        running_are("123");
        while (running()[0])
            end_one();
    }
}

static void write_twice_while_the_link_is_closed(uint64_t node_age_ms)
{
    is_down('a');
    gateway_link_closed(world.gw, SLICE_LIT("a@h"), false);
    ask_for(1);
    ask_for(2);
    pass_ms(1000);
    set_linked('a', NODE_RANK_READY);
    states[0].started_us = (uint64_t)clock_wall_us() - node_age_ms * 1000;
    gateway_links_changed(world.gw);
    pass_ms(2);
}

static void a_new_nodes_reset_is_told_from_its_quick_restart(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_twice_while_the_link_is_closed(20000);
    running_are("12");
    end_one();
    end_one();
    write_twice_while_the_link_is_closed(100);
    running_are("1");
}

static struct client_limits limits;
static struct asker user;

static void adjust_with_limits(struct gateway_options *o)
{
    rig_adjust(o);
    limit_init(&limits, o->metrics);
    limits.value[LIMIT_CLIENT_IN_FLIGHT] = 12;
    o->limits = &limits;
}

static int setup_with_limits(void **state)
{
    (void)state;
    fake_world_init(&world, adjust_with_limits);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    asker_init(&user, 1, true);
    world.waiting.asker = &user;
    return 0;
}

static void catching_up_ends_at_half_of_the_clients_limit(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(3);
    has_started('a');
    ask_sync(4);
    ask_sync(5);
    pass_ms(2);
    running_are("1");
    ask_sync(6);
    pass_ms(2);
    running_are("123");
    assert_int_equal(refusals(), 3);
}

/* ---- nodes that boot (E-9510, E-9511, E-9902) ---- */

static void acknowledged_calls_wait_for_the_end_of_a_boot(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(1);
    boots('a');
    ask_for(2);
    pass_ms(8000);
    running_are("");
    has_started('a');
    running_are("1");
    end_one();
    running_are("2");
}

static void meanwhile_only_that_clients_sync_calls_are_refused(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots('a');
    ask_for(1);
    ask_sync(2);
    assert_int_equal(refusals(), 1);
    world.session.user_id = SLICE_LIT("u2");
    ask_sync(3);
    running_are("3");
}

static void boots_at_age(int64_t age_ms)
{
    states[0] = (struct node_state){
        NODE_RANK_BOOTING, 1, (uint64_t)(clock_wall_us() - age_ms * 1000), .is_connected = true, .is_known = true,
        .is_booting = true};
    gateway_links_changed(world.gw);
}

static void a_clients_sync_calls_wait_for_a_short_boot(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(0);
    ask_sync(1);
    ask_sync(2);
    pass_ms(1000);
    running_are("");
    has_started('a');
    running_are("12");
    assert_int_equal(fake_waited_us(&world, "boot"), 2000000);
}

static void they_also_wait_while_mix_starts_its_project(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(0);
    states[0].rank = NODE_RANK_STARTING;
    ask_sync(1);
    running_are("");
    states[0].is_booting = false;
    gateway_links_changed(world.gw);
    running_are("1");
}

static void a_node_that_is_ten_seconds_old_gets_them(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(SHORT_BOOT_MS);
    ask_sync(1);
    running_are("1");
}

static void a_node_whose_clock_is_ahead_holds_a_call_for_ten_seconds(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(-3600000);
    ask_sync(1);
    pass_ms(SHORT_BOOT_MS - 1);
    running_are("");
    pass_ms(1);
    running_are("1");
}

/* Without limits, the rig's channel has no asker, like a caller by rpc. */
static void a_call_by_rpc_does_not_wait_for_a_boot(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(0);
    ask_sync(1);
    running_are("1");
}

static void a_sync_call_without_room_to_wait_for_a_boot_is_refused(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots_at_age(0);
    for (unsigned key = 1; key <= 6; key++)
        ask_sync(key);
    gateway_links_changed(world.gw);
    running_are("");
    assert_int_equal(refusals(), 3);
    has_started('a');
    running_are("123");
}

static void at_its_deadline_a_call_goes_to_the_booting_node(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots('a');
    ask_for(1);
    ask_for(2);
    pass_ms(NODELESS_MS - 1);
    running_are("");
    pass_ms(3);
    running_are("1");
    end_one();
    running_are("2");
    assert_int_equal(lost(), 0);
}

static void ask_by_http_during_boot(void)
{
    begin("[:a@h]");
    boots('a');
    world.waiting.withholds_ack = true;
    ask_for(1);
    assert_true(gateway_defer_ack(&world.waiting));
}

static void an_http_caller_is_acknowledged_when_its_call_is_sent(void **state)
{
    (void)state;
    ask_by_http_during_boot();
    is_down('a');
    pass_ms(2 * LINK_MS);
    assert_true(gateway_defer_ack(&world.waiting));
    has_started('a');
    running_are("1");
    assert_false(gateway_defer_ack(&world.waiting));
}

static void an_http_caller_hears_that_its_call_is_given_up(void **state)
{
    (void)state;
    ask_by_http_during_boot();
    is_down('a');
    pass_ms(NODELESS_MS + 2 * LINK_MS);
    assert_int_equal(refusals(), 1);
}

/* Calls without a node get a quarter of the queue. */
static void adjust_with_short_queue(struct gateway_options *o)
{
    rig_adjust(o);
    o->set.async_queue = 16;
}

static int setup_with_short_queue(void **state)
{
    (void)state;
    fake_world_init(&world, adjust_with_short_queue);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    return 0;
}

static void a_call_without_room_to_wait_is_refused_before_its_acknowledgement(void **state)
{
    (void)state;
    begin("[:a@h]");
    boots('a');
    for (unsigned key = 1; key <= 6; key++)
        ask_for(key);
    assert_int_equal(refusals(), 2);
    assert_int_equal(gateway_in_flight(world.gw), 4);
    running_are("");
    assert_int_equal(lost(), 0);
}

static void so_is_one_without_room_to_wait_for_any_node(void **state)
{
    (void)state;
    begin("[:a@h]");
    is_down('a');
    for (unsigned key = 1; key <= 6; key++)
        ask_for(key);
    pass_ms(LINK_MS);
    assert_int_equal(lost(), 0);
    assert_int_equal(refusals(), 2);
    has_started('a');
    for (char key[] = "1"; key[0] <= '4'; key[0]++) {
        running_are(key);
        end_one();
    }
}

/* ---- a stop ---- */

static void a_stop_gives_calls_without_a_node_two_seconds(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(3);
    gateway_begin_stop(world.gw, 10000000);
    pass_ms(STOP_MS - 1);
    assert_int_equal(lost(), 0);
    pass_ms(1);
    assert_int_equal(lost(), 3);
    assert_int_equal(gateway_in_flight(world.gw), 0);
}

static void a_stop_ends_catching_up_and_shortens_the_wait_for_a_boot(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(3);
    boots('a');
    gateway_begin_stop(world.gw, 10000000);
    pass_ms(9999);
    running_are("");
    pass_ms(3);
    running_are("123");
}

static void until_then_calls_catch_up_in_a_stop(void **state)
{
    (void)state;
    begin("[:a@h]");
    write_while_down(2);
    boots('a');
    gateway_begin_stop(world.gw, 10000000);
    pass_ms(4000);
    has_started('a');
    running_are("1");
    end_one();
    running_are("2");
}

/* ---- keyed calls ---- */

static unsigned key_of(char node)
{
    for (unsigned key = 0;; key++) {
        ask_for(key);
        char its = open_on("M:f")[0];
        end_one();
        if (its == node)
            return key;
    }
}

static void both_offer(const char *fields)
{
    offers('a', 1, fields);
    offers('b', 1, fields);
    pass_ms(UNKNOWN_MS);
}

/* The store of offers hears of it only with the burial. */
static void link_is_closed(char node, bool was_silent)
{
    states[node - 'a'] = (struct node_state){NODE_RANK_AWAY, .is_dialled = true};
    world.up[0] = "b@h";
    gateway_link_closed(world.gw, slice_str(rig_names[node - 'a']), was_silent);
}

static void link_is_buried(char node)
{
    gateway_link_lost(world.gw, slice_str(rig_names[node - 'a']));
    set_state(node, states[node - 'a']);
    gateway_node_leaves(world.gw);
    gateway_links_changed(world.gw);
}

static void a_node_is_unknown_from_the_moment_that_its_link_is_closed(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned key = key_of('a');
    link_is_closed('a', false);
    ask_for(key);
    link_is_buried('a');
    running_are("");
    has_started('a');
    assert_string_equal(open_on("M:f"), "a");
}

static void a_link_that_has_ended_by_silence_is_not_awaited(void **state)
{
    (void)state;
    both_offer(BOTH HASH);
    unsigned key = key_of('a');
    link_is_closed('a', true);
    link_is_buried('a');
    ask_for(key);
    assert_string_equal(open_on("M:f"), "b");
}

/* The time of the unknown nodes ends without an event, and a new call is the first to see that. */
static void keyed_waits_end_together_and_before_later_calls(void **state)
{
    (void)state;
    both_offer("nodes: {Node, :list, []}, timeout: 20000" HASH);
    link_is_closed('a', false);
    link_is_buried('a');
    pass_ms(10);
    for (unsigned key = 1; key <= 5; key++) {
        world.session.user_id = slice_str(key % 2 ? "u1" : "u2");
        ask_for(key);
        pass_ms(30);
    }
    world.timers.now_us += UNKNOWN_MS * UINT64_C(1000);
    ask_for(6);
    pass_ms(2);
    running_are("123456");
}

static void a_long_queue_takes_several_turns_and_stays_in_order(void **state)
{
    enum { CALLS = 1000 };
    (void)state;
    both_offer("nodes: {Node, :list, []}, timeout: 20000" HASH);
    link_is_closed('a', false);
    link_is_buried('a');
    for (unsigned i = 0; i < CALLS; i++)
        ask_for(1);
    has_started('a');
    assert_in_range(world.calls, 1, CALLS / 2);
    ask_for(2);
    pass_ms(10);
    assert_int_equal(world.calls, CALLS + 1);
    assert_int_equal(running()[FAKE_CALLS - 1], '2');
}

/* E-167 */
static void a_sticky_value_stays_on_its_only_node_when_a_second_comes(void **state)
{
    static const char fields[] = "nodes: {Node, :list, []}" STICKY;
    (void)state;
    offers('a', 1, fields);
    for (int round = 0; round < 2; round++) {
        pass_ms(UNKNOWN_MS);
        for (unsigned key = 0; key < 10; key++) {
            ask_for(key);
            assert_string_equal(open_on("M:f"), "a");
            end_one();
        }
        offers('b', 1, fields);
    }
}

/* ---- what a wait tells ---- */

static void the_log_has_the_sum_of_the_waits_and_the_longest(void **state)
{
    (void)state;
    begin("[:a@h]");
    is_down('a');
    ask_for(1);
    pass_ms(3000);
    boots('a');
    pass_ms(2000);
    has_started('a');
    pass_ms(700);
    log_catch(LOG_WARNING);
    ends('a', "M:f", CALL_EXIT, ":oops");
    assert_non_null(strstr(log_caught(), "duration_ms=5700.0 waited_ms=5000.0 waited_for=any_node"));
    assert_int_equal(fake_waited_us(&world, "any_node"), 3000000);
    assert_int_equal(fake_waited_us(&world, "boot"), 2000000);
    assert_int_equal(fake_waited_us(&world, "hook"), 0);
}

static void the_lines_of_waiting_calls_do_not_silence_that_of_a_slow_one(void **state)
{
    const uint64_t from_us = log_requests_from_us;
    (void)state;
    begin("[:a@h]");
    boots('a');
    log_catch(LOG_WARNING);
    for (unsigned i = 0; i < 20; i++)
        ask_for(1);
    (void)log_caught();
    pass_ms(2000);
    has_started('a');
    log_requests_from_us = 1000000;
    log_catch(LOG_WARNING);
    end_one();
    log_requests_from_us = from_us;
    assert_non_null(strstr(log_caught(), "waited_for=boot"));
}

static void the_line_of_a_refusal_has_its_service_and_reason(void **state)
{
    (void)state;
    begin("[:a@h]");
    for (uint32_t i = 0; i < limits.value[LIMIT_CLIENT_IN_FLIGHT]; i++)
        ask_sync(1);
    log_catch(LOG_INFO);
    ask_sync(1);
    const char *line = log_caught();
    assert_non_null(strstr(line, "service=\"svc\" request_type=\"g\""));
    assert_non_null(strstr(line, "reason=\"its client has reached requests.max_in_flight_per_client\""));
}

static void waits_for_a_key_and_for_earlier_calls_have_their_names(void **state)
{
    (void)state;
    both_offer(BOTH HASH NONE);
    unsigned key = key_of('a');
    link_is_closed('a', false);
    ask_for(key);
    pass_ms(100);
    has_started('a');
    end_one();
    assert_int_equal(fake_waited_us(&world, "key_node"), 100000);
    boots('a');
    boots('b');
    ask_for(key);
    pass_ms(LINK_MS);
    has_started('a');
    ask_for(key);
    pass_ms(100);
    end_one();
    assert_in_range(fake_waited_us(&world, "earlier_calls"), 100000, 102000);
}

static void the_wait_for_an_offer_has_its_name(void **state)
{
    (void)state;
    offers('a', 1, ONE);
    list_each (n, struct offer_node, link, &service->nodes)
        n->wait = WAIT_DUE;
    service->is_mixed = true;
    store.mixed = 1;
    ask_for(1);
    world.timers.now_us += 1000;
    offer_service_review(service);
    gateway_links_changed(world.gw);
    assert_int_equal(fake_waited_us(&world, "offer"), 1000);
    assert_string_equal(open_on("M:f"), "a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(an_async_call_that_no_node_can_take_is_refused_before_its_acknowledgement),
        cmocka_unit_test_setup_teardown(an_open_breaker_refuses_an_async_call_before_its_acknowledgement,
                                        setup_with_breaker, rig_teardown),
        RIG_TEST(a_node_that_stops_counts_as_gone),
        cmocka_unit_test_setup_teardown(a_refused_async_call_hastens_the_dial, setup_with_dials, rig_teardown),
        RIG_TEST(an_async_call_with_a_retry_is_acknowledged_without_a_node),
        RIG_TEST(a_clients_calls_catch_up_one_at_a_time_and_in_order),
        RIG_TEST(later_sync_calls_wait_for_those_and_not_for_each_other),
        RIG_TEST(a_later_acknowledged_call_catches_up_too),
        RIG_TEST(a_call_that_chooses_its_nodes_again_holds_later_calls),
        RIG_TEST(other_clients_do_not_wait_for_them),
        RIG_TEST(its_calls_for_another_node_go_on_while_one_is_down),
        RIG_TEST(catching_up_goes_on_while_it_gains_and_no_sync_call_passes),
        RIG_TEST(catching_up_ends_without_progress_and_no_sync_call_races),
        cmocka_unit_test_setup_teardown(a_read_passes_calls_that_catch_up_or_race, setup_with_read, rig_teardown),
        RIG_TEST(one_long_call_only_delays_a_sync_call),
        RIG_TEST(catching_up_ends_after_thirty_seconds),
        RIG_TEST(after_the_reset_of_a_link_calls_start_together),
        RIG_TEST(a_new_nodes_reset_is_told_from_its_quick_restart),
        RIG_TEST(until_then_calls_catch_up_in_a_stop),
        cmocka_unit_test_setup_teardown(catching_up_ends_at_half_of_the_clients_limit, setup_with_limits, rig_teardown),
        RIG_TEST(acknowledged_calls_wait_for_the_end_of_a_boot),
        RIG_TEST(meanwhile_only_that_clients_sync_calls_are_refused),
        RIG_TEST(an_http_caller_is_acknowledged_when_its_call_is_sent),
        RIG_TEST(an_http_caller_hears_that_its_call_is_given_up),
        cmocka_unit_test_setup_teardown(a_clients_sync_calls_wait_for_a_short_boot, setup_with_limits, rig_teardown),
        cmocka_unit_test_setup_teardown(they_also_wait_while_mix_starts_its_project, setup_with_limits, rig_teardown),
        cmocka_unit_test_setup_teardown(a_node_that_is_ten_seconds_old_gets_them, setup_with_limits, rig_teardown),
        cmocka_unit_test_setup_teardown(a_node_whose_clock_is_ahead_holds_a_call_for_ten_seconds, setup_with_limits,
                                        rig_teardown),
        RIG_TEST(a_call_by_rpc_does_not_wait_for_a_boot),
        cmocka_unit_test_setup_teardown(a_sync_call_without_room_to_wait_for_a_boot_is_refused, setup_with_limits,
                                        rig_teardown),
        RIG_TEST(at_its_deadline_a_call_goes_to_the_booting_node),
        cmocka_unit_test_setup_teardown(a_call_without_room_to_wait_is_refused_before_its_acknowledgement,
                                        setup_with_short_queue, rig_teardown),
        cmocka_unit_test_setup_teardown(so_is_one_without_room_to_wait_for_any_node, setup_with_short_queue,
                                        rig_teardown),
        RIG_TEST(a_stop_gives_calls_without_a_node_two_seconds),
        RIG_TEST(a_stop_ends_catching_up_and_shortens_the_wait_for_a_boot),
        RIG_TEST(a_node_is_unknown_from_the_moment_that_its_link_is_closed),
        RIG_TEST(a_link_that_has_ended_by_silence_is_not_awaited),
        RIG_TEST(keyed_waits_end_together_and_before_later_calls),
        RIG_TEST(a_long_queue_takes_several_turns_and_stays_in_order),
        RIG_TEST(a_sticky_value_stays_on_its_only_node_when_a_second_comes),
        RIG_TEST(the_lines_of_waiting_calls_do_not_silence_that_of_a_slow_one),
        RIG_TEST(the_log_has_the_sum_of_the_waits_and_the_longest),
        cmocka_unit_test_setup_teardown(the_line_of_a_refusal_has_its_service_and_reason, setup_with_limits,
                                        rig_teardown),
        RIG_TEST(waits_for_a_key_and_for_earlier_calls_have_their_names),
        RIG_TEST(the_wait_for_an_offer_has_its_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
