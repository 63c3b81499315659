/*
 * test_edge_sizes.c: drawn steps of WebSocket clients, on both sides of each size at which the edge changes its way.
 * A plain table says who has joined what. After every step, the edge's channels and the clients' frames must agree with
 * it. The clients also do what phoenix.js never does: they join twice, use old join_refs, and cut messages anywhere.
 */
#include "edge_harness.h"
#include "thresholds.h"

#include "c_src/edge/channels/phoenix_internal.h"
#include "edge/topics/fanout.h"
#include "edge/topics/topics.h"

enum { CLIENTS_MAX = 64, TOPICS_MAX = 256, TEXT_MAX = 4 * 1024 * 1024, FRAME_HEAD = 80, BURST_MAX = 40 };
enum { GROUP_TOPIC = 0 }; /* Its channels are also the members of a group. */

struct client {
    int fd;
    bool is_v1;
    unsigned join_ref[TOPICS_MAX]; /* 0: not joined */
    handle_t channel[TOPICS_MAX];
};

static struct world {
    struct rig rig;
    struct client clients[CLIENTS_MAX];
    size_t clients_count, topics_count;
    unsigned last_ref;
    bool refuses_join;
    handle_t joined_last;
    struct audience group;
    struct member places[2 * CLIENTS_MAX];
} world;

/* ---- the part above the edge ---- */

static bool on_joining(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                       struct slice topic, struct buf *reason)
{
    (void)ctx, (void)channel, (void)config, (void)who, (void)topic;
    buf_puts(reason, "\"no\"");
    return !world.refuses_join;
}

static void on_joined(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                      struct slice topic, struct slice join_assigns)
{
    (void)join_assigns;
    (void)ctx, (void)config, (void)who;
    struct member *place = world.places;
    world.joined_last = channel;
    while (place->of)
        place++;
    if (slice_is(topic, "room:0"))
        audience_join(&world.group, place, channel);
}

static void on_ended(void *ctx, handle_t channel, bool missed)
{
    (void)ctx, (void)missed;
    for (size_t i = 0; i < ARRAY_SIZE(world.places); i++)
        if (world.places[i].channel == channel)
            audience_leave(&world.places[i]);
}

/* ---- frames ---- */

/* A ref of 0 is null. */
struct frame {
    unsigned join_ref, ref;
    size_t topic;
    const char *event, *payload;
};

static void put_ref(struct buf *out, const char *before, unsigned ref)
{
    buf_puts(out, before);
    if (ref)
        buf_printf(out, "\"%u\"", ref);
    else
        buf_puts(out, "null");
}

static struct buf frame_text(const struct client *c, struct frame f)
{
    struct buf out = {0};
    if (!c->is_v1)
        put_ref(&out, "[", f.join_ref);
    put_ref(&out, c->is_v1 ? "{\"ref\":" : ",", f.ref);
    if (c->is_v1)
        buf_printf(&out, ",\"event\":\"%s\",\"payload\":%s,\"topic\":\"room:%zu\"}", f.event, f.payload, f.topic);
    else
        buf_printf(&out, ",\"room:%zu\",\"%s\",%s]", f.topic, f.event, f.payload);
    assert_true(buf_ok(&out));
    return out;
}

/* Sends the message whole, or in drawn fragments. */
static void send_frame(const struct client *c, struct frame f)
{
    struct buf text = frame_text(c, f);
    for (size_t at = 0, len; at < text.len; at += len) {
        len = draw_below(4) ? text.len - at : 1 + draw_below(text.len - at);
        ws_send(&world.rig, c->fd, (at ? 0 : 1) | (at + len == text.len ? 0x80 : 0), text.data + at, len);
    }
    buf_fini(&text);
}

static void expect(const struct client *c, struct frame f)
{
    static char got[TEXT_MAX];
    struct buf want = frame_text(c, f);
    size_t len = 0, fragment = 0;
    for (int first = 0; !(first & 0x80); len += fragment) {
        first = ws_recv(&world.rig, c->fd, got + len, sizeof(got) - len, &fragment);
        assert_int_equal(first & 0x7f, len ? 0 : 1);
    }
    if (!slice_eq(slice_make(got, len), buf_slice(&want)))
        fail_msg("got  %zu bytes: %.100s\nwant %zu bytes: %.*s", len, got, want.len,
                 want.len < 100 ? (int)want.len : 100, want.data);
    buf_fini(&want);
}

static void expect_reply(const struct client *c, struct frame to, const char *reply)
{
    expect(c, (struct frame){to.join_ref, to.ref, to.topic, "phx_reply", reply});
}

static void expect_end(struct client *c, size_t topic, const char *event, const char *payload)
{
    expect(c, (struct frame){c->join_ref[topic], c->join_ref[topic], topic, event, payload});
    c->join_ref[topic] = 0;
}

/* Returns a JSON string of about that size, in which a byte that is lost or misplaced shows. The caller frees it. */
static char *draw_text(size_t size)
{
    char *text = calloc(1, size + 3);
    for (size_t i = 1, letter = draw_below(23); i <= size; i++)
        text[i] = (char)('a' + (letter + i + i / 1021) % 23);
    text[0] = text[size + 1] = '"';
    return text;
}

/* ---- steps ---- */

/* A join ends the topic's earlier channel, even if it is refused itself (P-051). */
static void join(struct client *c, size_t topic, bool is_refused)
{
    const unsigned ref = ++world.last_ref;
    const struct frame f = {ref, ref, topic, "phx_join", "{}"};
    world.refuses_join = is_refused;
    send_frame(c, f);
    expect_reply(c, f, is_refused ? "{\"status\":\"error\",\"response\":{\"reason\":\"no\"}}" : OK_REPLY);
    if (c->join_ref[topic])
        expect_end(c, topic, "phx_close", "{}");
    c->join_ref[topic] = is_refused ? 0 : ref;
    c->channel[topic] = world.joined_last;
}

static void leave(struct client *c, size_t topic)
{
    const struct frame f = {c->join_ref[topic], ++world.last_ref, topic, "phx_leave", "{}"};
    send_frame(c, f);
    expect_reply(c, f, OK_REPLY);
    if (c->join_ref[topic])
        expect_end(c, topic, "phx_close", "{}");
}

static void crash(struct client *c, size_t topic)
{
    send_frame(c, (struct frame){c->join_ref[topic], ++world.last_ref, topic, "unknown", "{}"});
    expect_end(c, topic, "phx_error", "{\"reason\":\"channel_crash\"}");
}

/* The fake gateway returns the payload. */
static void call(const struct client *c, size_t topic, size_t size)
{
    char *payload = draw_text(size);
    const struct frame f = {c->join_ref[topic], ++world.last_ref, topic, "api", payload};
    struct buf result = {0};
    buf_printf(&result, "{\"got\":%s,\"user\":\"u1\"}%c", payload, '\0');
    send_frame(c, f);
    if (f.join_ref)
        expect(c, (struct frame){f.join_ref, 0, topic, "api", (const char *)result.data});
    expect_reply(c, f,
                 f.join_ref ? "{\"status\":\"ok\",\"response\":\"done\"}"
                            : "{\"status\":\"error\",\"response\":{\"reason\":\"unmatched topic\"}}");
    buf_fini(&result);
    free(payload);
}

static void send_to_group(const char *payload)
{
    struct fanout *fanout = edge_fanout(world.rig.edge);
    struct message *m = message_new(fanout, MESSAGE_PUSH, SLICE_NONE, SLICE_NONE, slice_str(payload));
    assert_int_equal(audience_send(&world.group, m), BG_OK);
    message_unref(m);
}

static void broadcast(size_t topic, const char *payload)
{
    char name[32];
    snprintf(name, sizeof(name), "room:%zu", topic);
    (void)topics_broadcast(edge_topics(world.rig.edge), slice_str(name), SLICE_LIT("msg"), slice_str(payload), false);
}

/* Sends messages of these sizes at once, as broadcasts or to the group. Each member must get all, in order. */
static void send_burst(size_t topic, bool is_for_group, const size_t *sizes, size_t count)
{
    char *payloads[BURST_MAX];
    for (size_t i = 0; i < count; i++) {
        payloads[i] = draw_text(sizes[i]);
        if (is_for_group)
            send_to_group(payloads[i]);
        else
            broadcast(topic, payloads[i]);
    }
    for (const struct client *c = world.clients; c < world.clients + world.clients_count; c++)
        for (size_t i = 0; i < count && c->join_ref[topic]; i++)
            expect(c, (struct frame){is_for_group ? c->join_ref[topic] : 0, 0, topic, is_for_group ? "api" : "msg",
                                     payloads[i]});
    for (size_t i = 0; i < count; i++)
        free(payloads[i]);
}

/* ---- the plain form ---- */

static size_t topics_of(const struct client *c)
{
    size_t count = 0;
    for (size_t topic = 0; topic < world.topics_count; topic++)
        count += c->join_ref[topic] != 0;
    return count;
}

/* Returns NULL if the client has no channel. */
static const struct phoenix_socket *socket_of(const struct client *c)
{
    for (size_t topic = 0; topic < world.topics_count; topic++) {
        if (!c->join_ref[topic])
            continue;
        const struct fake_process *process = slots_get(&world.rig.processes.slots, c->channel[topic]);
        assert_non_null(process);
        return ((const struct channel *)process->owner)->socket;
    }
    return NULL;
}

static void compare_with_table(void)
{
    size_t channels = 0;
    for (const struct client *c = world.clients; c < world.clients + world.clients_count; c++) {
        const struct phoenix_socket *socket = socket_of(c);
        channels += topics_of(c);
        for (size_t topic = 0; socket && topic < world.topics_count; topic++) {
            char name[32];
            snprintf(name, sizeof(name), "\"room:%zu\"", topic);
            const struct channel *found = channel_find(socket, slice_str(name));
            if ((found ? found->process : HANDLE_NONE) != (c->join_ref[topic] ? c->channel[topic] : HANDLE_NONE))
                fail_msg("among %zu channels, the socket finds the wrong one for %s", topics_of(c), name);
        }
    }
    assert_int_equal(world.rig.metrics.value[METRIC_CHANNEL_JOINED], channels);
    assert_int_equal(world.rig.processes.slots.count, channels + world.clients_count);
}

static void world_start(size_t clients, size_t topics)
{
    static const struct channel_watch watch = {.joining = on_joining, .joined = on_joined, .ended = on_ended};
    assert_true(clients <= CLIENTS_MAX && topics <= TOPICS_MAX);
    world = (struct world){.clients_count = clients, .topics_count = topics};
    rig_init(&world.rig);
    world.rig.channels[0].broadcasts = true;
    world.rig.limits.dry_run[LIMIT_JOINS] = world.rig.limits.dry_run[LIMIT_MESSAGES] = true;
    world.rig.limits.dry_run[LIMIT_BYTES] = true;
    rig_start(&world.rig);
    audience_init(&world.group, edge_fanout(world.rig.edge));
    edge_watch_channels(world.rig.edge, &watch);
    for (size_t i = 0; i < clients; i++) {
        world.clients[i].is_v1 = i % 3 == 1;
        world.clients[i].fd = ws_open(&world.rig, world.clients[i].is_v1 ? "vsn=1.0.0&user_id=u1" : V2);
    }
}

/* The heartbeat shows that no client was sent more than it has expected. */
static void world_stop(void)
{
    for (size_t i = 0; i < world.clients_count; i++) {
        expect_heartbeat(&world.rig, world.clients[i].fd, world.clients[i].is_v1);
        close(world.clients[i].fd);
    }
    WAIT_FOR(&world.rig, edge_connections(world.rig.edge) == 0 && !world.group.first);
    assert_int_equal(world.rig.metrics.value[METRIC_CLIENT_BUFFERED_BYTES], 0);
    audience_fini(&world.group);
    rig_stop(&world.rig);
}

/* ---- the tests ---- */

static size_t draw_topic(const struct client *c, bool is_joined)
{
    size_t topic = draw_below(world.topics_count);
    while ((c->join_ref[topic] != 0) != is_joined)
        topic = (topic + 1) % world.topics_count;
    return topic;
}

/* Half of these steps concern the newest channel, which is the first of its socket's list. */
static void disturb(struct client *c, size_t newest)
{
    const size_t topic = draw_below(2) ? newest : draw_below(world.topics_count), size = 3;
    switch (draw_below(6)) {
    case 0:
        call(c, topic, size);
        break;
    case 1:
        send_burst(topic, false, &size, 1);
        break;
    case 2:
        if (!c->is_v1 && c->join_ref[topic]) /* A leave with another join_ref is ignored (P-062). */
            send_frame(c, (struct frame){++world.last_ref, world.last_ref, topic, "phx_leave", "{}"});
        break;
    default:
        join(c, topic, draw_below(5) == 0);
    }
}

static void walk_to(struct client *c, size_t goal)
{
    while (topics_of(c) != goal) {
        const bool grows = topics_of(c) < goal;
        const size_t topic = draw_topic(c, !grows);
        if (grows)
            join(c, topic, false);
        else if (draw_below(4))
            leave(c, topic);
        else
            crash(c, topic);
        compare_with_table();
        if (draw_below(2))
            disturb(c, topic);
        compare_with_table();
    }
}

static void a_socket_finds_its_channels_with_and_without_an_index(void **state)
{
    (void)state; /* P-012, P-051 */
    const size_t from = threshold("c_src/edge/channels/channel_list.c", "INDEX_FROM");
    const size_t until = threshold("c_src/edge/channels/channel_list.c", "INDEX_UNTIL");
    world_start(2, from + 8);
    for (size_t round = 0; round < 12; round++) {
        struct client *c = &world.clients[round % 2];
        for (int i = 0; i < 8; i++)
            walk_to(c, draw_near(from, 3));
        walk_to(c, from + 4);
        for (int i = 0; i < 8; i++)
            walk_to(c, draw_near(until, 3));
        walk_to(c, until - 4);
    }
    walk_to(&world.clients[0], from + 4); /* One socket closes with its index. */
    world_stop();
}

static void every_member_gets_every_message_whatever_their_numbers_and_sizes(void **state)
{
    (void)state; /* B-008, R-051 */
    const size_t at_once = threshold("c_src/edge/topics/fanout.c", "MEMBERS_AT_ONCE");
    const size_t crowd = threshold("c_src/net/transport.c", "CROWD_FROM");
    const size_t chunk = threshold("include/net/client_buf.h", "CLIENT_BUF_CHUNK");
    const size_t members[] = {2, at_once, 2 * at_once, crowd};
    const size_t bytes[] = {126, threshold("c_src/edge/topics/fanout.c", "PUSH_SHARED"),
                            threshold("c_src/net/client_buf.c", "GATHER_BYTES"), chunk / 2, chunk};
    world_start(2 * (at_once > crowd ? at_once : crowd) + 2, 1);
    for (size_t round = 0; round < 100; round++) {
        const size_t goal = draw_near(members[round % ARRAY_SIZE(members)], 2), first = draw_below(CLIENTS_MAX);
        for (size_t i = 0; i < world.clients_count; i++) {
            struct client *c = &world.clients[(first + i) % world.clients_count];
            if (i < goal && (!c->join_ref[GROUP_TOPIC] || draw_below(8) == 0))
                join(c, GROUP_TOPIC, false);
            else if (i >= goal && c->join_ref[GROUP_TOPIC])
                leave(c, GROUP_TOPIC);
        }
        size_t sizes[BURST_MAX];
        const size_t count = draw_below(4) ? 1 + draw_below(3) : draw_near(crowd, 2);
        for (size_t i = 0; i < count; i++)
            sizes[i] = draw_near(bytes[draw_below(count > 3 ? 3 : ARRAY_SIZE(bytes))], FRAME_HEAD);
        send_burst(GROUP_TOPIC, draw_below(2), sizes, count);
        compare_with_table();
    }
    world_stop();
}

static void a_message_comes_back_whole_whatever_its_size(void **state)
{
    (void)state;
    const size_t bytes[] = {126,
                            threshold("c_src/net/ws_internal.h", "WS_READ_SMALL"),
                            threshold("c_src/net/conn.c", "READ_MIN"),
                            threshold("c_src/net/client_buf.c", "KEEP_BYTES"),
                            threshold("include/net/client_buf.h", "CLIENT_BUF_CHUNK"),
                            threshold("c_src/net/ws_server.c", "READ_AT_ONCE")};
    const size_t write_at_once = threshold("c_src/net/ws_server.c", "WRITE_AT_ONCE");
    world_start(2, 1);
    for (size_t round = 0; round < 40 * ARRAY_SIZE(bytes); round++) {
        struct client *c = &world.clients[draw_below(2)];
        if (!c->join_ref[0] || draw_below(16) == 0)
            join(c, 0, false);
        call(c, 0, draw_near(bytes[round % ARRAY_SIZE(bytes)], FRAME_HEAD));
        if (round % 40 == 0)
            send_burst(0, false, (size_t[]){draw_near(write_at_once, 4 * FRAME_HEAD), 1}, 2);
    }
    world_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_socket_finds_its_channels_with_and_without_an_index),
        cmocka_unit_test(every_member_gets_every_message_whatever_their_numbers_and_sizes),
        cmocka_unit_test(a_message_comes_back_whole_whatever_its_size),
    };
    return RUN_WITH_BOTH_READERS("edge: sizes", tests);
}
