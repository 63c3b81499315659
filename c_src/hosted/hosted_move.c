/*
 * hosted_move.c: takes a client from one node to the next. It keeps its connection and is admitted by another node with
 * its original request, or is closed with 1012. applications[].on_node_loss chooses. move_rule.c decides each
 * step of a client that has a socket.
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
    list_init(&c->move->lingers);
    return true;
}

static void leave_stop(struct hosted_client *c)
{
    list_remove(&c->move->of_stop);
    c->x.origin = NULL;
}

static void set_turned(struct hosted_client *c, bool is_turned)
{
    struct app *app = c->x.host->app;
    app->turned_count = app->turned_count - c->move->is_turned + is_turned;
    c->move->is_turned = is_turned;
    if (!list_empty(&app->lost)) /* Another client may be told now. */
        timer_arm_in(timers_of(c), &app->pace, 0);
}

static void free_move(struct hosted_client *c)
{
    set_turned(c, false);
    linger_cancel(c);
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
    if (c->move) {
        leave_stop(c);
        set_turned(c, false);
    }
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

/* The turns pause before this queue takes more than a few seconds (H-5308). */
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

static void release_topics(struct app *app)
{
    struct hosted_client *c = linger_release_next(app);
    move_look_soon(c);
    if (c->state == CLIENT_SETTLED || c->state == CLIENT_DUE)
        route_resume(c);
}

/* A client whose topics wait for old channels counts against the releases' pace only when it gets those. Releases take
 * what the arrivals leave, and the turns pause for them. */
static void admit_arrivals(struct app *app, uint64_t now_us)
{
    const uint64_t interval_us = 1000000 / app->set->rejoin_rate;
    for (uint32_t n = 0; n < CLIENTS_AT_ONCE && !list_empty(&app->arrivals); n++) {
        struct hosted_client *c = first_of(&app->arrivals);
        if (!move_take_arrival(&app->next_arrival_us, now_us, interval_us))
            break;
        if (list_empty(&c->move->lingers))
            move_count_arrival(&app->next_release_us, now_us, interval_us);
        begin_move(c);
    }
    for (uint32_t n = 0; n < CLIENTS_AT_ONCE && !list_empty(&app->releases); n++) {
        if (linger_next_keeps_pace(app) && !move_take_arrival(&app->next_release_us, now_us, interval_us))
            break;
        release_topics(app);
    }
}

/* Clients that have had their turn go first, whenever their old sockets end. */
static bool is_notice_due(const struct app *app)
{
    return !list_empty(&app->lost) && app->told_count + app->turned_count < NOTICE_S * app->set->rejoin_rate;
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
    else if (!list_empty(&app->arrivals) || !list_empty(&app->releases))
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
                               .owes_joins = rejoin_is_owed(c)};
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
    set_turned(c, move_is_parting(state) && c->move->turn == TURN_GIVEN);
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
    else if (step.action == MOVE_RECONNECT)
        reconnect(c);
    else if (step.state == CLIENT_SETTLED && !facts.owes_joins && list_empty(&c->move->lingers))
        free_move(c);
}

static void on_look(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct move, timer)->client;
    if (client_has_socket(c))
        take_step(c);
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
    if (!c->move)
        return false;
    const bool is_ending = c->state == CLIENT_EMPTYING || !list_empty(&c->move->lingers);
    /* A client that restarts sends no join for a kept push to follow. */
    return is_ending || c->move->holds_push || (c->move->rejoins.pushes && !c->restarts);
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
    set_turned(c, had_turn);
    c->x.origin = old;
    c->x.return_end_us = move_return_end_us(join_end_us, old->stop->end_us);
    list_append(&old->stop->parting, &c->move->of_stop);
    if (expects_answer)
        begin_move(c);
    else
        queue_arrival(c);
}

/* Only a client's reaction to phx_error waits for its turn. Any other message has a user who expects an answer. */
void move_hasten(struct hosted_client *c, bool has_channel)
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

void client_moved(struct hosted_client *c)
{
    struct move *m = c->move;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_MOVES);
    if (c->node == c->x.origin)
        c->node->stop->has_taken_back = true;
    set_turned(c, false);
    leave_stop(c);
    m->turn = TURN_AWAITED;
    m->is_announced = false;
    m->held_credit = 0;
    m->rejoin_end_us = timers_of(c)->now_us + MOVE_REJOIN_US;
    move_look_soon(c);
    move_enlist(c);
    flow_give_credit(c, c->unacked);
    if (c->bridge)
        bridge_poll_soon(c);
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        ch->is_absent = true;
    route_resume(c);
}
