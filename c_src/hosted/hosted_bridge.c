/*
 * hosted_bridge.c: long polling on a path that also has topics of the gateway. The client has a session of the gateway,
 * and the gateway polls the application as a client would, with that client's first request.
 *
 * The guest's own exchange opens the session and then polls. A second one sends the held messages, one at a time.
 */
#include "hosted_internal.h"

#include <openssl/evp.h>
#include <stdlib.h>

enum {
    UNSENT_MAX = 1024 * 1024, /* The gateway does not poll while so much waits for the client. */
    STOPPING_US = 250000,     /* An endpoint that has ended its sessions may call itself ready for so long. */
    VERDICT_MAX_US = 10000000,
    LOOK_US = 50000
};

struct poll_bridge {
    struct exchange send;
    struct guest *guest;
    char *token; /* It is NULL while there is no session. */
    struct buf id;
    size_t sent; /* So many bytes of guest->held have been sent. */
    bool ended;  /* The application has ended the session. */
    uint64_t ended_us;
};

static struct slice token_of(const struct guest *g)
{
    return g->bridge->token ? slice_str(g->bridge->token) : SLICE_NONE;
}

/* ---- sending ---- */

static void put_send(const struct exchange *x, struct buf *out)
{
    const struct poll_bridge *b = container_of(x, const struct poll_bridge, send);
    struct request_extra extra = {SLICE_LIT("POST"), token_of(b->guest), SLICE_LIT("application/json"), SLICE_NONE};
    struct buf line;
    enum frame_type type = FRAME_TEXT;
    size_t at = b->sent;
    buf_init(&line, 0);
    if (held_next(b->guest->held, &at, &type, &extra.body) && type == FRAME_BINARY) { /* L-046 */
        uint8_t *room = buf_reserve(&line, (extra.body.len + 2) / 3 * 4 + 1);
        if (room)
            line.len = (size_t)EVP_EncodeBlock(room, (const uint8_t *)extra.body.ptr, (int)extra.body.len);
        extra.content_type = SLICE_LIT("application/x-ndjson");
        extra.body = buf_slice(&line);
    }
    request_put(out, b->guest->request, &extra);
    out->failed = out->failed || !buf_ok(&line);
    buf_fini(&line);
}

static void on_send_failed(struct exchange *x)
{
    guest_lose_node(container_of(x, struct poll_bridge, send)->guest);
}

static void on_send_timer(struct timer *t)
{
    struct poll_bridge *b = container_of(t, struct poll_bridge, send.timer);
    struct guest *g = b->guest;
    struct client_bufs *bufs = &g->transport->shared->bufs;
    struct slice payload;
    enum frame_type type;
    if (!exchange_send(&b->send, g->node)) {
        guest_lose_node(g);
        return;
    }
    (void)held_next(g->held, &b->sent, &type, &payload);
    if (2 * b->sent < g->held->b.len)
        return;
    buf_consume(&g->held->b, b->sent);
    b->sent = 0;
    client_buf_count(bufs, g->held);
    if (g->held->b.len == 0)
        client_buf_put(bufs, &g->held);
}

void bridge_flush(struct guest *g)
{
    struct exchange *send = &g->bridge->send;
    if (g->held && !send->node && !g->bridge->ended)
        timer_arm_in(guest_part(g)->o.timers, &send->timer, 0);
}

static void close_if_node_stays(struct timer *t)
{
    struct guest *g = container_of(t, struct guest, x.timer);
    struct timers *timers = guest_part(g)->o.timers;
    uint64_t ended_us = g->bridge->ended_us;
    if (g->node->confirmed_us >= ended_us + STOPPING_US || timers->now_us >= ended_us + VERDICT_MAX_US)
        transport_close(g->transport, CLOSE_GOING_AWAY);
    else
        timer_arm_in(timers, t, LOOK_US);
}

/* A session ends in the same way whether it is disconnected or its node stops. So the client is closed only when
 * the node has said since that it is ready. If it says otherwise, the client moves. */
static void session_ended(struct guest *g)
{
    exchange_end(&g->x);
    exchange_end(&g->bridge->send);
    g->bridge->ended = true;
    g->bridge->ended_us = guest_part(g)->o.timers->now_us;
    g->x.timer.fn = close_if_node_stays;
    timer_arm_in(guest_part(g)->o.timers, &g->x.timer, STOPPING_US);
}

/* Returns true if the item is a poll's answer with this status or the other. Else the client is closed or moved. */
static bool is_answer(struct guest *g, const struct item *it, unsigned other, struct poll_reply *reply)
{
    if (it->kind == ITEM_RESPONSE && it->number == 200 && poll_reply_read(it->bytes, reply) &&
        (reply->status == 200 || reply->status == other))
        return true;
    if (it->kind == ITEM_LEAVING)
        guest_lose_node(g);
    else
        session_ended(g);
    return false;
}

static bool ends_request(const struct item *it)
{
    return it->kind != ITEM_SESSION && it->kind != ITEM_CREDIT;
}

/* 408 says that the socket is still busy with the message. */
static void on_send_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct guest *g = container_of(x, struct poll_bridge, send)->guest;
    struct poll_reply reply;
    (void)n;
    if (ends_request(it) && is_answer(g, it, 408, &reply))
        bridge_flush(g);
}

static const struct exchange_ops send_ops = {put_send, on_send_item, on_send_failed, NULL};

/* ---- polling ---- */

static void put_poll(const struct exchange *x, struct buf *out)
{
    const struct guest *g = container_of(x, const struct guest, x);
    request_put(out, g->request, &(struct request_extra){.method = SLICE_LIT("GET"), .token = token_of(g)});
}

static void poll_now(struct timer *t)
{
    struct guest *g = container_of(t, struct guest, x.timer);
    if (transport_unsent(g->transport) >= UNSENT_MAX)
        guest_look_later(g, poll_now);
    else if (!exchange_send(&g->x, g->node))
        guest_lose_node(g);
}

void bridge_poll_soon(struct guest *g)
{
    g->backoff = 0;
    g->x.timer.fn = poll_now;
    timer_arm_in(guest_part(g)->o.timers, &g->x.timer, 0);
}

static void take_messages(struct guest *g, struct slice messages)
{
    struct slice key, message;
    struct json_iter it;
    json_iter_init(&it, messages);
    while (json_iter_next(&it, &key, &message)) {
        struct slice text = json_kind(message) == JSON_STRING ? json_string_in(message, &guest_part(g)->text) : message;
        guest_frame(g, FRAME_TEXT, text, NULL, topics_may_end(text));
    }
}

static void on_opened(struct guest *g, struct app_node *n, const struct item *it)
{
    struct poll_bridge *b = g->bridge;
    struct poll_reply reply;
    if (it->kind != ITEM_RESPONSE) {
        guest_unanswered(g, it->kind == ITEM_LEAVING ? 503 : 500);
    } else if (it->number != 200 || !poll_reply_read(it->bytes, &reply) || reply.status != 410 || !reply.token.len) {
        guest_refused(g, it);
    } else {
        b->token = slice_dup(reply.token);
        if (!b->token) {
            guest_unanswered(g, 503);
            return;
        }
        struct buf id = b->id; /* The guest may end while this is read. */
        buf_init(&b->id, 0);
        guest_admitted(g, n, &(struct guest_admission){.id = buf_slice(&id)});
        buf_fini(&id);
    }
}

static void on_poll_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct guest *g = container_of(x, struct guest, x);
    struct poll_reply reply;
    if (it->kind == ITEM_SESSION) {
        g->pid = (struct remote_pid){it->pid.id, it->pid.serial, it->pid.creation};
        buf_reset(&g->bridge->id);
        buf_add_slice(&g->bridge->id, it->bytes);
    }
    if (!ends_request(it))
        return;
    if (g->state != GUEST_SETTLED) {
        on_opened(g, n, it);
    } else if (is_answer(g, it, 204, &reply)) {
        take_messages(g, reply.messages);
        bridge_poll_soon(g);
    }
}

static void on_poll_failed(struct exchange *x)
{
    struct guest *g = container_of(x, struct guest, x);
    if (g->state == GUEST_SETTLED)
        guest_lose_node(g);
    else
        guest_unanswered(g, 503);
}

static const struct exchange_ops poll_ops = {put_poll, on_poll_item, on_poll_failed, guest_forget};

bool bridge_init(struct guest *g)
{
    g->bridge = calloc(1, sizeof(*g->bridge));
    if (!g->bridge)
        return false;
    exchange_init(&g->bridge->send, &send_ops, g->x.host, g->x.client);
    g->bridge->send.timer.fn = on_send_timer;
    g->bridge->guest = g;
    g->x.ops = &poll_ops;
    return true;
}

void bridge_stop(struct guest *g)
{
    struct poll_bridge *b = g->bridge;
    exchange_end(&b->send);
    free(b->token);
    b->token = NULL;
    b->sent = 0;
    b->ended = false;
    buf_fini(&b->id);
}
