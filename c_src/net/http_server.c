/*
 * http_server.c: follows the life of an exchange: its states, its hold, and its place at the gate.
 *
 * Invariants: a client is on `kept` between two requests, else on `busy`. It has a deadline, except while its holder has
 * one of his own or it keeps up with a stream. It keeps its place at the gate until it ends or becomes a WebSocket, which
 * takes the place over. A client is never freed while its request() runs.
 */
#include "http_wire.h"

#include <stdlib.h>
#include <sys/socket.h>

enum {
    LINGER_BYTES = 256 * 1024, /* of an unread body, swallowed so that the answer is not lost to a reset */
    HELD_MAX = 1 << 20,
    PROBE_US = 500000
};
#define KEEP_ALIVE_US UINT64_C(75000000)

/* --- what a client holds ------------------------------------------------------------------------------------------ */

bool http_refused(const struct http_exchange *x, enum limit which)
{
    return limit_refuse(x->server->o.limits, which, 0, slice_str(x->from->text));
}

static void count_as(struct http_exchange *x, size_t now)
{
    struct common *all = x->server->o.messages;
    size_t more = now - x->counted; /* less is more than SIZE_MAX: the sums come out right */
    if (!all)
        return;
    all->used += more;
    if (x->from->at)
        gate_asker(x->from->at)->held[all->kind] += (uint32_t)more;
    x->counted = now;
}

static struct slice answer_of(const struct http_exchange *x)
{
    return x->answer ? x->answer->bytes : SLICE_NONE;
}

void http_count(struct http_exchange *x)
{
    size_t input = http_head_bytes(x) + x->in->len;
    if (!x->stream)
        input = input > HTTP_USUAL_HEAD ? input - HTTP_USUAL_HEAD : 0;
    count_as(x, input + x->body.len + answer_of(x).len + http_unsent(x));
}

void http_uncount(struct http_exchange *x)
{
    count_as(x, 0);
}

/* The rule of asker_fits(), for bytes that are counted already. Behind a proxy the address is not known before the head
 * is complete, so such heads get no more than what is free. */
bool http_fits(const struct http_exchange *x)
{
    const struct common *all = x->server->o.messages;
    if (!all)
        return true;
    return x->from->at ? asker_fits(gate_asker(x->from->at), all, 0) : all->used <= all->total / 2;
}

void http_leave_gate(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    http_uncount(x);
    if (x->shares_seat)
        gate_release(o->gate, gate_asker(x->from->at), o->timers->now_us);
    else
        gate_leave(o->gate, x->from, o->timers->now_us);
    x->from->at = NULL;
    x->shares_seat = false;
}

void http_share_seat(struct http_exchange *x)
{
    if (x->from->at || !x->conn->from.at)
        return;
    http_uncount(x);
    x->from->at = x->conn->from.at;
    x->shares_seat = true;
    gate_hold(gate_asker(x->from->at));
}

void http_take_seat(struct http_exchange *x)
{
    if (x->stream)
        http_share_seat(x);
    if (!x->connection->seated || x->from->at)
        return;
    http_uncount(x);
    if (!gate_return(x->server->o.gate, x->from, x->server->o.timers->now_us))
        x->may_keep = false;
}

void http_init(struct http_exchange *x, struct http_server *s, struct http_connection *c, struct conn *conn)
{
    *x = (struct http_exchange){.server = s, .connection = c, .conn = conn, .from = &conn->from, .in = &conn->in};
    list_init(&x->turn);
}

void http_let_go(struct http_exchange *x)
{
    slots_remove(&x->server->held, x->held);
    x->held = HANDLE_NONE;
}

static void stop_waiting(struct http_exchange *x)
{
    http_uncount(x);
    timer_disarm(x->server->o.timers, &x->unread);
    timer_disarm(x->server->o.timers, &x->probe);
    list_remove(&x->turn);
}

static void free_buffers(struct http_exchange *x)
{
    buf_fini(&x->head);
    buf_fini(&x->body);
    buf_fini(&x->late_head);
    blob_unref(x->answer);
}

/* --- states ------------------------------------------------------------------------------------------------------- */

void http_enter(struct http_exchange *x, enum http_state state)
{
    x->state = state;
    if (x->stream)
        return;
    list_remove(&x->connection->node);
    if (state != GONE)
        list_append(state == KEPT ? &x->server->kept : &x->server->busy, &x->connection->node);
}

/* Takes the connection out of the server. Its socket and its memory are left to the caller. */
static void unlink_connection(struct http_exchange *x)
{
    stop_waiting(x);
    http_enter(x, GONE);
    x->server->count--;
}

static void free_exchange(struct http_exchange *x)
{
    free_buffers(x);
    if (x->stream)
        free(x->stream);
    else
        free(x->connection);
}

static void close_stream(struct http_exchange *x, enum http_state state)
{
    stop_waiting(x);
    http_leave_gate(x);
    http_enter(x, state);
    http2_stream_close(x->stream);
}

static void tell_gone(struct http_exchange *x)
{
    if (x->state == OPEN)
        x->events->gone(x->ctx);
    else if (x->gone)
        x->gone(x->ctx, x->tag, answer_of(x));
}

void http_end(struct http_exchange *x)
{
    if (x->stream && x->state == OPEN) {
        close_stream(x, ABANDONED);
        x->events->gone(x->ctx);
        return;
    }
    if (slots_remove(&x->server->held, x->held))
        tell_gone(x);
    if (x->stream) {
        close_stream(x, GONE);
    } else {
        http2_free(x->connection->http2);
        unlink_connection(x);
        conn_close(x->conn);
    }
    if (x->server->asking != x)
        free_exchange(x);
}

/* Behind the answer the next request may follow, of another client if a proxy speaks for many. */
static void await_next(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    const struct http_connection *c = x->connection;
    struct client_source *from = x->from;
    if (!c->seated)
        http_leave_gate(x);
    if (!ip_same(&from->address, &c->address))
        client_source_set(from, &c->address);
    from->port = c->port;
    from->tls = c->tls;
    from->forwarded = false;
    from->kept = true;
    http_enter(x, KEPT);
    conn_deadline(x->conn, o->timers->now_us + (o->keep_alive_us ? o->keep_alive_us : KEEP_ALIVE_US), LIMIT_COUNT);
}

/* Closing with unread input would send a reset, which may overtake the answer. So FIN goes first, and input is
 * swallowed until the client closes too. */
static void begin_lingering(struct http_exchange *x)
{
    http_enter(x, LINGERING);
    http_allow(x, LIMIT_HANDSHAKE, false);
    http_consume(x, x->in->len);
    conn_shutdown(x->conn);
}

void http_finish(struct http_exchange *x)
{
    bool keep = x->keep && !x->server->keep_none;
    bool uploads = x->is_streamed_request;
    http_let_go(x);
    if (x->stream) {
        http_end(x);
        return;
    }
    stop_waiting(x);
    free_buffers(x);
    http_init(x, x->server, x->connection, x->conn);
    if (!keep) /* A browser reads the refusal of an upload only when it has sent all. */
        x->body_max = uploads ? SIZE_MAX : LINGER_BYTES;
    if (keep)
        await_next(x);
    else
        begin_lingering(x);
    http_count(x);
    http_want(x, HTTP_USUAL_HEAD);
    if (x->in->len || http_input_has_ended(x))
        http_wake(x);
}

static void linger(struct http_exchange *x)
{
    x->swallowed += x->in->len;
    http_consume(x, x->in->len);
    if (http_input_has_ended(x) || x->swallowed >= x->body_max)
        http_end(x);
}

/* The end of the input looks the same whether the client has closed its socket or only its sending side. They differ in
 * what happens to bytes that are sent. Most calls are answered before that is tried. */
static void on_probe(struct timer *t)
{
    struct http_exchange *x = container_of(t, struct http_exchange, probe);
    int error = 0;
    socklen_t size = sizeof(error);
    if ((x->state != HELD && x->state != OPEN) || !x->patient)
        return;
    if (!x->streamed)
        http_probe(x);
    if (getsockopt(x->conn->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error ||
        timer_arm_in(x->server->o.timers, t, PROBE_US) != BG_OK)
        http_end(x);
}

/* Tells whether a client whose input has ended may go on waiting for its answer. */
static bool may_wait(struct http_exchange *x)
{
    if (x->state != HELD && x->state != OPEN)
        return x->state != STREAMING;
    if (!x->patient || timer_armed(&x->probe))
        return x->patient;
    x->probe.fn = on_probe;
    return !(x->state == OPEN && http_exchange_ends_late(x)) &&
           timer_arm_in(x->server->o.timers, &x->probe, PROBE_US) == BG_OK;
}

void http_changed(struct http_exchange *x)
{
    if (http_has_failed(x) || (!x->stream && x->conn->hung_up && !may_wait(x)))
        http_end(x);
    else if (x->state == READING || (x->state == KEPT && (x->in->len || x->conn->eof)))
        http_read_head(x);
    else if (x->state == READING_BODY)
        http_read_body(x);
    else if (x->state == WRITING || x->state == STREAMING)
        http_wrote(x);
    else if (x->state == OPEN)
        http_exchange_changed(x);
    else if (x->state == LINGERING)
        linger(x);
}

static void on_conn(struct conn *conn)
{
    struct http_connection *c = conn->owner;
    if (c->http2)
        http2_changed(c->http2);
    else
        http_changed(&c->own);
}

/* --- requests ----------------------------------------------------------------------------------------------------- */

static void upgrade(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *handlers = &x->server->o.handlers;
    if (x->stream)
        http_leave_gate(x);
    struct client_source from = *x->from;
    http_uncount(x);
    x->from->at = NULL;
    struct http_response res = {.status = handlers->upgrade(handlers->ctx, x->stream ? NULL : x->conn, h, &from)};
    if (res.status) {
        buf_puts(&res.headers, "retry-after: 5\r\n");
        http_answer(x, &res);
        buf_fini(&res.headers);
        return;
    }
    unlink_connection(x);
    free_exchange(x);
}

/* A client that waits for long costs little meanwhile. */
static void lighten(struct http_exchange *x)
{
    http_arrived(x);
    buf_fini(&x->head);
    if (x->keeps_seat)
        buf_fini(&x->body);
    else if (!x->body.len)
        http_leave_gate(x);
    http_count(x);
}

static void begin_waiting(struct http_exchange *x)
{
    http_want(x, x->state == OPEN && (x->chunked || x->body_len) ? CONN_READ_MAX : 1);
    if (x->conn->hung_up || (x->reading && x->in->len))
        http_wake(x);
    if (x->state == OPEN) {
        buf_fini(&x->head);
        http_count(x);
    } else if (x->state == HELD && x->long_hold) {
        lighten(x);
    } else if (x->state == HELD) {
        http_allow(x, LIMIT_HANDSHAKE, false);
    }
}

void http_handle(struct http_exchange *x, const struct http_head *h, bool again)
{
    struct http_server *s = x->server;
    struct http_exchange *outer = s->asking;
    struct http_response res = {.status = x->is_streamed_request ? 503 : 500};
    bool upgrades = false;
    http_enter(x, READING);
    s->asking = x;
    if (x->is_streamed_request)
        s->o.handlers.streamed(s->o.handlers.ctx, h, x->from);
    else
        upgrades = s->o.handlers.request(s->o.handlers.ctx, h, x->from, again, &res);
    s->asking = outer;
    if (x->state == GONE)
        free_exchange(x);
    else if (x->state == WRITING)
        http_wrote(x);
    else if (x->state != READING)
        begin_waiting(x);
    else if (upgrades)
        upgrade(x, h);
    else
        http_answer(x, &res);
    buf_fini(&res.body);
    buf_fini(&res.headers);
}

/* --- holding ------------------------------------------------------------------------------------------------------ */

handle_t http_server_hold(struct http_server *s, http_gone_fn *gone, void *ctx, uint64_t tag)
{
    struct http_exchange *x = s->asking;
    assert_always(x && x->state == READING);
    x->held = slots_add(&s->held, x);
    if (x->held == HANDLE_NONE)
        return HANDLE_NONE;
    http_enter(x, HELD);
    x->gone = gone;
    x->ctx = ctx;
    x->tag = tag;
    return x->held;
}

struct http_exchange *http_find(const struct http_server *s, handle_t held, enum http_state state)
{
    struct http_exchange *x = slots_get(&s->held, held);
    return x && x->state == state ? x : NULL;
}

static const struct http_exchange *find_waiting(const struct http_server *s, handle_t held)
{
    const struct http_exchange *x = slots_get(&s->held, held);
    return x && (x->state == HELD || x->state == STREAMING || x->state == OPEN) ? x : NULL;
}

void http_server_hold_long(struct http_server *s, handle_t held)
{
    struct http_exchange *x = http_find(s, held, HELD);
    if (!x)
        return;
    x->long_hold = true;
    if (s->asking != x)
        lighten(x);
    else if (!x->body.len && !x->keeps_seat)
        http_leave_gate(x);
}

void http_server_hold_seated(struct http_server *s, handle_t held)
{
    struct http_exchange *x = http_find(s, held, HELD);
    if (x)
        x->keeps_seat = true;
    http_server_hold_long(s, held);
}

void http_server_expect_half_close(struct http_server *s)
{
    s->asking->patient = true;
}

bool http_server_body_is_too_long(const struct http_server *s)
{
    return s->asking->too_long;
}

struct slice http_server_body(const struct http_server *s)
{
    return buf_slice(&s->asking->body);
}

struct slice http_server_held_body(const struct http_server *s, handle_t held)
{
    const struct http_exchange *x = find_waiting(s, held);
    return x ? buf_slice(&x->body) : SLICE_NONE;
}

bool http_server_holds(const struct http_server *s, handle_t held)
{
    return slots_get(&s->held, held) != NULL;
}

const struct client_source *http_server_source(const struct http_server *s, handle_t held)
{
    const struct http_exchange *x = find_waiting(s, held);
    return x ? x->from : NULL;
}

void http_server_drop(struct http_server *s, handle_t held)
{
    struct http_exchange *x = slots_get(&s->held, held);
    if (x)
        http_end(x);
}

void http_server_resume(struct http_server *s, handle_t held)
{
    struct http_exchange *x = http_find(s, held, HELD);
    if (!x)
        return;
    assert_always(s->asking != x);
    http_let_go(x);
    http_handle_stored(x, true);
}

void http_server_release(struct http_server *s, handle_t held, const struct http_response *res)
{
    struct http_exchange *x = http_find(s, held, HELD);
    if (!x)
        return;
    assert_always(res || s->asking != x);
    if (!res || !res->give_back)
        http_let_go(x);
    http_take_seat(x);
    if (res)
        http_answer(x, res);
    else
        upgrade(x, NULL);
}

/* --- the server --------------------------------------------------------------------------------------------------- */

void http_server_adopt(struct http_server *s, struct conn *conn)
{
    struct http_connection *c = malloc(sizeof(*c));
    if (!c) {
        conn_close(conn);
        return;
    }
    *c = (struct http_connection){
        .address = conn->from.address, .port = conn->from.port, .tls = conn->from.tls, .seated = conn->from.at != NULL};
    http_init(&c->own, s, c, conn);
    list_append(&s->busy, &c->node);
    s->count++;
    conn->changed = on_conn;
    conn->owner = c;
    conn_await(conn, &s->reading, conn->from.accepted_us);
    http_read_head(&c->own);
}

static void end_first(struct list *connections)
{
    http_end(&container_of(connections->next, struct http_connection, node)->own);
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
    deferred_init(&s->multiplexing, o->timers, http2_on_turn);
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
        end_first(&s->busy);
    while (http_server_make_room(s))
        ;
    slots_fini(&s->held);
    deferred_fini(&s->compressing);
    deferred_fini(&s->multiplexing);
    buf_fini(&s->frames);
    buf_fini(&s->piece);
    deflater_free(s->deflater);
    buf_fini(&s->packed);
    buf_fini(&s->scratch);
    free(s);
}

void http_server_drain(struct http_server *s)
{
    s->draining = true;
}

static void keep_none_of(struct list *connections)
{
    for (struct list *at = connections->next, *next; at != connections; at = next) {
        struct http_connection *c = container_of(at, struct http_connection, node);
        next = at->next;
        if (c->http2)
            http2_go_away(c->http2);
        else if (c->own.state == KEPT)
            http_end(&c->own);
    }
}

void http_server_keep_none(struct http_server *s)
{
    if (s->keep_none)
        return;
    s->keep_none = true;
    keep_none_of(&s->kept);
    keep_none_of(&s->busy);
}

bool http_server_make_room(struct http_server *s)
{
    if (list_empty(&s->kept))
        return false;
    end_first(&s->kept);
    return true;
}

uint32_t http_server_count(const struct http_server *s)
{
    return s->count;
}
