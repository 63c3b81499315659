/*
 * hosted_bridge.c: long polling on a path that also has topics of the gateway. The client has a session of the gateway,
 * and the gateway polls the application as a client would, with that client's first request.
 *
 * The client's own exchange opens the session and then polls. A second one sends the held messages, one at a time.
 */
#include "frames.h"
#include "polling.h"
#include "topics.h"

#include <stdlib.h>

#include "base/conditions.h"
#include "codec/text/base64.h"

enum {
    UNSENT_MAX = 1024 * 1024, /* unsent bytes for the client at which polling pauses */
    STOPPING_US = 250000,     /* how long an endpoint may call itself ready after it has ended its sessions */
    VERDICT_MAX_US = 10000000,
    LOOK_US = 50000
};

struct poll_bridge {
    struct exchange send;
    struct hosted_client *client;
    char *token;           /* NULL while there is no session */
    struct buf id, caller; /* of a session that is being opened */
    handle_t watcher;      /* monitors a session that has named a caller */
    size_t sent;           /* bytes of client->held that have been sent */
    bool ended;            /* whether the application has ended the session */
    uint64_t ended_us;
    bool is_numbered;          /* as in the answer that has opened the session */
    bool has_polled;           /* whether the session's first poll has been answered */
    struct poll_counts counts; /* A session that numbers its messages needs them in each request (A-7100). */
};

static struct slice token_of(const struct hosted_client *c)
{
    return c->bridge->token ? slice_str(c->bridge->token) : SLICE_NONE;
}

/* ---- sending ---- */

static void put_send(const struct exchange *x, struct buf *out)
{
    const struct poll_bridge *b = container_of(x, const struct poll_bridge, send);
    struct request_extra extra = {.method = SLICE_LIT("POST"),
                                  .token = token_of(b->client),
                                  .content_type = SLICE_LIT("application/json"),
                                  .number = {.value = b->counts.sent + 1, .is_given = b->is_numbered}};
    struct buf line;
    enum frame_type type = FRAME_TEXT;
    size_t at = b->sent;
    buf_init(&line, 0);
    if (flow_next_held(b->client->held, &at, &type, &extra.body) && type == FRAME_BINARY) { /* L-046 */
        base64_encode(extra.body, &line);
        extra.content_type = SLICE_LIT("application/x-ndjson");
        extra.body = buf_slice(&line);
    }
    request_put(out, b->client->request, &extra);
    out->failed = out->failed || !buf_ok(&line);
    buf_fini(&line);
}

static void on_send_failed(struct exchange *x)
{
    client_lose_node(container_of(x, struct poll_bridge, send)->client);
}

static void on_send_timer(struct timer *t)
{
    struct poll_bridge *b = container_of(t, struct poll_bridge, send.timer);
    struct hosted_client *c = b->client;
    struct client_bufs *bufs = &c->transport->shared->bufs;
    struct slice payload;
    enum frame_type type;
    if (!exchange_send(&b->send, c->node)) {
        client_lose_node(c);
        return;
    }
    b->counts.sent++;
    (void)flow_next_held(c->held, &b->sent, &type, &payload);
    if (2 * b->sent < c->held->b.len)
        return;
    buf_consume(&c->held->b, b->sent);
    b->sent = 0;
    client_buf_count(bufs, c->held);
    if (c->held->b.len == 0)
        client_buf_put(bufs, &c->held);
}

void bridge_flush(struct hosted_client *c)
{
    struct exchange *send = &c->bridge->send;
    if (c->held && !send->node && !c->bridge->ended)
        timer_arm_in(client_part(c)->o.timers, &send->timer, 0);
}

static void close_if_node_stays(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct hosted_client, x.timer);
    struct timers *timers = client_part(c)->o.timers;
    uint64_t ended_us = c->bridge->ended_us;
    if (c->node->confirmed_us >= ended_us + STOPPING_US || timers->now_us >= ended_us + VERDICT_MAX_US)
        transport_close(c->transport, CLOSE_GOING_AWAY);
    else
        timer_arm_in(timers, t, LOOK_US);
}

/* A session ends in the same way whether it is disconnected or its node stops. So the client is closed only when
 * the node has said since that it is ready. If it says otherwise, the client moves. */
static void session_ended(struct hosted_client *c)
{
    exchange_end(&c->x);
    exchange_end(&c->bridge->send);
    c->bridge->ended = true;
    c->bridge->ended_us = client_part(c)->o.timers->now_us;
    c->x.timer.fn = close_if_node_stays;
    timer_arm_in(client_part(c)->o.timers, &c->x.timer, STOPPING_US);
}

/* Phoenix lets the poll of a disconnected session wait to the end of its window. Calls must not go on so long (H-203).
 */
static void on_session_down(void *client, handle_t self, handle_t monitor, struct slice reason)
{
    struct hosted_client *c = client;
    struct slice why;
    (void)self;
    (void)monitor;
    if (term_as_pair(reason, "shutdown", &why) && term_is_atom(why, "disconnected"))
        transport_close(c->transport, CLOSE_GOING_AWAY);
    else if (!c->bridge->ended)
        session_ended(c);
}

static const struct process_ops watcher_ops = {.kind = "poll_session", .exit = process_stay, .down = on_session_down};

/* Returns true if the item is a poll's answer with this status or the other. Else the client is closed or moved. */
static bool is_answer(struct hosted_client *c, const struct item *it, unsigned other, struct poll_reply *reply)
{
    if (it->kind == ITEM_RESPONSE && it->number == 200 && poll_reply_read(it->bytes, reply) &&
        (reply->status == 200 || reply->status == other))
        return true;
    if (it->kind == ITEM_LEAVING)
        client_lose_node(c);
    else
        session_ended(c);
    return false;
}

static bool ends_request(const struct item *it)
{
    return it->kind != ITEM_SESSION && it->kind != ITEM_CREDIT;
}

/* 408 says that the socket is still busy with the message. */
static void on_send_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct hosted_client *c = container_of(x, struct poll_bridge, send)->client;
    struct poll_reply reply;
    (void)n;
    if (ends_request(it) && is_answer(c, it, 408, &reply))
        bridge_flush(c);
}

static const struct exchange_ops send_ops = {put_send, on_send_item, on_send_failed, NULL};

/* ---- polling ---- */

static void put_poll(const struct exchange *x, struct buf *out)
{
    const struct hosted_client *c = container_of(x, const struct hosted_client, x);
    const struct request_extra extra = {
        .method = SLICE_LIT("GET"),
        .token = token_of(c),
        .number = {.value = c->bridge->counts.received, .is_given = c->bridge->is_numbered}};
    request_put(out, c->request, &extra);
}

static void poll_now(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct hosted_client, x.timer);
    if (transport_unsent(c->transport) >= UNSENT_MAX)
        flow_look_later(c, poll_now);
    else if (!exchange_send(&c->x, c->node))
        client_lose_node(c);
}

void bridge_poll_soon(struct hosted_client *c)
{
    c->backoff = 0;
    c->x.timer.fn = poll_now;
    timer_arm_in(client_part(c)->o.timers, &c->x.timer, 0);
}

/* Returns false unless the message is {"binary": Base64} (L-060). */
static bool take_binary(struct hosted_client *c, struct slice message)
{
    struct slice text = json_kind(message) == JSON_OBJECT ? json_member(message, SLICE_LIT("binary")) : SLICE_NONE;
    struct buf bytes = {0};
    bool is_binary = text.len && json_kind(text) == JSON_STRING &&
                     base64_decode(json_string_in(text, &client_part(c)->text), &bytes) == BG_OK;
    if (is_binary)
        frames_to_client(c, FRAME_BINARY, buf_slice(&bytes), NULL, false, true);
    buf_fini(&bytes);
    return is_binary;
}

static uint64_t first_number(const struct poll_bridge *b, const struct poll_reply *reply)
{
    struct slice key, message;
    struct json_iter it;
    if (!reply->last.is_given)
        return b->counts.received + 1;
    uint64_t first = reply->last.value + 1;
    json_iter_init(&it, reply->messages);
    while (first > 0 && json_iter_next(&it, &key, &message))
        first--;
    return first;
}

/* Returns false if messages are missing before these. */
static bool take_messages(struct hosted_client *c, const struct poll_reply *reply)
{
    struct slice key, message;
    struct json_iter it;
    json_iter_init(&it, reply->messages);
    for (uint64_t number = first_number(c->bridge, reply); json_iter_next(&it, &key, &message); number++) {
        enum poll_order order = poll_counts_receive(&c->bridge->counts, number);
        if (order == POLL_GAP)
            return false;
        if (order == POLL_COPY || take_binary(c, message))
            continue;
        struct slice text =
            json_kind(message) == JSON_STRING ? json_string_in(message, &client_part(c)->text) : message;
        frames_to_client(c, FRAME_TEXT, text, NULL, topics_may_end(text), true);
    }
    return true;
}

static void on_opened(struct hosted_client *c, struct app_node *n, const struct item *it)
{
    struct poll_bridge *b = c->bridge;
    struct poll_reply reply;
    if (it->kind != ITEM_RESPONSE) {
        admit_unanswered(c, n, it->kind == ITEM_LEAVING ? 503 : 500);
    } else if (it->number != 200 || !poll_reply_read(it->bytes, &reply) || reply.status != 410 || !reply.token.len) {
        admit_refused(c, n, it);
    } else {
        b->is_numbered = reply.last.is_given;
        b->has_polled = false;
        b->counts = (struct poll_counts){0};
        b->token = slice_dup(reply.token);
        if (b->caller.len)
            b->watcher = session_watch(n, c->pid, &watcher_ops, c);
        if (!b->token || (b->caller.len && b->watcher == HANDLE_NONE)) {
            admit_unanswered(c, n, 503);
            return;
        }
        struct buf id = b->id, caller = b->caller; /* The client may end while these are read. */
        buf_init(&b->caller, 0);
        buf_init(&b->id, 0);
        admit_accepted(c, n, &(struct app_admission){.id = buf_slice(&id), .caller = buf_slice(&caller)});
        buf_fini(&caller);
        buf_fini(&id);
    }
}

/* A session that has only just been opened is seldom gone. A Phoenix that numbers its messages may say so because its
 * protocol has changed before its release (A-3000). */
static void judge_first_poll(struct hosted_client *c, const struct item *it)
{
    const struct slice path = slice_str(c->x.host->path);
    struct poll_reply reply;
    c->bridge->has_polled = true;
    if (it->kind != ITEM_RESPONSE || !poll_reply_read(it->bytes, &reply))
        return;
    if (reply.status == 200 || reply.status == 204) {
        condition_clear(CONDITION_LONG_POLL, path);
        return;
    }
    log_limited(LOG_WARNING, "hosted", "the application refuses the first poll of a session",
                "path=%s status=%u hint=\"%s\"", c->x.host->path, reply.status,
                c->bridge->is_numbered ? "its Phoenix has a newer long polling; upgrade beamgate" : NULL);
    if (c->bridge->is_numbered)
        condition_set(CONDITION_LONG_POLL, path, SLICE_NONE);
}

static void on_poll_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct hosted_client *c = container_of(x, struct hosted_client, x);
    struct poll_reply reply;
    if (it->kind == ITEM_SESSION) {
        c->pid = item_pid(it);
        buf_reset(&c->bridge->id);
        buf_add_slice(&c->bridge->id, it->bytes);
        buf_reset(&c->bridge->caller);
        buf_add_slice(&c->bridge->caller, it->caller);
    }
    if (!ends_request(it))
        return;
    if (c->state != CLIENT_SETTLED) {
        on_opened(c, n, it);
        return;
    }
    if (!c->bridge->has_polled)
        judge_first_poll(c, it);
    if (!is_answer(c, it, 204, &reply))
        return;
    if (take_messages(c, &reply))
        bridge_poll_soon(c);
    else
        session_ended(c);
}

static void on_poll_failed(struct exchange *x)
{
    struct hosted_client *c = container_of(x, struct hosted_client, x);
    if (c->state == CLIENT_SETTLED)
        client_lose_node(c);
    else
        admit_unanswered(c, NULL, 503);
}

static const struct exchange_ops poll_ops = {put_poll, on_poll_item, on_poll_failed, client_forget};

bool bridge_init(struct hosted_client *c)
{
    c->bridge = calloc(1, sizeof(*c->bridge));
    if (!c->bridge)
        return false;
    exchange_init(&c->bridge->send, &send_ops, c->x.host, c->x.address);
    c->bridge->send.timer.fn = on_send_timer;
    c->bridge->client = c;
    c->x.ops = &poll_ops;
    return true;
}

void bridge_stop(struct hosted_client *c)
{
    struct poll_bridge *b = c->bridge;
    exchange_end(&b->send);
    free(b->token);
    b->token = NULL;
    b->sent = 0;
    b->ended = false;
    buf_fini(&b->id);
    buf_fini(&b->caller);
    process_end_atom(client_part(c)->o.processes, b->watcher, "normal");
    b->watcher = HANDLE_NONE;
}
