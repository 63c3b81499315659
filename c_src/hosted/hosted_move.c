/*
 * hosted_move.c: a client that loses its node is closed with 1012, or keeps its connection and is admitted by another
 * node with its original request. applications[].on_node_loss chooses. Such a client hears of the loss only
 * when the next node has admitted it, so that its joins find a socket there.
 */
#include "frames.h"
#include "polling.h"
#include "topics.h"

enum { PACE_US = 10000, CLOSES_AT_ONCE = 500 };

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
    if (!stays || !timer_armed(&app->pace))
        timer_arm_in(app->h->o.timers, &app->pace, 0);
    if (!stays)
        return;
    client_buf_put(&c->transport->shared->bufs, &c->held);
    flow_give_credit(c, c->unacked);
    topics_answer_heartbeat(c);
}

void client_move(struct hosted_client *c)
{
    list_remove(&c->of_node);
    c->state = CLIENT_MOVING;
    exchange_admit(&c->x);
}

/* Moves are paced, because phoenix.js rejoins after a fixed time, and all clients would do so at once (H-093). */
void app_pace_moves(struct timer *t)
{
    struct app *app = container_of(t, struct app, pace);
    uint64_t now_us = app->h->o.timers->now_us;
    struct list *it;
    for (uint32_t n = 0; n < CLOSES_AT_ONCE && (it = list_pop(&app->closing)) != NULL; n++)
        transport_close(container_of(it, struct hosted_client, of_node)->transport, CLOSE_RESTART);
    if (now_us >= app->next_moves_us) {
        uint32_t rate = app->set->rejoin_rate, most = rate / (1000000 / PACE_US) + 1, moved = 0;
        for (; moved < most && !list_empty(&app->lost); moved++)
            client_move(container_of(app->lost.next, struct hosted_client, of_node));
        app->next_moves_us = now_us + (uint64_t)moved * 1000000 / rate;
    }
    if (!list_empty(&app->closing))
        timer_arm_in(app->h->o.timers, t, 0);
    else if (!list_empty(&app->lost))
        timer_arm(app->h->o.timers, t, app->next_moves_us);
}

/* Sends the joins that had no reply and those of rejoin_topics (H-091). The other topics get phx_error, in the order of
 * joining. Returns false if c has ended. */
static bool renew_topics(struct hosted_client *c)
{
    if (c->quick) /* */
        topics_push(c, SLICE_LIT("null"), SLICE_LIT("\"beamgate\""), "moved", SLICE_LIT("{}"));
    for (struct hosted_channel *ch = c->channels, *next; ch; ch = next) {
        next = ch->next;
        ch->closes_due = 0;
        if (!ch->join) {
            channel_lost(ch);
            continue;
        }
        if (ch->state == TOPIC_JOINED) {
            channel_enter(ch, TOPIC_REJOINING);
            metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_REJOINS);
        }
        if (!frames_send(c, FRAME_TEXT, slice_make(ch->join, ch->join_len)))
            return false;
    }
    return true;
}

/* A message for a topic that has had phx_error is dropped: Phoenix would answer that the topic is unmatched. */
static void send_held(struct hosted_client *c, const struct client_buf *held)
{
    struct channel_frame f;
    struct slice payload;
    enum frame_type type;
    for (size_t at = 0; flow_next_held(held, &at, &type, &payload);) {
        if (topics_read_head(c, type == FRAME_BINARY, payload, &f)) {
            topics_note(c, &f, payload);
            if (!c->opaque && !channel_of(c, f.topic) && !slice_is(f.event, "\"phx_leave\""))
                continue;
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
    if (renew_topics(c))
        send_held(c, held);
    client_buf_put(bufs, &held);
}
