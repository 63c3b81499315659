/*
 * sim_visitor.c: simulates the clients. Clients use one socket for channels of the application, functions, a relay
 * group and broadcasts. They come, go and stop reading at any moment. This file also stands in for
 * c_src/edge/app_clients.c.
 */
#include <stdio.h>
#include <stdlib.h>

#include "c_src/edge/channels/phoenix_internal.h"
#include "codec/http/http_head.h"
#include "sim_hosted.h"

const char *const topic_names[] = {"room:plain", "room:kept", "lv:view", "api:lobby", "phoenix"};

struct said *said(struct hosting *w, uint32_t number)
{
    return number > 0 && number <= w->says ? &w->said[number - 1] : NULL;
}

uint32_t number_after(struct slice text, const char *key)
{
    const char *at = memmem(text.ptr, text.len, key, strlen(key));
    uint32_t number = 0;
    for (at = at ? at + strlen(key) : slice_end(text); at < slice_end(text) && *at >= '0' && *at <= '9'; at++)
        number = 10 * number + (uint32_t)(*at - '0');
    return number;
}

/* ---- what it sends ---- */

static bool may_send(const struct visitor *v)
{
    return v->conn && v->conn->t.state == TRANSPORT_OPEN && !v->conn->t.paused;
}

static void put_payload(struct hosting *w, struct buf *out, enum said_kind kind)
{
    if (kind == SAID_REQUEST)
        buf_printf(out, "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":\"%u\",\"args\":{\"n\":%u}}",
                   sim_chance(w->s, 50) ? "sync" : "async", w->says, w->says);
    else
        buf_printf(out, "{\"said\":%u}", w->says);
}

static void say(struct hosting *w, struct visitor *v, enum said_kind kind, uint32_t topic, uint32_t join)
{
    static const char *const events[] = {"phx_join", "echo", "phx_leave", "phoenix_gen_api", "heartbeat"};
    struct buf b;
    w->said = sim_grow(w->said, w->says, sizeof(*w->said));
    w->said[w->says++] =
        (struct said){.kind = kind, .visitor = visitor_index(w, v), .visit = v->visit, .topic = topic, .join = join};
    buf_init(&b, 0);
    if (v->v == SERIALIZER_V1)
        buf_printf(&b, "{\"join_ref\":\"%u\",\"ref\":\"%u\",\"topic\":\"%s\",\"event\":\"%s\",\"payload\":", join,
                   w->says, topic_names[topic], events[kind]);
    else
        buf_printf(&b, "%s[\"%u\",\"%u\",\"%s\",\"%s\",", v->v == SERIALIZER_OWN ? "!" : "", join, w->says,
                   topic_names[topic], events[kind]);
    put_payload(w, &b, kind);
    buf_putc(&b, v->v == SERIALIZER_V1 ? '}' : ']');
    sim_trace(w->s, "client %u: %.*s", visitor_index(w, v), (int)b.len, (const char *)b.data);
    transport_deliver(&v->conn->t, false, buf_slice(&b));
    buf_fini(&b);
}

static void join_topic(struct hosting *w, struct visitor *v, uint32_t topic)
{
    if (v->join[topic])
        said(w, v->join[topic])->over = true;
    if (topic == TOPIC_FUNCTIONS)
        memcpy(v->next, w->fed, sizeof(v->next));
    v->joined_anew |= topic == TOPIC_KEPT && v->kept_joins++ > 0 && w->settings.rejoin_topics_count && !w->calm;
    v->join[topic] = w->says + 1;
    say(w, v, SAID_JOIN, topic, v->join[topic]);
}

static void leave_topic(struct hosting *w, struct visitor *v, uint32_t topic)
{
    uint32_t join = v->join[topic];
    said(w, join)->over = true;
    v->join[topic] = 0;
    say(w, v, SAID_LEAVE, topic, join);
}

void visitor_want(struct hosting *w, struct visitor *v, uint32_t topic)
{
    if (v->hosted && may_send(v) && !v->join[topic])
        join_topic(w, v, topic);
}

static void use_channel(struct hosting *w, struct visitor *v, uint32_t topic)
{
    uint32_t what = sim_random(w->s, 100);
    if (!v->join[topic] || what < 6) {
        join_topic(w, v, topic);
    } else if (what < 18) {
        leave_topic(w, v, topic);
    } else {
        for (uint32_t n = what < 26 ? 50 : 1; n > 0 && may_send(v) && v->join[topic]; n--)
            say(w, v, SAID_EVENT, topic, v->join[topic]);
    }
}

void visitor_act(struct hosting *w, struct visitor *v)
{
    uint32_t what = sim_random(w->s, 100);
    bool functions = !v->alone && (what < 30 || !v->hosted);
    if (!may_send(v))
        return;
    if (what >= 90 && (!v->heartbeat || said(w, v->heartbeat)->answers)) {
        v->heartbeat = w->says + 1;
        say(w, v, SAID_HEARTBEAT, TOPIC_HEARTBEAT, v->heartbeat);
    } else if (functions && !v->join[TOPIC_FUNCTIONS]) {
        join_topic(w, v, TOPIC_FUNCTIONS);
    } else if (functions) {
        say(w, v, SAID_REQUEST, TOPIC_FUNCTIONS, v->join[TOPIC_FUNCTIONS]);
    } else {
        use_channel(w, v, sim_random(w->s, v->visit % 2 ? TOPICS : TOPIC_LIVE_VIEW));
    }
}

/* ---- its connection ---- */

static struct hosting *world_of(const struct visitor_conn *c)
{
    return container_of(c->t.shared, struct hosting, edge.transports);
}

static void read_frame(struct visitor_conn *c)
{
    enum { FINAL = 0x80, OPCODE = 0x0f };
    const struct queued_frame f = client_buf_peek(c->t.out);
    if ((f.first & OPCODE) != FRAME_CONTINUATION)
        c->binary = (f.first & OPCODE) == FRAME_BINARY;
    buf_add_slice(&c->message, f.payload);
    client_buf_sent(c->t.out, f.whole.len);
    if (!(f.first & FINAL))
        return;
    if (world_of(c)->moves)
        moves_heard(world_of(c), c->visitor, buf_slice(&c->message));
    else
        heard(world_of(c), c->visitor, c->binary, buf_slice(&c->message));
    buf_reset(&c->message);
}

static void on_flush(struct transport *t, bool turn_ends)
{
    struct visitor_conn *c = container_of(t, struct visitor_conn, t);
    (void)turn_ends;
    if (t->state == TRANSPORT_OPEN && !c->visitor->reads)
        return;
    while (t->out && client_buf_left(t->out))
        read_frame(c);
    client_buf_put(&t->shared->bufs, &t->out);
}

static void on_close_with(struct transport *t, unsigned code, struct slice reason)
{
    const struct visitor_conn *c = container_of(t, struct visitor_conn, t);
    sim_trace(world_of(c)->s, "  client %u is closed with %u", visitor_index(world_of(c), c->visitor), code);
    sim_rule(world_of(c)->s, code != APP_CLOSE_CODE || slice_is(reason, "bye"), "a close has lost its reason");
    c->visitor->close_code = code;
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
}

static void on_close(struct transport *t, enum close_code code)
{
    on_close_with(t, code, SLICE_NONE);
}

static int on_tcp(const struct transport *t)
{
    (void)t;
    return -1;
}

static const struct transport_ops conn_ops = {
    .name = "websocket", .flush = on_flush, .close = on_close, .tcp = on_tcp, .close_with = on_close_with};

static void part(struct visitor *v)
{
    struct visitor_conn *c = v->conn;
    void *socket = c->t.socket;
    transport_gone(&c->t);
    v->conn = NULL;
    buf_fini(&c->message);
    free(socket);
    free(c);
}

/* Does what admission.c does for an upgrade. Without a hosted client, all channels are the gateway's. */
static void let_in(struct hosting *w, struct visitor *v, struct hosted_client *g, struct slice id)
{
    static const struct channel_config channels[] = {{.topic = "api:*",
                                                      .event = "phoenix_gen_api",
                                                      .rules = {.override_user_id = true},
                                                      .broadcasts = true,
                                                      .relay_group = "{topic_rest}",
                                                      .relay_create = "public"}};
    static const struct socket_config shared = {
        .path = "/socket", .max_channels = 10, .max_topic_bytes = 100, .channels = channels, .channels_count = 1};
    const struct socket_config *config = v->alone ? v->alone : &shared;
    struct slice ip = slice_str(v->from.text);
    struct identity who;
    struct visitor_conn *c = calloc(1, sizeof(*c));
    assert_always(c);
    identity_init(&who);
    buf_printf(&who.user_id, "u%u", visitor_index(w, v) / 2);
    transport_init(&c->t, &w->edge.transports, &conn_ops);
    c->t.socket = calloc(1, phoenix_socket_size(config, &who, ip));
    c->visitor = v;
    int rc = phoenix_socket_init(&w->edge.phoenix, &c->t, config, v->alone ? SERIALIZER_OWN : v->v, &who, ip);
    phoenix_socket_seat(c->t.socket, &v->from, NULL);
    v->conn = c;
    v->hosted = g != NULL;
    if (rc == BG_OK && g)
        rc = phoenix_socket_host(c->t.socket, &g, id);
    assert_always(rc == BG_OK);
    transport_opened(&c->t);
    identity_fini(&who);
}

/* ---- its admission ---- */

static void give_up(struct hosting *w, struct visitor *v)
{
    v->asked = HANDLE_NONE;
    gate_leave(w->edge.phoenix.gate, &v->from, w->s->timers.now_us);
}

/* Returns the client that waits with this ticket, or NULL. */
static struct visitor *holder_of(struct hosting *w, uint64_t ticket)
{
    struct visitor *v = &w->visitor[ticket % VISITORS];
    return v->asked != HANDLE_NONE && v->visit == ticket / VISITORS ? v : NULL;
}

void app_clients_admit(struct edge *ed, uint64_t ticket, const struct app_admission *a)
{
    struct hosting *w = container_of(ed, struct hosting, edge);
    struct visitor *v = holder_of(w, ticket);
    if (!v)
        sim_violation(w->s, "a client is admitted that has gone, or has had its answer");
    sim_trace(w->s, "client %u is let in", visitor_index(w, v));
    sim_rule(w->s, a->own_serializer == (v->v == SERIALIZER_OWN), "a client has another's serializer");
    sim_rule(w->s, slice_is(a->headers, "cache-control: private\r\n"), "the headers of the upgrade are lost (A-012)");
    v->asked = HANDLE_NONE;
    let_in(w, v, a->client, a->id);
}

void app_clients_respond(struct edge *ed, uint64_t ticket, const struct http_response *res)
{
    struct hosting *w = container_of(ed, struct hosting, edge);
    struct visitor *v = holder_of(w, ticket);
    if (!v)
        return;
    sim_trace(w->s, "client %u is refused with %u", visitor_index(w, v), res->status);
    sim_rule(w->s, res->status == 403 ? slice_is(buf_slice(&res->body), "no") : res->status >= 500,
             "a client gets a refusal that the application has not made");
    give_up(w, v);
}

/* No client of this world polls. */
struct transport *app_clients_admit_session(struct edge *ed, uint64_t ticket, const struct app_admission *a,
                                            const struct transport_ops *ops)
{
    (void)ticket;
    (void)a;
    (void)ops;
    sim_violation(container_of(ed, struct hosting, edge)->s, "a session of long polling has begun");
}

void app_clients_resume(struct edge *ed)
{
    (void)ed;
}

handle_t edge_client_process(const struct transport *t)
{
    (void)t;
    return HANDLE_NONE;
}

bool edge_is_draining(const struct edge *ed)
{
    (void)ed;
    return false;
}

int edge_set_socket_id(struct transport *t, struct slice id)
{
    return socket_id_set(t->socket, id);
}

void app_clients_answered(const struct transport *t)
{
    (void)t;
}

void edge_set_app_ops(struct edge *ed, const struct app_ops *ops)
{
    ed->phoenix.guests = ops;
}

uint16_t edge_port(const struct edge *ed, uint32_t i)
{
    (void)ed;
    return (uint16_t)i;
}

bool edge_port_has_tls(const struct edge *ed, uint16_t port)
{
    (void)ed, (void)port;
    return false;
}

/* A client keeps its serializer for the whole run, since the application looks it up there. */
void visitor_come(struct hosting *w, struct visitor *v)
{
    const struct app_ops *ops = w->edge.phoenix.guests;
    const struct socket_config *config = NULL;
    uint32_t index = visitor_index(w, v);
    struct ip_address address = {.bytes = {[10] = 255, 255, 192, 0, 2, (uint8_t)(index % 3)}};
    struct http_head head;
    char request[160];
    size_t used;
    bool waits = false;
    *v = (struct visitor){.visit = v->visit + 1, .reads = true, .v = v->v, .quick = sim_chance(w->s, 30)};
    client_source_set(&v->from, &address);
    if (!gate_enter(w->edge.phoenix.gate, &v->from, w->s->timers.now_us))
        return;
    (void)snprintf(request, sizeof(request), "GET /socket/websocket?who=%u&visit=%u%s HTTP/1.1\r\nHost: h\r\n\r\n",
                   index, v->visit, v->quick ? "&quick_rejoin=true" : "");
    assert_always(http_head_parse(slice_str(request), &head, &used, NULL) == BG_OK);
    struct hosted_path *host = ops->find(ops->ctx, &head, 0, &config);
    sim_trace(w->s, "client %u comes%s%s", index, host ? "" : " for functions only", v->quick ? ", quick" : "");
    if (!host && v->v != SERIALIZER_OWN) {
        let_in(w, v, NULL, SLICE_NONE);
        return;
    }
    const struct app_request req = {
        host, APP_WEBSOCKET, &head, &v->from, SLICE_NONE, (uint64_t)v->visit * VISITORS + index, false};
    v->alone = v->v == SERIALIZER_OWN || sim_chance(w->s, 20) ? config : NULL;
    v->asked = host ? ops->request(ops->ctx, &req, &waits) : HANDLE_NONE;
    if (v->asked == HANDLE_NONE)
        give_up(w, v);
}

void visitor_go(struct hosting *w, struct visitor *v)
{
    sim_trace(w->s, "client %u goes", visitor_index(w, v));
    if (v->asked != HANDLE_NONE) {
        w->edge.phoenix.guests->forget(w->edge.phoenix.guests->ctx, v->asked);
        give_up(w, v);
    }
    if (v->conn && sim_chance(w->s, 50))
        transport_close(&v->conn->t, CLOSE_NORMAL);
    else if (v->conn)
        part(v);
}

void visitors_part(struct hosting *w)
{
    for (uint32_t i = 0; i < VISITORS; i++) {
        struct visitor *v = &w->visitor[i];
        if (!v->conn || v->conn->t.state == TRANSPORT_OPEN)
            continue;
        (w->moves ? moves_closed : heard_close)(w, v);
        part(v);
    }
}
