/*
 * sim_moves.c: deploys and crashes in the world of sim_hosted.h, with clients that behave like phoenix.js and check
 * each push. It draws the clients' habits and delays, the handlers' times, the pace, on_node_loss, the socket's
 * drainer, how the nodes go, and whether a stop gives notice.
 *
 * - After a notice, a client joins elsewhere only when its old node has ended, or has had its time for that (H-7203).
 *   Its topics wait no longer than that, and the endpoint waits for 1.5 s at most (H-7202).
 * - Without a notice, a client is closed unless it has asked to be moved. The first join of a new connection
 *   waits for the old node in the same way (H-7209).
 * - A slow drainer goes first, and no notice follows it. The batches of any other cost no client a push (H-7206).
 * - A push runs once at most, in its topic's order, and under the payload that it was meant for (H-5310).
 * - A lost push was sent to a node that ended out of order, or is counted as dropped. A notice with a successor
 *   loses none (H-7200).
 * - A client has one socket at a time.
 * - A reply reaches its push, whatever the client's join_ref is by then (H-5302).
 * - A broadcast comes once at most, and a join gets phx_error once at most.
 * - A client has all its topics in the end. After a notice, it is closed only if it does not join or no node takes it.
 */
#include <stdio.h>
#include <stdlib.h>

#include "sim_hosted.h"

enum { ROOMS = 3, ROUNDS = 2, STEP_MS = 25, LONGEST_STEP_MS = 500 };
enum { BUSY_MS = 9000, NODE_TIMEOUT_MS = 7000, HANDLER_MAX_MS = 400 };
enum { PATIENCE_MS = 10000, UNPACED_PATIENCE_MS = 3500, LATE_SHUTDOWN_MS = 12000 };
enum { ENDPOINT_MS = 1500, SHUTDOWN_MS = 1500 }; /* H-7202, H-7203 */
enum { SLOW_DRAINER_MS = 1000 };                 /* H-7206 */
enum { KEPT_MS = 8000 };                         /* H-5310 */

static const char *const room_names[ROOMS] = {"room:1", "room:2", "room:kept"};

enum habit {
    HABIT_PAUSES,  /* phoenix.js: joins again after a second */
    HABIT_QUICK,   /* at once */
    HABIT_CHANGES, /* after a second, with another payload */
    HABIT_SLOW,    /* Dart's client: after 10 s */
    HABIT_DEAF,    /* only on a new connection */
    HABIT_EXPIRES, /* after a second, but only a new connection has a token that connect/3 takes */
    HABITS
};

enum fate {
    FATE_STOP,       /* a planned stop with a successor */
    FATE_CRASH,      /* likewise, but the node dies */
    FATE_BOTH_STOP,  /* the successor stops too, and a third node comes */
    FATE_STOP_CRASH, /* the node dies in its planned stop */
    FATE_LONE,       /* the only node restarts */
    FATE_LOCKED,     /* a planned stop, in which rooms or sockets wait for one lock */
    FATE_ALL_STOP,   /* the successor stops too, both endpoints stop late, and a third node comes late */
    FATES
};

enum room_state { ROOM_UNWANTED, ROOM_ERRORED, ROOM_JOINING, ROOM_JOINED };

struct room {
    enum room_state state;
    uint32_t join_ref, told_join_ref, doc, last_run, last_tick;
    uint32_t join_at_ms, told_at_ms, worked_at_ms; /* the last is when its old node last held it up */
};

struct writer {
    enum habit habit;
    uint32_t delay_ms; /* of each direction */
    struct mail to_gateway, to_client;
    struct room room[ROOMS];
    uint32_t closes;
    uint32_t visit, first_join_ms; /* its last connection that has sent a join, and when, until a node has that */
    bool has_asked_for_move;       /* whether it may stay without a notice, when its round begins */
};

struct push {
    uint32_t writer, room, doc;
    uint32_t join_ref; /* 0 while it is in its client's buffer */
    uint32_t arrived_ms;
    uint32_t due_ms; /* when its handler ends */
    struct proc *sent_to;
    bool has_arrived, is_in_mailbox, has_run, is_answered;
    bool is_outwaited; /* whether a lock has held its topic for as long as a push is kept */
};

/* A channel of a socket. */
struct channel_state {
    uint32_t join_ref, doc, busy_until_ms;
};

struct socket_state {
    struct channel_state channel[ROOMS];
    bool is_leaving;
    uint32_t left_at_ms;
};

struct node_wait {
    enum { NODE_SERVES, NODE_SHUTS_DOWN, NODE_DRAINS, NODE_ENDPOINT_WAITS, NODE_ENDS } phase;
    uint32_t endpoint_until_ms; /* when its endpoint begins to stop */
    uint32_t endpoint_ended_ms, saved_at_ms;
    uint32_t next_batch_ms; /* of its slow drainer */
    bool gives_notice;
};

struct moves {
    struct hosting *w;
    struct writer writer[VISITORS];
    struct node_wait wait[HOSTING];
    struct push *push; /* number i at index i - 1; they have the numbers from FIRST_PUSH_REF on as refs */
    uint32_t pushes, first_of_round, joins, ticks;
    struct socket_state *socket; /* by the number of the process */
    uint32_t sockets;
    bool has_slow_handlers;
    uint32_t old;            /* the node that has all clients when the round begins */
    bool has_skipped_notice; /* whether it has ended without one */
    enum fate fate;
    const struct beam *locked; /* the node whose handlers wait for a lock, or NULL */
    uint32_t locked_rooms;     /* a bit for each room whose handlers do that */
    uint32_t locked_until_ms;
};

enum { FIRST_PUSH_REF = 1000000 };

static uint32_t now_ms(const struct moves *m)
{
    return (uint32_t)(m->w->s->timers.now_us / 1000);
}

static void parse(const struct moves *m, uint32_t writer, struct slice frame, struct channel_frame *f)
{
    if (channel_frame_parse(m->w->visitor[writer].v, false, frame, &json_limits_default, f, NULL) != BG_OK)
        sim_violation(m->w->s, "a frame of client %u cannot be read", writer);
}

static uint32_t room_of(const struct moves *m, const struct channel_frame *f)
{
    for (uint32_t i = 0; i < ROOMS; i++)
        if (slice_is(json_unquoted(f->topic), room_names[i]))
            return i;
    sim_violation(m->w->s, "a frame has an unknown topic");
}

struct frame {
    uint32_t join_ref, ref, room; /* 0: null */
    const char *event, *payload;
};

static void put_ref(struct buf *out, const char *before, uint32_t ref)
{
    if (ref)
        buf_printf(out, "%s\"%u\"", before, ref);
    else
        buf_printf(out, "%snull", before);
}

/* The server's frames of V1 have no join_ref. */
static void put_frame(struct buf *out, enum serializer v, const struct frame *f, bool is_of_client)
{
    if (v == SERIALIZER_V2) {
        put_ref(out, "[", f->join_ref);
        put_ref(out, ",", f->ref);
        buf_printf(out, ",\"%s\",\"%s\",%s]", room_names[f->room], f->event, f->payload);
        return;
    }
    buf_printf(out, "{\"topic\":\"%s\",\"event\":\"%s\",\"payload\":%s", room_names[f->room], f->event, f->payload);
    put_ref(out, ",\"ref\":", f->ref);
    if (is_of_client)
        put_ref(out, ",\"join_ref\":", f->join_ref);
    buf_putc(out, '}');
}

/* ---- the application ---- */

static struct socket_state *socket_state(struct moves *m, const struct proc *p)
{
    for (; m->sockets <= p->number; m->sockets++) {
        m->socket = sim_grow(m->socket, m->sockets, sizeof(*m->socket));
        m->socket[m->sockets] = (struct socket_state){0};
    }
    return &m->socket[p->number];
}

bool moves_refuses(const struct proc *p)
{
    const struct hosting *w = p->beam->w;
    return w->moves->writer[p->visitor].habit == HABIT_EXPIRES && w->visitor[p->visitor].conn;
}

static void app_send(struct moves *m, struct proc *p, const struct frame *f)
{
    struct buf out = {0};
    put_frame(&out, m->w->visitor[p->visitor].v, f, false);
    host_push(p, false, buf_slice(&out), 0);
    buf_fini(&out);
}

static struct push *push_of(struct moves *m, const struct channel_frame *f)
{
    uint32_t ref = number_after(f->ref, "\"");
    return ref > FIRST_PUSH_REF ? &m->push[ref - FIRST_PUSH_REF - 1] : NULL;
}

static void note_outwaited(struct moves *m, uint32_t writer, uint32_t room)
{
    if (!m->locked || !(m->locked_rooms >> room & 1))
        return;
    for (uint32_t i = m->first_of_round; i < m->pushes; i++) {
        struct push *push = &m->push[i];
        bool is_kept = push->writer == writer && push->room == room && push->has_arrived && !push->sent_to;
        if (is_kept && now_ms(m) - push->arrived_ms >= KEPT_MS)
            push->is_outwaited = true;
    }
}

/* A hold that has begun is not extended by a further stop. */
static void check_first_join_was_held(struct moves *m, const struct proc *p)
{
    const struct visitor *v = &m->w->visitor[p->visitor];
    struct writer *writer = &m->writer[p->visitor];
    const bool is_first = v->visit == p->visit && v->sockets == 1 && writer->first_join_ms;
    for (const struct node_wait *wait = m->wait; is_first && wait < m->wait + HOSTING; wait++) {
        const bool may_be_saving = wait->phase == NODE_ENDS && now_ms(m) < wait->endpoint_ended_ms + SHUTDOWN_MS;
        sim_rule(m->w->s, wait->gives_notice || !may_be_saving || writer->first_join_ms <= wait->endpoint_ended_ms,
                 "client %u joins while a node without a notice is saving", p->visitor);
    }
    sim_rule(m->w->s, !is_first || now_ms(m) - writer->first_join_ms <= SHUTDOWN_MS + LONGEST_STEP_MS,
             "the first join of client %u is held for too long", p->visitor);
    writer->first_join_ms = 0;
}

void moves_judge_sent(struct proc *p, struct slice frame)
{
    struct moves *m = p->beam->w->moves;
    struct channel_frame f;
    parse(m, p->visitor, frame, &f);
    struct push *push = push_of(m, &f);
    sim_rule(m->w->s, !socket_state(m, p)->is_leaving, "a message follows the fence");
    if (!push) {
        check_first_join_was_held(m, p);
        note_outwaited(m, p->visitor, room_of(m, &f));
        return;
    }
    sim_rule(m->w->s, !push->sent_to, "a push is sent twice");
    push->sent_to = p;
}

/* A new connection knows nothing of the old ones. */
static void check_one_socket(struct moves *m, const struct proc *p)
{
    for (uint32_t i = 0; i < m->w->procs; i++) {
        const struct proc *other = m->w->proc[i];
        const bool is_of_connection = other->visitor == p->visitor && other->visit == p->visit;
        sim_rule(m->w->s, other == p || !other->alive || other->kind != PROC_SOCKET || !is_of_connection,
                 "client %u has two sockets", p->visitor);
    }
}

/* Tells whether the clients that have left this node in order must still wait for it. */
static bool holds_clients(const struct moves *m, const struct node_wait *wait)
{
    const uint32_t latest_ms = wait->endpoint_until_ms + ENDPOINT_MS;
    const uint32_t ended_ms = wait->endpoint_ended_ms < latest_ms ? wait->endpoint_ended_ms : latest_ms;
    const bool may_be_saving = wait->phase == NODE_ENDS && now_ms(m) < ended_ms + SHUTDOWN_MS;
    return wait->phase == NODE_ENDPOINT_WAITS || may_be_saving;
}

/* Tells whether the client of a socket that was fenced in its node's current stop must still wait for that node. */
static bool awaits_shutdown(struct moves *m, const struct proc *p)
{
    const struct node_wait *wait = &m->wait[p->beam - m->w->beam];
    const struct socket_state *socket = socket_state(m, p);
    return socket->is_leaving && socket->left_at_ms >= wait->endpoint_until_ms && holds_clients(m, wait);
}

static void check_old_node_has_saved(struct moves *m, const struct proc *p)
{
    for (uint32_t i = 0; i < m->w->procs; i++) {
        const struct proc *old = m->w->proc[i];
        if (old != p && old->visitor == p->visitor)
            sim_rule(m->w->s, !awaits_shutdown(m, old), "client %u joins before its old node has saved", p->visitor);
    }
}

void moves_handle_in(struct proc *p, struct slice frame)
{
    struct moves *m = p->beam->w->moves;
    struct channel_frame f;
    parse(m, p->visitor, frame, &f);
    uint32_t room = room_of(m, &f), join_ref = number_after(f.join_ref, "\"");
    struct channel_state *channel = &socket_state(m, p)->channel[room];
    struct push *push = push_of(m, &f);
    if (!push) {
        check_one_socket(m, p);
        check_old_node_has_saved(m, p);
        *channel = (struct channel_state){.join_ref = join_ref, .doc = number_after(f.payload, "\"doc\":")};
        app_send(m, p, &(struct frame){join_ref, join_ref, room, "phx_reply", "{\"status\":\"ok\"}"});
        return;
    }
    sim_rule(m->w->s, channel->join_ref == join_ref, "a push does not bear the join_ref of a channel");
    sim_rule(m->w->s, channel->doc == push->doc, "a push runs under another join's payload");
    if (m->has_slow_handlers && sim_chance(m->w->s, 30))
        push->due_ms = now_ms(m) + sim_random(m->w->s, HANDLER_MAX_MS);
    if (p->beam == m->locked && (m->locked_rooms >> room & 1) && push->due_ms < m->locked_until_ms)
        push->due_ms = m->locked_until_ms;
    if (push->due_ms < channel->busy_until_ms)
        push->due_ms = channel->busy_until_ms;
    channel->busy_until_ms = push->due_ms;
    push->is_in_mailbox = true;
}

void moves_leave(struct proc *p)
{
    struct moves *m = p->beam->w->moves;
    socket_state(m, p)->is_leaving = true;
    socket_state(m, p)->left_at_ms = now_ms(m);
}

/* A channel learns of its socket's end only behind its mailbox. */
static bool has_channels(struct moves *m, const struct proc *p)
{
    const struct node_wait *wait = &m->wait[p->beam - m->w->beam];
    const bool outlives_socket = !p->collector->torn && wait->phase != NODE_SERVES && wait->phase != NODE_ENDS;
    return p->alive || outlives_socket;
}

static void run_push(struct moves *m, struct push *push)
{
    uint32_t number = (uint32_t)(push - m->push) + 1;
    struct room *room = &m->writer[push->writer].room[push->room];
    sim_rule(m->w->s, number > room->last_run, "push %u runs after %u", number, room->last_run);
    room->last_run = number;
    push->is_in_mailbox = false;
    push->has_run = true;
    if (!push->sent_to->alive)
        return;
    uint32_t join_ref = socket_state(m, push->sent_to)->channel[push->room].join_ref;
    app_send(m, push->sent_to,
             &(struct frame){join_ref, FIRST_PUSH_REF + number, push->room, "phx_reply", "{\"status\":\"ok\"}"});
}

static bool is_idle(struct moves *m, const struct proc *p)
{
    for (uint32_t room = 0; room < ROOMS; room++)
        if (socket_state(m, p)->channel[room].busy_until_ms > now_ms(m))
            return false;
    return p->busy_until_us <= m->w->s->timers.now_us;
}

/* A socket inside a join/3 holds up all topics of its client, and so does the wait for a node's end. */
static void note_stalled(struct moves *m, const struct proc *p)
{
    for (uint32_t room = 0; room < ROOMS; room++)
        m->writer[p->visitor].room[room].worked_at_ms = now_ms(m);
}

static void run_sockets(struct moves *m)
{
    char tick[32];
    bool broadcasts = sim_chance(m->w->s, 20);
    (void)snprintf(tick, sizeof(tick), "{\"n\":%u}", m->ticks += broadcasts);
    for (struct push *push = m->push + m->first_of_round; m->push && push < m->push + m->pushes; push++)
        if (push->is_in_mailbox && has_channels(m, push->sent_to) && push->due_ms <= now_ms(m))
            run_push(m, push);
    for (uint32_t i = 0; i < m->w->procs; i++) {
        struct proc *p = m->w->proc[i];
        const struct node_wait *wait = &m->wait[p->beam - m->w->beam];
        if (p->kind == PROC_SOCKET && holds_clients(m, wait))
            note_stalled(m, p);
        if (!p->alive || p->kind != PROC_SOCKET)
            continue;
        if (p->busy_until_us > m->w->s->timers.now_us) {
            note_stalled(m, p);
            continue;
        }
        for (uint32_t room = 0; room < ROOMS; room++)
            if (broadcasts && socket_state(m, p)->channel[room].join_ref)
                app_send(m, p, &(struct frame){0, 0, room, "tick", tick});
        if (socket_state(m, p)->is_leaving && is_idle(m, p))
            host_leave(p);
    }
}

/* ---- the clients ---- */

static void client_send(struct moves *m, uint32_t writer, const struct frame *f)
{
    struct buf out = {0};
    put_frame(&out, m->w->visitor[writer].v, f, true);
    mail_put(&m->writer[writer].to_gateway, buf_slice(&out))->number = now_ms(m) + m->writer[writer].delay_ms;
    buf_fini(&out);
}

static void send_buffered(struct moves *m, uint32_t writer, uint32_t in)
{
    const struct room *room = &m->writer[writer].room[in];
    for (uint32_t i = m->first_of_round; room->state == ROOM_JOINED && i < m->pushes; i++) {
        struct push *push = &m->push[i];
        if (push->writer != writer || push->room != in || push->join_ref)
            continue;
        push->join_ref = room->join_ref;
        push->doc = room->doc;
        client_send(m, writer, &(struct frame){room->join_ref, FIRST_PUSH_REF + i + 1, in, "write", "{}"});
    }
}

static void join(struct moves *m, uint32_t writer, uint32_t in)
{
    struct room *room = &m->writer[writer].room[in];
    char payload[32];
    room->state = ROOM_JOINING;
    room->join_ref = ++m->joins;
    room->doc += m->writer[writer].habit == HABIT_CHANGES;
    (void)snprintf(payload, sizeof(payload), "{\"doc\":%u}", room->doc);
    client_send(m, writer, &(struct frame){room->join_ref, room->join_ref, in, "phx_join", payload});
}

static void take_error(struct moves *m, struct writer *writer, struct room *room, uint32_t join_ref)
{
    static const uint32_t pause_ms[HABITS] = {1000, 0, 1000, 10000, 1000000, 1000};
    sim_rule(m->w->s, join_ref != room->told_join_ref, "join %u gets phx_error twice", join_ref);
    room->told_join_ref = join_ref;
    room->state = ROOM_ERRORED;
    room->told_at_ms = now_ms(m);
    room->join_at_ms = now_ms(m) + pause_ms[writer->habit];
}

static void check_patience(struct moves *m, uint32_t index, const struct room *room)
{
    const struct writer *writer = &m->writer[index];
    const bool has_endpoint = m->fate != FATE_LONE && m->fate != FATE_BOTH_STOP;
    const bool joins_soon = writer->habit != HABIT_SLOW && writer->habit != HABIT_DEAF;
    const bool is_paced = m->w->settings.rejoin_rate < VISITORS || m->fate == FATE_ALL_STOP;
    const uint32_t free_at_ms = room->worked_at_ms > room->told_at_ms ? room->worked_at_ms : room->told_at_ms;
    if (room->told_at_ms && has_endpoint && joins_soon)
        sim_rule(m->w->s, now_ms(m) - free_at_ms <= (is_paced ? PATIENCE_MS : UNPACED_PATIENCE_MS),
                 "client %u has waited %u ms for a join", index, now_ms(m) - free_at_ms);
}

static void client_read(struct moves *m, uint32_t writer, struct slice frame)
{
    struct channel_frame f;
    parse(m, writer, frame, &f);
    if (slice_is(f.event, "\"moved\""))
        return;
    uint32_t in = room_of(m, &f), join_ref = number_after(f.join_ref, "\""), ref = number_after(f.ref, "\"");
    struct room *room = &m->writer[writer].room[in];
    struct push *push = push_of(m, &f);
    if (slice_is(f.event, "\"phx_error\"")) {
        take_error(m, &m->writer[writer], room, ref);
    } else if (join_ref && join_ref != room->join_ref) { /* phoenix.js drops it. */
        return;
    } else if (slice_is(f.event, "\"tick\"")) {
        bool can_tell = m->w->visitor[writer].v == SERIALIZER_V2;
        sim_rule(m->w->s, number_after(f.payload, "\"n\":") > room->last_tick, "a broadcast comes twice");
        sim_rule(m->w->s, !can_tell || room->state != ROOM_JOINING, "a broadcast of the old socket follows a join");
        room->last_tick = number_after(f.payload, "\"n\":");
    } else if (push) {
        push->is_answered = true;
    } else if (ref == room->join_ref) {
        check_patience(m, writer, room);
        room->told_at_ms = 0;
        room->state = ROOM_JOINED;
        send_buffered(m, writer, in);
    }
}

void moves_heard(struct hosting *w, struct visitor *v, struct slice message)
{
    struct writer *writer = &w->moves->writer[visitor_index(w, v)];
    sim_trace(w->s, "  to client %u: %.*s", visitor_index(w, v), (int)message.len, message.ptr);
    if (message.ptr[0] == '[' || message.ptr[0] == '{') /* Else it is a ping. */
        mail_put(&writer->to_client, message)->number = now_ms(w->moves) + writer->delay_ms;
}

void moves_closed(struct hosting *w, struct visitor *v)
{
    struct writer *writer = &w->moves->writer[visitor_index(w, v)];
    sim_rule(w->s, v->close_code == CLOSE_RESTART || !w->calm, "a client is closed with %u", v->close_code);
    writer->closes++;
    mail_drop(&writer->to_gateway);
    mail_drop(&writer->to_client);
    for (struct room *room = writer->room; room < writer->room + ROOMS; room++) {
        room->state = room->state == ROOM_UNWANTED ? ROOM_UNWANTED : ROOM_ERRORED;
        room->join_at_ms = room->told_at_ms = 0;
    }
}

static bool is_due(const struct moves *m, const struct mail *mail)
{
    return mail->count && mail_at(mail, 0)->number <= now_ms(m);
}

static void deliver(struct moves *m, uint32_t writer)
{
    struct letter *letter = mail_take(&m->writer[writer].to_gateway, 0);
    struct channel_frame f;
    parse(m, writer, letter_bytes(letter), &f);
    sim_trace(m->w->s, "client %u: %.*s", writer, (int)letter->len, letter->bytes);
    if (push_of(m, &f)) {
        push_of(m, &f)->has_arrived = true;
        push_of(m, &f)->arrived_ms = now_ms(m);
    }
    if (m->writer[writer].visit != m->w->visitor[writer].visit) {
        m->writer[writer].visit = m->w->visitor[writer].visit;
        m->writer[writer].first_join_ms = now_ms(m);
    }
    transport_deliver(&m->w->visitor[writer].conn->t, false, letter_bytes(letter));
    free(letter);
}

static void run_client(struct moves *m, uint32_t index, bool writes)
{
    struct writer *writer = &m->writer[index];
    struct visitor *v = &m->w->visitor[index];
    if (!v->conn && v->asked == HANDLE_NONE)
        visitor_come(m->w, v);
    if (!v->conn)
        return;
    while (is_due(m, &writer->to_client)) {
        struct letter *letter = mail_take(&writer->to_client, 0);
        client_read(m, index, letter_bytes(letter));
        free(letter);
    }
    for (uint32_t in = 0; in < ROOMS; in++) {
        const struct room *room = &writer->room[in];
        if (room->state == ROOM_ERRORED && room->join_at_ms <= now_ms(m))
            join(m, index, in);
        if (room->state == ROOM_UNWANTED || !writes || !sim_chance(m->w->s, 8))
            continue;
        m->push = sim_grow(m->push, m->pushes, sizeof(*m->push));
        m->push[m->pushes++] = (struct push){.writer = index, .room = in};
        send_buffered(m, index, in);
    }
    while (v->conn->t.state == TRANSPORT_OPEN && !v->conn->t.paused && is_due(m, &writer->to_gateway))
        deliver(m, index);
}

/* ---- the nodes ---- */

static void start_node(struct moves *m, uint32_t i)
{
    struct beam *b = &m->w->beam[i];
    if (b->runs)
        return;
    beam_start(b);
    b->open = true;
    hosting_link_up(b);
}

static void kill_node(struct moves *m, uint32_t i)
{
    m->wait[i].phase = NODE_SERVES;
    hosting_link_down(&m->w->beam[i]);
    if (m->w->beam[i].runs)
        beam_die(&m->w->beam[i]);
}

static void stop_node(struct moves *m, uint32_t i)
{
    sim_trace(m->w->s, "%s begins to stop", sim_node_name(i));
    m->wait[i] = (struct node_wait){.phase = NODE_SHUTS_DOWN};
    if (m->fate == FATE_ALL_STOP)
        m->wait[i].endpoint_until_ms = now_ms(m) + LATE_SHUTDOWN_MS;
    else
        m->wait[i].gives_notice = sim_chance(m->w->s, 65);
    m->w->beam[i].open = false;
    hosted_node_stops(m->w->hosted, slice_str(sim_node_name(i)));
}

static uint32_t count_channels(struct moves *m, const struct proc *p, const struct beam *b)
{
    uint32_t count = 0;
    for (uint32_t room = 0; p->beam == b && p->alive && p->kind == PROC_SOCKET && room < ROOMS; room++)
        count += socket_state(m, p)->channel[room].join_ref != 0;
    return count;
}

static bool has_slow_drainer(struct moves *m, const struct beam *b)
{
    const uint32_t size = m->w->drainer.batch_size;
    uint32_t channels = 0;
    for (uint32_t i = 0; i < m->w->procs; i++)
        channels += count_channels(m, m->w->proc[i], b);
    return size && channels / size * m->w->drainer.batch_interval_ms >= SLOW_DRAINER_MS;
}

/* A channel hears of the drain behind its mailbox, so only idle sockets end. Returns whether the batch was full. */
static bool drain_batch(struct moves *m, const struct beam *b)
{
    uint32_t drained = 0;
    for (uint32_t i = 0; i < m->w->procs && drained < m->w->drainer.batch_size; i++) {
        struct proc *p = m->w->proc[i];
        const uint32_t channels = count_channels(m, p, b);
        if (channels == 0 || !is_idle(m, p))
            continue;
        drained += channels;
        host_drain(p);
    }
    return drained >= m->w->drainer.batch_size;
}

/* Does what beamgate_host_drainers.erl does. */
static void run_slow_drainer(struct moves *m, uint32_t i)
{
    struct node_wait *wait = &m->wait[i];
    if (now_ms(m) < wait->next_batch_ms)
        return;
    wait->gives_notice = false;
    wait->next_batch_ms = now_ms(m) + m->w->drainer.batch_interval_ms;
    if (drain_batch(m, &m->w->beam[i]))
        return;
    wait->phase = NODE_ENDPOINT_WAITS;
    wait->endpoint_until_ms = now_ms(m);
}

static void run_endpoint_wait(struct moves *m, uint32_t i)
{
    struct node_wait *wait = &m->wait[i];
    const struct hosted_wait question = {0, NODE_TIMEOUT_MS};
    if (wait->gives_notice && hosted_awaits_clients(m->w->hosted, slice_str(sim_node_name(i)), &question)) {
        sim_rule(m->w->s, now_ms(m) - wait->endpoint_until_ms < ENDPOINT_MS, "an endpoint waits beyond its time");
        return;
    }
    hosted_node_shuts_down(m->w->hosted, slice_str(sim_node_name(i)), SHUTDOWN_ENDPOINT_ENDS);
    wait->phase = NODE_ENDS;
    wait->endpoint_ended_ms = wait->saved_at_ms = now_ms(m);
    m->has_skipped_notice = m->has_skipped_notice || (i == m->old && !wait->gives_notice);
    sim_trace(m->w->s, "the endpoint of %s ends %s a notice", sim_node_name(i),
              wait->gives_notice ? "after" : "without");
    wait->saved_at_ms += sim_random(m->w->s, sim_chance(m->w->s, 70) ? SHUTDOWN_MS : LATE_SHUTDOWN_MS);
    host_stop_endpoint(&m->w->beam[i]);
}

/* Does what beamgate_drain.erl and call_drain.c do. */
static void run_node(struct moves *m, uint32_t i)
{
    struct node_wait *wait = &m->wait[i];
    if (wait->phase == NODE_ENDS && now_ms(m) >= wait->saved_at_ms) {
        if (sim_chance(m->w->s, 50)) /* Otherwise the link's end comes first. */
            hosted_node_shuts_down(m->w->hosted, slice_str(sim_node_name(i)), SHUTDOWN_APPLICATIONS_ENDED);
        kill_node(m, i);
    }
    if (wait->phase == NODE_SHUTS_DOWN && now_ms(m) >= wait->endpoint_until_ms) {
        wait->phase = has_slow_drainer(m, &m->w->beam[i]) ? NODE_DRAINS : NODE_ENDPOINT_WAITS;
        wait->endpoint_until_ms = now_ms(m);
    }
    if (wait->phase == NODE_DRAINS)
        run_slow_drainer(m, i);
    if (wait->phase == NODE_ENDPOINT_WAITS)
        run_endpoint_wait(m, i);
}

static void pass(struct moves *m, uint32_t ms, uint32_t step_ms, bool writes)
{
    for (uint32_t passed = 0; passed < ms; passed += step_ms) {
        for (uint32_t i = 0; i < VISITORS; i++)
            run_client(m, i, writes);
        run_sockets(m);
        for (uint32_t i = 0; i < HOSTING; i++)
            run_node(m, i);
        hosting_pass_time(m->w, step_ms * UINT64_C(1000), step_ms * UINT64_C(1000));
    }
}

/* ---- a round ---- */

static bool needs_third_node(enum fate fate)
{
    return fate == FATE_BOTH_STOP || fate == FATE_ALL_STOP || fate == FATE_LONE;
}

/* Handlers that begin on that node from now on wait for a lock. */
static void lock(struct moves *m, uint32_t i)
{
    m->locked = &m->w->beam[i];
    m->locked_rooms = 1 + sim_random(m->w->s, (1 << ROOMS) - 1);
    m->locked_until_ms =
        now_ms(m) + (sim_chance(m->w->s, 50) ? LATE_SHUTDOWN_MS : sim_random(m->w->s, LATE_SHUTDOWN_MS));
}

/* Most of the locked node's sockets wait for that lock themselves, as inside a join/3. */
static void stall_sockets(struct moves *m)
{
    m->locked_rooms = (1 << ROOMS) - 1;
    for (uint32_t i = 0; i < m->w->procs; i++) {
        struct proc *p = m->w->proc[i];
        if (p->beam == m->locked && p->alive && p->kind == PROC_SOCKET && sim_chance(m->w->s, 80))
            p->busy_until_us = m->locked_until_ms * UINT64_C(1000);
    }
}

static void befall(struct moves *m, enum fate fate, uint32_t old)
{
    uint32_t next = (old + 1) % HOSTING, third = (old + 2) % HOSTING;
    sim_trace(m->w->s, "%s has fate %d", sim_node_name(old), fate);
    if (fate != FATE_LONE)
        start_node(m, next);
    pass(m, 1000, STEP_MS, true);
    m->locked = NULL;
    if (fate == FATE_LOCKED)
        lock(m, old);
    if (fate == FATE_LOCKED && sim_chance(m->w->s, 40))
        stall_sockets(m);
    if (fate == FATE_CRASH)
        kill_node(m, old);
    else
        stop_node(m, old);
    pass(m, fate == FATE_LONE ? 3000 : sim_random(m->w->s, 2500), STEP_MS, true);
    if (fate == FATE_STOP_CRASH)
        kill_node(m, old);
    if (fate == FATE_BOTH_STOP) {
        stop_node(m, next);
        pass(m, sim_random(m->w->s, 1000), STEP_MS, true);
    }
    if (fate == FATE_ALL_STOP) {
        stop_node(m, next);
        pass(m, LATE_SHUTDOWN_MS - 2500, 4 * STEP_MS, true);
    }
    if (fate == FATE_LOCKED)
        pass(m, BUSY_MS / 2, 4 * STEP_MS, true);
    if (needs_third_node(fate))
        start_node(m, third);
    pass(m, BUSY_MS / 2, STEP_MS, true);
    pass(m, BUSY_MS / 2, 4 * STEP_MS, false);
    pass(m, 30000, LONGEST_STEP_MS, false);
}

static bool is_lossless_stop(const struct moves *m, enum fate fate)
{
    return fate == FATE_STOP && !m->has_skipped_notice;
}

/* Tells whether the rule promises that the gateway drops none of this client's pushes. */
static bool is_promised_all(const struct moves *m, const struct writer *writer, enum fate fate)
{
    bool has_its_turn = is_lossless_stop(m, fate) && m->w->settings.rejoin_rate >= VISITORS;
    bool is_replayed = writer->habit == HABIT_PAUSES || writer->habit == HABIT_QUICK;
    return writer->closes == 0 && (has_its_turn || (is_replayed && fate != FATE_BOTH_STOP));
}

static void check_pushes(struct moves *m, enum fate fate, uint64_t counted)
{
    bool is_orderly = is_lossless_stop(m, fate); /* A lone node does not wait for its channels (H-5305). */
    uint64_t dropped = 0;
    for (uint32_t i = m->first_of_round; i < m->pushes; i++) {
        const struct push *push = &m->push[i];
        const struct writer *writer = &m->writer[push->writer];
        dropped += push->has_arrived && !push->sent_to;
        sim_rule(m->w->s, push->sent_to || push->is_outwaited || !is_promised_all(m, writer, fate),
                 "push %u is dropped", i + 1);
        sim_rule(m->w->s, !push->sent_to || push->has_run || !is_orderly, "push %u ends with its node", i + 1);
        sim_rule(m->w->s, !push->has_run || push->is_answered || !is_orderly || writer->closes,
                 "push %u has run without a reply", i + 1);
    }
    sim_rule(m->w->s, dropped == counted, "%llu pushes are dropped, and %llu counted", (unsigned long long)dropped,
             (unsigned long long)counted);
}

static void check_client(struct moves *m, uint32_t index, enum fate fate)
{
    const struct writer *writer = &m->writer[index];
    const struct proc *p = socket_of(m->w, &m->w->visitor[index]);
    bool may_lack_node = fate == FATE_LONE || fate == FATE_BOTH_STOP || fate == FATE_ALL_STOP;
    bool needs_connection = writer->habit == HABIT_DEAF || writer->habit == HABIT_EXPIRES;
    bool must_be_closed = m->has_skipped_notice && !writer->has_asked_for_move;
    bool may_miss_notice = fate != FATE_STOP && !writer->has_asked_for_move;
    sim_rule(m->w->s, writer->closes == 0 || needs_connection || may_lack_node || must_be_closed || may_miss_notice,
             "client %u is closed", index);
    sim_rule(m->w->s, writer->closes > 0 || !must_be_closed, "client %u is moved without a notice", index);
    for (uint32_t in = 0; in < ROOMS; in++) {
        const struct room *room = &writer->room[in];
        bool hears = p && room->state == ROOM_JOINED && socket_state(m, p)->channel[in].join_ref == room->join_ref;
        sim_rule(m->w->s, room->state == ROOM_UNWANTED || hears, "client %u is deaf to %s", index, room_names[in]);
    }
}

/* All clients are on the node `old`, which runs alone. Returns the node that has them afterwards. */
static uint32_t play_round(struct moves *m, uint32_t old)
{
    enum fate fate = sim_chance(m->w->s, 30) ? FATE_STOP : (enum fate)sim_random(m->w->s, FATES);
    const uint64_t *dropped = &m->w->s->metrics.value[METRIC_HOSTED_DROPPED], before = *dropped;
    m->fate = fate;
    m->old = old;
    m->has_skipped_notice = fate == FATE_CRASH;
    m->first_of_round = m->pushes;
    m->has_slow_handlers = sim_chance(m->w->s, 50);
    for (uint32_t i = 0; i < VISITORS; i++) {
        const bool has_rejoin_topic = m->writer[i].room[ROOMS - 1].state != ROOM_UNWANTED;
        m->writer[i].has_asked_for_move = has_rejoin_topic || m->w->visitor[i].quick || policy_is(m->w, "keep");
        m->writer[i].closes = 0;
    }
    befall(m, fate, old);
    check_pushes(m, fate, *dropped - before);
    for (uint32_t i = 0; i < VISITORS; i++)
        check_client(m, i, fate);
    return (old + (needs_third_node(fate) ? 2 : 1)) % HOSTING;
}

static void draw_clients(struct moves *m)
{
    struct sim *s = m->w->s;
    for (uint32_t i = 0; i < VISITORS; i++) {
        struct writer *writer = &m->writer[i];
        uint32_t rooms = 1 + sim_random(s, (1 << ROOMS) - 1);
        m->w->visitor[i].v = sim_chance(s, 70) ? SERIALIZER_V2 : SERIALIZER_V1;
        writer->habit = sim_chance(s, 30) ? HABIT_PAUSES : (enum habit)sim_random(s, HABITS);
        writer->delay_ms = sim_chance(s, 50) ? 0 : sim_random(s, 400);
        mail_init(&writer->to_gateway);
        mail_init(&writer->to_client);
        for (uint32_t in = 0; in < ROOMS; in++)
            writer->room[in].state = rooms >> in & 1 ? ROOM_ERRORED : ROOM_UNWANTED;
        sim_trace(s, "client %u has habit %d and a delay of %u ms", i, writer->habit, writer->delay_ms);
    }
}

/* Half of the sockets have Phoenix's default. The others have several batches, with brief pauses or with long ones. */
static void draw_drainer(struct hosting *w)
{
    if (sim_chance(w->s, 50))
        return;
    w->drainer.batch_size = 1 + sim_random(w->s, 4);
    w->drainer.batch_interval_ms = sim_chance(w->s, 50) ? 50 : SLOW_DRAINER_MS;
    sim_trace(w->s, "the drainer ends %u channels every %u ms", w->drainer.batch_size, w->drainer.batch_interval_ms);
}

void moves_play(struct hosting *w)
{
    static char policies[][5] = {"auto", "auto", "keep"};
    struct moves *m = w->moves = calloc(1, sizeof(*m));
    assert_always(m);
    m->w = w;
    w->calm = true;
    w->settings.on_node_loss = policies[sim_random(w->s, ARRAY_SIZE(policies))];
    w->settings.rejoin_topics_count = 1;
    w->settings.rejoin_rate = sim_chance(w->s, 60) ? 1000000 : 1;
    sim_trace(w->s, "on_node_loss is %s", w->settings.on_node_loss);
    draw_clients(m);
    draw_drainer(w);
    for (uint32_t i = 1; i < HOSTING; i++)
        kill_node(m, i);
    hosting_pass_time(w, 6000000, 100000); /* The node describes its socket again. */
    pass(m, 2000, 100, false);
    for (uint32_t round = 0, node = 0; round < ROUNDS; round++)
        node = play_round(m, node);
    for (uint32_t i = 0; i < HOSTING; i++)
        start_node(m, i);
}

void moves_free(struct hosting *w)
{
    for (uint32_t i = 0; w->moves && i < VISITORS; i++) {
        mail_drop(&w->moves->writer[i].to_gateway);
        mail_drop(&w->moves->writer[i].to_client);
    }
    if (w->moves) {
        free(w->moves->push);
        free(w->moves->socket);
    }
    free(w->moves);
}
