/*
 * hosted_inbound.c: takes a client's messages to its socket. During a move, move_rule.c says which of them wait, and
 * they follow in their order when their topic has a socket again.
 */
#include "frames.h"
#include "move.h"
#include "polling.h"

/* ---- sending ---- */

static const char *opcode_of(enum frame_type type)
{
    if (type == FRAME_TEXT || type == FRAME_BINARY)
        return type == FRAME_TEXT ? "text" : "binary";
    return type == FRAME_PING ? "ping" : "pong";
}

/* Returns false if c has ended. */
static bool send_frame(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    if (c->bridge) {
        if (!flow_hold(c, type, payload))
            return false;
        bridge_flush(c);
        return true;
    }
    if (!node_is_linked(c->node)) { /* The client is told of the loss at the end of this turn. */
        flow_note_dropped(c, type, payload);
        return true;
    }
    struct buf *out = node_begin_client(c->node, c->pid, opcode_of(type), LINK_DATA);
    if (out)
        term_put_binary(out, payload);
    if (!out || !node_commit(c->node)) {
        exchange_report(&c->x, c->transport, LIMIT_OUTPUT_BYTES);
        return flow_overflow(c);
    }
    flow_take_credit(c, payload.len);
    return true;
}

/* Sends a message to the client's socket. Returns false if c has ended. */
typedef bool send_fn(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                     struct slice payload);

static bool send_all(struct hosted_client *c, struct slice messages, send_fn *send)
{
    struct channel_frame f;
    struct slice payload;
    enum frame_type type;
    for (size_t at = 0; flow_next(messages, &at, &type, &payload);) {
        bool is_read = topics_read_head(c, type == FRAME_BINARY, payload, &f);
        if (!(is_read ? send(c, &f, type, payload) : send_frame(c, type, payload)))
            return false;
    }
    return true;
}

static bool send_plain(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                       struct slice payload)
{
    topics_note(c, f, payload);
    return send_frame(c, type, payload);
}

static bool send_message(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                         struct slice payload)
{
    enum move_message message = topics_kind_of(f);
    struct buf replays;
    if (message != SENT_JOIN && message != SENT_LEAVE)
        return send_plain(c, f, type, payload);
    if (message == SENT_JOIN && c->restarts) /* The client joins again on its next connection (P-085). */
        return true;
    buf_init(&replays, 0);
    topics_note(c, f, payload);
    if (c->move) {
        rejoin_settle(c, f->topic, message == SENT_JOIN ? channel_of(c, f->topic) : NULL, &replays);
        move_look_soon(c);
    }
    move_enlist(c);
    bool lives = send_frame(c, type, payload) && send_all(c, buf_slice(&replays), send_plain);
    buf_fini(&replays);
    return lives;
}

/* ---- routing ---- */

/* ch is the topic's channel, or else its lost one, or NULL. */
static enum move_topic topic_of(const struct hosted_channel *ch, bool is_lost)
{
    if (!ch)
        return MOVE_TOPIC_UNKNOWN;
    if (ch->is_superseded)
        return MOVE_TOPIC_SUPERSEDED;
    if (is_lost)
        return MOVE_TOPIC_LOST;
    return ch->join ? MOVE_TOPIC_REPEATED : MOVE_TOPIC_SERVED;
}

/* ch is as for topic_of(). Returns false if c has ended. */
static bool hold(struct hosted_client *c, struct hosted_channel *ch, enum move_message message, enum frame_type type,
                 struct slice payload)
{
    if (!flow_hold(c, type, payload))
        return false;
    bool supersedes = ch && !ch->is_superseded && message != SENT_PUSH;
    const bool is_for_fence = supersedes && c->state == CLIENT_AWAITING_REJOIN;
    if (!is_for_fence) /* The joins that the fence needs must not stop the reading for the other topics. */
        flow_take_credit(c, payload.len);
    if (supersedes)
        ch->is_superseded = true;
    c->move->holds_push = c->move->holds_push || message == SENT_PUSH;
    return true;
}

static void route_message(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                          struct slice payload)
{
    struct hosted_channel *live = channel_of(c, f->topic), *ch = live ? live : rejoin_find(c, f->topic);
    bool is_replayable = ch && rejoin_may_replay(ch, f->join_ref);
    enum move_message message = topics_kind_of(f);
    switch (move_route((enum move_state)c->state, message, topic_of(ch, !live), is_replayable)) {
    case ROUTE_SEND:
        (void)send_message(c, f, type, payload);
        return;
    case ROUTE_AFTER_CONNECT:
        if (hold(c, ch, message, type, payload))
            move_hasten(c, live != NULL);
        return;
    case ROUTE_AFTER_JOIN:
        if (!rejoin_keep(c, type, payload))
            flow_note_dropped(c, type, payload);
        move_hasten(c, live != NULL);
        return;
    case ROUTE_ANSWER:
        topics_note_heartbeat(c, f);
        topics_answer_heartbeat(c);
        return;
    case ROUTE_DROP:
        flow_note_dropped(c, type, payload);
        return;
    }
}

/* A client whose frames cannot be read cannot move. */
static void take_unread(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    if (c->state == CLIENT_CLOSING)
        flow_note_dropped(c, type, payload);
    else if (c->state >= CLIENT_DRAINING)
        transport_close(c->transport, CLOSE_RESTART);
    else
        (void)send_frame(c, type, payload);
}

static void hold_for_save(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    if (flow_hold(c, type, payload))
        flow_take_credit(c, payload.len);
}

static void on_saved(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct hosted_client, x.timer);
    struct client_bufs *bufs = &c->transport->shared->bufs;
    struct client_buf *held = c->held;
    c->held = NULL;
    c->awaits_save = false;
    flow_give_credit(c, c->unacked);
    if (held)
        (void)send_all(c, buf_slice(&held->b), send_message);
    client_buf_put(bufs, &held);
}

static void take_message(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (!topics_read_head(c, type == FRAME_BINARY, payload, &f))
        take_unread(c, type, payload);
    else if (hold_applies(c, &f, on_saved))
        hold_for_save(c, type, payload);
    else if (c->state == CLIENT_SETTLED && !c->move)
        (void)send_message(c, &f, type, payload);
    else
        route_message(c, &f, type, payload);
}

/* A long-polling client's messages travel in its own requests. */
static void follow_session(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (topics_read_head(c, type == FRAME_BINARY, payload, &f) && !(c->restarts && topics_kind_of(&f) == SENT_JOIN))
        topics_note(c, &f, payload);
}

void inbound_message(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    bool data = type == FRAME_TEXT || type == FRAME_BINARY;
    if (type == FRAME_TEXT && !c->any_text && !c->session &&
        utf8_valid_prefix(payload.ptr, payload.len) != payload.len) {
        metric_inc(client_part(c)->o.metrics, METRIC_CLIENT_BAD_FRAMES);
        c->transport->end = TRANSPORT_BAD_TEXT;
        transport_close(c->transport, CLOSE_BAD_UTF8);
        return;
    }
    if (c->session) {
        if (data && client_has_socket(c))
            follow_session(c, type, payload);
    } else if (data) {
        take_message(c, type, payload);
    } else if (client_has_socket(c)) {
        (void)send_frame(c, type, payload);
    }
}

/* The timeout runs from the end of the last handle_in/2, which only the client's process knows. */
bool inbound_idle(struct hosted_client *c, uint32_t timeout_ms)
{
    return client_has_socket(c) && c->x.upgraded && node_tell(c->node, c->pid, "idle", timeout_ms);
}

/* ---- what has waited ---- */

/* Sends the joins that had no reply and those of rejoin_topics (H-091). Returns false if c has ended. */
static bool repeat_joins(struct hosted_client *c)
{
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next) {
        ch->closes_due = 0;
        ch->is_superseded = false;
        if (ch->state == TOPIC_JOINED) {
            channel_enter(ch, TOPIC_REJOINING);
            metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_REJOINS);
        }
        if (!send_frame(c, FRAME_TEXT, slice_make(ch->join, ch->join_len)))
            return false;
    }
    return true;
}

/* Phoenix would answer that the topic of a push without a channel is unmatched. */
static bool send_held(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                      struct slice payload)
{
    if (topics_kind_of(f) != SENT_PUSH || channel_of(c, f->topic))
        return send_message(c, f, type, payload);
    flow_note_dropped(c, type, payload);
    return true;
}

void inbound_resume(struct hosted_client *c)
{
    struct client_bufs *bufs = &c->transport->shared->bufs;
    struct client_buf *held = c->held;
    c->held = NULL;
    c->move->holds_push = false;
    if (repeat_joins(c) && held)
        (void)send_all(c, buf_slice(&held->b), send_held);
    client_buf_put(bufs, &held);
}
