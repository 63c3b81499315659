/*
 * sim_visitor.c: see sim_hosted.h. Clients that use the same socket for channels of the application, functions, a relay
 * group and broadcasts, and that come, go and stop reading at any moment. What they are told is judged here:
 *
 *   whatever was sent    one answer at most, and one while its channel lives
 *   a channel            the answer to its join first; then every frame of its process, in order (H-042, H-052)
 *   its end              told once (H-060); after phx_error the client joins again, as phoenix.js does
 *   a request            one result, and one reply
 *   group, broadcasts    each message once, in order
 */
#include <stdio.h>
#include <stdlib.h>

#include "codec/http_head.h"
#include "sim_hosted.h"

static uint32_t index_of(const struct hosting *w, const struct visitor *v)
{
    return (uint32_t)(v - w->visitor);
}

struct said *said(struct hosting *w, uint32_t number)
{
    return number > 0 && number <= w->says ? &w->said[number - 1] : NULL;
}

/* ---- what it sends ---- */

static void tell(struct hosting *w, struct visitor *v, struct slice message)
{
    sim_trace(w->s, "client %u: %.*s", index_of(w, v), (int)message.len, message.ptr);
    transport_deliver(&v->conn->t, false, message);
}

/* Returns its number; join: the channel's, 0 for a join. */
static uint32_t say(struct hosting *w, struct visitor *v, enum said_kind kind, uint32_t join, uint32_t topic)
{
    w->said = sim_grow(w->said, w->says, sizeof(*w->said));
    w->said[w->says++] = (struct said){
        .kind = kind, .visitor = index_of(w, v), .visit = v->visit, .topic = topic, .join = join ? join : w->says};
    return w->says;
}

static void send_frame(struct hosting *w, struct visitor *v, uint32_t number, const char *topic, const char *event,
                       const char *payload)
{
    const struct said *what = said(w, number);
    struct buf b;
    buf_init(&b, 0);
    if (v->v == SERIALIZER_V1)
        buf_printf(&b, "{\"topic\":\"%s\",\"event\":\"%s\",\"ref\":\"%u\",\"payload\":%s}", topic, event, number, payload);
    else
        buf_printf(&b, "[\"%u\",\"%u\",\"%s\",\"%s\",%s]", what->join, number, topic, event, payload);
    tell(w, v, buf_slice(&b));
    buf_fini(&b);
}

static void send_to_topic(struct hosting *w, struct visitor *v, uint32_t number, const char *event)
{
    char topic[24];
    snprintf(topic, sizeof(topic), "room:%u", said(w, number)->topic);
    send_frame(w, v, number, topic, event, "{}");
}

static void join_topic(struct hosting *w, struct visitor *v, uint32_t topic)
{
    if (v->join[topic])
        said(w, v->join[topic])->over = true; /* whatever becomes of the new one */
    uint32_t number = v->join[topic] = say(w, v, SAID_JOIN, 0, topic);
    send_to_topic(w, v, number, "phx_join");
}

static void leave_topic(struct hosting *w, struct visitor *v, uint32_t topic)
{
    uint32_t join = v->join[topic];
    said(w, join)->over = true;
    v->join[topic] = 0;
    send_to_topic(w, v, say(w, v, SAID_LEAVE, join, topic), "phx_leave");
}

static void join_functions(struct hosting *w, struct visitor *v)
{
    v->functions = say(w, v, SAID_JOIN, 0, TOPICS);
    memcpy(v->next, w->fed, sizeof(v->next));
    send_frame(w, v, v->functions, "api:lobby", "phx_join", "{}");
}

static void ask_function(struct hosting *w, struct visitor *v)
{
    char payload[160];
    uint32_t number = say(w, v, SAID_REQUEST, v->functions, TOPICS);
    snprintf(payload, sizeof(payload),
             "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":\"%u\",\"args\":{\"n\":%u}}",
             sim_chance(w->s, 50) ? "sync" : "async", number, number);
    send_frame(w, v, number, "api:lobby", "phoenix_gen_api", payload);
}

void visitor_act(struct hosting *w, struct visitor *v)
{
    uint32_t topic = sim_random(w->s, TOPICS), what = sim_random(w->s, 100);
    if (what < 15 && !v->functions && v->v != SERIALIZER_OWN)
        join_functions(w, v);
    else if (what < 40 && v->functions)
        ask_function(w, v);
    else if (!v->join[topic] || what < 43)
        join_topic(w, v, topic);
    else if (what < 52)
        leave_topic(w, v, topic);
    else
        send_to_topic(w, v, say(w, v, SAID_EVENT, v->join[topic], topic), "echo");
}

void visitor_want_all(struct hosting *w, struct visitor *v)
{
    uint32_t wanted = 0;
    for (uint32_t i = 0; i < TOPICS; i++)
        wanted += v->join[i] > 0;
    for (uint32_t i = 0; v->conn && i < TOPICS && wanted < CHANNELS_PER_CLIENT; i++)
        if (!v->join[i]) {
            join_topic(w, v, i);
            wanted++;
        }
}

/* ---- what it is told ---- */

static uint32_t number_in(struct slice json, const char *key)
{
    const char *at = memmem(json.ptr, json.len, key, strlen(key));
    return at ? (uint32_t)strtoul(at + strlen(key), NULL, 10) : 0;
}

/* A raw string of digits; 0 for null. */
static uint32_t ref_of(struct slice raw)
{
    char text[16];
    return raw.len > 2 ? (uint32_t)strtoul(slice_cstr(slice_make(raw.ptr + 1, raw.len - 2), text, sizeof(text)), NULL, 10) : 0;
}

/* Something that this client has said since it came. */
static struct said *own(struct hosting *w, const struct visitor *v, uint32_t number)
{
    struct said *what = said(w, number);
    sim_rule(w->s, what && what->visitor == index_of(w, v) && what->visit == v->visit,
             "client %u hears of %u, which is not its own", index_of(w, v), number);
    return what;
}

/* A frame of a channel's process says whose it is. */
static void heard_process(struct hosting *w, const struct visitor *v, struct slice payload)
{
    uint32_t sent = number_in(payload, "\"sent\":");
    struct beam_process *p = beam_process(w, number_in(payload, "\"process\":"));
    const struct said *join = own(w, v, number_in(payload, "\"join\":"));
    sim_rule(w->s, p && w->said + p->join - 1 == join, "a frame of no process");
    bool unread = v->v == SERIALIZER_OWN; /* a process that was given up cannot be told from another (H-057) */
    sim_rule(w->s, join->accepted || join->over || unread, "join %u: a frame of its channel comes before its answer (H-042)",
             p->join);
    const struct beam_process *now = beam_process_of(w, p->join);
    bool gaps = p->torn || !join->accepted || (now && now != p); /* some are dropped if the join is given up there */
    sim_rule(w->s, sent == p->heard || (gaps && sent > p->heard), "join %u: frame %u of process %u comes in the place of %u",
             p->join, sent, p->number, p->heard);
    p->heard = sent + 1;
}

static void heard_reply(struct hosting *w, struct visitor *v, const struct channel_frame *f)
{
    uint32_t number = ref_of(f->ref);
    struct said *what = own(w, v, number);
    bool ok = memmem(f->payload.ptr, f->payload.len, "\"status\":\"ok\"", 13) != NULL;
    sim_rule(w->s, what->answers++ == 0, "%u is answered twice", number);
    if (memmem(f->payload.ptr, f->payload.len, "\"process\":", 10))
        heard_process(w, v, f->payload);
    sim_rule(w->s, what->kind != SAID_REQUEST || said(w, what->join)->accepted, "request %u is answered on no channel", number);
    if (what->kind != SAID_JOIN)
        return;
    what->accepted = ok;
    if (ok)
        return;
    what->over = true;
    if (what->topic < TOPICS && v->join[what->topic] == number)
        v->join[what->topic] = 0;
}

/* V1 has no join_ref: the end is that of the oldest channel which has the topic. */
static uint32_t join_that_ends(struct hosting *w, const struct visitor *v, struct slice topic)
{
    for (uint32_t number = 1; number <= w->says; number++) {
        const struct said *join = said(w, number);
        if (join->visitor == index_of(w, v) && join->visit == v->visit && join->accepted && !join->told &&
            join->topic == number_in(topic, "room:"))
            return number;
    }
    return 0;
}

static void heard_end(struct hosting *w, struct visitor *v, const struct channel_frame *f)
{
    uint32_t number = v->v == SERIALIZER_V1 ? join_that_ends(w, v, f->topic) : ref_of(f->ref);
    struct said *join = own(w, v, number);
    sim_rule(w->s, join->kind == SAID_JOIN && join->accepted, "the end of %u, which has not joined", number);
    sim_rule(w->s, !join->told, "the end of join %u is told twice", number);
    join->told = join->over = true;
    if (v->join[join->topic] == number)
        v->join[join->topic] = 0;
}

static void heard_message(struct hosting *w, struct visitor *v, uint32_t feed, uint32_t number)
{
    sim_rule(w->s, v->functions && number == v->next[feed], "client %u gets message %u of feed %u, not %u", index_of(w, v),
             number, feed, v->next[feed]);
    v->next[feed]++;
}

/* An answer of a function, or a message of the group. */
static void heard_function(struct hosting *w, struct visitor *v, struct slice payload)
{
    static const char message[] = "\"message\":", result[] = "\"result\":";
    if (memmem(payload.ptr, payload.len, message, sizeof(message) - 1)) {
        heard_message(w, v, 0, number_in(payload, message));
        return;
    }
    uint32_t number = number_in(payload, "\"request_id\":\"");
    struct said *what = own(w, v, number);
    if (memmem(payload.ptr, payload.len, "\"async\":true", 12)) /* the acknowledgement */
        return;
    sim_rule(w->s, what->kind == SAID_REQUEST && what->results++ == 0, "request %u has a second result", number);
    bool ok = memmem(payload.ptr, payload.len, "\"success\":true", 14) != NULL;
    sim_rule(w->s, !ok || number_in(payload, result) == number, "request %u has the result of %u", number,
             number_in(payload, result));
}

/* H-042; H-057: beamgate cannot read whose a frame is, and holds none back. */
static void heard_broadcast(struct hosting *w, const struct visitor *v, const struct said *join)
{
    sim_rule(w->s, join->accepted || join->over || v->v == SERIALIZER_OWN,
             "a broadcast comes before the answer to join %u (H-042)", join->join);
}

static void heard(struct hosting *w, struct visitor *v, struct slice frame)
{
    struct channel_frame f;
    struct err e = {0};
    sim_trace(w->s, "  to client %u: %.*s", index_of(w, v), (int)frame.len, frame.ptr);
    enum serializer syntax = v->v == SERIALIZER_V1 ? SERIALIZER_V1 : SERIALIZER_V2;
    if (channel_frame_parse(syntax, false, frame, &json_limits_default, &f, &e) != BG_OK)
        sim_violation(w->s, "client %u gets what is no frame: %s", index_of(w, v), e.text);
    if (slice_is(f.event, "\"phx_reply\""))
        heard_reply(w, v, &f);
    else if (slice_is(f.event, "\"phx_close\"") || slice_is(f.event, "\"phx_error\""))
        heard_end(w, v, &f);
    else if (slice_is(f.event, "\"phoenix_gen_api\""))
        heard_function(w, v, f.payload);
    else if (slice_is(f.event, "\"news\""))
        heard_message(w, v, 1, number_in(f.payload, ""));
    else if (slice_is(f.event, "\"pushed\""))
        heard_process(w, v, f.payload);
    else
        heard_broadcast(w, v, said(w, number_in(f.payload, "\"join\":")));
}

/* ---- its connection ---- */

/* P-031: of its names the event is known. */
static void heard_binary(struct hosting *w, struct visitor *v, struct slice frame)
{
    const char *data = memmem(frame.ptr, frame.len, "bin{", 4);
    sim_trace(w->s, "  to client %u: a binary frame", index_of(w, v));
    sim_rule(w->s, data && frame.ptr[0] == 0, "client %u gets what is no frame", index_of(w, v));
    heard_process(w, v, slice_make(data, (size_t)(slice_end(frame) - data)));
}

/* Frames as the server writes them (RFC 6455): without a mask, and here never in pieces. */
static void heard_bytes(struct hosting *w, struct visitor *v, struct slice bytes)
{
    const uint8_t *p = (const uint8_t *)bytes.ptr, *end = p + bytes.len;
    while (p < end) {
        size_t len = p[1], head = 2;
        if (len == 126) {
            len = get_be16(p + 2);
            head = 4;
        }
        assert_always((p[0] == (0x80 | FRAME_TEXT) || p[0] == (0x80 | FRAME_BINARY)) && len < 127 + 65536);
        (p[0] == (0x80 | FRAME_TEXT) ? heard : heard_binary)(w, v, slice_make(p + head, len));
        p += head + len;
    }
}

static struct hosting *world_of(const struct conn *c)
{
    return container_of(c->t.shared, struct hosting, edge.transports);
}

static void on_flush(struct transport *t, bool turn_ends)
{
    struct conn *c = container_of(t, struct conn, t);
    struct client_bufs *bufs = &t->shared->bufs;
    (void)turn_ends;
    if (t->state == TRANSPORT_OPEN && !c->visitor->reads)
        return;
    while (t->out && client_buf_left(t->out)) {
        struct slice frames = client_buf_next(bufs, t->out, CLIENT_BUF_CHUNK);
        heard_bytes(world_of(c), c->visitor, frames);
        client_buf_sent(t->out, frames.len);
    }
    client_buf_put(bufs, &t->out);
}

static void on_close(struct transport *t, enum close_code code)
{
    const struct conn *c = container_of(t, struct conn, t);
    sim_trace(world_of(c)->s, "  client %u is closed with %u", index_of(world_of(c), c->visitor), code);
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
}

static int on_tcp(const struct transport *t)
{
    (void)t;
    return -1;
}

static const struct transport_ops conn_ops = {.name = "websocket", .flush = on_flush, .close = on_close, .tcp = on_tcp};

static void part(struct visitor *v)
{
    struct conn *c = v->conn;
    void *socket = c->t.socket;
    transport_gone(&c->t);
    v->conn = NULL;
    free(socket);
    free(c);
}

/* The way of an upgrade request through edge.c. g NULL: all its channels are functions'. */
static void let_in(struct hosting *w, struct visitor *v, struct guest **g, struct slice id)
{
    static const struct channel_config channels[] = {
        {.topic = "api:*", .event = "phoenix_gen_api", .rules = {.override_user_id = true}, .broadcasts = true,
         .relay_group = "{topic_rest}", .relay_create = "public"}};
    static const struct socket_config config = {
        .path = "/socket", .max_channels = 10, .max_topic_bytes = 100, .channels = channels, .channels_count = 1};
    struct identity who;
    struct conn *c = calloc(1, sizeof(*c));
    identity_init(&who);
    buf_printf(&who.user_id, "u%u", index_of(w, v) / 2);
    transport_init(&c->t, &w->edge.transports, &conn_ops);
    c->t.socket = calloc(1, phoenix_socket_size(&config, &who, slice_str(v->from.text)));
    c->visitor = v;
    int rc = phoenix_socket_init(&w->edge.phoenix, &c->t, &config, v->v, &who, slice_str(v->from.text));
    phoenix_socket_seat(c->t.socket, &v->from, NULL);
    v->conn = c;
    v->hosted = *g != NULL;
    if (rc == BG_OK && *g)
        rc = phoenix_socket_host(c->t.socket, g, id);
    assert_always(rc == BG_OK);
    transport_opened(&c->t);
    identity_fini(&who);
}

void visitor_admitted(struct edge *ed, const struct guest_waiting *waiting, struct guest **g, struct slice id)
{
    struct hosting *w = container_of(ed, struct hosting, edge);
    struct visitor *v = &w->visitor[waiting->client - 1];
    sim_trace(w->s, "client %u is %s", index_of(w, v), *g ? "let in" : "refused");
    sim_rule(w->s, !*g || waiting->up.serializer == v->v, "client %u has another's serializer", index_of(w, v));
    v->ticket = HANDLE_NONE;
    if (*g)
        let_in(w, v, g, id);
    else
        gate_leave(w->edge.phoenix.gate, &v->from, w->s->timers.now_us);
}

void visitor_come(struct hosting *w, struct visitor *v)
{
    static const char *const versions[] = {"1.0.0", "2.0.0", "3.0.0"};
    struct upgrade up = {0};
    const struct socket_config *config;
    struct ip_address address = {.bytes = {[10] = 255, 255, 192, 0, 2, (uint8_t)(index_of(w, v) % 3)}};
    struct http_head head;
    char request[120];
    unsigned status;
    size_t used;
    uint32_t visit = v->visit + 1;
    *v = (struct visitor){.visit = visit, .reads = true, .v = (enum serializer)sim_random(w->s, 3)};
    client_source_set(&v->from, &address);
    if (!gate_enter(w->edge.phoenix.gate, &v->from, w->s->timers.now_us))
        return;
    snprintf(request, sizeof(request), "GET /socket/websocket?vsn=%s HTTP/1.1\r\nHost: h\r\n%s\r\n",
             versions[v->v], sim_chance(w->s, 50) ? "Cookie: a=b\r\n" : "");
    assert_always(http_head_parse(slice_str(request), &head, &used, NULL) == BG_OK);
    up.host = w->edge.guests.ops->find(w->edge.guests.ops->ctx, head.path, &config);
    sim_trace(w->s, "client %u comes%s", index_of(w, v), up.host ? "" : ", for functions only");
    if (!up.host) {
        struct guest *nobody = NULL;
        v->v = v->v == SERIALIZER_OWN ? SERIALIZER_V2 : v->v;
        let_in(w, v, &nobody, SLICE_NONE);
        return;
    }
    identity_init(&up.who);
    v->ticket = guests_ask(&w->edge.guests, &head, &v->from, &up, &status);
    if (v->ticket != HANDLE_NONE)
        guests_hold(&w->edge.guests, v->ticket, index_of(w, v) + 1);
    else
        gate_leave(w->edge.phoenix.gate, &v->from, w->s->timers.now_us);
}

void visitor_go(struct hosting *w, struct visitor *v)
{
    sim_trace(w->s, "client %u goes", index_of(w, v));
    if (v->ticket != HANDLE_NONE) {
        guests_forget(&w->edge.guests, v->ticket);
        gate_leave(w->edge.phoenix.gate, &v->from, w->s->timers.now_us);
        v->ticket = HANDLE_NONE;
    }
    if (v->conn && sim_chance(w->s, 50))
        transport_close(&v->conn->t, CLOSE_NORMAL);
    else if (v->conn)
        part(v);
}

void visitors_part(struct hosting *w)
{
    for (uint32_t i = 0; i < VISITORS; i++)
        if (w->visitor[i].conn && w->visitor[i].conn->t.state != TRANSPORT_OPEN)
            part(&w->visitor[i]);
}

/* ---- when all is quiet ---- */

static void check_answered(struct hosting *w, uint32_t number)
{
    const struct said *what = said(w, number), *join = said(w, what->join);
    if (join->over || what->kind == SAID_LEAVE || number <= join->forgiven)
        return;
    sim_rule(w->s, what->answers == 1, "%u has no answer, and its channel lives", number);
    sim_rule(w->s, what->kind != SAID_REQUEST || what->results == 1, "request %u has no result", number);
}

void visitor_check(struct hosting *w, const struct visitor *v)
{
    for (uint32_t number = 1; v->conn && number <= w->says; number++)
        if (said(w, number)->visitor == index_of(w, v) && said(w, number)->visit == v->visit)
            check_answered(w, number);
    uint32_t joined = 0;
    for (uint32_t i = 0; v->conn && v->hosted && i < TOPICS; i++) {
        joined += v->join[i] > 0;
        sim_rule(w->s, !v->join[i] || beam_process_of(w, v->join[i]), "join %u: its channel has no process", v->join[i]);
    }
    sim_rule(w->s, !v->conn || !v->hosted || joined == CHANNELS_PER_CLIENT, "client %u cannot join again: it has %u topics",
             index_of(w, v), joined);
    for (uint32_t i = 0; v->conn && v->functions && i < FEEDS; i++)
        sim_rule(w->s, v->next[i] == w->fed[i], "client %u has %u messages of feed %u, not %u", index_of(w, v), v->next[i], i,
                 w->fed[i]);
}
