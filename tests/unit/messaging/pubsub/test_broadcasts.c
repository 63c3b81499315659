/*
 * test_broadcasts.c: from what nodes broadcast to what clients get, and what a service sends through us (B-003 to B-030). The
 * edge is a stand-in that writes down what it is asked for.
 */
#include "dist_world.h"

#include "messaging/pubsub/broadcasts.h"
#include "vectors.h"

static char said[4096]; /* by the edge, one entry for each call */
static const char *joined = "room:1";

static void say(const char *fmt, ...) PRINTF_LIKE(1, 2);
static void say(const char *fmt, ...)
{
    size_t at = strlen(said);
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(said + at, sizeof(said) - at, fmt, ap);
    va_end(ap);
}

#define expect_said(want)                \
    do {                                 \
        assert_string_equal(said, want); \
        said[0] = '\0';                  \
    } while (0)

static struct topics topics;

bool topics_has(struct topics *ts, struct slice topic)
{
    (void)ts;
    return slice_is(topic, joined);
}

int topics_broadcast(struct topics *ts, struct slice topic, struct slice event, struct slice payload, bool binary)
{
    (void)ts;
    say("[%.*s %.*s %s", (int)topic.len, topic.ptr, (int)event.len, event.ptr, binary ? "bytes" : "");
    for (size_t i = 0; i < payload.len; i++)
        say(binary ? " %u" : "%c", (uint8_t)payload.ptr[i]);
    say("]");
    return BG_OK;
}

uint32_t edge_disconnect(struct edge *ed, struct slice id)
{
    (void)ed;
    say("disconnect %.*s;", (int)id.len, id.ptr);
    return 1;
}

uint32_t edge_disconnect_clients(struct edge *ed, struct slice user, uint32_t conn)
{
    (void)conn;
    return edge_disconnect(ed, user);
}

uint32_t edge_disconnect_by_broadcast(struct edge *ed, struct slice id, bool on_pubsub)
{
    (void)on_pubsub;
    return edge_disconnect(ed, id);
}

void histories_gap(struct histories *all)
{
    (void)all;
    say("missed;");
}

void topics_lose_all(struct topics *ts)
{
    (void)ts;
    say("lost all;");
}

void topics_gap(struct topics *ts, struct slice topic)
{
    (void)ts;
    say("lost %.*s;", (int)topic.len, topic.ptr);
}

static struct history_limits some_history(void *ctx, struct slice topic)
{
    (void)ctx;
    (void)topic;
    return (struct history_limits){1, 1};
}

void histories_heard(struct histories *all, uint64_t until_us)
{
    (void)all;
    say("heard %u;", (unsigned)(world.timers.now_us - until_us));
}

struct position histories_now(struct histories *all)
{
    (void)all;
    return (struct position){8, 9, 0};
}

void histories_compare(struct histories *all, const struct position *theirs, uint64_t asked_us)
{
    (void)all;
    say("%s%u since %u;", theirs->epoch >> 63 ? "time " : "", (unsigned)theirs->number, (unsigned)(world.timers.now_us - asked_us));
}

struct parts {
    struct gateways *gateways;
    struct pubsub *pubsub;
    struct broadcasts *broadcasts;
    struct rpc_table rpc;
};

static struct parts new_parts(void)
{
    static char name[] = "MyApp.PubSub", *names[] = {name};
    static const struct pubsub_settings set = {.names = names, .names_count = 1, .max_broadcast_bytes = 2000};
    const struct gateways_options go = {&fake_self, &fake_cluster, world.pt, &world.timers, world.rc, NULL, NULL, NULL, false};
    const struct pubsub_options po = {&set, &fake_self, &fake_cluster, world.pt, &world.timers, world.rc, NULL, NULL, NULL};
    struct parts p = {.gateways = gateways_new(&go, NULL), .pubsub = pubsub_new(&po, NULL)};
    const struct broadcasts_options bo = {&set, NULL, p.pubsub, p.gateways,
                                          &fake_cluster, &world.timers, world.rc, &world.metrics,
                                          &topics, NULL};
    p.broadcasts = broadcasts_new(&bo, NULL);
    assert_non_null(p.broadcasts);
    const struct rpc_group group = rpc_broadcasts(p.broadcasts);
    assert_int_equal(rpc_table_join(&p.rpc, &group, 1), BG_OK);
    said[0] = '\0';
    return p;
}

static void free_parts(struct parts *p)
{
    rpc_table_fini(&p->rpc);
    pubsub_free(p->pubsub);
    gateways_free(p->gateways);
    broadcasts_free(p->broadcasts);
}

static void feed_recorded(const char *name)
{
    size_t len;
    uint8_t *message = vector_hex("tests/data/pubsub", name, &len);
    struct buf b;
    buf_init(&b, 0);
    fake_packet(&b, "{6,<svc@h:20.0>,'','Elixir.MyApp.PubSub.Adapter'}", NULL);
    buf_add(&b, message, len);
    feed_bytes(world.l, buf_slice(&b));
    buf_fini(&b);
    free(message);
}

static void what_real_nodes_broadcast_reaches_clients(void **state)
{
    (void)state;
    struct parts p = new_parts();
    feed_recorded("b01_broadcast");
    expect_said("[room:1 ev {\"text\":\"hé\",\"x\":1,\"s\":[null,true,1.5]}]");
    feed_recorded("b02_broadcast_binary");
    expect_said("[room:1 bin bytes 1 2 255]");
    feed_recorded("b03_disconnect");
    expect_said("disconnect user_socket:u1;[user_socket:u1 disconnect {}]");
    feed_recorded("b04_plain");
    feed_recorded("b05_direct");
    joined = "elsewhere";
    feed_recorded("b01_broadcast");
    expect_said("");
    joined = "room:1";
    free_parts(&p);
}

static const char *forwarded(const char *payload)
{
    return textf("{forward_to_local,<<\"room:1\">>,#{'__struct__'=>'Elixir.Phoenix.Socket.Broadcast',event=><<\"e\">>,topic=>"
                 "<<\"room:1\">>,payload=>%s},'Elixir.Phoenix.Channel.Server'}",
                 payload);
}

static void from_node(const char *payload)
{
    feed("{6,<svc@h:20.0>,'','Elixir.MyApp.PubSub.Adapter'}", forwarded(payload));
}

static void what_clients_cannot_be_sent_is_counted(void **state)
{
    static const char *const bad[] = {"[]", "x", "<<\"text\">>", "#{a=>{}}", "#{a=><svc@h:1.0>}", "{binary,x}", "{binary}"};
    (void)state;
    struct parts p = new_parts();
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        from_node(bad[i]);
        expect_said("lost room:1;");
        assert_int_equal(world.metrics.value[METRIC_BROADCASTS_REFUSED], i + 1);
    }
    from_node("#{}");
    expect_said("[room:1 e {}]");
    free_parts(&p);
}

#define BROADCAST "'Elixir.Phoenix.PubSub',broadcast,['Elixir.MyApp.PubSub',<<\"\">>,"

/* The next call of this that rex gets on l; answers it with value. */
static void expect_call_on(struct dist_link *l, const char *what, const char *value)
{
    char *sent, tag[128];
    while ((sent = fake_sent(l)) != NULL && !strstr(sent, what))
        free(sent);
    if (!sent)
        fail_msg("no call of %s", what);
    if (strcmp(what, BROADCAST) == 0 && strcmp(value, "ok") == 0) { /* it does, and we are among those who hear it */
        const char *mark = strstr(sent, BROADCAST) + strlen(BROADCAST);
        feed("{6,<svc@h:20.0>,'','Elixir.MyApp.PubSub.Adapter'}",
             textf("{forward_to_local,<<\"\">>,%.*s,'Elixir.Phoenix.PubSub'}", (int)strcspn(mark, "]"), mark));
    }
    const char *from = strchr(strstr(sent, "{'$gen_call',{"), '>') + 2;
    slice_cstr(slice_make(from, strcspn(from, "}")), tag, sizeof(tag));
    feed_from(l, textf("{2,'',%s}", calls_pid()), textf("{%s,%s}", tag, value));
    free(sent);
}

static void expect_call(const char *what, const char *value)
{
    expect_call_on(world.l, what, value);
}

#define USER "#{u=>#{'__struct__'=>'Elixir.MyApp.User',id=>%d}}"
#define UNDEFINED "{badrpc,{'EXIT',{undef,[]}}}"

/* B-0231 */
static void structs_are_encoded_by_their_node_and_the_order_stays(void **state)
{
    (void)state;
    struct parts p = new_parts();
    from_node(textf(USER, 1));
    from_node("#{n=>2}");
    from_node(textf(USER, 3));
    from_node("#{n=>4}");
    expect_said("");
    expect_call(",encode,[payload,#{u=>", UNDEFINED);
    expect_call(",encode,[payload,#{u=>", "<<\"{  }\">>"); /* the third is ready before the first */
    expect_said("");
    expect_call("erl_eval,expr,", "loaded");
    expect_call(",encode,[payload,#{u=>", "<<\"{ }\">>");
    expect_said("[room:1 e { }][room:1 e {\"n\":2}][room:1 e {  }][room:1 e {\"n\":4}]");
    from_node(textf(USER, 5));
    expect_call(",encode,[payload,#{u=>", "<<\"{}\">>");
    expect_said("[room:1 e {}]");
    from_node("#{n=>5}");
    expect_said("[room:1 e {\"n\":5}]");
    free_parts(&p);
}

static void a_struct_without_json_is_refused_and_the_next_goes_on(void **state)
{
    static const char *const bad[] = {"<<\"[1]\">>", "<<\"{\">>", "17", "{error,<<\"no\">>}", "{badrpc,nodedown}"};
    (void)state;
    struct parts p = new_parts();
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        from_node(textf(USER, 1));
        from_node("#{}");
        expect_call(",encode,", bad[i]);
        expect_said("lost room:1;[room:1 e {}]");
    }
    from_node(textf(USER, 1));
    expect_call(",encode,", UNDEFINED);
    expect_call("erl_eval,expr,", "{error,{missing,compile}}");
    from_node(textf(USER, 1));
    from_node("#{}");
    link_down(world.l);
    expect_said("lost room:1;lost room:1;[room:1 e {}]");
    assert_int_equal(world.metrics.value[METRIC_BROADCASTS_REFUSED], ARRAY_SIZE(bad) + 2);
    free_parts(&p);
}

static void what_waits_for_json_is_bounded_and_goes_with_us(void **state)
{
    (void)state;
    struct parts p = new_parts();
    for (int i = 0; i < 400; i++)
        from_node(textf(USER, i));
    assert_true(world.metrics.value[METRIC_BROADCASTS_REFUSED] > 20);
    assert_true(remote_calls_in_flight(world.rc) > 1);
    free_parts(&p);
    assert_int_equal(remote_calls_in_flight(world.rc), 0);
}

static void a_node_that_hangs_leaves_room_for_others(void **state)
{
    (void)state;
    struct parts p = new_parts();
    struct dist_link *hangs = fake_link_up(1, "hangs@h");
    for (int i = 0; !said[0]; i++)
        feed_from(hangs, "{6,<hangs@h:20.0>,'','Elixir.MyApp.PubSub.Adapter'}", forwarded(i ? "#{}" : textf(USER, 1)));
    expect_said("lost room:1;");
    from_node(textf(USER, 2));
    expect_call(",encode,", "<<\"{}\">>");
    expect_said("[room:1 e {}]");
    free_parts(&p);
}

/* 'Elixir.Beamgate':broadcast("room:1", "ev", payload) */
static const char *by_rpc(const struct parts *p, const char *event, struct slice payload)
{
    static char answer[256];
    struct buf topic, name, out;
    buf_init(&topic, 0);
    buf_init(&name, 0);
    buf_init(&out, 0);
    term_put_text(&topic, "room:1");
    term_put_text(&name, event);
    const struct slice argv[] = {buf_slice(&topic), buf_slice(&name), payload};
    const struct rpc_call call = {
        .module = SLICE_LIT("Elixir.Beamgate"), .function = SLICE_LIT("broadcast"), .argv = argv, .argc = 3};
    enum rpc_outcome how = rpc_ask(&p->rpc, &call, &out);
    struct term_reader r = term_reader(buf_slice(&out));
    struct buf text;
    buf_init(&text, 0);
    if (how == RPC_RETURN)
        text_print(&text, &r);
    else
        buf_puts(&text, "raises");
    slice_cstr(buf_slice(&text), answer, sizeof(answer));
    buf_fini(&text);
    buf_fini(&topic);
    buf_fini(&name);
    buf_fini(&out);
    return answer;
}

static const char *by_rpc_text(const struct parts *p, const char *event, const char *payload)
{
    struct buf b;
    buf_init(&b, 0);
    put_text(&b, payload);
    const char *answer = by_rpc(p, event, buf_slice(&b));
    buf_fini(&b);
    return answer;
}

static void drop_sent(struct dist_link *l)
{
    for (char *t; (t = fake_sent(l));)
        free(t);
}

static bool was_sent(struct dist_link *l, const char *want)
{
    bool found = false;
    for (char *t; (t = fake_sent(l)); free(t))
        found = found || strcmp(t, want) == 0;
    return found;
}

/* As in the recording of what real nodes took: the keys of the payload are binaries now. */
static const char sent_message[] = "#{'__struct__'=>'Elixir.Phoenix.Socket.Broadcast',topic=><<\"room:1\">>,event=><<\"ev\">>,"
                                   "payload=>#{<<\"n\">>=>1}}";

static void a_service_reaches_clients_nodes_and_gateways_once_each(void **state)
{
    (void)state;
    struct parts p = new_parts();
    struct dist_link *two = fake_link_up(1, "gw2@h");
    two->hidden = true;
    pubsub_link_up(p.pubsub, world.l);
    pubsub_link_up(p.pubsub, two);
    const char *scope = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Phoenix.PubSub")));
    const char *ours = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate")));
    feed(textf("{2,'',%s}", scope), "{'$gen_cast',{sync,<svc@h:9.0>,[{'Elixir.MyApp.PubSub.Adapter',[<svc@h:20.0>]}]}}");
    feed_from(two, textf("{2,'',%s}", scope), "{'$gen_cast',{sync,<gw2@h:9.0>,[{'Elixir.MyApp.PubSub.Adapter',[<gw2@h:20.0>]}]}}");
    feed_from(two, textf("{2,'',%s}", ours), "{'$gen_cast',{sync,<gw2@h:8.0>,[{broadcasts,[<gw2@h:21.0>]}]}}");
    expect_said("missed;"); /* by the node; a gateway says if it has broadcast anything */
    drop_sent(world.l);
    drop_sent(two);
    assert_string_equal(by_rpc_text(&p, "ev", "#{n=>1}"), "ok");
    expect_sent(world.l, textf("{2,'',<svc@h:20.0>} | {forward_to_local,<<\"room:1\">>,%s,'Elixir.Phoenix.Channel.Server'}", sent_message));
    expect_sent(two, textf("{2,'',<gw2@h:21.0>} | {<<\"room:1\">>,%s}", sent_message));
    expect_nothing(world.l);
    expect_nothing(two);
    expect_said("[room:1 ev {\"n\":1}]");
    free_parts(&p);
}

/* Our process for other gateways. */
static const char *our_part(void)
{
    static char member[64];
    uint32_t pos = 0;
    for (handle_t h; (h = process_next(world.pt, &pos)) != HANDLE_NONE;)
        if (strcmp(process_info(world.pt, h).kind, "gateways") == 0)
            snprintf(member, sizeof(member), "%s", pid_text(h));
    return member;
}

/* B-205, B-206: its scope's word comes over a connection that is up, or the connection goes. */
static void a_gateway_that_comes_or_goes_in_order_is_no_gap(void **state)
{
    (void)state;
    struct parts p = new_parts();
    char ours[64];
    snprintf(ours, sizeof(ours), "%s", pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate"))));
    for (int has_sent = 0; has_sent < 2; has_sent++) {
        struct dist_link *two = fake_link_up(1, "gw2@h");
        two->hidden = true;
        feed_from(two, textf("{2,'',%s}", ours), "{sync,<gw2@h:8.0>,[{broadcasts,[<gw2@h:21.0>]}]}");
        assert_int_equal(was_sent(two, "{2,'',<gw2@h:21.0>} | missed"), has_sent);
        feed_from(two, textf("{2,'',%s}", ours), "{leave,<gw2@h:8.0>,<gw2@h:21.0>,[broadcasts]}");
        expect_said("");
        feed_from(two, textf("{2,'',%s}", ours), "{join,<gw2@h:8.0>,broadcasts,<gw2@h:21.0>}");
        drop_sent(two);
        feed_from(two, textf("{2,'',%s}", our_part()), "missed");
        expect_said("missed;");
        link_down(two);
        expect_said("missed;");
        assert_string_equal(by_rpc_text(&p, "ev", "#{n=>1}"), "ok");
        said[0] = '\0';
    }
    free_parts(&p);
}

static void pass(uint64_t us)
{
    timers_run(&world.timers, world.timers.now_us + us, 0);
}

static void member_comes(const struct parts *p, struct dist_link *l)
{
    const char *scope = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Phoenix.PubSub")));
    pubsub_link_up(p->pubsub, l);
    feed_from(l, textf("{2,'',%s}", scope),
              textf("{sync,<%s:9.0>,[{'Elixir.MyApp.PubSub.Adapter',[<%s:20.0>]}]}", l->name, l->name));
    expect_said("missed;");
    expect_call_on(l, "pg,get_members", "[]");
    assert_true(topics.histories.missing); /* B-111 */
    expect_call_on(l, "pg,get_members", "[<" GW ":1.1>]");
    expect_said("missed;");
    assert_false(topics.histories.missing);
}

/* B-205 */
static void a_gap_lasts_while_others_list_a_lost_node(void **state)
{
    (void)state;
    struct parts p = new_parts();
    member_comes(&p, world.l);
    fake_cluster.missing = (struct missing_node){.node = SLICE_LIT("web@h"), .down_us = 1, .reason = ""};
    for (int listed = 0; listed < 2; listed++) {
        struct dist_link *web = fake_link_up(1, "web@h");
        member_comes(&p, web);
        link_down(web);
        expect_said("missed;");
        for (int second = 0; second < (listed ? 10 : 2); second++) {
            drop_sent(world.l);
            pass(1000000);
            expect_call("pg,get_members", listed ? "[<web@h:20.0>]" : "[]");
            assert_true(topics.histories.missing);
        }
        expect_said("");
        pass(3000000);
        expect_said(listed ? "missed;" : "");
        assert_false(topics.histories.missing);
    }
    link_down(world.l); /* nobody is left to say whether it still runs */
    pass(60000000);
    assert_true(topics.histories.missing);
    free_parts(&p);
}

/* B-205 */
static void a_node_that_leaves_in_order_and_a_silent_gateway_are_no_gap(void **state)
{
    (void)state;
    struct parts p = new_parts();
    struct dist_link *two = fake_link_up(1, "gw2@h");
    two->hidden = true;
    member_comes(&p, world.l);
    const char *scope = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Phoenix.PubSub")));
    const char *ours = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate")));
    feed_from(two, textf("{2,'',%s}", scope), "{sync,<gw2@h:9.0>,[{'Elixir.MyApp.PubSub.Adapter',[<gw2@h:20.0>]}]}");
    feed_from(two, textf("{2,'',%s}", ours), "{sync,<gw2@h:8.0>,[{broadcasts,[<gw2@h:21.0>]}]}");
    feed(textf("{2,'',%s}", scope), "{leave,<svc@h:9.0>,<svc@h:20.0>,['Elixir.MyApp.PubSub.Adapter']}");
    link_down(two);
    link_down(world.l);
    expect_said("");
    assert_false(topics.histories.missing);
    free_parts(&p);
}

static void expect_no_call(const char *what)
{
    for (char *sent; (sent = fake_sent(world.l)) != NULL; free(sent))
        assert_null(strstr(sent, what));
}

#define TIME "erlang,monotonic_time,[microsecond]"

static struct parts new_parts_with_member(void)
{
    topics.limits = some_history;
    struct parts p = new_parts();
    topics.limits = NULL;
    pass(0);
    expect_call(TIME, "76");
    expect_said("time 76 since 0;");
    expect_no_call(BROADCAST); /* no member yet */
    pubsub_link_up(p.pubsub, world.l);
    const char *scope = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Phoenix.PubSub")));
    feed(textf("{2,'',%s}", scope), "{sync,<svc@h:9.0>,[{'Elixir.MyApp.PubSub.Adapter',[<svc@h:20.0>]}]}");
    drop_sent(world.l);
    expect_said("missed;");
    return p;
}

/* B-206: while one cannot broadcast, or is not heard, its broadcasts may have come to other gateways only. */
static void members_are_asked_whether_they_can_broadcast(void **state)
{
    (void)state;
    struct parts p = new_parts_with_member();
    pass(1000000);
    pass(300000);
    expect_said("");
    expect_call(BROADCAST, "ok");
    expect_call(TIME, "77");
    expect_said("heard 1300000;time 77 since 300000;"); /* the round before */
    pass(700000);
    pass(5000000); /* it is silent */
    expect_said("");
    expect_call(BROADCAST, "ok"); /* that is too late */
    expect_said("");
    drop_sent(world.l);
    pass(1000000);
    expect_call(BROADCAST, "ok");
    expect_call(TIME, "78");
    expect_said("heard 7000000;time 78 since 0;"); /* who was stuck with it may need a moment more */
    pass(1000000);
    expect_call(BROADCAST, "ok");
    expect_call(TIME, "79");
    expect_said("heard 1000000;time 79 since 0;");
    free_parts(&p);
}

/* B-205: it has told us its groups, but has not heard of ours yet. */
static void a_member_that_does_not_know_us_is_a_gap(void **state)
{
    (void)state;
    struct parts p = new_parts_with_member();
    pass(1000000);
    expect_call(BROADCAST, "'ok'"); /* without a broadcast that comes here */
    expect_said("missed;heard 1000000;");
    pass(1000000);
    expect_call(BROADCAST, "ok");
    expect_said("heard 1000000;");
    free_parts(&p);
}

/* B-206: others may have it already. */
static void what_waits_for_json_has_not_been_heard(void **state)
{
    (void)state;
    struct parts p = new_parts_with_member();
    pass(1000000);
    expect_call(BROADCAST, "ok");
    expect_said("heard 1000000;");
    from_node(textf(USER, 1));
    pass(1000000);
    pass(0);
    char *question = fake_sent(world.l); /* about its JSON: nobody answers */
    free(question);
    expect_call(BROADCAST, "ok");
    expect_said("heard 1000000;");
    pass(1000000);
    expect_call(BROADCAST, "ok");
    expect_said("heard 2000000;");
    free_parts(&p);
}

static void gateways_are_asked_for_their_position(void **state)
{
    (void)state;
    topics.limits = some_history;
    struct parts p = new_parts();
    topics.limits = NULL;
    world.l->hidden = true;
    const char *scope = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate")));
    feed(textf("{2,'',%s}", scope), "{sync,<svc@h:8.0>,[{broadcasts,[<svc@h:21.0>]}]}");
    pass(0);
    pass(400000);
    expect_call("'Elixir.Beamgate',position,[]", "<<\"2:3:0\">>");
    expect_said("3 since 400000;");
    pass(600000);
    expect_call("'Elixir.Beamgate',position,[]", "<<\"2\">>");
    expect_said("heard 1000000;");
    world.l->hidden = false;
    free_parts(&p);
}

static void what_another_gateway_sends_is_for_clients_here_alone(void **state)
{
    (void)state;
    struct parts p = new_parts();
    const char *member = our_part();
    feed(textf("{2,'',%s}", member), textf("{<<\"room:1\">>,%s}", sent_message));
    expect_said("[room:1 ev {\"n\":1}]");
    feed(textf("{2,'',%s}", member), "{<<\"room:1\">>,dropped}"); /* B-8700 */
    expect_said("lost room:1;");
    feed(textf("{2,'',%s}", member), "{<<\"room:1\">>}");
    feed(textf("{2,'',%s}", member), "{room,x}");
    expect_said("");
    expect_nothing(world.l);
    free_parts(&p);
}

/* B-022, B-030: what would end the processes of others is told to the caller. */
static void a_service_is_told_what_cannot_be_sent(void **state)
{
    static const char *const bad[] = {"[]", "#{a=>{}}", "#{a=><svc@h:1.0>}", "{binary,x}", "{other,<<\"x\">>}"};
    (void)state;
    struct parts p = new_parts();
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        if (strncmp(by_rpc_text(&p, "ev", bad[i]), "{error,<<", 9) != 0)
            fail_msg("%s", bad[i]);
    assert_string_equal(by_rpc_text(&p, "", "#{}"), "raises");
    assert_string_equal(by_rpc_text(&p, "\xff", "#{}"), "raises");
    char long_event[300];
    memset(long_event, 'e', sizeof(long_event));
    long_event[299] = '\0';
    assert_string_equal(by_rpc_text(&p, long_event, "#{}"), "ok");
    said[0] = '\0';
    assert_int_equal(strncmp(by_rpc_text(&p, long_event, "{binary,<<\"x\">>}"), "{error,", 7), 0);
    struct buf big;
    buf_init(&big, 0);
    term_put_map(&big, 1);
    term_put_atom(&big, "a");
    char text[2000] = "";
    memset(text, 'x', sizeof(text) - 1);
    term_put_text(&big, text);
    assert_non_null(strstr(by_rpc(&p, "ev", buf_slice(&big)), "max_broadcast_bytes"));
    buf_fini(&big);
    expect_said("");
    free_parts(&p);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_real_nodes_broadcast_reaches_clients),
        TEST(what_clients_cannot_be_sent_is_counted),
        TEST(structs_are_encoded_by_their_node_and_the_order_stays),
        TEST(a_struct_without_json_is_refused_and_the_next_goes_on),
        TEST(what_waits_for_json_is_bounded_and_goes_with_us),
        TEST(a_node_that_hangs_leaves_room_for_others),
        TEST(a_service_reaches_clients_nodes_and_gateways_once_each),
        TEST(a_gateway_that_comes_or_goes_in_order_is_no_gap),
        TEST(a_gap_lasts_while_others_list_a_lost_node),
        TEST(a_node_that_leaves_in_order_and_a_silent_gateway_are_no_gap),
        TEST(members_are_asked_whether_they_can_broadcast),
        TEST(a_member_that_does_not_know_us_is_a_gap),
        TEST(what_waits_for_json_has_not_been_heard),
        TEST(gateways_are_asked_for_their_position),
        TEST(what_another_gateway_sends_is_for_clients_here_alone),
        TEST(a_service_is_told_what_cannot_be_sent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
