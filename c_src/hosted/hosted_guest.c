/*
 * hosted_guest.c: a client whose socket is a process on a node. Its frames pass unchanged in both directions.
 *
 * Flow control is by credit. The gateway stops reading from a client whose process has not taken its frames,
 * and the process stops sending while the gateway has not written its frames.
 */
#include "hosted_internal.h"

#include <stdlib.h>

#include "net/gate.h"

enum {
    IN_WINDOW = 64 * 1024,
    IN_FRAME_COST = 2048,
    OUT_CREDIT = 256 * 1024, /* The node's window is four times as large. */
    OUT_FRAME_COST = 64,
    HELD_MAX = 16 * 1024 * 1024,
    HELD_HEAD = 5,
    KEPT_REQUEST_MAX = 32 * 1024, /* A client with a larger request does not move. */
    BACKOFF_MAX = 7,              /* A client that does not read is looked at every 2^7 ms. */
    TIMEOUT_MS = 60000,
    FRAME_BYTES = 10000000,
    BANDIT_FRAME_BYTES = 8000000,
    FRAME_BYTES_MAX = 1 << 30,
    TIMEOUT_MAX_MS = (1 << 28) - 1,
    UPGRADE_HEADERS_MAX = 16 * 1024
};

/* ---- its node ---- */

void guest_settle(struct guest *g, struct app_node *n)
{
    g->state = GUEST_SETTLED;
    g->node = n;
    n->guests_count++;
    n->pollers += g->session || g->bridge;
    list_append(&n->guests, &g->of_node);
}

/* Returns the reason that Bandit gives to terminate/2. It is valid until hosted.text is used again. */
static struct slice gone_reason(const struct guest *g)
{
    static const char *const texts[] = {
        [TRANSPORT_REFUSED] = "beamgate has refused what the client sent",
        [TRANSPORT_BAD_TEXT] = "Received non UTF-8 text frame (RFC6455§8.1)",
        [TRANSPORT_FRAGMENTS_TOO_BIG] = "Received oversize fragmented message",
        [TRANSPORT_INFLATES_TOO_MUCH] = "Received compressed frame inflating too much",
    };
    enum transport_end end = g->transport ? (enum transport_end)g->transport->end : TRANSPORT_LOST;
    if (end == TRANSPORT_TIMED_OUT)
        return SLICE_LIT("w\7timeout");
    if (end == TRANSPORT_CLOSED_BY_US || end == TRANSPORT_CLOSED_BY_PEER)
        return SLICE_LIT("w\6remote");
    if (end == TRANSPORT_FRAME_TOO_BIG)
        return SLICE_LIT("h\2w\5errorw\27max_frame_size_exceeded");
    struct buf *term = &guest_part(g)->text;
    if (texts[end]) {
        buf_reset(term);
        term_put_tagged(term, "error", 2);
        term_put_text(term, texts[end]);
    }
    return texts[end] && buf_ok(term) ? buf_slice(term) : SLICE_LIT("h\2w\5errorw\6closed");
}

void guest_leave_node(struct guest *g)
{
    struct app_node *n = g->node;
    if (n && n->collector.creation && g->x.upgraded)
        exchange_tell_gone(n, g->pid, gone_reason(g));
    else if (n && (g->session || g->bridge))
        session_disconnect(n, g->pid);
    exchange_end(&g->x);
    if (g->bridge)
        bridge_stop(g);
    list_remove(&g->of_node);
    if (n) {
        n->guests_count--;
        n->pollers -= g->session || g->bridge;
    }
    g->node = NULL;
    g->pid = (struct remote_pid){0};
    g->unwritten = 0;
}

/* ---- from the client ---- */

void guest_check_window(struct guest *g)
{
    bool full = g->unacked >= IN_WINDOW;
    if (full != g->paused && !g->bridge)
        transport_pause(g->transport, full);
    g->paused = full;
}

static void count_in(struct guest *g, size_t len)
{
    g->unacked += (uint32_t)len + IN_FRAME_COST;
    guest_check_window(g);
}

static bool close_for_room(struct guest *g)
{
    log_limited(LOG_WARNING, "hosted", "too much waits for the application, closing the client", "conn=%u",
                g->transport->id);
    transport_close(g->transport, CLOSE_TRY_LATER);
    return false;
}

/* Keeps a message in g->held. Returns false if g has ended. */
static bool guest_hold(struct guest *g, enum frame_type type, struct slice payload)
{
    struct transports *all = g->transport->shared;
    uint8_t head[HELD_HEAD] = {(uint8_t)type};
    if (!g->held)
        g->held = client_buf_get(&all->bufs, HELD_MAX);
    if (!g->held)
        return close_for_room(g);
    g->held->asker = g->transport->asker ? g->transport->asker : &all->others;
    if (!asker_fits(g->held->asker, &all->bufs.kept, payload.len))
        return close_for_room(g);
    put_be32(head + 1, (uint32_t)payload.len);
    buf_add(&g->held->b, head, sizeof(head));
    buf_add_slice(&g->held->b, payload);
    client_buf_count(&all->bufs, g->held);
    return buf_ok(&g->held->b) || close_for_room(g);
}

bool held_next(const struct client_buf *held, size_t *at, enum frame_type *type, struct slice *payload)
{
    if (!held || *at >= held->b.len)
        return false;
    const uint8_t *head = held->b.data + *at;
    *type = (enum frame_type)head[0];
    *payload = slice_make(head + HELD_HEAD, get_be32(head + 1));
    *at += HELD_HEAD + payload->len;
    return true;
}

static const char *opcode_of(enum frame_type type)
{
    if (type == FRAME_TEXT || type == FRAME_BINARY)
        return type == FRAME_TEXT ? "text" : "binary";
    return type == FRAME_PING ? "ping" : "pong";
}

bool guest_send(struct guest *g, enum frame_type type, struct slice payload)
{
    if (g->bridge) {
        if (!guest_hold(g, type, payload))
            return false;
        bridge_flush(g);
        return true;
    }
    if (!node_is_linked(g->node)) /* The client is told of the loss at the end of this turn. */
        return true;
    struct buf *out = node_begin(g->node, g->pid, LINK_DATA);
    if (out) {
        term_put_tagged(out, "beamgate", 3);
        term_put_atom(out, opcode_of(type));
        term_put_binary(out, payload);
    }
    if (!out || !node_commit(g->node))
        return close_for_room(g);
    count_in(g, payload.len);
    return true;
}

/* A client that is between nodes has its heartbeats answered here. One that says more moves at once. */
static void take_between_nodes(struct guest *g, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (!topics_read_head(g, type == FRAME_BINARY, payload, &f)) {
        transport_close(g->transport, CLOSE_RESTART);
    } else if (slice_is(f.topic, "\"phoenix\"")) {
        topics_note(g, &f, payload);
        topics_answer_heartbeat(g);
    } else if (guest_hold(g, type, payload)) {
        count_in(g, payload.len);
        if (g->state == GUEST_LOST)
            guest_move(g);
    }
}

void guest_message(struct guest *g, enum frame_type type, struct slice payload)
{
    bool data = type == FRAME_TEXT || type == FRAME_BINARY;
    struct channel_frame f;
    if (type == FRAME_TEXT && !g->any_text && !g->session &&
        utf8_valid_prefix(payload.ptr, payload.len) != payload.len) {
        metric_inc(guest_part(g)->o.metrics, METRIC_CLIENT_BAD_FRAMES);
        g->transport->end = TRANSPORT_BAD_TEXT;
        transport_close(g->transport, CLOSE_BAD_UTF8);
        return;
    }
    if (g->state != GUEST_SETTLED) {
        if (data && g->state != GUEST_CLOSING)
            take_between_nodes(g, type, payload);
        return;
    }
    if (data && topics_read_head(g, type == FRAME_BINARY, payload, &f)) {
        if (g->restarts && slice_is(f.event, "\"phx_join\"")) /* It joins again on the next connection (P-085). */
            return;
        topics_note(g, &f, payload);
    }
    if (!g->session) /* Its messages travel in its own requests. */
        (void)guest_send(g, type, payload);
}

/* The timeout runs from the end of the last handle_in/2, which only the client's process knows. */
bool guest_idle(struct guest *g, uint32_t timeout_ms)
{
    struct buf *out = g->state == GUEST_SETTLED && g->x.upgraded ? node_begin(g->node, g->pid, LINK_PROTOCOL) : NULL;
    if (!out)
        return false;
    term_put_tagged(out, "beamgate", 3);
    term_put_atom(out, "idle");
    term_put_uint(out, timeout_ms);
    return node_commit(g->node);
}

/* ---- to the client ---- */

void guest_look_later(struct guest *g, timer_fn *fn)
{
    g->x.timer.fn = fn;
    timer_arm_in(guest_part(g)->o.timers, &g->x.timer, UINT64_C(1000) << g->backoff);
    if (g->backoff < BACKOFF_MAX)
        g->backoff++;
}

static void return_credit(struct timer *t)
{
    struct guest *g = container_of(t, struct guest, x.timer);
    size_t unsent = transport_unsent(g->transport);
    struct buf *out = unsent + OUT_CREDIT <= g->unwritten ? node_begin(g->node, g->pid, LINK_PROTOCOL) : NULL;
    if (out) {
        term_put_tagged(out, "beamgate", 3);
        term_put_atom(out, "written");
        term_put_uint(out, g->unwritten - unsent);
        (void)node_commit(g->node); /* If that fails the link is closed. */
        g->unwritten = (uint32_t)unsent;
        g->backoff = 0;
    }
    if (g->unwritten >= 2 * OUT_CREDIT)
        guest_look_later(g, return_credit);
}

static void write_frame(struct transport *t, enum frame_type type, struct slice payload, struct shared_frames *shared)
{
    if (shared) {
        transport_share(t, shared);
        return;
    }
    struct buf *out = transport_frame_begin(t);
    if (!out)
        return;
    buf_add_slice(out, payload);
    transport_frame_end(t, type);
}

void guest_frame(struct guest *g, enum frame_type type, struct slice payload, struct shared_frames *shared,
                 bool may_end)
{
    bool may_be_reply = g->replies_due && !g->transport->shared->fans_out;
    bool watched = (may_end || g->joins_pending || g->heartbeat[0] || may_be_reply) && type < FRAME_CLOSE;
    if (!watched || topics_watch(g, type == FRAME_BINARY, payload))
        write_frame(g->transport, type, payload, shared);
    if (g->bridge)
        return;
    g->unwritten += (uint32_t)payload.len + OUT_FRAME_COST;
    if (g->unwritten >= 2 * OUT_CREDIT && !timer_armed(&g->x.timer))
        return_credit(&g->x.timer);
}

/* ---- admission ---- */

static uint64_t take_ticket(struct guest *g)
{
    slots_remove(&guest_part(g)->asked, g->asked);
    g->asked = HANDLE_NONE;
    return g->ticket;
}

void guest_admitted(struct guest *g, struct app_node *n, struct guest_admission *a)
{
    bool moves = g->state == GUEST_MOVING;
    guest_settle(g, n);
    if (!moves) {
        a->guest = g;
        edge_admit(guest_part(g)->o.edge, take_ticket(g), a);
    } else if (edge_set_guest_id(g->transport, a->id) == BG_OK) {
        guest_moved(g);
    } else {
        transport_close(g->transport, CLOSE_RESTART);
    }
}

/* The gateway never invents the refusal of a join: a client that no node takes is closed, and connects again.
 */
void guest_unanswered(struct guest *g, unsigned status)
{
    struct hosted *h = guest_part(g);
    metric_inc(h->o.metrics, METRIC_HOSTED_REFUSALS);
    if (g->transport) {
        transport_close(g->transport, CLOSE_RESTART);
        return;
    }
    forward_status(h, take_ticket(g), status);
    guest_end(g);
}

void guest_refused(struct guest *g, const struct item *response)
{
    if (response->number == 403 && g->request->has_origin)
        log_limited(LOG_INFO, "hosted", "the application has refused a client",
                    "path=%s hint=\"its log says why; check_origin and url of the endpoint decide about the Origin\"",
                    g->x.host->path);
    if (!g->transport)
        forward_response(guest_part(g), take_ticket(g), response, g->off_route);
    guest_unanswered(g, 503); /* The ticket is used, so this only counts and ends it. */
}

static uint32_t bounded(uint32_t value, uint32_t most)
{
    return value < most ? value : most;
}

static uint32_t size_limit(struct slice options, const char *key, uint32_t fallback)
{
    uint32_t most = item_number(options, key, fallback);
    return most ? bounded(most, FRAME_BYTES_MAX) : FRAME_BYTES_MAX;
}

/* Cowboy applies max_frame_size to the whole message. Bandit, which is known by its code for idle clients, applies it
 * to each frame with its header, and has limits of their own for fragments and for inflating. */
static void take_limits(struct slice options, struct guest_admission *a)
{
    bool bandit = item_number(options, "timeout_code", CLOSE_PROTOCOL) == CLOSE_PROTOCOL;
    uint32_t frame = size_limit(options, "max_frame_size", bandit ? BANDIT_FRAME_BYTES : FRAME_BYTES);
    a->max_message_bytes = frame;
    if (!bandit)
        return;
    uint32_t header = frame >= 65536 + 14 ? 14 : frame >= 126 + 8 ? 8 : 6;
    a->wire.frame_bytes = frame > header ? frame - header : frame;
    a->wire.fragmented_bytes =
        size_limit(options, "max_fragmented_message_size", frame > BANDIT_FRAME_BYTES ? frame : BANDIT_FRAME_BYTES);
    a->wire.inflate_ratio = (uint16_t)bounded(item_number(options, "max_inflate_ratio", 0), UINT16_MAX);
    if (a->wire.fragmented_bytes > frame)
        a->max_message_bytes = a->wire.fragmented_bytes;
}

static enum serializer serializer_of(struct slice options)
{
    struct slice module = item_text(options, "serializer");
    if (slice_is(module, "Elixir.Phoenix.Socket.V2.JSONSerializer"))
        return SERIALIZER_V2;
    return slice_is(module, "Elixir.Phoenix.Socket.V1.JSONSerializer") ? SERIALIZER_V1 : SERIALIZER_OWN;
}

static void on_upgraded(struct guest *g, struct app_node *n, const struct item *it)
{
    enum serializer v = serializer_of(it->options);
    bool changed = g->transport && v != g->told_serializer;
    struct guest_admission a = {
        .id = item_text(it->options, "id"),
        .timeout_ms = bounded(item_number(it->options, "timeout", TIMEOUT_MS), TIMEOUT_MAX_MS),
        .own_serializer = v == SERIALIZER_OWN && item_text(it->options, "serializer").len > 0,
        .compress = slice_is(item_text(it->options, "compress"), "true"),
    };
    struct buf headers;
    buf_init(&headers, UPGRADE_HEADERS_MAX);
    take_limits(it->options, &a);
    g->any_text = slice_is(item_text(it->options, "validate_text"), "false");
    g->pid = (struct remote_pid){it->pid.id, it->pid.serial, it->pid.creation};
    g->told_serializer = (uint8_t)v;
    if (!g->transport)
        g->serializer = (uint8_t)v;
    if (!changed && item_put_headers(it->headers, &headers)) {
        a.headers = buf_slice(&headers);
        guest_admitted(g, n, &a);
    } else {
        log_limited(LOG_WARNING, "hosted", "an upgrade cannot be passed on", "path=%s reason=\"%s\"", g->x.host->path,
                    changed ? "the next node has another serializer" : "its headers are not valid");
        guest_settle(g, n); /* So its process hears of the end. */
        guest_unanswered(g, 500);
    }
    buf_fini(&headers);
}

static void on_close(struct guest *g, const struct item *it)
{
    bool valid = it->number >= CLOSE_NORMAL && it->number < 5000;
    transport_close_with(g->transport, valid ? (unsigned)it->number : CLOSE_SERVER_ERROR, it->bytes);
}

static void on_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct guest *g = container_of(x, struct guest, x);
    bool settled = g->state == GUEST_SETTLED;
    if (it->kind == ITEM_CREDIT && settled) {
        g->unacked -= bounded((uint32_t)it->number, g->unacked);
        guest_check_window(g);
    } else if (it->kind == ITEM_IDLE) {
        if (g->transport && g->transport->ops->close_if_idle)
            g->transport->ops->close_if_idle(g->transport);
    } else if (it->kind == ITEM_UPGRADED) {
        on_upgraded(g, n, it);
    } else if (it->kind == ITEM_CLOSE && settled) {
        on_close(g, it);
    } else if (it->kind == ITEM_CREDIT || it->kind == ITEM_SESSION) {
        return;
    } else if (settled) {
        guest_lose_node(g);
        node_closes(n, "it is stopping");
    } else if (it->kind == ITEM_RESPONSE) {
        guest_refused(g, it);
    } else {
        guest_unanswered(g, it->kind == ITEM_CLOSE ? 500 : 503);
    }
}

static void put_request(const struct exchange *x, struct buf *out)
{
    request_put(out, container_of(x, const struct guest, x)->request,
                &(struct request_extra){.method = SLICE_LIT("GET")});
}

static void on_failed(struct exchange *x)
{
    guest_unanswered(container_of(x, struct guest, x), 503);
}

void guest_forget(struct exchange *x)
{
    guest_end(container_of(x, struct guest, x));
}

static const struct exchange_ops websocket_ops = {put_request, on_item, on_failed, guest_forget};

struct guest *guest_new(struct guest_host *host, uint64_t client)
{
    struct guest *g = calloc(1, sizeof(*g));
    if (!g)
        return NULL;
    exchange_init(&g->x, &websocket_ops, host, client);
    list_init(&g->of_node);
    g->serializer = SERIALIZER_OWN;
    return g;
}

static bool asks_for_quick_rejoin(struct hosted *h, struct slice query)
{
    buf_reset(&h->text);
    return http_query_get(query, "quick_rejoin", &h->text) == BG_OK && slice_is(buf_slice(&h->text), "true");
}

handle_t guest_request(struct hosted *h, const struct guest_request *req)
{
    struct guest *g = guest_new(req->host, req->from->at ? gate_asker(req->from->at)->id : 0);
    if (!g)
        return HANDLE_NONE;
    g->ticket = req->ticket;
    g->quick = asks_for_quick_rejoin(h, req->head->query);
    g->off_route = !host_has_route(req->host, req->head->path);
    g->request = request_save(req);
    g->asked = slots_add(&h->asked, &g->x);
    if (!g->request || g->asked == HANDLE_NONE || (req->wish == GUEST_POLLING && !bridge_init(g))) {
        guest_end(g);
        return HANDLE_NONE;
    }
    exchange_admit(&g->x);
    return g->asked;
}

void guest_begin(struct guest *g, struct transport *t, enum serializer v)
{
    g->transport = t;
    if (v != SERIALIZER_OWN)
        g->serializer = (uint8_t)v;
    if (g->bridge) {
        bridge_poll_soon(g);
    } else if (strcmp(g->x.host->app->set->on_node_loss, "close") == 0 ||
               (g->request && g->request->headers_len + g->request->query_len > KEPT_REQUEST_MAX)) {
        free(g->request);
        g->request = NULL;
    }
}

void guest_end(struct guest *g)
{
    guest_leave_node(g);
    slots_remove(&guest_part(g)->asked, g->asked);
    while (g->channels)
        channel_forget(g->channels);
    if (g->session)
        session_end(g->session);
    if (g->held)
        client_buf_put(&g->transport->shared->bufs, &g->held);
    free(g->bridge);
    free(g->request);
    free(g);
}
