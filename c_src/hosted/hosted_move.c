/*
 * hosted_move.c: a client that loses its node is closed with 1012, or keeps its connection and is admitted by another
 * node with its original request. applications[].on_node_loss chooses.
 *
 *   settled -> lost -> told -> queued -> moving -> settled
 *
 * phoenix.js buffers its pushes once it has had phx_error, but discards them after 10 s. So a client is told at the
 * loss, unless its turn is more than NOTICE_S away.
 */
#include "frames.h"
#include "polling.h"
#include "topics.h"

enum { PACE_US = 10000, CLIENTS_AT_ONCE = 500, NOTICE_S = 5 };
enum { REJOIN_US = 1000000 }; /* phoenix.js's pause between phx_error and its join */

static bool has_live_view(const struct hosted_client *c)
{
    for (const struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if (channel_is_live_view(ch))
            return true;
    return false;
}

/* LiveView comes back sooner on a new connection than after phx_error, unless its page shortens the wait. */
static bool may_stay(const struct hosted_client *c)
{
    const char *policy = c->x.host->app->set->on_node_loss;
    if (!c->request || c->opaque || c->serializer == SERIALIZER_OWN || strcmp(policy, "close") == 0)
        return false;
    return c->quick || strcmp(policy, "keep") == 0 || !has_live_view(c);
}

void client_lose_node(struct hosted_client *c)
{
    struct app *app = c->x.host->app;
    bool stays = may_stay(c);
    client_leave_node(c);
    c->state = stays ? CLIENT_LOST : CLIENT_CLOSING;
    list_append(stays ? &app->lost : &app->closing, &c->of_node);
    timer_arm_in(app->h->o.timers, &app->pace, 0);
    if (!stays)
        return;
    client_buf_put(&c->transport->shared->bufs, &c->held);
    flow_give_credit(c, c->unacked);
    topics_answer_heartbeat(c);
}

/* ---- turns ---- */

static bool awaits_turn(const struct hosted_client *c)
{
    return c->state == CLIENT_TOLD || c->state == CLIENT_QUEUED;
}

static struct hosted_client *first_of(const struct list *clients)
{
    return container_of(clients->next, struct hosted_client, of_node);
}

static void queue_for_turn(struct hosted_client *c)
{
    list_remove(&c->of_node);
    list_append(&c->x.host->app->queued, &c->of_node);
    c->state = CLIENT_QUEUED;
}

/* Sends phx_error in the order of joining, but not for the topics whose join the gateway will repeat. */
static void tell_of_loss(struct hosted_client *c)
{
    struct app *app = c->x.host->app;
    list_remove(&c->of_node);
    list_append(&app->told, &c->of_node);
    app->told_count++;
    c->state = CLIENT_TOLD;
    c->rejoins = false;
    if (c->quick) /* */
        topics_push(c, SLICE_LIT("null"), SLICE_LIT("\"beamgate\""), "moved", SLICE_LIT("{}"));
    for (struct hosted_channel *ch = c->channels, *next; ch; ch = next) {
        next = ch->next;
        if (!ch->join) {
            c->rejoins = true;
            channel_lost(ch);
        }
    }
    /* A turn that came before the client's join would not pace that join. */
    bool pauses = c->rejoins && !c->quick && !c->channels;
    if (pauses)
        c->join_due_us = app->h->o.timers->now_us + REJOIN_US;
    else
        queue_for_turn(c);
}

static void begin_move(struct hosted_client *c)
{
    if (c->state == CLIENT_LOST)
        tell_of_loss(c);
    list_remove(&c->of_node);
    c->x.host->app->told_count--;
    c->state = CLIENT_MOVING;
    c->x.patient = !c->channels; /* A client buffers its pushes only for topics that it knows to be lost. */
    exchange_admit(&c->x);
}

static bool is_notice_due(const struct app *app)
{
    return !list_empty(&app->lost) && app->told_count < NOTICE_S * app->set->rejoin_rate;
}

/* Moves are paced, because phoenix.js rejoins after a fixed time, and all clients would do so at once (H-093). */
void app_pace_moves(struct timer *t)
{
    struct app *app = container_of(t, struct app, pace);
    uint64_t now_us = app->h->o.timers->now_us;
    struct list *it;
    for (uint32_t n = 0; n < CLIENTS_AT_ONCE && (it = list_pop(&app->closing)) != NULL; n++)
        transport_close(container_of(it, struct hosted_client, of_node)->transport, CLOSE_RESTART);
    for (uint32_t n = 0; n < CLIENTS_AT_ONCE && is_notice_due(app); n++)
        tell_of_loss(first_of(&app->lost));
    while (!list_empty(&app->told) && now_us >= first_of(&app->told)->join_due_us)
        queue_for_turn(first_of(&app->told));
    if (now_us >= app->next_moves_us) {
        uint32_t rate = app->set->rejoin_rate, most = rate / (1000000 / PACE_US) + 1, moved = 0;
        for (; moved < most && !list_empty(&app->queued); moved++)
            begin_move(first_of(&app->queued));
        app->next_moves_us = now_us + (uint64_t)moved * 1000000 / rate;
    }
    if (!list_empty(&app->closing) || is_notice_due(app))
        timer_arm_in(app->h->o.timers, t, 0);
    else if (!list_empty(&app->queued))
        timer_arm(app->h->o.timers, t, app->next_moves_us);
    else if (!list_empty(&app->told))
        timer_arm(app->h->o.timers, t, first_of(&app->told)->join_due_us);
}

/* ---- messages between two nodes ---- */

static bool is_heartbeat(const struct channel_frame *f)
{
    return slice_is(f->topic, "\"phoenix\"");
}

static bool is_join(const struct channel_frame *f)
{
    return slice_is(f->event, "\"phx_join\"");
}

static bool is_push(const struct channel_frame *f)
{
    return !is_heartbeat(f) && !is_join(f) && !slice_is(f->event, "\"phx_leave\"");
}

void move_note_dropped(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    bool is_data = type == FRAME_TEXT || type == FRAME_BINARY;
    if (!is_data || (topics_read_head(c, type == FRAME_BINARY, payload, &f) && !is_push(&f)))
        return;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_DROPPED);
    log_limited(LOG_WARNING, "hosted", "a client's message is dropped, since its node was lost", "conn=%u path=%s",
                c->transport->id, c->x.host->path);
}

/* Only a client's reaction to phx_error waits for its turn. Any other message has a user who expects an answer. */
static bool starts_move(const struct hosted_client *c, const struct channel_frame *f)
{
    bool reacts_to_error = c->rejoins && !channel_of(c, f->topic);
    return c->state == CLIENT_LOST || (awaits_turn(c) && !reacts_to_error);
}

void move_take_message(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (c->state == CLIENT_CLOSING) {
        move_note_dropped(c, type, payload);
    } else if (!topics_read_head(c, type == FRAME_BINARY, payload, &f)) {
        transport_close(c->transport, CLOSE_RESTART);
    } else if (is_heartbeat(&f)) { /* */
        topics_note_heartbeat(c, &f);
        topics_answer_heartbeat(c);
    } else if (flow_hold(c, type, payload)) {
        flow_take_credit(c, payload.len);
        if (starts_move(c, &f)) {
            begin_move(c);
        } else if (c->state == CLIENT_TOLD) {
            queue_for_turn(c);
            timer_arm_in(client_part(c)->o.timers, &c->x.host->app->pace, 0);
        }
    }
}

/* ---- the end of a move ---- */

void move_cancel(struct hosted_client *c)
{
    struct slice payload;
    enum frame_type type;
    if (!awaits_turn(c) && c->state != CLIENT_MOVING)
        return;
    if (awaits_turn(c))
        c->x.host->app->told_count--;
    for (size_t at = 0; flow_next_held(c->held, &at, &type, &payload);)
        move_note_dropped(c, type, payload);
}

/* Sends the joins that had no reply and those of rejoin_topics (H-091). Returns false if c has ended. */
static bool repeat_joins(struct hosted_client *c)
{
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next) {
        ch->closes_due = 0;
        if (ch->state == TOPIC_JOINED) {
            channel_enter(ch, TOPIC_REJOINING);
            metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_REJOINS);
        }
        if (!frames_send(c, FRAME_TEXT, slice_make(ch->join, ch->join_len)))
            return false;
    }
    return true;
}

/* A push for a topic that has had phx_error is dropped: Phoenix would answer that the topic is unmatched. */
static void send_held(struct hosted_client *c, const struct client_buf *held)
{
    struct channel_frame f;
    struct slice payload;
    enum frame_type type;
    for (size_t at = 0; flow_next_held(held, &at, &type, &payload);) {
        if (topics_read_head(c, type == FRAME_BINARY, payload, &f)) {
            if (c->restarts && is_join(&f)) /* The client joins again on its next connection (P-085). */
                continue;
            if (is_push(&f) && !channel_of(c, f.topic)) {
                move_note_dropped(c, type, payload);
                continue;
            }
            topics_note(c, &f, payload);
        }
        if (!frames_send(c, type, payload))
            return;
    }
}

void client_moved(struct hosted_client *c)
{
    struct client_bufs *bufs = &c->transport->shared->bufs;
    struct client_buf *held = c->held;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_MOVES);
    c->held = NULL;
    flow_give_credit(c, c->unacked);
    if (c->bridge)
        bridge_poll_soon(c);
    if (repeat_joins(c))
        send_held(c, held);
    client_buf_put(bufs, &held);
}
