/*
 * http_server.c: see http_server.h. The life of a client: its states, its hold, and its place at the gate.
 *
 * Invariants: a client is on `kept` between two requests, else on `busy`. It has a deadline, except while its holder has
 * one of his own or it keeps up with a stream. It keeps its place at the gate until it ends or becomes a WebSocket, which
 * takes the place over. A client is never freed while its request() runs.
 */
#include "http_internal.h"

#include <stdlib.h>
#include <sys/socket.h>

enum {
    LINGER_BYTES = 256 * 1024, /* of an unread body, swallowed so that the answer is not lost to a reset */
    HELD_MAX = 1 << 20,
    PROBE_US = 500000
};
#define KEEP_ALIVE_US UINT64_C(75000000)

/* --- what a client holds ------------------------------------------------------------------------------------------ */

bool http_refused(const struct http_client *c, enum limit which)
{
    return limit_refuse(c->server->o.limits, which, 0, slice_str(c->conn->from.text));
}

void http_allow(struct http_client *c, enum limit which, bool counted)
{
    const struct http_options *o = &c->server->o;
    conn_deadline(c->conn, o->timers->now_us + (uint64_t)o->limits->value[which] * 1000, counted ? which : LIMIT_COUNT);
}

static void count_as(struct http_client *c, size_t now)
{
    struct common *all = c->server->o.messages;
    size_t more = now - c->counted; /* less is more than SIZE_MAX: the sums come out right */
    if (!all)
        return;
    all->used += more;
    if (c->conn->from.at)
        gate_asker(c->conn->from.at)->held[all->kind] += (uint32_t)more;
    c->counted = now;
}

static struct slice answer_of(const struct http_client *c)
{
    return c->x.answer ? c->x.answer->bytes : SLICE_NONE;
}

void http_count(struct http_client *c)
{
    size_t input = c->x.head.len + c->conn->in.len;
    input = input > HTTP_USUAL_HEAD ? input - HTTP_USUAL_HEAD : 0;
    count_as(c, input + c->x.body.len + answer_of(c).len + conn_unsent(c->conn));
}

void http_uncount(struct http_client *c)
{
    count_as(c, 0);
}

/* The rule of asker_fits(), for bytes that are counted already. Behind a proxy the address is not known before the head
 * is complete, so such heads get no more than what is free. */
bool http_fits(const struct http_client *c)
{
    const struct common *all = c->server->o.messages;
    if (!all)
        return true;
    return c->conn->from.at ? asker_fits(gate_asker(c->conn->from.at), all, 0) : all->used <= all->total / 2;
}

static void leave_gate(struct http_client *c)
{
    http_uncount(c);
    gate_leave(c->server->o.gate, &c->conn->from, c->server->o.timers->now_us);
}

void http_take_seat(struct http_client *c)
{
    if (!c->seated || c->conn->from.at)
        return;
    http_uncount(c);
    if (!gate_return(c->server->o.gate, &c->conn->from, c->server->o.timers->now_us))
        c->x.may_keep = false;
}

static void forget_exchange(struct http_client *c)
{
    buf_fini(&c->x.head);
    buf_fini(&c->x.body);
    buf_fini(&c->x.late_head);
    blob_unref(c->x.answer);
    c->x = (struct http_exchange){0};
}

/* --- states ------------------------------------------------------------------------------------------------------- */

void http_enter(struct http_client *c, enum http_state state)
{
    list_remove(&c->node);
    if (state != GONE)
        list_append(state == KEPT ? &c->server->kept : &c->server->busy, &c->node);
    c->state = state;
}

/* Takes the client out of the server. Its connection and its memory are left to the caller. */
static void unlink_client(struct http_client *c)
{
    http_uncount(c);
    http_enter(c, GONE);
    timer_disarm(c->server->o.timers, &c->unread);
    timer_disarm(c->server->o.timers, &c->probe);
    list_remove(&c->turn);
    c->server->count--;
}

static void free_client(struct http_client *c)
{
    forget_exchange(c);
    free(c);
}

void http_end(struct http_client *c)
{
    if (slots_remove(&c->server->held, c->held) && c->gone)
        c->gone(c->gone_ctx, c->tag, answer_of(c));
    unlink_client(c);
    conn_close(c->conn);
    if (c->server->asking != c)
        free_client(c);
}

/* Behind the answer the next request may follow, of another client if a proxy speaks for many. */
static void await_next(struct http_client *c)
{
    const struct http_options *o = &c->server->o;
    struct client_source *from = &c->conn->from;
    if (!c->seated)
        leave_gate(c);
    if (!ip_same(&from->address, &c->address))
        client_source_set(from, &c->address);
    from->port = c->port;
    from->tls = c->tls;
    from->kept = true;
    http_enter(c, KEPT);
    conn_deadline(c->conn, o->timers->now_us + (o->keep_alive_us ? o->keep_alive_us : KEEP_ALIVE_US), LIMIT_COUNT);
}

/* Closing with unread input would send a reset, which may overtake the answer. So FIN goes first, and input is
 * swallowed until the client closes too. */
static void begin_lingering(struct http_client *c)
{
    http_enter(c, LINGERING);
    http_allow(c, LIMIT_HANDSHAKE, false);
    conn_consume(c->conn, c->conn->in.len);
    conn_shutdown(c->conn);
}

void http_finish(struct http_client *c)
{
    bool keep = c->x.keep && !c->server->keep_none;
    slots_remove(&c->server->held, c->held);
    c->held = HANDLE_NONE;
    timer_disarm(c->server->o.timers, &c->unread);
    forget_exchange(c);
    if (keep)
        await_next(c);
    else
        begin_lingering(c);
    http_count(c);
    conn_want(c->conn, HTTP_USUAL_HEAD);
    if (c->conn->in.len || c->conn->eof)
        conn_wake(c->conn);
}

static void linger(struct http_client *c)
{
    c->x.swallowed += c->conn->in.len;
    conn_consume(c->conn, c->conn->in.len);
    if (c->conn->eof || c->x.swallowed >= LINGER_BYTES)
        http_end(c);
}

/* The end of the input looks the same whether the client has closed its socket or only its sending side. They differ in
 * what happens to bytes that are sent. Most calls are answered before that is tried. */
static void on_probe(struct timer *t)
{
    struct http_client *c = container_of(t, struct http_client, probe);
    int error = 0;
    socklen_t size = sizeof(error);
    if (c->state != HELD || !c->x.patient)
        return;
    http_probe(c);
    if (getsockopt(c->conn->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error ||
        timer_arm_in(c->server->o.timers, t, PROBE_US) != BG_OK)
        http_end(c);
}

/* Tells whether a client whose input has ended may go on waiting for its answer. */
static bool may_wait(struct http_client *c)
{
    c->probe.fn = on_probe;
    return c->state == HELD && c->x.patient &&
           (timer_armed(&c->probe) || timer_arm_in(c->server->o.timers, &c->probe, PROBE_US) == BG_OK);
}

static void on_conn(struct conn *conn)
{
    struct http_client *c = conn->owner;
    if (conn->failure || (conn->hung_up && (c->state == HELD || c->state == STREAMING) && !may_wait(c)))
        http_end(c);
    else if (c->state == READING || (c->state == KEPT && (conn->in.len || conn->eof)))
        http_read_head(c);
    else if (c->state == READING_BODY)
        http_read_body(c);
    else if (c->state == WRITING || c->state == STREAMING)
        http_wrote(c);
    else if (c->state == LINGERING)
        linger(c);
}

/* --- requests ----------------------------------------------------------------------------------------------------- */

static void upgrade(struct http_client *c, const struct http_head *h)
{
    const struct http_handlers *handlers = &c->server->o.handlers;
    struct client_source from = c->conn->from;
    http_uncount(c);
    c->conn->from.at = NULL;
    struct http_response res = {.status = handlers->upgrade(handlers->ctx, c->conn, h, &from)};
    if (res.status) {
        buf_puts(&res.headers, "retry-after: 5\r\n");
        http_answer(c, &res);
        buf_fini(&res.headers);
        return;
    }
    unlink_client(c);
    free_client(c);
}

/* A client that waits for long costs little meanwhile. */
static void lighten(struct http_client *c)
{
    conn_arrived(c->conn);
    buf_fini(&c->x.head);
    if (c->x.keeps_seat)
        buf_fini(&c->x.body);
    else if (!c->x.body.len)
        leave_gate(c);
    http_count(c);
}

static void begin_waiting(struct http_client *c)
{
    conn_want(c->conn, 1);
    if (c->conn->hung_up)
        conn_wake(c->conn);
    if (c->state == HELD && c->x.long_hold)
        lighten(c);
    else if (c->state == HELD)
        http_allow(c, LIMIT_HANDSHAKE, false);
}

void http_handle(struct http_client *c, const struct http_head *h, bool again)
{
    struct http_server *s = c->server;
    struct http_client *outer = s->asking;
    struct http_response res = {.status = 500};
    http_enter(c, READING);
    s->asking = c;
    bool upgrades = s->o.handlers.request(s->o.handlers.ctx, h, &c->conn->from, again, &res);
    s->asking = outer;
    if (c->state == GONE)
        free_client(c);
    else if (c->state == WRITING)
        http_wrote(c);
    else if (c->state != READING)
        begin_waiting(c);
    else if (upgrades)
        upgrade(c, h);
    else
        http_answer(c, &res);
    buf_fini(&res.body);
    buf_fini(&res.headers);
}

/* --- holding ------------------------------------------------------------------------------------------------------ */

handle_t http_server_hold(struct http_server *s, http_gone_fn *gone, void *ctx, uint64_t tag)
{
    struct http_client *c = s->asking;
    assert_always(c && c->state == READING);
    c->held = slots_add(&s->held, c);
    if (c->held == HANDLE_NONE)
        return HANDLE_NONE;
    http_enter(c, HELD);
    c->gone = gone;
    c->gone_ctx = ctx;
    c->tag = tag;
    return c->held;
}

struct http_client *http_find(const struct http_server *s, handle_t held, enum http_state state)
{
    struct http_client *c = slots_get(&s->held, held);
    return c && c->state == state ? c : NULL;
}

static const struct http_client *find_waiting(const struct http_server *s, handle_t held)
{
    const struct http_client *c = slots_get(&s->held, held);
    return c && (c->state == HELD || c->state == STREAMING) ? c : NULL;
}

void http_server_hold_long(struct http_server *s, handle_t held)
{
    struct http_client *c = http_find(s, held, HELD);
    if (!c)
        return;
    c->x.long_hold = true;
    if (s->asking != c)
        lighten(c);
    else if (!c->x.body.len && !c->x.keeps_seat)
        leave_gate(c);
}

void http_server_hold_seated(struct http_server *s, handle_t held)
{
    struct http_client *c = http_find(s, held, HELD);
    if (c)
        c->x.keeps_seat = true;
    http_server_hold_long(s, held);
}

void http_server_expect_half_close(struct http_server *s)
{
    s->asking->x.patient = true;
}

bool http_server_body_is_too_long(const struct http_server *s)
{
    return s->asking->x.too_long;
}

struct slice http_server_body(const struct http_server *s)
{
    return buf_slice(&s->asking->x.body);
}

struct slice http_server_held_body(const struct http_server *s, handle_t held)
{
    const struct http_client *c = find_waiting(s, held);
    return c ? buf_slice(&c->x.body) : SLICE_NONE;
}

bool http_server_holds(const struct http_server *s, handle_t held)
{
    return slots_get(&s->held, held) != NULL;
}

const struct client_source *http_server_source(const struct http_server *s, handle_t held)
{
    const struct http_client *c = find_waiting(s, held);
    return c ? &c->conn->from : NULL;
}

void http_server_drop(struct http_server *s, handle_t held)
{
    struct http_client *c = slots_get(&s->held, held);
    if (c)
        http_end(c);
}

static void let_go(struct http_client *c)
{
    slots_remove(&c->server->held, c->held);
    c->held = HANDLE_NONE;
}

void http_server_resume(struct http_server *s, handle_t held)
{
    struct http_client *c = http_find(s, held, HELD);
    if (!c)
        return;
    assert_always(s->asking != c);
    let_go(c);
    http_handle_stored(c, true);
}

void http_server_release(struct http_server *s, handle_t held, const struct http_response *res)
{
    struct http_client *c = http_find(s, held, HELD);
    if (!c)
        return;
    assert_always(res || s->asking != c);
    if (!res || !res->give_back)
        let_go(c);
    http_take_seat(c);
    if (res)
        http_answer(c, res);
    else
        upgrade(c, NULL);
}

/* --- the server --------------------------------------------------------------------------------------------------- */

void http_server_adopt(struct http_server *s, struct conn *conn)
{
    struct http_client *c = calloc(1, sizeof(*c));
    if (!c) {
        conn_close(conn);
        return;
    }
    c->server = s;
    c->conn = conn;
    c->address = conn->from.address;
    c->port = conn->from.port;
    c->tls = conn->from.tls;
    c->seated = conn->from.at != NULL;
    list_init(&c->turn);
    list_append(&s->busy, &c->node);
    s->count++;
    conn->changed = on_conn;
    conn->owner = c;
    conn_await(conn, &s->reading, conn->from.accepted_us);
    http_read_head(c);
}

struct http_server *http_server_new(const struct http_options *o)
{
    struct http_server *s = calloc(1, sizeof(*s));
    if (!s || (o->gzip && !(s->deflater = deflater_new()))) {
        free(s);
        return NULL;
    }
    s->o = *o;
    deferred_init(&s->compressing, o->timers, http_compress_next);
    conn_queue_init(&s->reading);
    list_init(&s->busy);
    list_init(&s->kept);
    slots_init(&s->held, HELD_MAX);
    return s;
}

void http_server_free(struct http_server *s)
{
    if (!s)
        return;
    s->keep_none = true;
    while (!list_empty(&s->busy))
        http_end(container_of(list_pop(&s->busy), struct http_client, node));
    http_server_keep_none(s);
    slots_fini(&s->held);
    deferred_fini(&s->compressing);
    deflater_free(s->deflater);
    buf_fini(&s->packed);
    buf_fini(&s->scratch);
    free(s);
}

void http_server_keep_none(struct http_server *s)
{
    s->keep_none = true;
    while (http_server_make_room(s))
        ;
}

bool http_server_make_room(struct http_server *s)
{
    if (list_empty(&s->kept))
        return false;
    http_end(container_of(list_pop(&s->kept), struct http_client, node));
    return true;
}

uint32_t http_server_count(const struct http_server *s)
{
    return s->count;
}
