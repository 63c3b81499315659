/*
 * hosted_move.c: takes a client from one node to the next. It keeps its connection and is admitted by another node with
 * its original request, or is closed with 1012. applications[].on_node_loss chooses. move_rule.c decides each
 * step of a client that has a socket, and where each message goes.
 *
 *   in a planned stop   settled -> due -> warned -> emptying -> moving -> settled
 *   after a loss        settled -> lost -> told -> queued -> moving -> settled
 *
 * phoenix.js buffers its pushes once it has had phx_error, but discards them after 10 s. So a client is told at the
 * loss, unless its turn is more than NOTICE_S away.
 */
#include "frames.h"
#include "move.h"
#include "polling.h"

#include <stdlib.h>

enum { PACE_US = 10000, CLIENTS_AT_ONCE = 500, NOTICE_S = 5 };
enum { REJOIN_US = 1000000 };          /* phoenix.js's pause between phx_error and its join */
enum { RECONNECT_PATIENCE_MS = 5000 }; /* how long a client that must connect again is served while it is busy */

static void on_look(struct timer *t);

static struct timers *timers_of(const struct hosted_client *c)
{
    return client_part(c)->o.timers;
}

/* Returns false without memory. */
static bool need_move(struct hosted_client *c)
{
    if (c->move)
        return true;
    c->move = malloc(sizeof(*c->move));
    if (!c->move)
        return false;
    *c->move = (struct move){.client = c, .timer = {.fn = on_look}};
    list_init(&c->move->of_stop);
    return true;
}

static void leave_stop(struct hosted_client *c)
{
    list_remove(&c->move->of_stop);
    c->x.origin = NULL;
}

static void free_move(struct hosted_client *c)
{
    rejoin_forget(c);
    timer_disarm(timers_of(c), &c->move->timer);
    leave_stop(c);
    free(c->move);
    c->move = NULL;
}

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

/* A LiveView's client buffers no events, so an early phx_error would only lengthen its pause. */
static bool may_part(const struct hosted_client *c)
{
    return c->x.upgraded && may_stay(c) && !has_live_view(c);
}

/* */
static void announce(struct hosted_client *c)
{
    if (c->quick && !c->move->is_announced)
        topics_push(c, SLICE_LIT("null"), SLICE_LIT("\"beamgate\""), "moved", SLICE_LIT("{}"));
    c->move->is_announced = true;
}

/* The old socket owes no more credit, but what is held still counts. */
static void reset_credit(struct hosted_client *c)
{
    struct slice payload;
    enum frame_type type;
    flow_give_credit(c, c->unacked);
    for (size_t at = 0; flow_next_held(c->held, &at, &type, &payload);)
        flow_take_credit(c, payload.len);
}

static void drop_held(struct hosted_client *c)
{
    struct slice payload;
    enum frame_type type;
    for (size_t at = 0; flow_next_held(c->held, &at, &type, &payload);)
        flow_note_dropped(c, type, payload);
}

void client_lose_node(struct hosted_client *c)
{
    struct app *app = c->x.host->app;
    bool stays = may_stay(c) && need_move(c);
    if (c->bridge) /* What it holds may have reached the node. */
        client_buf_put(&c->transport->shared->bufs, &c->held);
    client_leave_node(c);
    c->state = stays ? CLIENT_LOST : CLIENT_CLOSING;
    list_append(stays ? &app->lost : &app->closing, &c->of_node);
    timer_arm_in(app->h->o.timers, &app->pace, 0);
    if (c->move)
        leave_stop(c);
    if (!stays)
        return;
    reset_credit(c);
    topics_answer_heartbeat(c);
}

/* ---- turns after a loss ---- */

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
    announce(c);
    for (struct hosted_channel *ch = c->channels, *next; ch; ch = next) {
        next = ch->next;
        if (!ch->join) {
            c->rejoins = true;
            rejoin_lose(ch);
        }
    }
    /* A turn that came before the client's join would not pace that join. */
    bool pauses = c->rejoins && !c->quick && !c->channels && !c->held;
    if (pauses)
        c->move->join_end_us = app->h->o.timers->now_us + REJOIN_US;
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
    c->x.moves = true;
    c->x.patient = !c->channels; /* A client buffers its pushes only for topics that it knows to be lost. */
    exchange_admit(&c->x);
}

/* The turns had the pace, and an old socket has MOVE_PART_US from its turn. So in the order of the turns, no client
 * waits much longer than that. */
static void queue_arrival(struct hosted_client *c)
{
    struct list *arrivals = &c->x.host->app->arrivals, *before = arrivals;
    const uint64_t join_end_us = c->move->join_end_us;
    tell_of_loss(c);
    list_remove(&c->of_node);
    c->state = CLIENT_QUEUED;
    c->move->join_end_us = join_end_us;
    while (before->prev != arrivals &&
           container_of(before->prev, struct hosted_client, of_node)->move->join_end_us > join_end_us)
        before = before->prev;
    list_append(before, &c->of_node);
}

static void admit_arrivals(struct app *app, uint64_t now_us)
{
    const uint64_t interval_us = 1000000 / app->set->rejoin_rate;
    for (uint32_t n = 0; n < CLIENTS_AT_ONCE && !list_empty(&app->arrivals); n++) {
        if (!move_take_arrival(&app->next_arrival_us, now_us, interval_us))
            return;
        begin_move(first_of(&app->arrivals));
    }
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
    while (!list_empty(&app->told) && now_us >= first_of(&app->told)->move->join_end_us)
        queue_for_turn(first_of(&app->told));
    admit_arrivals(app, now_us);
    if (list_empty(&app->arrivals) && now_us >= app->next_moves_us) {
        uint32_t rate = app->set->rejoin_rate, most = rate / (1000000 / PACE_US) + 1, moved = 0;
        for (; moved < most && !list_empty(&app->queued); moved++)
            begin_move(first_of(&app->queued));
        if (moved > 0)
            app->next_moves_us = now_us + (uint64_t)moved * 1000000 / rate;
    }
    if (!list_empty(&app->closing) || is_notice_due(app))
        timer_arm_in(app->h->o.timers, t, 0);
    else if (!list_empty(&app->arrivals))
        timer_arm_in(app->h->o.timers, t, PACE_US);
    else if (!list_empty(&app->queued))
        timer_arm(app->h->o.timers, t, app->next_moves_us);
    else if (!list_empty(&app->told))
        timer_arm(app->h->o.timers, t, first_of(&app->told)->move->join_end_us);
}

/* ---- the steps of a client that has a socket ---- */

static struct move_facts facts_of(const struct hosted_client *c)
{
    const struct move *m = c->move;
    return (struct move_facts){.state = (enum move_state)c->state,
                               .turn = m->turn,
                               .now_us = timers_of(c)->now_us,
                               .join_end_us = m->join_end_us,
                               .stop_end_us = c->node->stop ? c->node->stop->end_us : 0,
                               .rejoin_end_us = m->rejoin_end_us,
                               .may_part = may_part(c),
                               .has_unwarned = parting_has_unwarned(c),
                               .awaits_join = parting_awaits_join(c),
                               .has_kept_push = m->rejoins.pushes != NULL,
                               .owes_joins = m->rejoins.lost != NULL};
}

static void await_turn(struct hosted_client *c)
{
    struct node_stop *stop = c->node->stop;
    c->move->turn = TURN_AWAITED;
    list_append(&stop->arrived, &c->move->of_stop);
    if (!timer_armed(&stop->timer))
        timer_arm_in(timers_of(c), &stop->timer, 0);
}

/* The state is one with a socket. */
static void enter(struct hosted_client *c, enum move_state state)
{
    if (state == c->state)
        return;
    c->state = (uint8_t)state;
    leave_stop(c);
    if (state == CLIENT_DUE)
        await_turn(c);
    else if (state != CLIENT_SETTLED)
        list_append(&c->node->stop->parting, &c->move->of_stop);
}

/* Some clients join only on a new connection, and would hear nothing more (H-5312). */
static void reconnect(struct hosted_client *c)
{
    struct transport *t = c->transport;
    log_limited(LOG_INFO, "hosted", "a client has not joined again after its move, closing", "conn=%u path=%s", t->id,
                c->x.host->path);
    rejoin_forget(c);
    move_look_soon(c);
    if (t->state == TRANSPORT_OPEN)
        (void)t->shared->o.handlers.leave(t->socket, RECONNECT_PATIENCE_MS);
}

/* The next node is asked only after the socket's answer, so that no older push runs after a newer one. */
static void abort_socket(struct hosted_client *c)
{
    log_limited(LOG_WARNING, "hosted", "killing a client's channels that are still busy on a stopping node",
                "conn=%u node=%s hint=\"%s\"", c->transport->id, c->node->at.name,
                "a channel gets 7 s at most, within drain.node_timeout_ms; do longer work in a job");
    (void)node_tell(c->node, c->pid, "abort", 0);
}

/* If the link takes no message it is closed, and the node lost. c may have ended when this returns. */
static void take_step(struct hosted_client *c)
{
    const struct move_facts facts = facts_of(c);
    const struct move_step step = move_decide(&facts);
    enter(c, step.state);
    c->move->join_end_us = step.join_end_us;
    if (step.until_us)
        timer_arm(timers_of(c), &c->move->timer, step.until_us);
    if (step.warns) {
        announce(c);
        parting_warn(c);
    }
    if (step.action == MOVE_FENCE)
        (void)node_tell(c->node, c->pid, "leave", 0);
    else if (step.action == MOVE_ABORT)
        abort_socket(c);
    else if (step.action == MOVE_RECONNECT)
        reconnect(c);
    else if (step.state == CLIENT_SETTLED && !facts.owes_joins)
        free_move(c);
}

static void on_look(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct move, timer)->client;
    if (client_has_socket(c))
        take_step(c);
}

void move_look_soon(struct hosted_client *c)
{
    timer_arm_in(timers_of(c), &c->move->timer, 0);
}

void move_enlist(struct hosted_client *c)
{
    if (c->node->stop && c->state == CLIENT_SETTLED && c->channels && may_part(c) && need_move(c))
        enter(c, CLIENT_DUE);
}

void move_take_turn(struct hosted_client *c, enum move_turn turn)
{
    c->move->turn = turn;
    take_step(c);
}

bool move_has_pushes(const struct hosted_client *c)
{
    const bool is_ending = c->state == CLIENT_EMPTYING || c->state == CLIENT_ABORTING;
    /* A client that restarts sends no join for a kept push to follow. */
    return c->move && (is_ending || c->move->holds_push || (c->move->rejoins.pushes && !c->restarts));
}

/* As after a loss, a client whose user expects an answer does not wait for the pace. */
void move_socket_ended(struct hosted_client *c)
{
    struct app_node *old = c->node;
    const uint64_t join_end_us = c->move->join_end_us;
    client_lose_node(c);
    if (c->state != CLIENT_LOST)
        return;
    const bool had_turn = c->move->turn == TURN_GIVEN;
    const bool expects_answer = c->move->holds_push || c->move->rejoins.pushes || (!had_turn && c->held);
    if (!expects_answer && !had_turn)
        return;
    c->x.origin = old;
    c->x.return_end_us = move_return_end_us(join_end_us, old->stop->end_us);
    list_append(&old->stop->parting, &c->move->of_stop);
    if (expects_answer)
        begin_move(c);
    else
        queue_arrival(c);
}

/* ---- messages ---- */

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
        if (!(is_read ? send(c, &f, type, payload) : frames_send(c, type, payload)))
            return false;
    }
    return true;
}

static bool send_plain(struct hosted_client *c, const struct channel_frame *f, enum frame_type type,
                       struct slice payload)
{
    topics_note(c, f, payload);
    return frames_send(c, type, payload);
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
    bool lives = frames_send(c, type, payload) && send_all(c, buf_slice(&replays), send_plain);
    buf_fini(&replays);
    return lives;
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

/* Only a client's reaction to phx_error waits for its turn. Any other message has a user who expects an answer. */
static void hasten_move(struct hosted_client *c, bool has_channel)
{
    bool reacts_to_error = c->rejoins && !has_channel;
    if (c->state == CLIENT_LOST || (awaits_turn(c) && !reacts_to_error)) {
        begin_move(c);
    } else if (c->state == CLIENT_TOLD) {
        queue_for_turn(c);
        timer_arm_in(timers_of(c), &c->x.host->app->pace, 0);
    } else if (move_is_parting((enum move_state)c->state)) {
        move_look_soon(c);
    }
}

/* ch is as for topic_of(). Returns false if c has ended. */
static bool hold(struct hosted_client *c, struct hosted_channel *ch, enum move_message message, enum frame_type type,
                 struct slice payload)
{
    if (!flow_hold(c, type, payload))
        return false;
    bool supersedes = ch && !ch->is_superseded && message != SENT_PUSH;
    /* The fence needs a join for each channel, so these must not stop the reading. */
    if (!supersedes || c->state != CLIENT_WARNED)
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
    bool is_replayable = ch && !channel_is_live_view(ch) && slice_eq(f->join_ref, channel_join_ref(ch));
    enum move_message message = topics_kind_of(f);
    switch (move_route((enum move_state)c->state, message, topic_of(ch, !live), is_replayable)) {
    case ROUTE_SEND:
        (void)send_message(c, f, type, payload);
        return;
    case ROUTE_HOLD:
        if (hold(c, ch, message, type, payload))
            hasten_move(c, live != NULL);
        return;
    case ROUTE_KEEP:
        if (!rejoin_keep(c, type, payload))
            flow_note_dropped(c, type, payload);
        hasten_move(c, live != NULL);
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
    else if (c->state >= CLIENT_EMPTYING)
        transport_close(c->transport, CLOSE_RESTART);
    else
        (void)frames_send(c, type, payload);
}

void move_take_message(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (!topics_read_head(c, type == FRAME_BINARY, payload, &f))
        take_unread(c, type, payload);
    else if (c->state == CLIENT_SETTLED && !c->move)
        (void)send_message(c, &f, type, payload);
    else
        route_message(c, &f, type, payload);
}

/* ---- the end of a move ---- */

void move_cancel(struct hosted_client *c)
{
    if (!c->move)
        return;
    if (awaits_turn(c))
        c->x.host->app->told_count--;
    if (!c->bridge || !client_has_socket(c))
        drop_held(c);
    free_move(c);
}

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
        if (!frames_send(c, FRAME_TEXT, slice_make(ch->join, ch->join_len)))
            return false;
    }
    return true;
}

void client_moved(struct hosted_client *c)
{
    struct client_bufs *bufs = &c->transport->shared->bufs;
    struct client_buf *held = c->held;
    struct move *m = c->move;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_MOVES);
    if (c->node == c->x.origin)
        c->node->stop->has_taken_back = true;
    leave_stop(c);
    c->held = NULL;
    m->turn = TURN_AWAITED;
    m->holds_push = m->is_announced = false;
    m->rejoin_end_us = timers_of(c)->now_us + MOVE_REJOIN_US;
    move_look_soon(c);
    move_enlist(c);
    flow_give_credit(c, c->unacked);
    if (c->bridge)
        bridge_poll_soon(c);
    if (repeat_joins(c) && held)
        (void)send_all(c, buf_slice(&held->b), send_held);
    client_buf_put(bufs, &held);
}
