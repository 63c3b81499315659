/* test_hosted.c: the gateway's side of hosted sockets, in the cases that depend on the order of events or on exact
 * numbers. */
#define RIG_CLIENTS 1100
#include "c_src/hosted/move.h"
#include "c_src/hosted/topics.h"
#include "fake_link.h"
#include "hosted_rig.h"
#include "thresholds.h"

#define UPGRADE "GET /socket/websocket?a=100% HTTP/1.1\r\nHost: [::1]:81\r\nOrigin: HTTP://X\r\n\r\n"
#define UPGRADED "{upgraded,<svc@h:7.0>,[],#{serializer=>'Elixir.Phoenix.Socket.V2.JSONSerializer'}}"
#define UPGRADED_V1 "{upgraded,<svc@h:7.0>,[],#{serializer=>'Elixir.Phoenix.Socket.V1.JSONSerializer'}}"
#define JOIN(topic) "[\"1\",\"1\",\"" topic "\",\"phx_join\",{}]"
#define REPLY(topic, status) "[\"1\",\"1\",\"" topic "\",\"phx_reply\",{\"response\":{},\"status\":\"" status "\"}]"
#define LOST(topic) "[\"1\",\"1\",\"" topic "\",\"phx_error\",{\"reason\":\"channel_crash\"}]\n"

static const enum app_request_kind doors[] = {APP_WEBSOCKET, APP_POLLING, APP_FORWARD};
static char keep[] = "keep", by_default[] = "auto";
static struct dist_link *wire;
static struct rig_client *const ann = &rig.clients[0], *const bob = &rig.clients[1];

/* Returns how many of the packets since the last call hold the text. */
static unsigned sent(const char *text)
{
    unsigned count = 0;
    for (char *packet; (packet = fake_sent(wire)) != NULL; free(packet))
        count += strstr(packet, text) != NULL;
    return count;
}

/* Returns the Id of the request that was sent last. */
static handle_t newest_id(void)
{
    assert_false(list_empty(&rig_node()->exchanges));
    return container_of(rig_node()->exchanges.prev, struct exchange, link)->id;
}

static void tell_item(handle_t id, const char *text, const struct slice *payload)
{
    struct buf batch = {0};
    term_put_list(&batch, 1);
    term_put_tuple(&batch, payload ? 3 : 2);
    term_put_int(&batch, (int64_t)id);
    put_text(&batch, text);
    if (payload)
        term_put_binary(&batch, *payload);
    term_put_nil(&batch);
    rig_send(wire, "beamgate", SLICE_NONE, buf_slice(&batch));
    buf_fini(&batch);
    transports_flush(&rig.transports);
}

static void tell(handle_t id, const char *what)
{
    tell_item(id, what, NULL);
}

static void tell_frame(handle_t id, struct slice text)
{
    tell_item(id, "text", &text);
}

static void say(const struct rig_client *c, const char *text)
{
    rig.ops->message(c->hosted, FRAME_TEXT, slice_str(text));
}

static void expect_heard(struct rig_client *c, const char *text)
{
    transports_flush(&rig.transports);
    assert_slice_is(buf_slice(&c->heard), text);
    buf_reset(&c->heard);
}

static handle_t connect_client(unsigned i)
{
    rig_request(i, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    handle_t id = newest_id();
    tell(id, UPGRADED);
    assert_int_equal(rig.clients[i].status, 101);
    (void)sent("");
    return id;
}

/* The only node says that the socket leaves, and is then ready again. Returns the Id of the new admission. */
static handle_t leave_and_return(handle_t id)
{
    tell(id, "leaving");
    rig_turn(250000);
    rig_make_ready(wire);
    rig_turn(1);
    (void)sent("");
    return newest_id();
}

/* Time passes, and the collector answers each probe after so many quarters of a second. rex answers nothing. */
static void pass_seconds(unsigned seconds, unsigned quarters)
{
    for (unsigned i = 0; i < 4 * seconds; i++) {
        rig_turn(250000);
        if (rig.timers.now_us - rig_node()->asked_us >= quarters * UINT64_C(250000))
            rig_answer_probe(wire);
    }
}

static int setup(void **state)
{
    (void)state;
    fake_self_init();
    rig_begin(&fake_cluster, &fake_self);
    rig.settings.on_node_loss = keep;
    wire = fake_link_up(0, "svc@h");
    rig_link(wire, true);
    rig_make_ready(wire);
    assert_int_equal(rig_node()->state, NODE_READY);
    (void)sent("");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_end(wire);
    fake_cleanup();
    return 0;
}

#define CALLER(term)                                                                                                   \
    "{upgraded,<svc@h:7.0>,[],#{serializer=>'Elixir.Phoenix.Socket.V2.JSONSerializer',caller=>" term "}}"

/* H-201 */
static void a_node_that_does_not_tell_the_caller_admits_nobody(void **state)
{
    (void)state;
    rig.wants_caller = true;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    assert_int_equal(sent("wants_caller"), 1);
    tell(newest_id(), UPGRADED);
    assert_int_equal(ann->status, 500);
    assert_int_equal(sent("gone"), 1);
}

/* H-202: since OTP 26, two nodes may order a map's keys differently. */
static void a_move_needs_an_equal_caller_in_any_order(void **state)
{
    (void)state;
    rig.wants_caller = true;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    handle_t id = newest_id();
    tell(id, CALLER("#{user_id=>7,session=><<\"a\">>}"));
    id = leave_and_return(id);
    tell(id, CALLER("#{session=><<\"a\">>,user_id=>7}"));
    assert_int_equal(ann->close_code, 0);
    tell(leave_and_return(id), CALLER("#{user_id=>7,session=><<\"b\">>}"));
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static bool expects_node(void)
{
    return rig.ops->expects_node(rig.ops->ctx, rig.h->apps[0].hosts);
}

/* */
static void requests_wait_for_a_moment_after_a_loss(void **state)
{
    (void)state;
    assert_false(expects_node());
    rig_link(wire, false);
    rig_turn(1400000);
    assert_true(expects_node());
    rig_turn(60000);
    assert_int_equal(rig.resumed, 0);
    rig_turn(60000);
    assert_int_equal(rig.resumed, 1);
    assert_false(expects_node());
}

static void connect_anew(void)
{
    rig_link(wire, false);
    rig_turn(2000000);
    rig_link(wire, true);
    rig_turn(1);
    assert_true(expects_node());
}

/* */
static void requests_wait_while_a_node_is_prepared(void **state)
{
    (void)state;
    connect_anew();
    rig_turn(7000000);
    assert_int_equal(rig.resumed, 0);
    rig_make_ready(wire);
    assert_int_equal(rig.resumed, 1);
    connect_anew();
    rig_turn(8000000);
    assert_int_equal(rig.resumed, 2);
    assert_false(expects_node());
}

/* */
static void nobody_waits_for_a_node_without_phoenix(void **state)
{
    (void)state;
    struct buf reason = {0};
    put_text(&reason, "{missing,'Elixir.Phoenix.Endpoint'}");
    connect_anew();
    rig_answer(CALL_EXIT, buf_slice(&reason));
    buf_fini(&reason);
    rig_turn(300000);
    assert_int_equal(rig.resumed, 1);
    assert_false(expects_node());
}

static void a_collector_is_replaced_while_a_description_is_due(void **state)
{
    (void)state;
    pass_seconds(7, 0);
    assert_non_null(rig.done);
    tell(1, "nonsense");
    rig_turn(250000);
    assert_non_null(rig.started);
    rig_make_ready(wire);
    assert_int_equal(rig_node()->state, NODE_READY);
}

/* */
static void a_request_goes_as_it_came_with_names_in_lower_case(void **state)
{
    (void)state;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    char *packet = fake_sent(wire);
    assert_non_null(strstr(packet, "{<<\"origin\">>,<<\"HTTP://X\">>}"));
    assert_non_null(strstr(packet, "query_string=><<\"a=100%\">>"));
    assert_non_null(strstr(packet, "host=><<\"[::1]\">>,port=>81"));
    free(packet);
}

/* U-008 */
static void a_client_names_no_address_of_its_own_if_the_application_relies_on_the_filter(void **state)
{
    static const char head[] = "GET /socket/websocket HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: forged\r\n"
                               "X-Real-IP: forged\r\nX-Own: kept\r\n\r\n";
    (void)state;
    for (unsigned k = 0; k < 3 * ARRAY_SIZE(doors); k++) {
        const unsigned i = k % 3;
        rig.settings.pages = i == 1 ? TOGGLE_ON : TOGGLE_OFF;
        rig.settings.forwarded_headers = i == 2 ? TOGGLE_ON : TOGGLE_OFF;
        rig_request(k, doors[k / 3], head, SLICE_NONE);
        char *packet = fake_sent(wire);
        assert_non_null(strstr(packet, "kept"));
        assert_int_equal(strstr(packet, "forged") != NULL, i == 0);
        assert_int_equal(strstr(packet, "{<<\"x-forwarded-for\">>,<<\"127.0.0.1\">>}") != NULL, i == 2);
        free(packet);
    }
}

/* */
static void a_late_upgrade_is_ended_and_its_frames_are_numbered(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    rig_request(1, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    handle_t late = newest_id();
    rig_leave(bob);
    tell(late, UPGRADED);
    assert_int_equal(sent("{beamgate,gone,{error,closed}}"), 1);
    tell_frame(late, SLICE_LIT("first"));
    tell_frame(id, SLICE_LIT("second"));
    tell(id, "0");
    expect_heard(ann, "second\nfirst\n");
}

/* */
static void frames_of_the_node_that_a_client_has_left_are_dropped(void **state)
{
    (void)state;
    handle_t old = connect_client(0);
    handle_t id = leave_and_return(old);
    tell(id, UPGRADED);
    tell_frame(old, SLICE_LIT("stale"));
    tell_frame(id, SLICE_LIT("fresh"));
    expect_heard(ann, "fresh\n");
}

static void an_unknown_number_takes_the_node_from_its_clients(void **state)
{
    (void)state;
    tell(connect_client(0), "0");
    assert_int_equal(rig_node()->state, NODE_CLOSED);
    assert_int_equal(ann->hosted->state, CLIENT_NODE_LOST);
}

static void a_batch_above_the_packet_limit_makes_clients_join_again(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    say(ann, JOIN("room:1"));
    tell_frame(id, SLICE_LIT(REPLY("room:1", "ok")));
    expect_heard(ann, REPLY("room:1", "ok") "\n");

    process_deliver_unread(rig.processes, wire, rig_node()->pid, SLICE_LIT("h\3w\10beamgate"));
    rig_turn(250000);
    rig_make_ready(wire);
    rig_turn(1);
    expect_heard(ann, LOST("room:1"));
    (void)sent("");
    say(ann, JOIN("room:1"));
    rig_turn(1);
    id = newest_id();
    tell(id, UPGRADED);
    assert_int_equal(sent("phx_join"), 1);
    tell_frame(id, SLICE_LIT(REPLY("room:1", "ok")));
    expect_heard(ann, REPLY("room:1", "ok") "\n");
}

/* Answers the newest request of a long-polling session, and lets the gateway send its next one. */
static void answer_polling(const char *json)
{
    struct buf batch = {0};
    term_put_list(&batch, 1);
    term_put_tuple(&batch, 2);
    term_put_int(&batch, (int64_t)newest_id());
    term_put_tagged(&batch, "response", 4);
    term_put_int(&batch, 200);
    term_put_nil(&batch);
    term_put_text(&batch, json);
    term_put_nil(&batch);
    rig_send(wire, "beamgate", SLICE_NONE, buf_slice(&batch));
    buf_fini(&batch);
    rig_turn(1);
}

static void open_polling_session(void)
{
    tell(newest_id(), "{session,<svc@h:8.0>,nil}");
    answer_polling("{\"status\":410,\"token\":\"t\"}");
}

/* */
static void a_polling_client_moves_when_its_message_finds_no_endpoint(void **state)
{
    (void)state;
    rig_request(0, APP_POLLING, "GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: h\r\n\r\n", SLICE_NONE);
    node_closes(rig_node(), "it is stopping"); /* This moves only the sessions that are open already. */
    open_polling_session();
    say(ann, JOIN("room:1"));
    rig_turn(1);
    answer_polling("{\"status\":200}");
    answer_polling("{\"status\":200,\"messages\":[" REPLY("room:1", "ok") "]}");
    expect_heard(ann, REPLY("room:1", "ok") "\n");

    say(ann, "[\"1\",\"2\",\"room:1\",\"order\",{}]");
    rig_turn(1);
    tell(newest_id(), "unavailable");
    rig_turn(250000);
    rig_make_ready(wire);
    rig_turn(1);
    expect_heard(ann, LOST("room:1"));
    (void)sent("");
    say(ann, JOIN("room:1"));
    rig_turn(1);
    open_polling_session();
    assert_int_equal(sent("phx_join"), 1);
}

/* */
static void reading_stops_at_64_kb_until_credit_comes(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    for (int i = 0; i < 31; i++)
        say(ann, "x");
    assert_false(ann->transport->paused);
    say(ann, "x");
    assert_true(ann->transport->paused);
    assert_int_equal(sent("{beamgate,text,<<\"x\">>}"), 32);
    tell(id, "{credit,32784}");
    assert_false(ann->transport->paused);
}

/* */
static void credit_waits_for_the_client_and_a_broadcast_is_kept_once(void **state)
{
    enum { BYTES = 600000 };
    (void)state;
    handle_t first = connect_client(0), second = connect_client(1);
    char *text = calloc(1, BYTES);
    ann->deaf = bob->deaf = true;
    tell_frame(first, slice_make(text, BYTES));
    free(text);
    tell(second, "0");
    rig_turn(200000);
    assert_int_equal(sent("written"), 0);
    assert_in_range(rig.transports.bufs.kept.used, BYTES, BYTES + BYTES / 10);
    ann->deaf = false;
    transport_flush(ann->transport);
    rig_turn(200000);
    assert_int_equal(sent("{beamgate,written,600064}"), 1);
    assert_int_equal(ann->heard.len, BYTES + 1);
}

/* W-072 */
static void a_large_fan_out_is_written_in_slices_and_in_order(void **state)
{
    (void)state;
    handle_t first = connect_client(0), second = connect_client(1);
    tell_frame(first, SLICE_LIT("news"));
    for (int i = 0; i < 100; i++)
        tell(first, "0");
    tell(second, "0");
    expect_heard(bob, "");
    tell_frame(second, SLICE_LIT("reply"));
    expect_heard(bob, "news\nreply\n");
    tell(second, "0");
    expect_heard(bob, "");
    rig_turn(1);
    rig_turn(1); /* A slice serves at least one client. */
    expect_heard(bob, "news\n");
    assert_int_equal(ann->heard.len, 101 * strlen("news\n"));
}

/* A-057, H-091 */
static void a_move_repeats_joins_and_drops_messages_for_lost_topics(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    say(ann, JOIN("room:1"));
    say(ann, JOIN("feed:1"));
    say(ann, JOIN("room:unanswered"));
    tell_frame(id, SLICE_LIT(REPLY("room:1", "ok")));
    tell_frame(id, SLICE_LIT(REPLY("feed:1", "ok")));
    buf_reset(&ann->heard);
    id = leave_and_return(id);
    say(ann, "[\"1\",\"2\",\"room:1\",\"dropped\",{}]");
    say(ann, "[\"1\",\"3\",\"feed:1\",\"kept\",{}]");
    expect_heard(ann, LOST("room:1"));
    tell(id, UPGRADED);
    expect_heard(ann, "");
    static const char *const order[] = {"feed:1", "room:unanswered", "kept"};
    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        char *packet = fake_sent(wire);
        assert_non_null(strstr(packet, order[i]));
        free(packet);
    }
    expect_nothing(wire);
    tell_frame(id, SLICE_LIT(REPLY("feed:1", "error")));
    tell_frame(id, SLICE_LIT(REPLY("room:unanswered", "ok")));
    expect_heard(ann, LOST("feed:1") REPLY("room:unanswered", "ok") "\n");
    say(ann, "[\"1\",\"4\",\"room:1\",\"phx_leave\",{}]");
    assert_int_equal(sent("dropped"), 0);
    assert_int_equal(rig.metrics.value[METRIC_HOSTED_DROPPED], 1);
}

#define CROSSED(join_ref) "[\"" join_ref "\",\"2\",\"room:1\",\"crossed\",{}]"
#define REJOIN(payload) "[\"3\",\"3\",\"room:1\",\"phx_join\"," payload "]"

/* ann has lost room:1, and has a socket again. */
static void ann_moves(void)
{
    handle_t id = connect_client(0);
    say(ann, JOIN("room:1"));
    tell_frame(id, SLICE_LIT(REPLY("room:1", "ok")));
    tell(id, "leaving");
    pass_seconds(2, 0);
    tell(newest_id(), UPGRADED);
    (void)sent("");
}

static void expect_dropped_at_the_join(const char *join, unsigned count)
{
    say(ann, join);
    assert_int_equal(sent("crossed"), 0);
    assert_int_equal(rig.metrics.value[METRIC_HOSTED_DROPPED], count);
}

/* H-5310 */
static void a_push_after_the_move_follows_the_next_join_once(void **state)
{
    (void)state;
    ann_moves();
    say(ann, CROSSED("1"));
    pass_seconds(7, 0);
    assert_int_equal(sent("crossed"), 0);
    say(ann, REJOIN("{}"));
    static const char *const order[] = {"phx_join", "crossed"};
    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        char *packet = fake_sent(wire);
        assert_non_null(strstr(packet, order[i]));
        free(packet);
    }
    expect_dropped_at_the_join(REJOIN("{}"), 0);
}

static void a_push_does_not_follow_a_join_with_another_payload(void **state)
{
    (void)state;
    ann_moves();
    say(ann, CROSSED("1"));
    expect_dropped_at_the_join(REJOIN("{\"doc\":2}"), 1);
}

static void a_push_does_not_follow_a_join_after_eight_seconds(void **state)
{
    (void)state;
    ann_moves();
    say(ann, CROSSED("1"));
    pass_seconds(8, 0);
    expect_dropped_at_the_join(REJOIN("{}"), 1);
}

static void a_push_of_another_join_is_not_kept(void **state)
{
    (void)state;
    ann_moves();
    say(ann, CROSSED("0"));
    assert_int_equal(sent("crossed"), 1); /* Phoenix answers that the topic is unmatched. */
    expect_dropped_at_the_join(REJOIN("{}"), 0);
}

static void no_more_than_64_kb_of_pushes_are_kept(void **state)
{
    (void)state;
    enum { PUSHES = 2000 };
    ann_moves();
    for (unsigned i = 0; i < PUSHES; i++)
        say(ann, CROSSED("1"));
    say(ann, REJOIN("{}"));
    unsigned replayed = sent("crossed");
    assert_in_range(replayed * strlen(CROSSED("1")), 32 * 1024, 64 * 1024);
    assert_int_equal(replayed + rig.metrics.value[METRIC_HOSTED_DROPPED], PUSHES);
}

/* H-5312 */
static void a_client_that_does_not_join_again_is_closed_after_15_seconds(void **state)
{
    (void)state;
    ann_moves();
    say(ann, JOIN("room:other"));
    pass_seconds(14, 0);
    assert_int_equal(ann->close_code, 0);
    pass_seconds(1, 0);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static void a_client_that_leaves_its_lost_topic_stays(void **state)
{
    (void)state;
    ann_moves();
    say(ann, "[\"1\",\"4\",\"room:1\",\"phx_leave\",{}]");
    pass_seconds(20, 0);
    assert_int_equal(ann->close_code, 0);
}

enum { LOSERS = 8 };

/* So many clients have room:1 and feed:1, and lose their node. One moves in a second, and ann has just begun to. */
static void all_lose_their_node(void)
{
    handle_t ids[LOSERS];
    rig.settings.rejoin_rate = 1;
    for (unsigned i = 0; i < LOSERS; i++) {
        ids[i] = connect_client(i);
        say(&rig.clients[i], JOIN("room:1"));
        say(&rig.clients[i], JOIN("feed:1"));
        tell_frame(ids[i], SLICE_LIT(REPLY("room:1", "ok")));
        tell_frame(ids[i], SLICE_LIT(REPLY("feed:1", "ok")));
        buf_reset(&rig.clients[i].heard);
    }
    for (unsigned i = 0; i < LOSERS; i++)
        tell(ids[i], "leaving");
    rig_turn(1);
    rig_turn(1);
}

/* */
static void a_client_is_told_five_seconds_before_its_turn_for_which_its_join_waits(void **state)
{
    (void)state;
    all_lose_their_node();
    for (unsigned i = 0; i < LOSERS; i++)
        expect_heard(&rig.clients[i], i <= 5 ? LOST("room:1") : "");
    rig_make_ready(wire);
    rig_turn(1);
    say(bob, JOIN("room:1"));
    assert_int_equal(rig_node()->busy, 1);
    pass_seconds(1, 0);
    rig_turn(1);
    assert_int_equal(rig_node()->busy, 2);
    expect_heard(&rig.clients[6], LOST("room:1"));
    expect_heard(&rig.clients[7], "");
    (void)sent("");
    tell(newest_id(), UPGRADED);
    assert_int_equal(sent("room:1"), 1);
    expect_heard(bob, "");
}

static void a_client_that_takes_its_topic_for_joined_moves_at_once(void **state)
{
    (void)state;
    all_lose_their_node();
    say(&rig.clients[7], "[\"1\",\"2\",\"room:1\",\"dropped\",{}]");
    expect_heard(&rig.clients[7], LOST("room:1"));
    say(&rig.clients[5], "[\"1\",\"2\",\"feed:1\",\"kept\",{}]");
    rig_make_ready(wire);
    rig_turn(1);
    assert_int_equal(rig_node()->busy, 3);
}

static void a_client_that_ends_frees_its_turn_and_its_pushes_are_counted(void **state)
{
    (void)state;
    all_lose_their_node();
    say(bob, JOIN("room:1"));
    say(bob, "[\"1\",\"2\",\"room:1\",\"dropped\",{}]");
    rig_leave(bob);
    rig_turn(1);
    assert_int_equal(rig.metrics.value[METRIC_HOSTED_DROPPED], 1);
    rig_turn(1000000);
    rig_turn(1);
    expect_heard(&rig.clients[7], LOST("room:1"));
}

static void pass_ms(unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += 50)
        rig_turn(50000);
}

static void ann_and_bob_lose_their_room(void)
{
    const handle_t ids[] = {connect_client(0), connect_client(1)};
    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++) {
        say(&rig.clients[i], JOIN("room:1"));
        tell_frame(ids[i], SLICE_LIT(REPLY("room:1", "ok")));
    }
    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++)
        tell(ids[i], "leaving");
    rig_turn(1);
}

/* */
static void a_move_waits_for_a_restart_but_not_until_pushes_expire(void **state)
{
    (void)state;
    ann_and_bob_lose_their_room();
    rig_link(wire, false);
    say(ann, JOIN("room:1"));
    pass_ms(7300);
    assert_int_equal(ann->close_code, 0);
    pass_ms(600);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static void a_move_without_a_node_does_not_hold_a_drain(void **state)
{
    (void)state;
    ann_and_bob_lose_their_room();
    rig_link(wire, false);
    rig.draining = true;
    pass_ms(3200);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

/* H-093 */
static void the_joins_of_the_first_second_keep_the_pace(void **state)
{
    (void)state;
    rig.settings.rejoin_rate = 2;
    ann_and_bob_lose_their_room();
    rig_make_ready(wire);
    pass_ms(900);
    assert_int_equal(rig_node()->busy, 0);
    say(bob, JOIN("room:1"));
    rig_turn(1);
    assert_int_equal(rig_node()->busy, 1);
    pass_ms(400);
    assert_int_equal(rig_node()->busy, 1);
    pass_ms(200); /* ann moves although she has not joined. */
    assert_int_equal(rig_node()->busy, 2);
}

/* Connects client i, and lets it join the topic. */
static handle_t connect_to(unsigned i, const char *topic)
{
    char frame[120];
    const handle_t id = connect_client(i);
    (void)snprintf(frame, sizeof(frame), JOIN("%s"), topic);
    say(&rig.clients[i], frame);
    (void)snprintf(frame, sizeof(frame), REPLY("%s", "ok"), topic);
    tell_frame(id, slice_str(frame));
    buf_reset(&rig.clients[i].heard);
    return id;
}

/* */
static void without_a_notice_only_clients_with_no_channel_or_a_rejoin_topic_stay(void **state)
{
    (void)state;
    rig.settings.on_node_loss = by_default;
    const handle_t ids[] = {connect_to(0, "room:1"), connect_to(1, "feed:1"), connect_client(2), connect_client(3)};
    say(&rig.clients[3], JOIN("room:unanswered"));
    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++)
        tell(ids[i], "leaving");
    rig_turn(1);
    expect_heard(ann, "");
    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++)
        assert_int_equal(rig.clients[i].close_code, i == 0 || i == 3 ? CLOSE_RESTART : 0);
}

/* Checks that the first so many clients are in that state, and no others. */
static void expect_first_in(enum move_state state, size_t first, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if ((rig.clients[i].hosted->state == state) != (i < first))
            fail_msg("client %zu of %zu has state %d, and the first %zu need %d", i, count,
                     rig.clients[i].hosted->state, first, state);
}

/* So many clients have room:1, and lose their node. Returns how many of them one turn serves. */
static size_t crowd_loses_its_node(size_t count, size_t at_once)
{
    assert_true(count <= RIG_CLIENTS);
    rig.settings.rejoin_rate = 1000000;
    for (unsigned i = 0; i < count; i++)
        (void)connect_to(i, "room:1");
    rig_link(wire, false);
    return count < at_once ? count : at_once;
}

static void crowd_is_closed(size_t count, size_t at_once)
{
    rig.settings.on_node_loss = by_default;
    const size_t in_first = crowd_loses_its_node(count, at_once);
    rig_turn(1);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(rig.clients[i].close_code, i < in_first ? CLOSE_RESTART : 0);
    if (count > in_first + 1) /* The next in line leaves between two turns. */
        rig_leave(&rig.clients[in_first]);
    rig_turn(1);
    for (size_t i = 0; i < count; i++)
        assert_null(rig.clients[i].transport);
}

static void crowd_moves(size_t count, size_t at_once)
{
    const size_t in_first = crowd_loses_its_node(count, at_once);
    rig_turn(1);
    expect_first_in(CLIENT_QUEUED, in_first, count);
    rig_turn(1);
    expect_first_in(CLIENT_QUEUED, count, count);
    rig_turn(1000000); /* phoenix.js's pause is over. */
    expect_first_in(CLIENT_CONNECTING, in_first, count);
    rig_turn(at_once); /* The pace is a client each microsecond. */
    expect_first_in(CLIENT_CONNECTING, count, count);
    rig_link(wire, true);
    rig_make_ready(wire);
    for (rig_turn(1); rig_node()->busy > 0; rig_turn(1))
        tell(newest_id(), UPGRADED);
    assert_int_equal(rig.metrics.value[METRIC_HOSTED_MOVES], count);
    for (size_t i = 0; i < count; i++)
        expect_heard(&rig.clients[i], LOST("room:1"));
}

/* */
static void a_crowd_is_closed_or_moves_in_order_in_one_turn_and_in_several(void **state)
{
    const size_t at_once = threshold("c_src/hosted/hosted_move.c", "CLIENTS_AT_ONCE");
    const size_t counts[] = {at_once, at_once + 1, at_once + 2 + draw_below(at_once - 1)};
    for (size_t i = 0; i < 2 * ARRAY_SIZE(counts); i++) {
        (i % 2 ? crowd_moves : crowd_is_closed)(counts[i / 2], at_once);
        teardown(state);
        setup(state);
    }
}

/* The rig has one node, so its successor is only claimed. */
static bool claims_successor;

bool __real_app_has_successor(const struct hosted_path *host);
bool __wrap_app_has_successor(const struct hosted_path *host);

bool __wrap_app_has_successor(const struct hosted_path *host)
{
    return claims_successor || __real_app_has_successor(host);
}

/* The node of so many clients stops. If its successor comes late, they have missed their turns. */
static void crowd_parts(size_t count, size_t at_once, bool is_late)
{
    const enum move_state served = is_late ? CLIENT_DRAINING : CLIENT_AWAITING_REJOIN;
    assert_true(count <= RIG_CLIENTS);
    for (unsigned i = 0; i < count; i++)
        (void)connect_to(i, "room:1");
    (void)hosted_awaits_clients(rig.h, SLICE_LIT("svc@h"), &(struct hosted_wait){.timeout_ms = 60000});
    while (is_late && rig.timers.now_us < rig_node()->stop->turns_end_us)
        pass_seconds(1, 0);
    expect_first_in(CLIENT_AWAITING_TURN, count, count);
    claims_successor = true;
    rig_turn(10000);
    expect_first_in(served, at_once, count);
    const size_t leaver = count > at_once + 1 ? at_once : count; /* The next in line leaves between two turns. */
    if (leaver < count)
        rig_leave(&rig.clients[leaver]);
    rig_turn(1);
    claims_successor = false;
    for (size_t i = 0; i < count; i++) {
        if (i == leaver)
            continue;
        assert_int_equal(rig.clients[i].hosted->state, served);
        expect_heard(&rig.clients[i], is_late ? "" : LOST("room:1"));
    }
}

/* H-7200 */
static void a_stopping_node_s_crowd_gets_or_misses_its_turns_in_one_tick_and_in_several(void **state)
{
    const size_t at_once = threshold("c_src/hosted/hosted_stop.c", "CLIENTS_AT_ONCE");
    const size_t counts[] = {at_once, at_once + 1, at_once + 2 + draw_below(at_once - 1)};
    for (size_t i = 0; i < 2 * ARRAY_SIZE(counts); i++) {
        crowd_parts(counts[i / 2], at_once, i % 2);
        teardown(state);
        setup(state);
    }
}

static void a_warned_channel_gets_a_short_broadcast_with_its_join_ref_and_a_long_one_as_it_is(void **state)
{
    const size_t most = threshold("c_src/hosted/hosted_parting.c", "COPIED_BROADCAST_MAX");
    const handle_t id = connect_to(0, "room:1");
    (void)state;
    claims_successor = true;
    (void)hosted_awaits_clients(rig.h, SLICE_LIT("svc@h"), &(struct hosted_wait){.timeout_ms = 60000});
    rig_turn(10000);
    claims_successor = false;
    expect_heard(ann, LOST("room:1"));
    for (size_t len = most; len <= most + 1; len++) {
        const int digits = (int)(len - strlen("[null,null,\"room:1\",\"e\",\"\"]"));
        struct buf frame = {0}, heard = {0};
        buf_printf(&frame, "[null,null,\"room:1\",\"e\",\"%0*d\"]", digits, 0);
        buf_printf(&heard, "[%s,null,\"room:1\",\"e\",\"%0*d\"]\n", len > most ? "null" : "\"1\"", digits, 0);
        buf_putc(&heard, '\0');
        tell_frame(id, buf_slice(&frame));
        expect_heard(ann, (const char *)heard.data);
        buf_fini(&frame);
        buf_fini(&heard);
    }
}

/* Writes a frame of V1 or V2 whose topic has so many bytes. In V1 the event comes first, far from the frame's end. */
static struct slice frame_of(struct buf *out, bool is_v1, size_t topic_len, const char *event, const char *payload)
{
    buf_reset(out);
    if (is_v1)
        buf_printf(out, "{\"event\":\"%s\",\"join_ref\":\"1\",\"payload\":%s,\"ref\":\"1\",\"topic\":\"%0*d\"}", event,
                   payload, (int)topic_len, 0);
    else
        buf_printf(out, "[\"1\",\"1\",\"%0*d\",\"%s\",%s]", (int)topic_len, 0, event, payload);
    return buf_slice(out);
}

/* Only short frames are searched for an end, and of V2 only the tail. That must do for every topic that is followed. */
static void a_channel_s_end_is_noted_behind_a_topic_of_any_length(void **state)
{
    static const char source[] = "c_src/hosted/hosted_topics.c";
    static const char *const ends[][2] = {{"phx_close", "{}"}, {"phx_error", "{\"reason\":\"channel_crash\"}"}};
    const size_t tail = threshold(source, "V2_TAIL");
    const size_t longest = threshold(source, "NAME_MAX_BYTES") - strlen("\"1\"\"1\"\"\"");
    struct buf frame = {0};
    (void)state;
    for (unsigned is_v1 = 0; is_v1 < 2; is_v1++) {
        const struct rig_client *c = &rig.clients[is_v1];
        rig_request(is_v1, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
        const handle_t id = newest_id();
        tell(id, is_v1 ? UPGRADED_V1 : UPGRADED);
        for (size_t i = 0; i < 2 * (tail + 1); i++) {
            const size_t len = i / 2 ? i / 2 : longest;
            rig.ops->message(c->hosted, FRAME_TEXT, frame_of(&frame, is_v1, len, "phx_join", "{}"));
            tell_frame(id, frame_of(&frame, is_v1, len, "phx_reply", "{\"status\":\"ok\"}"));
            assert_int_equal(hosted_topics(rig.h), 1);
            tell_frame(id, frame_of(&frame, is_v1, len, ends[i % 2][0], ends[i % 2][1]));
            assert_int_equal(hosted_topics(rig.h), 0);
        }
    }
    const size_t searched = threshold(source, "END_FRAME_MAX");
    const size_t fitting = searched - frame_of(&frame, false, 1, "phx_close", "{}").len + 1;
    assert_true(topics_may_end(frame_of(&frame, false, fitting, "phx_close", "{}")));
    assert_false(topics_may_end(frame_of(&frame, false, fitting + 1, "phx_close", "{}")));
    buf_fini(&frame);
}

/* Absinthe's channels crash when Absinthe.Subscription stops, which is just before the endpoint does. */
static void a_client_whose_only_channel_has_crashed_is_closed_too(void **state)
{
    (void)state;
    rig.settings.on_node_loss = by_default;
    const handle_t id = connect_to(0, "__absinthe__:control");
    tell_frame(id, SLICE_LIT("[\"1\",\"1\",\"__absinthe__:control\",\"phx_error\",{}]"));
    assert_int_equal(hosted_topics(rig.h), 0);
    tell(id, "leaving");
    rig_turn(1);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static void tell_of_shutdown(enum shutdown_step step)
{
    rig.h->o.awaits_saves = true;
    hosted_node_shuts_down(rig.h, SLICE_LIT("svc@h"), step);
}

/* H-7209 */
static void a_first_join_is_held_until_the_old_application_has_ended(void **state)
{
    (void)state;
    (void)connect_to(2, "room:1");
    (void)connect_client(0);
    (void)connect_client(1);
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    say(ann, JOIN("room:1"));
    say(ann, CROSSED("1"));
    assert_int_equal(sent("room:1"), 0);
    say(ann, "[null,\"3\",\"phoenix\",\"heartbeat\",{}]");
    say(bob, JOIN("lv:1"));
    say(&rig.clients[2], JOIN("room:2"));
    assert_int_equal(sent("beamgate,text"), 3);

    tell_of_shutdown(SHUTDOWN_APPLICATIONS_ENDED);
    rig_turn(1);
    static const char *const order[] = {"phx_join", "crossed"};
    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        char *packet = fake_sent(wire);
        assert_non_null(strstr(packet, order[i]));
        free(packet);
    }
}

static void a_join_is_held_for_one_and_a_half_seconds_however_many_nodes_stop(void **state)
{
    (void)state;
    (void)connect_client(0);
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    say(ann, JOIN("room:1"));
    pass_seconds(1, 0);
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    say(ann, JOIN("room:2"));
    pass_ms(450);
    assert_int_equal(sent("phx_join"), 0);
    pass_ms(100);
    assert_int_equal(sent("phx_join"), 2);
}

static void absinthes_messages_are_never_held(void **state)
{
    (void)state;
    (void)connect_client(0);
    (void)connect_client(1);
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    say(ann, JOIN("__absinthe__:control"));
    assert_int_equal(sent("phx_join"), 1);

    say(bob, JOIN("room:1"));
    say(bob, JOIN("__absinthe__:control"));
    say(bob, "[\"1\",\"2\",\"__absinthe__:control\",\"doc\",{}]");
    assert_int_equal(sent("__absinthe__:control"), 2);
    pass_ms(1550);
    assert_int_equal(sent("room:1"), 1);
}

static void a_held_client_that_loses_its_node_is_closed(void **state)
{
    (void)state;
    const handle_t id = connect_client(0);
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    say(ann, JOIN("room:1"));
    tell(id, "leaving");
    rig_turn(1);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static void no_join_is_held_after_the_links_end_or_if_the_wait_is_off(void **state)
{
    (void)state;
    tell_of_shutdown(SHUTDOWN_ENDPOINT_ENDS);
    rig_link(wire, false);
    rig_link(wire, true);
    rig_make_ready(wire);
    rig.h->o.awaits_saves = false;
    hosted_node_shuts_down(rig.h, SLICE_LIT("svc@h"), SHUTDOWN_ENDPOINT_ENDS);
    (void)connect_client(0);
    say(ann, JOIN("room:1"));
    assert_int_equal(sent("phx_join"), 1);
}

static void a_second_join_with_the_same_join_ref_outlives_the_close_of_the_first(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    for (int i = 0; i < 2; i++) {
        say(ann, JOIN("room:1"));
        tell_frame(id, SLICE_LIT(REPLY("room:1", "ok")));
    }
    for (unsigned left = 2; left-- > 0;) {
        tell_frame(id, SLICE_LIT("[\"1\",\"1\",\"room:1\",\"phx_close\",{}]"));
        assert_int_equal(hosted_topics(rig.h), left);
    }
}

static void a_client_that_joins_during_the_gateways_rejoin_is_still_followed(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    say(ann, JOIN("feed:1"));
    tell_frame(id, SLICE_LIT(REPLY("feed:1", "ok")));
    tell(leave_and_return(id), UPGRADED);
    say(ann, "[\"2\",\"2\",\"feed:1\",\"phx_join\",{}]");
    assert_int_equal(hosted_topics(rig.h), 1);
}

/* */
static void a_client_with_more_topics_than_are_followed_is_served_but_does_not_move(void **state)
{
    char join[64];
    (void)state;
    handle_t id = connect_client(0);
    for (int i = 0; i < 1100; i++) {
        (void)snprintf(join, sizeof(join), JOIN("room:%d"), i);
        say(ann, join);
    }
    assert_int_equal(sent("phx_join"), 1100);
    assert_int_equal(hosted_topics(rig.h), 0);
    tell(id, "leaving");
    rig_turn(1);
    expect_heard(ann, "");
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

static void a_response_keeps_its_headers_unless_one_would_split_it(void **state)
{
    (void)state;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    tell(newest_id(), "{response,301,[{<<\"Location\">>,<<\"/x\">>},{<<\"Content-Length\">>,<<\"9\">>}],<<\"go\">>}");
    assert_int_equal(ann->status, 301);
    expect_heard(ann, "Location: /x\r\ngo");
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    tell(newest_id(), "{response,301,[{<<\"a\">>,<<\"b\r\nc: d\">>}],<<\"\">>}");
    assert_int_equal(ann->status, 500);
}

/* */
static void an_upgrade_without_a_handshake_is_refused(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, UPGRADE, SLICE_NONE);
    tell(newest_id(), UPGRADED);
    assert_int_equal(ann->status, 400);
    assert_int_equal(sent("{beamgate,gone,"), 1);
}

/* H-093 */
static void an_admission_without_an_answer_gets_503(void **state)
{
    (void)state;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    pass_seconds(8, 0);
    assert_int_equal(rig_node()->busy, 1);
    pass_seconds(2, 0);
    assert_int_equal(rig_node()->busy, 0);
    pass_seconds(49, 0);
    assert_int_equal(ann->status, 0);
    pass_seconds(2, 0);
    assert_int_equal(ann->status, 503);
}

/* H-093 */
static void a_drain_does_not_wait_long_for_an_admission(void **state)
{
    (void)state;
    rig_request(0, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
    rig.draining = true;
    pass_seconds(8, 0);
    assert_int_equal(ann->status, 0);
    pass_seconds(2, 0);
    assert_int_equal(ann->status, 503);
}

/* */
static void a_session_that_polls_elsewhere_is_kept_until_its_node_goes(void **state)
{
    static const char poll[] = "GET /socket/longpoll?token=t HTTP/1.1\r\nHost: h\r\n\r\n";
    (void)state;
    rig_request(0, APP_FORWARD, "GET /socket/longpoll HTTP/1.1\r\nHost: h\r\n\r\n", SLICE_NONE);
    open_polling_session();
    pass_seconds(60, 0);
    assert_non_null(rig.session.hosted);
    rig_request(0, APP_FORWARD, poll, SLICE_NONE);
    assert_int_equal(ann->status, 0);
    node_closes(rig_node(), "it is stopping");
    assert_int_equal(ann->status, 503);
    rig_turn(250000);
    assert_null(rig.session.hosted);
    rig_make_ready(wire);
    rig_request(0, APP_FORWARD, poll, SLICE_NONE);
    assert_int_equal(rig_node()->state, NODE_READY);
    assert_int_equal(ann->status, 503);
}

static unsigned status_of_poll(const char *token)
{
    char head[100];
    snprintf(head, sizeof(head), "GET /socket/longpoll?token=%s HTTP/1.1\r\nHost: h\r\n\r\n", token);
    rig_request(1, APP_FORWARD, head, SLICE_NONE);
    const unsigned status = bob->status;
    rig_leave(bob);
    return status;
}

/* The status 0 means that the node is asked. */
static void only_the_token_of_a_disconnected_session_is_refused_and_for_15_seconds(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, "GET /socket/longpoll HTTP/1.1\r\nHost: h\r\n\r\n", SLICE_NONE);
    open_polling_session();
    transport_close(rig.session.transport, CLOSE_GOING_AWAY);
    pass_seconds(14, 0);
    assert_int_equal(sent("disconnect"), 1);
    assert_int_equal(status_of_poll("t"), 503);
    assert_int_equal(status_of_poll("t2"), 0);
    pass_seconds(2, 0);
    assert_int_equal(status_of_poll("t"), 0);
}

/* H-014 */
static void a_node_keeps_its_clients_while_rex_is_held_up(void **state)
{
    (void)state;
    (void)connect_client(0);
    pass_seconds(30, 0);
    assert_non_null(rig.done);
    rig_answer(CALL_TIMEOUT, SLICE_NONE);
    pass_seconds(10, 0);
    assert_int_equal(ann->hosted->state, CLIENT_SETTLED);
    (void)connect_client(1);
}

/* H-090 */
static void a_slow_node_keeps_its_clients_and_gets_new_ones_if_it_is_the_only_one(void **state)
{
    (void)state;
    (void)connect_client(0);
    pass_seconds(30, 20);
    assert_true(rig_node()->slow);
    assert_int_equal(ann->hosted->state, CLIENT_SETTLED);
    (void)connect_client(1);
    pass_seconds(3, 0);
    assert_false(rig_node()->slow);
}

/* */
static void a_node_is_silent_only_when_no_batch_comes_either(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    for (int i = 0; i < 10; i++) {
        pass_seconds(5, 1000);
        tell_frame(id, SLICE_LIT("news"));
    }
    assert_int_equal(rig_node()->state, NODE_READY);
    pass_seconds(12, 1000); /* Packets may be lost, and there is no other node. */
    assert_int_equal(ann->hosted->state, CLIENT_SETTLED);
    pass_seconds(2, 1000);
    assert_int_equal(rig_node()->state, NODE_SILENT);
    assert_int_not_equal(ann->hosted->state, CLIENT_SETTLED);
}

/* The payload is that of {{v1, <<"id">>, Pid, <<"topic">>}, 0, 0}, with a pid of svc@h. */
static void a_token_names_its_node_unless_it_is_damaged(void **state)
{
    static const char token[] = "SFMyNTY.g2gDaAR3AnYxbQAAAAJpZFh3BXN2Y0BoAAAABwAAAAAAAABjbQAAAAV0b3BpY2EAYQA.signed";
    const size_t payload_end = (size_t)(strrchr(token, '.') - token);
    char cut[sizeof(token) + 1];
    (void)state;
    assert_slice_is(session_token_node(slice_str(token), &rig.h->names), "svc@h");
    for (size_t len = 0; len < payload_end; len++) {
        (void)snprintf(cut, sizeof(cut), "%.*s.", (int)len, token);
        assert_int_equal(session_token_node(slice_str(cut), &rig.h->names).len, 0);
        assert_int_equal(session_token_node(slice_make(token, len), &rig.h->names).len, 0);
    }
    assert_int_equal(session_token_node(SLICE_LIT("SFMyNTY.g2gDYQFhAmED.signed"), &rig.h->names).len, 0);
}

#define POLL(rest) "GET /socket/longpoll" rest " HTTP/1.1\r\nHost: h\r\n\r\n"

/* */
static void no_door_is_open_without_the_certificate_that_the_endpoint_demands(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, POLL(""), SLICE_NONE);
    open_polling_session();
    rig_node()->learnt->demands_certificate = true;
    for (unsigned has_one = 0; has_one < 2; has_one++) {
        rig.certifies = has_one;
        (void)sent("");
        for (unsigned i = 0; i < ARRAY_SIZE(doors); i++)
            rig_request(2 + i, doors[i], POLL(""), SLICE_NONE);
        assert_int_equal(status_of_poll("t"), has_one ? 0 : 503);
        assert_int_equal(sent("request_path"), has_one ? 1 + ARRAY_SIZE(doors) : 0);
    }
}

static void open_session_of(const char *item)
{
    tell(newest_id(), item);
    answer_polling("{\"status\":410,\"token\":\"t\"}");
}

/* H-201, H-202 */
static void a_polling_client_needs_a_caller_too_and_moves_only_with_the_same(void **state)
{
    (void)state;
    rig.wants_caller = true;
    rig_request(1, APP_POLLING, POLL(""), SLICE_NONE);
    open_polling_session();
    assert_int_equal(bob->status, 500);

    rig_request(0, APP_POLLING, POLL(""), SLICE_NONE);
    open_session_of("{session,<svc@h:8.0>,nil,#{user_id=>7}}");
    ann->hosted->serializer = SERIALIZER_V2; /* The real edge knows that from the request. */
    (void)leave_and_return(newest_id());
    open_session_of("{session,<svc@h:9.0>,nil,#{user_id=>7}}");
    assert_int_equal(ann->close_code, 0);
    (void)leave_and_return(newest_id());
    open_session_of("{session,<svc@h:10.0>,nil,#{user_id=>70}}");
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

/* the gateway would otherwise poll somebody else's session as the caller that this one has named. */
static void a_polling_client_cannot_choose_the_session_that_the_gateway_polls(void **state)
{
    (void)state;
    rig_request(0, APP_POLLING,
                "GET /socket/longpoll?token=other HTTP/1.1\r\nHost: h\r\nX-Phoenix-Longpoll-Token: forged\r\n\r\n",
                SLICE_NONE);
    assert_int_equal(sent("forged"), 0);
    open_polling_session();
    assert_int_equal(sent("token=other&token=t\">>"), 1); /* Plug takes the last. */
}

/* */
static void an_ended_session_closes_its_client_when_the_node_says_that_it_stays_or_after_ten_seconds(void **state)
{
    (void)state;
    for (unsigned is_silent = 0; is_silent < 2; is_silent++) {
        rig_request(0, APP_POLLING, POLL(""), SLICE_NONE);
        open_polling_session();
        answer_polling("{\"status\":410}");
        pass_seconds(is_silent ? 9 : 0, 1000);
        assert_int_equal(ann->close_code, 0);
        pass_seconds(2, is_silent ? 1000 : 0);
        assert_int_equal(ann->close_code, CLOSE_GOING_AWAY);
    }
}

/* its place among a user's connections would stay taken. */
static void a_session_whose_process_is_unknown_ends_15_seconds_after_its_last_poll(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, POLL(""), SLICE_NONE);
    answer_polling("{\"status\":410,\"token\":\"t\"}");
    pass_seconds(14, 0);
    assert_int_equal(status_of_poll("t"), 0);
    pass_seconds(14, 0);
    assert_non_null(rig.session.hosted);
    pass_seconds(2, 0);
    assert_null(rig.session.hosted);
}

/* the other application may be served on another host or port only. */
static void a_token_does_not_lead_to_the_node_of_another_application(void **state)
{
    static struct app other;
    static struct hosted_path of_other = {.app = &other};
    (void)state;
    rig_request(0, APP_FORWARD, POLL(""), SLICE_NONE);
    open_polling_session();
    struct hosted_path *own = rig.session.hosted->x.host;
    other.h = rig.h;
    rig.session.hosted->x.host = &of_other;
    const unsigned status = status_of_poll("t");
    rig.session.hosted->x.host = own;
    assert_int_equal(status, 503);
    assert_int_equal(status_of_poll("t"), 0);
}

/* */
static void only_the_collector_of_its_own_node_speaks_to_a_client(void **state)
{
    static const struct {
        bool is_other_link;
        const char *pid;
    } senders[] = {{true, "<svc@h:5.0>"}, {false, "<svc@h:6.0>"}, {false, "<svc@h:5.1>"}, {false, "<svc@h:5.0>"}};
    struct dist_link *other_link = fake_link_up(1, "svc2@h");
    struct app_node other_node = {.app = rig.h->apps};
    struct buf items = {0}, batch = {0};
    (void)state;
    term_put_list(&items, 1);
    term_put_tuple(&items, 3);
    term_put_int(&items, (int64_t)connect_client(0));
    term_put_atom(&items, "text");
    term_put_text(&items, "news");
    term_put_nil(&items);
    collector_take(&other_node, term_reader(buf_slice(&items)));
    collector_forget(&other_node);
    for (size_t i = 0; i < ARRAY_SIZE(senders); i++, buf_fini(&batch)) {
        term_put_tagged(&batch, "beamgate", 3);
        put_text(&batch, senders[i].pid);
        term_put_raw(&batch, buf_slice(&items));
        process_deliver(rig.processes, senders[i].is_other_link ? other_link : wire, SLICE_NONE, rig_node()->pid,
                        buf_slice(&batch));
        expect_heard(ann, i + 1 == ARRAY_SIZE(senders) ? "news\n" : "");
    }
    buf_fini(&items);
}

/* H-5310 */
static void a_kept_push_waits_for_the_join_of_its_own_topic(void **state)
{
    (void)state;
    ann_moves();
    say(ann, CROSSED("1"));
    expect_dropped_at_the_join(JOIN("room:10"), 0);
    say(ann, REJOIN("{}"));
    assert_int_equal(sent("crossed"), 1);
}

/* N-053 */
static void a_node_that_a_reload_takes_away_keeps_its_clients_and_gets_no_others(void **state)
{
    static char name[] = "svc@h2", *others[] = {name};
    char **const first = rig.settings.nodes;
    (void)state;
    const handle_t id = connect_client(0);
    rig.settings.nodes = others;
    assert_int_equal(hosted_reload(rig.h, 0), BG_OK);
    for (unsigned i = 0; i < ARRAY_SIZE(doors); i++) {
        rig_request(1, doors[i], POLL(""), SLICE_NONE);
        assert_int_equal(bob->status, 503);
    }
    rig_turn(2000000);
    assert_int_equal(sent("request_path"), 0);
    say(ann, JOIN("room:1"));
    assert_int_equal(sent("phx_join"), 1);
    rig.settings.nodes = first;
    assert_int_equal(hosted_reload(rig.h, 0), BG_OK);
    tell_frame(id, SLICE_LIT("news"));
    expect_heard(ann, "news\n");
}

/* */
static void a_page_below_a_socket_is_not_shown_and_opens_no_session(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, "GET /socket/page HTTP/1.1\r\nHost: h\r\n\r\n", SLICE_NONE);
    open_polling_session();
    assert_int_equal(ann->status, 404);
    expect_heard(ann, "");
    assert_null(rig.session.hosted);
}

/* H-091 */
static void the_gateway_does_not_join_a_topic_again_that_the_client_has_left(void **state)
{
    (void)state;
    const handle_t id = connect_to(0, "feed:1");
    say(ann, "[\"1\",\"2\",\"feed:1\",\"phx_leave\",{}]");
    tell(id, "leaving");
    pass_seconds(2, 0);
    (void)sent("");
    tell(newest_id(), UPGRADED);
    assert_int_equal(sent("phx_join"), 0);
}

static void neither_the_reply_to_an_earlier_join_nor_its_end_counts_for_the_next(void **state)
{
    (void)state;
    const handle_t id = connect_client(0);
    say(ann, JOIN("room:1"));
    say(ann, REJOIN("{}"));
    tell_frame(id, SLICE_LIT(REPLY("room:1", "error")));
    assert_int_equal(hosted_topics(rig.h), 1);
    tell_frame(id, SLICE_LIT("[\"3\",\"3\",\"room:1\",\"phx_reply\",{\"status\":\"ok\"}]"));
    tell_frame(id, SLICE_LIT("[\"1\",\"1\",\"room:1\",\"phx_close\",{}]"));
    assert_int_equal(hosted_topics(rig.h), 1);
}

/* its messages may have run, and only the session's node knows the session. The node stands for a second one. */
static void a_request_with_a_token_is_not_repeated_on_another_node(void **state)
{
    (void)state;
    rig_request(0, APP_FORWARD, POLL(""), SLICE_NONE);
    open_polling_session();
    rig_request(0, APP_FORWARD, POLL("?token=t"), SLICE_NONE);
    exchange_try_another(slots_get(&rig.h->exchanges, newest_id()));
    assert_int_equal(ann->status, 503);
    rig_request(0, APP_FORWARD, POLL("?token=unknown"), SLICE_NONE);
    exchanges_fail(rig_node(), true);
    assert_int_equal(ann->status, 503);
}

/* a message that has been sent stays in the buffer while a longer one waits behind it. */
static void a_polling_client_takes_no_message_along_that_its_node_may_have_got(void **state)
{
    (void)state;
    rig_request(0, APP_POLLING, POLL(""), SLICE_NONE);
    open_polling_session();
    say(ann, CROSSED("1"));
    say(ann, "[\"1\",\"3\",\"room:1\",\"a longer one that waits\",{}]");
    rig_turn(1);
    assert_int_equal(sent("crossed"), 1);
    tell(newest_id(), "leaving");
    assert_int_equal(ann->hosted->state, CLIENT_NODE_LOST);
    assert_null(ann->hosted->held);
}

/* H-030: a logout names the id that the new node has given. */
static void a_move_gives_a_client_the_id_of_its_new_socket_by_either_transport(void **state)
{
    (void)state;
    tell(leave_and_return(connect_client(0)),
         "{upgraded,<svc@h:7.0>,[],#{serializer=>'Elixir.Phoenix.Socket.V2.JSONSerializer',id=><<\"ann:2\">>}}");
    assert_string_equal(ann->moved_id, "ann:2");

    rig_request(1, APP_POLLING, POLL(""), SLICE_NONE);
    open_session_of("{session,<svc@h:8.0>,<<\"bob:1\">>}");
    bob->hosted->serializer = SERIALIZER_V2;
    (void)leave_and_return(newest_id());
    open_session_of("{session,<svc@h:9.0>,<<\"bob:2\">>}");
    assert_string_equal(bob->moved_id, "bob:2");
}

static void a_client_does_not_move_to_a_node_with_another_serializer(void **state)
{
    (void)state;
    const handle_t id = leave_and_return(connect_client(0));
    tell(id, UPGRADED);
    assert_int_equal(ann->close_code, 0);
    tell(leave_and_return(id), UPGRADED_V1);
    assert_int_equal(ann->close_code, CLOSE_RESTART);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* P-085 */
static void a_reply_is_awaited_until_it_comes_or_the_client_gives_up(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    say(ann, JOIN("a"));
    assert_true(rig.ops->awaits_reply(ann->hosted));
    tell_frame(id, SLICE_LIT(REPLY("a", "ok")));
    assert_false(rig.ops->awaits_reply(ann->hosted));
    say(ann, "[\"1\",\"2\",\"a\",\"e\",{}]");
    say(ann, "[\"1\",\"3\",\"a\",\"e\",{}]");
    tell_frame(id, SLICE_LIT("[\"1\",\"2\",\"a\",\"phx_reply\",{}]"));
    assert_true(rig.ops->awaits_reply(ann->hosted));
    tell_frame(id, SLICE_LIT("[\"1\",\"3\",\"a\",\"phx_reply\",{}]"));
    assert_false(rig.ops->awaits_reply(ann->hosted));
    say(ann, "[\"1\",\"4\",\"a\",\"silent\",{}]");
    pass_seconds(9, 1);
    assert_true(rig.ops->awaits_reply(ann->hosted));
    pass_seconds(1, 1);
    assert_false(rig.ops->awaits_reply(ann->hosted));
}

/* ann and bob send the same join and push, and get the same replies. bob's come by their numbers, like broadcasts. */
static void expect_shared_reply_noted(const char *const frames[3], const char *type, struct slice reply)
{
    handle_t ids[2];
    for (unsigned i = 0; i < 2; i++) {
        rig_request(i, APP_WEBSOCKET, UPGRADE, SLICE_NONE);
        ids[i] = newest_id();
        tell(ids[i], frames[0][0] == '[' ? UPGRADED : UPGRADED_V1);
        say(&rig.clients[i], frames[0]);
        tell_frame(ids[i], slice_str(frames[1]));
        say(&rig.clients[i], frames[2]);
        assert_true(rig.ops->awaits_reply(rig.clients[i].hosted));
    }
    tell_item(ids[0], type, &reply);
    assert_false(rig.ops->awaits_reply(ann->hosted));
    tell(ids[1], "2");
    assert_false(rig.ops->awaits_reply(bob->hosted));
}

#define TEN(text) text text text text text text text text text text
#define LONG_NAME TEN(TEN("abc"))

/* P-085 */
static void a_shared_reply_is_noted_behind_a_long_topic(void **state)
{
    static const char *const frames[] = {JOIN(LONG_NAME), REPLY(LONG_NAME, "ok"),
                                         "[\"1\",\"2\",\"" LONG_NAME "\",\"e\",{}]"};
    (void)state;
    expect_shared_reply_noted(frames, "text", SLICE_LIT("[\"1\",\"2\",\"" LONG_NAME "\",\"phx_reply\",{}]"));
}

#define V1(ref, event, payload) "{\"ref\":\"" ref "\",\"payload\":" payload ",\"topic\":\"a\",\"event\":\"" event "\"}"

/* P-085: since OTP 26, the keys of V1 may come in any order. */
static void a_shared_reply_is_noted_behind_a_long_payload(void **state)
{
    static const char *const frames[] = {V1("1", "phx_join", "{}"), V1("1", "phx_reply", "{\"status\":\"ok\"}"),
                                         V1("2", "e", "{}")};
    (void)state;
    expect_shared_reply_noted(frames, "text", SLICE_LIT(V1("2", "phx_reply", "{\"response\":\"" LONG_NAME "\"}")));
}

/* P-085 */
static void a_shared_binary_reply_is_noted(void **state)
{
    static const char *const frames[] = {JOIN("a"), REPLY("a", "ok"), "[\"1\",\"2\",\"a\",\"e\",{}]"};
    (void)state;
    expect_shared_reply_noted(frames, "binary", SLICE_LIT("\1\1\1\1\00212aokbytes"));
}

/* P-085 */
static void a_client_that_is_told_to_leave_joins_no_more_and_waits_for_no_silent_channel(void **state)
{
    (void)state;
    handle_t id = connect_client(0);
    say(ann, JOIN("a"));
    say(ann, JOIN("lv:1"));
    tell_frame(id, SLICE_LIT(REPLY("a", "ok")));
    tell_frame(id, SLICE_LIT(REPLY("lv:1", "ok")));
    expect_heard(ann, REPLY("a", "ok") "\n" REPLY("lv:1", "ok") "\n");
    say(ann, "[\"1\",\"2\",\"a\",\"silent\",{}]");
    assert_true(rig.ops->announce_restart(ann->hosted));
    expect_heard(ann, "[\"1\",\"1\",\"a\",\"phx_error\",{\"reason\":\"restart\"}]\n");
    assert_false(rig.ops->awaits_reply(ann->hosted));
    (void)sent("");
    say(ann, JOIN("a"));
    assert_int_equal(sent("phx_join"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(requests_wait_for_a_moment_after_a_loss),
        TEST(requests_wait_while_a_node_is_prepared),
        TEST(nobody_waits_for_a_node_without_phoenix),
        TEST(a_collector_is_replaced_while_a_description_is_due),
        TEST(a_request_goes_as_it_came_with_names_in_lower_case),
        TEST(a_client_names_no_address_of_its_own_if_the_application_relies_on_the_filter),
        TEST(a_late_upgrade_is_ended_and_its_frames_are_numbered),
        TEST(frames_of_the_node_that_a_client_has_left_are_dropped),
        TEST(an_unknown_number_takes_the_node_from_its_clients),
        TEST(a_batch_above_the_packet_limit_makes_clients_join_again),
        TEST(a_polling_client_moves_when_its_message_finds_no_endpoint),
        TEST(reading_stops_at_64_kb_until_credit_comes),
        TEST(credit_waits_for_the_client_and_a_broadcast_is_kept_once),
        TEST(a_large_fan_out_is_written_in_slices_and_in_order),
        TEST(a_move_repeats_joins_and_drops_messages_for_lost_topics),
        TEST(a_push_after_the_move_follows_the_next_join_once),
        TEST(a_push_does_not_follow_a_join_with_another_payload),
        TEST(a_push_does_not_follow_a_join_after_eight_seconds),
        TEST(a_push_of_another_join_is_not_kept),
        TEST(no_more_than_64_kb_of_pushes_are_kept),
        TEST(a_client_that_does_not_join_again_is_closed_after_15_seconds),
        TEST(a_client_that_leaves_its_lost_topic_stays),
        TEST(a_client_is_told_five_seconds_before_its_turn_for_which_its_join_waits),
        TEST(a_client_that_takes_its_topic_for_joined_moves_at_once),
        TEST(a_client_that_ends_frees_its_turn_and_its_pushes_are_counted),
        TEST(a_move_waits_for_a_restart_but_not_until_pushes_expire),
        TEST(a_move_without_a_node_does_not_hold_a_drain),
        TEST(the_joins_of_the_first_second_keep_the_pace),
        TEST(without_a_notice_only_clients_with_no_channel_or_a_rejoin_topic_stay),
        TEST(a_crowd_is_closed_or_moves_in_order_in_one_turn_and_in_several),
        TEST(a_stopping_node_s_crowd_gets_or_misses_its_turns_in_one_tick_and_in_several),
        TEST(a_warned_channel_gets_a_short_broadcast_with_its_join_ref_and_a_long_one_as_it_is),
        TEST(a_channel_s_end_is_noted_behind_a_topic_of_any_length),
        TEST(a_client_whose_only_channel_has_crashed_is_closed_too),
        TEST(a_first_join_is_held_until_the_old_application_has_ended),
        TEST(a_join_is_held_for_one_and_a_half_seconds_however_many_nodes_stop),
        TEST(absinthes_messages_are_never_held),
        TEST(a_held_client_that_loses_its_node_is_closed),
        TEST(no_join_is_held_after_the_links_end_or_if_the_wait_is_off),
        TEST(a_second_join_with_the_same_join_ref_outlives_the_close_of_the_first),
        TEST(a_client_that_joins_during_the_gateways_rejoin_is_still_followed),
        TEST(a_client_with_more_topics_than_are_followed_is_served_but_does_not_move),
        TEST(a_response_keeps_its_headers_unless_one_would_split_it),
        TEST(a_reply_is_awaited_until_it_comes_or_the_client_gives_up),
        TEST(a_shared_reply_is_noted_behind_a_long_topic),
        TEST(a_shared_reply_is_noted_behind_a_long_payload),
        TEST(a_shared_binary_reply_is_noted),
        TEST(a_client_that_is_told_to_leave_joins_no_more_and_waits_for_no_silent_channel),
        TEST(an_upgrade_without_a_handshake_is_refused),
        TEST(an_admission_without_an_answer_gets_503),
        TEST(a_drain_does_not_wait_long_for_an_admission),
        TEST(a_session_that_polls_elsewhere_is_kept_until_its_node_goes),
        TEST(only_the_token_of_a_disconnected_session_is_refused_and_for_15_seconds),
        TEST(a_node_keeps_its_clients_while_rex_is_held_up),
        TEST(a_slow_node_keeps_its_clients_and_gets_new_ones_if_it_is_the_only_one),
        TEST(a_node_is_silent_only_when_no_batch_comes_either),
        TEST(a_node_that_does_not_tell_the_caller_admits_nobody),
        TEST(a_move_needs_an_equal_caller_in_any_order),
        TEST(a_token_names_its_node_unless_it_is_damaged),
        TEST(no_door_is_open_without_the_certificate_that_the_endpoint_demands),
        TEST(a_polling_client_needs_a_caller_too_and_moves_only_with_the_same),
        TEST(a_polling_client_cannot_choose_the_session_that_the_gateway_polls),
        TEST(an_ended_session_closes_its_client_when_the_node_says_that_it_stays_or_after_ten_seconds),
        TEST(a_session_whose_process_is_unknown_ends_15_seconds_after_its_last_poll),
        TEST(a_token_does_not_lead_to_the_node_of_another_application),
        TEST(only_the_collector_of_its_own_node_speaks_to_a_client),
        TEST(a_kept_push_waits_for_the_join_of_its_own_topic),
        TEST(a_node_that_a_reload_takes_away_keeps_its_clients_and_gets_no_others),
        TEST(a_page_below_a_socket_is_not_shown_and_opens_no_session),
        TEST(the_gateway_does_not_join_a_topic_again_that_the_client_has_left),
        TEST(neither_the_reply_to_an_earlier_join_nor_its_end_counts_for_the_next),
        TEST(a_request_with_a_token_is_not_repeated_on_another_node),
        TEST(a_polling_client_takes_no_message_along_that_its_node_may_have_got),
        TEST(a_move_gives_a_client_the_id_of_its_new_socket_by_either_transport),
        TEST(a_client_does_not_move_to_a_node_with_another_serializer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
