/*
 * edge.c: see edge.h. Puts the parts together: entrance lets clients in, http_server reads requests, http_routes says
 * what they get, ws_server holds the WebSockets and long_poll the clients that poll, phoenix_socket speaks the channel
 * protocol with both.
 *
 * It holds no client itself; what it owns is the order in which the parts come up and go down.
 */
#include "edge/edge.h"

#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "edge/authenticate.h"
#include "edge/connect.h"
#include "edge/entrance.h"
#include "net/gate.h"
#include "edge/guest.h"
#include "edge/http_routes.h"
#include "net/http_server.h"
#include "edge/long_poll.h"
#include "base/log.h"
#include "edge/origin_check.h"
#include "edge/phoenix_socket.h"
#include "codec/topic.h"
#include "net/ws_server.h"

struct edge {
    struct edge_options o;
    struct http_routes routes;
    struct phoenix phoenix;
    struct entrance *entrance;
    struct http_server *http;
    struct transports transports;
    struct ws_server *ws;
    struct long_polls *polls;
    struct gate *gate;
    struct connects *connects;
    struct origin_checks *origins;
    struct guests guests;
    struct upgrade upgrade; /* between on_request() and on_upgrade(), which follows at once */
    enum origin_word origin; /* what is known about that of the request that is being resumed */
    struct timer drain;
    uint32_t drain_batch;
    uint32_t drain_interval_ms;
    void (*drain_done)(void *ctx);
    void *drain_ctx;
};

void channel_config_default(struct channel_config *c)
{
    *c = (struct channel_config){
        .topic = "*",
        .event = "phoenix_gen_api",
        .rules = {.override_user_id = true, .require_verified_user_id = true},
    };
}

void socket_config_default(struct socket_config *c)
{
    *c = (struct socket_config){
        .path = "/socket",
        .timeout_ms = 60000,
        .poll_ms = 10000,
        .max_channels = 100,
        .max_frame_bytes = 10000000,
        .max_topic_bytes = 1024,
    };
}

static const struct listener_config default_listener = {.address = "127.0.0.1"};

void edge_options_default(struct edge_options *o)
{
    *o = (struct edge_options){
        .listeners = &default_listener,
        .listeners_count = 1,
        .max_buffered_bytes = 8 * 1024 * 1024,
        .max_result_bytes = 64 * 1024 * 1024,
        .max_unread_ms = 30000,
        .max_held_bytes = (size_t)512 * 1024 * 1024,
        .max_history_bytes = (size_t)64 * 1024 * 1024,
        .json = json_limits_default,
    };
}

/* Who is somebody counts as such. False: he has sockets enough. */
static bool seat_user(struct edge *ed, struct phoenix_socket *s, struct client_source *from)
{
    struct slice id = buf_slice(&ed->upgrade.who.user_id);
    struct gate_user *user = id.len ? gate_user_enter(ed->gate, id, slice_str(from->text)) : NULL;
    phoenix_socket_seat(s, from, user);
    return user || !id.len;
}

/* Lets ed->upgrade in: res has its token. The session has a place at the gate of its own, since it outlives connections. */
static void open_poller(struct edge *ed, const struct client_source *from, struct http_response *res)
{
    struct upgrade *up = &ed->upgrade;
    struct client_source seat = *from;
    struct slice ip = slice_str(from->text);
    seat.at = NULL;
    struct transport *t = long_poll_new(ed->polls, up->config, phoenix_socket_size(up->config, &up->who, ip));
    if (!t || phoenix_socket_init(&ed->phoenix, t, up->config, up->serializer, &up->who, ip) != BG_OK) {
        long_poll_drop(t);
        http_poll_answer(res, 500);
    } else if (!gate_return(ed->gate, &seat, ed->o.timers->now_us) || !seat_user(ed, t->socket, &seat) ||
               (up->guest && phoenix_socket_host(t->socket, &up->guest, up->guest_id) != BG_OK)) {
        phoenix_socket_fini(t->socket);
        long_poll_drop(t);
        http_poll_answer(res, 500);
    } else {
        long_poll_open(t, res);
        log_client("edge", "client polls", "conn=%u peer=%s user=%s", t->id, from->text,
                   log_text(buf_slice(&up->who.user_id)));
    }
    identity_fini(&up->who);
}

/* The answer for one who polls and has waited until somebody has decided about ed->upgrade; refused: the status, or 0. No
 * refusal of the configuration counts there (L-032). */
static void answer_poller(struct edge *ed, handle_t client, unsigned refused)
{
    bool accepted = !refused;
    const struct client_source *from = http_server_source(ed->http, client);
    struct http_response res = {0};
    if (accepted && from)
        open_poller(ed, from, &res);
    else if (accepted)
        identity_fini(&ed->upgrade.who);
    else
        http_poll_answer(&res, refused);
    http_server_release(ed->http, client, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

static void on_connect_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct edge *ed = ctx;
    (void)unsent;
    connects_forget(ed->connects, tag);
}

/* True when the service has said yes before; else the client waits, or res is its answer. */
static bool ask_service(struct edge *ed, const struct http_head *h, const struct client_source *from,
                        struct http_response *res)
{
    uint64_t tag;
    int rc = connects_ask(ed->connects, h, from, &ed->upgrade, &tag);
    if (rc == BG_OK)
        return true;
    res->status = 403;
    if (rc == BG_EMORE) {
        handle_t client = http_server_hold(ed->http, on_connect_gone, ed, tag);
        connects_hold(ed->connects, tag, client);
        res->status = 503; /* when it could not be held */
    }
    if (ed->upgrade.polls)
        http_poll_answer(res, 500);
    return false;
}

static void refuse_client(struct edge *ed, handle_t client, const struct refusal *how)
{
    struct http_response res = {.status = how ? how->status : 403};
    if (how && how->body) {
        res.content_type = "text/plain; charset=utf-8";
        buf_puts(&res.body, how->body);
    }
    http_server_release(ed->http, client, &res);
    buf_fini(&res.body);
}

/* The service's answer for a client that waited. */
static void on_connect(void *ctx, handle_t client, struct upgrade *up, bool accepted)
{
    struct edge *ed = ctx;
    if (up->polls) {
        ed->upgrade = *up;
        answer_poller(ed, client, accepted ? 0 : up->undecided ? 500 : 403);
        return;
    }
    if (!accepted) {
        refuse_client(ed, client, up->refusal);
        return;
    }
    ed->upgrade = *up; /* for on_upgrade(), which is called now */
    http_server_release(ed->http, client, NULL);
}

static void on_origin_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct edge *ed = ctx;
    (void)unsent;
    origin_checks_forget(ed->origins, tag);
}

static void on_guest_gone(void *ctx, uint64_t ticket, struct slice unsent)
{
    struct edge *ed = ctx;
    (void)unsent;
    guests_forget(&ed->guests, ticket);
}

/* As ask_service(), by whoever has the client's channels; nothing of this is ever known before. */
static void ask_host(struct edge *ed, const struct http_head *h, const struct client_source *from,
                     struct http_response *res)
{
    uint64_t ticket = guests_ask(&ed->guests, h, from, &ed->upgrade, &res->status);
    if (ticket != HANDLE_NONE)
        guests_hold(&ed->guests, ticket, http_server_hold(ed->http, on_guest_gone, ed, ticket));
}

void edge_set_guests(struct edge *ed, const struct guest_ops *ops)
{
    ed->guests.ops = ed->routes.guests = ed->phoenix.guests = ops;
}

void edge_admit(struct edge *ed, uint64_t ticket, struct guest *g, enum serializer v, struct slice id,
                const struct http_response *res)
{
    struct guest_waiting *w = guests_take(&ed->guests, ticket);
    if (w && g) {
        ed->upgrade = w->up; /* for on_upgrade(), which is called now */
        ed->upgrade.serializer = v;
        ed->upgrade.guest = g;
        ed->upgrade.guest_id = id;
        identity_init(&w->up.who);
        if (w->up.polls)
            answer_poller(ed, w->client, 0);
        else
            http_server_release(ed->http, w->client, NULL);
        g = ed->upgrade.guest;
        identity_fini(&ed->upgrade.who);
    } else if (w && w->up.polls) {
        answer_poller(ed, w->client, res->status >= 500 ? 500 : 403);
    } else if (w) {
        http_server_release(ed->http, w->client, res);
    }
    if (g)
        ed->guests.ops->end(g); /* its client has gone, or found no room */
    guests_free(w);
}

/* As ask_service(), about the Origin. */
static bool ask_origin(struct edge *ed, struct http_response *res)
{
    uint64_t tag;
    int rc = origin_checks_ask(ed->origins, ed->upgrade.config, ed->upgrade.ask_origin, &tag);
    if (rc == BG_OK)
        return true;
    res->status = 403;
    if (rc == BG_EMORE) {
        handle_t client = http_server_hold(ed->http, on_origin_gone, ed, tag);
        origin_checks_hold(ed->origins, tag, client);
        res->status = 503;
    }
    return false;
}

/* Everything behind the Origin is still to be looked at: on_request() is called again. */
static void on_origin(void *ctx, handle_t client, enum origin_word word)
{
    struct edge *ed = ctx;
    ed->origin = word;
    http_server_resume(ed->http, client);
}

/* Whether a request belongs to a session of long polling: whoever sends it is no new client (L-081). */
static bool is_polled(const struct edge *ed, const struct http_head *h)
{
    const struct socket_config *config = http_routes_polled(&ed->routes, h);
    struct poll_token token;
    return config && poll_token_of(h, &token) && long_poll_lives(ed->polls, config, &token);
}

static unsigned on_identify(void *ctx, const struct http_head *h, struct client_source *from)
{
    const struct edge *ed = ctx;
    return entrance_identify(ed->entrance, h, from, is_polled(ed, h)) ? 0 : 429;
}

/* L-046, L-047: the media type, whatever its parameters. */
static bool has_lines(const struct http_head *h)
{
    static const char type[] = "application/x-ndjson";
    uint32_t pos = 0;
    struct slice value;
    if (!http_header_next(h, "content-type", &pos, &value) || value.len < sizeof(type) - 1)
        return false;
    return strncasecmp(value.ptr, type, sizeof(type) - 1) == 0 &&
           (value.len == sizeof(type) - 1 || strchr("; \t", value.ptr[sizeof(type) - 1]));
}

/* Only who has a session may have a body, so that strangers cost nothing. One with many messages may be as long as the
 * library takes them (L-055). */
static size_t on_body(void *ctx, const struct http_head *h)
{
    enum { LINES_BYTES = 8000000 };
    const struct edge *ed = ctx;
    if (!slice_is(h->method, "POST") || !is_polled(ed, h))
        return 0;
    uint32_t one = http_routes_polled(&ed->routes, h)->max_frame_bytes;
    return has_lines(h) && one < LINES_BYTES ? LINES_BYTES : one;
}

/* What is to become of a request, as http_handlers.request(). */
static bool judge_request(struct edge *ed, const struct http_head *h, const struct client_source *from,
                          enum origin_word origin, struct http_response *res)
{
    ed->upgrade = (struct upgrade){.tls = from->tls, .admin = from->admin, .origin = origin};
    identity_init(&ed->upgrade.who);
    bool upgrade = http_routes_answer(&ed->routes, h, res, &ed->upgrade);
    if (upgrade && from->admin && ed->drain.fn) {
        res->status = 503;
        upgrade = false;
    }
    if (upgrade && ed->upgrade.who.ask)
        upgrade = ask_service(ed, h, from, res);
    if (upgrade && ed->upgrade.host && !ed->upgrade.ask_origin.len) {
        ask_host(ed, h, from, res);
        upgrade = false;
    }
    if (!upgrade)
        identity_fini(&ed->upgrade.who);
    return upgrade;
}

static void serve_poller(struct edge *ed, const struct http_head *h, const struct client_source *from,
                         struct http_response *res)
{
    struct upgrade *up = &ed->upgrade;
    if (up->wish == POLL_FETCH)
        long_poll_fetch(ed->polls, up->config, &up->session, res);
    else if (up->wish == POLL_SEND)
        long_poll_send(ed->polls, up->config, &up->session, has_lines(h), from, res);
    else if (ed->drain.fn) /* it drains */
        http_poll_answer(res, 500);
    else
        open_poller(ed, from, res);
    identity_fini(&up->who);
}

static bool on_request(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                       struct http_response *res)
{
    struct edge *ed = ctx;
    bool go = judge_request(ed, h, from, again ? ed->origin : ORIGIN_NOT_ASKED, res);
    if (go && ed->upgrade.ask_origin.len)
        go = ask_origin(ed, res) && judge_request(ed, h, from, ORIGIN_ALLOWED, res);
    if (!ed->upgrade.polls)
        return go;
    if (go)
        serve_poller(ed, h, from, res);
    else if (res->status != 200 && !res->headers.len) /* by one of those who are asked */
        http_poll_answer(res, res->status == 403 ? 403 : 500);
    return false;
}

/* An operator whom the entrance has not counted counts as a client now. */
static bool enter_late(struct edge *ed, struct client_source *from)
{
    return !from->admin || gate_enter(ed->gate, from, ed->o.timers->now_us);
}

static void drop_client(struct transport *t)
{
    phoenix_socket_fini(t->socket);
    ws_drop(t);
}

static void on_upgrade(void *ctx, int fd, const struct http_head *h, struct client_source *from)
{
    struct edge *ed = ctx;
    struct upgrade *up = &ed->upgrade;
    (void)h;
    struct slice ip = slice_str(from->text);
    const struct ws_client client = {
        .socket_bytes = phoenix_socket_size(up->config, &up->who, ip),
        .max_message_bytes = up->config->max_frame_bytes,
        .idle_timeout_ms = up->config->timeout_ms,
        .tls_conn = from->tls_conn,
    };
    struct transport *t = enter_late(ed, from) ? ws_new(ed->ws, &client) : NULL;
    if (!t || phoenix_socket_init(&ed->phoenix, t, up->config, up->serializer, &up->who, ip) != BG_OK) {
        ws_drop(t);
        gate_leave(ed->gate, from, ed->o.timers->now_us);
        close(fd);
    } else if (!seat_user(ed, t->socket, from)) {
        drop_client(t);
        http_refuse(fd, 429);
    } else if (up->guest && phoenix_socket_host(t->socket, &up->guest, up->guest_id) != BG_OK) {
        drop_client(t);
        http_refuse(fd, 503);
    } else if (ws_adopt(ed->ws, t, fd, up->key, up->who.phoenix_subprotocol ? "phoenix" : NULL) != BG_OK) {
        log_limited(LOG_WARNING, "edge", "upgrade failed", "peer=%s", from->text);
        drop_client(t);
    } else {
        histogram_add(&ed->o.metrics->time[TIME_CONNECT], ed->o.timers->now_us - from->accepted_us);
        log_client("edge", "client connected", "conn=%u peer=%s user=%s", t->id, from->text,
                  log_text(buf_slice(&up->who.user_id)));
    }
    identity_fini(&up->who);
}

static uint32_t others(void *ctx)
{
    const struct edge *ed = ctx;
    return ed->transports.count - long_polls_waiting(ed->polls);
}

static int client_tcp(void *ctx, handle_t tls_conn)
{
    const struct edge *ed = ctx;
    return ed->entrance ? entrance_tcp(ed->entrance, tls_conn) : -1;
}

/* libwebsockets makes tables by descriptor; of a TLS client it gets one in three (tls_server.h). */
static uint32_t max_descriptors(const struct edge_options *o)
{
    for (uint32_t i = 0; i < o->listeners_count; i++)
        if (o->listeners[i].tls)
            return o->limits->value[LIMIT_CONNECTIONS] * FILES_PER_TLS_CLIENT;
    return o->limits->value[LIMIT_CONNECTIONS];
}

/* The first channel that matches counts, as for joins (P-050); another socket's may have the history. */
static struct history_limits history_limits(void *edge, struct slice topic)
{
    const struct edge_options *o = &((const struct edge *)edge)->o;
    struct history_limits most = {0};
    for (uint32_t i = 0; i < o->sockets_count; i++) {
        const struct channel_config *c = o->sockets[i].channels, *end = c + o->sockets[i].channels_count;
        while (c < end && topic_match(c->topic, topic, SLICE_NONE) == TOPIC_DIFFERENT)
            c++;
        if (c == end)
            continue;
        most.size = c->history_size > most.size ? c->history_size : most.size;
        most.ttl_s = c->history_ttl_s > most.ttl_s ? c->history_ttl_s : most.ttl_s;
    }
    return most;
}

static bool has_history(const struct edge_options *o)
{
    for (uint32_t i = 0; i < o->sockets_count; i++)
        for (uint32_t k = 0; k < o->sockets[i].channels_count; k++)
            if (o->sockets[i].channels[k].history_size)
                return true;
    return false;
}

static void start_transports(struct edge *ed)
{
    const struct transport_options o = {
        .timers = ed->o.timers,
        .metrics = ed->o.metrics,
        .gather = ed->o.gather,
        .limits = ed->o.limits,
        .max_buffered_bytes = ed->o.max_buffered_bytes,
        .max_frame_bytes = ed->o.max_result_bytes,
        .max_unread_us = (uint64_t)ed->o.max_unread_ms * 1000,
        .max_held_bytes = ed->o.max_held_bytes,
        .handlers = phoenix_handlers(),
    };
    transports_init(&ed->transports, &o);
    fanout_init(&ed->phoenix.fanout, o.timers, o.metrics, &ed->transports.bufs, phoenix_deliver, &ed->phoenix);
    topics_init(&ed->phoenix.topics, &ed->phoenix.fanout, ed->o.max_history_bytes,
                has_history(&ed->o) ? history_limits : NULL, ed);
}

static int start_ws(struct edge *ed, struct err *e)
{
    const struct ws_options o = {
        .loop = ed->o.loop,
        .transports = &ed->transports,
        .max_descriptors = max_descriptors(&ed->o),
        .tcp = client_tcp,
        .ctx = ed,
    };
    ed->ws = ws_server_new(&o, e);
    return ed->ws ? BG_OK : BG_ESYS;
}

static int start_polls(struct edge *ed, struct err *e)
{
    struct long_poll_options o = {
        .transports = &ed->transports, .http = &ed->http, .key = ed->o.cookie, .node = ed->o.node,
        .tell = ed->o.tell_gateway, .tell_ctx = ed->o.tell_ctx};
    for (uint32_t i = 0; i < ed->o.sockets_count; i++)
        if (ed->o.sockets[i].poll_ms > o.wait_ms)
            o.wait_ms = ed->o.sockets[i].poll_ms;
    ed->polls = long_polls_new(&o);
    return ed->polls ? BG_OK : err_set(e, BG_ENOMEM, 0, "no memory");
}

static int start_http(struct edge *ed, struct err *e)
{
    const struct http_options o = {
        .loop = ed->o.loop,
        .timers = ed->o.timers,
        .metrics = ed->o.metrics,
        .limits = ed->o.limits,
        .gate = ed->gate,
        .messages = &ed->transports.bufs.kept,
        .handlers = {.ctx = ed,
                     .identify = on_identify,
                     .body = on_body,
                     .request = on_request,
                     .upgrade = on_upgrade},
    };
    ed->http = http_server_new(&o);
    return ed->http ? BG_OK : err_set(e, BG_ENOMEM, 0, "no memory");
}

static int start_questions(struct edge *ed, struct err *e)
{
    const struct connect_options o = {
        .call = ed->o.call, .timers = ed->o.timers, .metrics = ed->o.metrics, .done = on_connect, .ctx = ed};
    const struct origin_check_options origins = {
        .call = ed->o.call, .timers = ed->o.timers, .metrics = ed->o.metrics, .done = on_origin, .ctx = ed};
    ed->connects = connects_new(&o);
    ed->origins = origin_checks_new(&origins);
    return ed->connects && ed->origins ? BG_OK : err_set(e, BG_ENOMEM, 0, "no memory");
}

static int open_entrance(struct edge *ed, struct err *e)
{
    const struct entrance_options o = {
        .loop = ed->o.loop,
        .timers = ed->o.timers,
        .metrics = ed->o.metrics,
        .listeners = ed->o.listeners,
        .listeners_count = ed->o.listeners_count,
        .trusted = ed->o.trusted,
        .trusted_count = ed->o.trusted_count,
        .limits = ed->o.limits,
        .gate = ed->gate,
        .http = ed->http,
        .others = others,
        .ctx = ed,
    };
    ed->entrance = entrance_new(&o, e);
    return ed->entrance ? BG_OK : BG_ESYS;
}

struct edge *edge_new(const struct edge_options *o, struct err *e)
{
    struct edge *ed = calloc(1, sizeof(*ed));
    if (!ed) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    ed->o = *o;
    guests_init(&ed->guests);
    ed->gate = gate_new(o->limits);
    if (!ed->gate) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        free(ed);
        return NULL;
    }
    int rc = phoenix_init(&ed->phoenix, o->processes, &ed->o.call, o->metrics);
    ed->phoenix.limits = o->limits;
    ed->phoenix.gate = ed->gate;
    ed->phoenix.timers = o->timers;
    ed->phoenix.gateway = o->gateway;
    ed->phoenix.json = &ed->o.json;
    if (rc != BG_OK)
        err_set(e, rc, 0, "no memory");
    start_transports(ed);
    if (rc != BG_OK || http_routes_init(&ed->routes, &ed->o, e) != BG_OK || start_ws(ed, e) != BG_OK ||
        start_polls(ed, e) != BG_OK || start_http(ed, e) != BG_OK || start_questions(ed, e) != BG_OK ||
        open_entrance(ed, e) != BG_OK) {
        edge_free(ed);
        return NULL;
    }
    return ed;
}

void edge_free(struct edge *ed)
{
    if (!ed)
        return;
    timer_disarm(ed->o.timers, &ed->drain);
    entrance_free(ed->entrance);
    ed->entrance = NULL; /* client_tcp() may still be asked */
    http_server_free(ed->http);
    connects_free(ed->connects);
    origin_checks_free(ed->origins);
    guests_fini(&ed->guests);
    ws_server_free(ed->ws);
    ed->http = NULL;
    long_polls_free(ed->polls);
    phoenix_fini(&ed->phoenix);
    transports_fini(&ed->transports);
    gate_free(ed->gate);
    http_routes_fini(&ed->routes);
    free(ed);
}

void edge_set_gateway(struct edge *ed, struct gateway *gw)
{
    ed->phoenix.gateway = gw;
}

void edge_meet_gateway(struct edge *ed, struct slice node, bool up)
{
    poll_forwards_met(long_polls_forwards(ed->polls), node, up);
}

void edge_hear_gateway(struct edge *ed, struct slice node, struct slice msg)
{
    poll_forwards_hear(long_polls_forwards(ed->polls), node, msg);
}

struct client_ops edge_client_ops(struct edge *ed)
{
    return phoenix_client_ops(&ed->phoenix);
}

void edge_watch_channels(struct edge *ed, const struct channel_watch *w)
{
    assert_always(ed->phoenix.watches < CHANNEL_WATCHES_MAX);
    ed->phoenix.watch[ed->phoenix.watches++] = w;
}

bool edge_has_topic(struct edge *ed, struct slice topic)
{
    return topics_has(&ed->phoenix.topics, topic);
}

int edge_broadcast(struct edge *ed, struct slice topic, struct slice event, struct slice payload, bool binary)
{
    return topics_broadcast(&ed->phoenix.topics, topic, event, payload, binary);
}

void edge_broadcasts_missed(struct edge *ed)
{
    histories_gap(&ed->phoenix.topics.histories);
}

void edge_broadcasts_missing(struct edge *ed, bool missing)
{
    ed->phoenix.topics.histories.missing = missing;
}

struct topics *edge_topics(struct edge *ed)
{
    return &ed->phoenix.topics;
}

bool edge_has_history(const struct edge *ed)
{
    return ed->phoenix.topics.limits != NULL;
}

void edge_broadcasts_heard(struct edge *ed, uint64_t until_us)
{
    ed->phoenix.topics.histories.heard_us = until_us;
}

void edge_hears(struct edge *ed, uint64_t members)
{
    ed->phoenix.topics.histories.members = members;
}

struct position edge_position(struct edge *ed)
{
    struct position p = histories_now(&ed->phoenix.topics.histories);
    p.hash = ed->phoenix.topics.histories.members;
    return p;
}

void edge_compare_position(struct edge *ed, const struct position *theirs, uint64_t asked_us)
{
    histories_compare(&ed->phoenix.topics.histories, theirs, asked_us);
}

void edge_broadcast_lost(struct edge *ed, struct slice topic)
{
    topics_gap(&ed->phoenix.topics, topic);
}

struct fanout *edge_fanout(struct edge *ed)
{
    return &ed->phoenix.fanout;
}

void edge_flush(struct edge *ed)
{
    transports_flush(&ed->transports);
}

/* One batch; further looks are for requests to be answered and connections to be gone. */
static void on_drain(struct timer *t)
{
    enum { LOOK_MS = 50 };
    struct edge *ed = container_of(t, struct edge, drain);
    uint32_t closed = transports_close_some(&ed->transports, ed->drain_batch, CLOSE_RESTART, false);
    if (ed->transports.count == 0) /* until then who polls needs his connection */
        http_server_keep_none(ed->http);
    if (edge_connections(ed) == 0) {
        ed->drain_done(ed->drain_ctx);
        return;
    }
    timer_arm_in(ed->o.timers, t, (uint64_t)(closed == ed->drain_batch ? ed->drain_interval_ms : LOOK_MS) * 1000);
}

void edge_drain(struct edge *ed, uint32_t batch, uint32_t interval_ms, void (*done)(void *ctx), void *ctx)
{
    entrance_stop(ed->entrance);
    ed->drain.fn = on_drain;
    ed->drain_batch = batch ? batch : 1;
    ed->drain_interval_ms = interval_ms;
    ed->drain_done = done;
    ed->drain_ctx = ctx;
    poll_forwards_leave(long_polls_forwards(ed->polls));
    timer_arm_in(ed->o.timers, &ed->drain, 0);
}

uint32_t edge_drain_rest(struct edge *ed)
{
    return transports_close_some(&ed->transports, UINT32_MAX, CLOSE_RESTART, true);
}

struct each_client {
    void (*fn)(void *ctx, uint32_t id, handle_t process, int fd, size_t unsent_bytes);
    void *ctx;
    uint32_t count;
};

static void seen(void *ctx, const struct transport *t)
{
    struct each_client *e = ctx;
    e->fn(e->ctx, t->id, phoenix_socket_process(t->socket), t->ops->tcp(t), transport_unsent(t));
    e->count++;
}

uint32_t edge_each_client(const struct edge *ed, uint32_t after, uint32_t max,
                          void (*fn)(void *ctx, uint32_t id, handle_t process, int fd, size_t unsent_bytes), void *ctx)
{
    struct each_client e = {fn, ctx, 0};
    transports_each_after(&ed->transports, after, max, seen, &e);
    return e.count;
}

struct next_clients {
    void (*fn)(void *ctx, const struct edge_client *c);
    void *ctx;
    uint32_t count;
};

static void shown(void *ctx, const struct transport *t)
{
    struct next_clients *n = ctx;
    struct edge_client client = {.id = t->id, .unsent_bytes = transport_unsent(t), .transport = t->ops->name};
    phoenix_socket_show(t->socket, &client);
    n->fn(n->ctx, &client);
    n->count++;
}

uint32_t edge_next_clients(const struct edge *ed, uint32_t after, uint32_t max,
                           void (*fn)(void *ctx, const struct edge_client *c), void *ctx)
{
    struct next_clients n = {fn, ctx, 0};
    transports_each_after(&ed->transports, after, max, shown, &n);
    return n.count;
}

uint32_t edge_disconnect_clients(struct edge *ed, struct slice user, uint32_t conn)
{
    struct list *node, *next;
    uint32_t closed = 0;
    list_each_safe (node, next, &ed->transports.all) {
        struct transport *t = container_of(node, struct transport, all);
        struct edge_client client = {0};
        phoenix_socket_show(t->socket, &client);
        if (t->state != TRANSPORT_OPEN || !(t->id == conn || (user.len && slice_eq(client.user_id, user))))
            continue;
        transport_close(t, CLOSE_GOING_AWAY);
        closed++;
    }
    if (closed)
        edge_forget_known(ed);
    return closed;
}

handle_t edge_hold(struct edge *ed)
{
    return http_server_hold(ed->http, NULL, NULL, 0); /* a page is made whether somebody still waits for it or not */
}

void edge_answer(struct edge *ed, handle_t held, const struct http_response *res)
{
    http_server_release(ed->http, held, res);
}

uint32_t edge_disconnect(struct edge *ed, struct slice id)
{
    connects_forget_known(ed->connects, id);
    return phoenix_disconnect(&ed->phoenix, id);
}

uint32_t edge_disconnect_on(struct edge *ed, struct slice id, struct slice pubsub, bool own)
{
    if (own)
        connects_forget_known(ed->connects, id);
    return phoenix_disconnect_on(&ed->phoenix, id, pubsub, own);
}

void edge_forget_known(struct edge *ed)
{
    connects_forget_known(ed->connects, SLICE_NONE);
    origin_checks_forget_known(ed->origins);
}

uint32_t edge_connections(const struct edge *ed)
{
    return ed->transports.count + http_server_count(ed->http) + entrance_count(ed->entrance);
}

uint16_t edge_port(const struct edge *ed, uint32_t i)
{
    return entrance_port(ed->entrance, i);
}
