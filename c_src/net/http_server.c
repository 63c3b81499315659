/*
 * http_server.c: keeps the connections, and follows the life of an exchange from its handler to its end.
 *
 * Invariants: a connection is on an idle list between two requests, else on `busy`. A client has a deadline, except while it is
 * parked or proxied, or keeps up with its response. It counts at the gate until it ends or becomes a WebSocket, which takes
 * the entry over. An exchange is never freed while its handler runs.
 */
#include "http_wire.h"

enum { HANDLES_MAX = 1 << 20, ROOM_CANDIDATES = 8, HTTP2_IN_USE_US = 10000000 };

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
    count_as(x, http_input_bytes(x) + x->body.len + answer_of(x).len + http_unsent(x));
    if (x->response >= RESPONSE_BODY)
        http_watch_output(x);
}

void http_uncount(struct http_exchange *x)
{
    count_as(x, 0);
    unsent_forget(x->server->o.unsent, &x->reader);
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

void http_return_to_gate(struct http_exchange *x)
{
    http_share_entry(x);
    if (!x->connection->admitted || x->from->at)
        return;
    http_uncount(x);
    if (!gate_return(x->server->o.gate, x->from, x->server->o.timers->now_us))
        x->keep = false;
}

/* --- the life of an exchange -------------------------------------------------------------------------------------- */

void http_init(struct http_exchange *x, struct http_server *s, struct http_connection *c, struct conn *conn)
{
    *x = (struct http_exchange){.server = s, .connection = c, .conn = conn, .from = &conn->from, .in = &conn->in};
    list_init(&x->gzip.turn);
}

void http_let_go(struct http_exchange *x)
{
    slots_remove(&x->server->handles, x->handle);
    x->handle = HANDLE_NONE;
}

void http_stop_waiting(struct http_exchange *x)
{
    http_uncount(x);
    timer_disarm(x->server->o.timers, &x->unread);
    list_remove(&x->gzip.turn);
}

void http_fini(struct http_exchange *x)
{
    buf_fini(&x->head);
    buf_fini(&x->body);
    buf_fini(&x->gzip.head);
    blob_unref(x->answer);
}

void http_end(struct http_exchange *x)
{
    if (x->proxied && http_is_open(x) && http_abandon(x)) {
        x->events->gone(x->ctx, x->tag, SLICE_NONE);
        return;
    }
    if (slots_remove(&x->server->handles, x->handle) && x->response != RESPONSE_ABANDONED && x->events->gone)
        x->events->gone(x->ctx, x->tag, answer_of(x));
    http_close(x);
    if (x->server->asking != x)
        http_free(x);
}

void http_changed(struct http_exchange *x)
{
    if (http_has_failed(x))
        http_end(x);
    else if (http_is_ending(x))
        http_wrote(x);
    else if (http_is_open(x))
        http_exchange_changed(x);
    else if (x->request == REQUEST_BUFFERING)
        http_read_body(x);
}

void http_upgrade(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *handlers = &x->server->o.handlers;
    struct conn *conn = http_upgradable(x);
    if (!conn)
        http_leave_gate(x);
    struct client_source from = *x->from;
    http_uncount(x);
    x->from->at = NULL;
    struct http_response res = {.status = handlers->upgrade(handlers->ctx, conn, h, &from)};
    if (res.status) {
        buf_puts(&res.headers, "retry-after: 5\r\n");
        http_answer(x, &res);
        buf_fini(&res.headers);
        return;
    }
    http_connection_remove(x->connection);
    http_free(x);
}

void http_lighten(struct http_exchange *x)
{
    http_arrived(x);
    buf_fini(&x->head);
    if (x->parking == HTTP_PARK_COUNTED)
        buf_fini(&x->body);
    else if (!x->body.len)
        http_leave_gate(x);
    http_count(x);
}

static void begin_waiting(struct http_exchange *x)
{
    http_want(x, x->proxied && x->body_left ? CONN_READ_MAX : 1);
    if (x->conn->hung_up || (http_awaits_input(x) && x->in->len))
        http_wake(x);
    if (x->proxied) {
        buf_fini(&x->head);
        http_count(x);
    } else if (x->response != RESPONSE_BODY && x->parking) {
        http_lighten(x);
    } else if (x->response != RESPONSE_BODY) {
        http_allow(x, LIMIT_HANDSHAKE, false);
    }
}

void http_handle(struct http_exchange *x, const struct http_head *h, bool again)
{
    struct http_server *s = x->server;
    struct http_exchange *outer = s->asking;
    struct http_response res = {.status = x->proxied ? 503 : 500};
    bool upgrades = false;
    s->asking = x;
    if (x->proxied)
        s->o.handlers.proxy(s->o.handlers.ctx, h, x->from);
    else
        upgrades = s->o.handlers.request(s->o.handlers.ctx, h, x->from, again, &res);
    s->asking = outer;
    if (x->response == RESPONSE_GONE)
        http_free(x);
    else if (http_is_ending(x))
        http_wrote(x);
    else if (x->handle != HANDLE_NONE)
        begin_waiting(x);
    else if (upgrades)
        http_upgrade(x, h);
    else
        http_answer(x, &res);
    buf_fini(&res.body);
    buf_fini(&res.headers);
}

void http_server_expect_half_close(struct http_server *s)
{
    s->asking->patient = true;
}

bool http_server_body_is_too_long(const struct http_server *s)
{
    return s->asking->request == REQUEST_TOO_LONG;
}

struct slice http_server_body(const struct http_server *s)
{
    return buf_slice(&s->asking->body);
}

/* --- connections -------------------------------------------------------------------------------------------------- */

void http_connection_enter(struct http_connection *c, enum connection_state state)
{
    struct http_server *s = c->own.server;
    if (c->state == state)
        return;
    c->state = state;
    c->since_us = s->o.timers->now_us;
    list_remove(&c->node);
    struct list *idle = c->http2 ? &s->idle_http2 : &s->idle;
    list_append(state == CONNECTION_IDLE ? idle : &s->busy, &c->node);
}

void http_connection_remove(struct http_connection *c)
{
    struct http_server *s = c->own.server;
    timer_disarm(s->o.timers, &c->probe);
    http_stop_waiting(&c->own);
    c->own.response = RESPONSE_GONE;
    list_remove(&c->node);
    s->count--;
}

static void on_conn(struct conn *conn)
{
    http_connection_changed(conn->owner);
}

void http_server_adopt(struct http_server *s, struct conn *conn)
{
    struct http_connection *c = malloc(sizeof(*c));
    if (!c) {
        conn_close(conn);
        return;
    }
    *c = (struct http_connection){
        .address = conn->from.address, .port = conn->from.port, .tls = conn->from.tls, .admitted = conn->from.at != NULL};
    http_init(&c->own, s, c, conn);
    list_append(&s->busy, &c->node);
    s->count++;
    conn->changed = on_conn;
    conn->owner = c;
    conn_await(conn, &s->reading, conn->from.accepted_us);
    http_connection_changed(c);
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
    deferred_init(&s->compressing, o->timers, http_send_on_turn);
    deferred_init(&s->multiplexing, o->timers, http2_on_turn);
    conn_queue_init(&s->reading);
    list_init(&s->busy);
    list_init(&s->idle);
    list_init(&s->idle_http2);
    slots_init(&s->handles, HANDLES_MAX);
    return s;
}

void http_server_end_all(struct http_server *s)
{
    s->keep_none = true;
    while (!list_empty(&s->busy))
        end_first(&s->busy);
    while (!list_empty(&s->idle))
        end_first(&s->idle);
    while (!list_empty(&s->idle_http2))
        end_first(&s->idle_http2);
}

void http_server_free(struct http_server *s)
{
    if (!s)
        return;
    http_server_end_all(s);
    slots_fini(&s->handles);
    deferred_fini(&s->compressing);
    deferred_fini(&s->multiplexing);
    buf_fini(&s->frames);
    buf_fini(&s->piece);
    deflater_free(s->deflater);
    buf_fini(&s->packed);
    buf_fini(&s->lines);
    buf_fini(&s->scratch);
    free(s);
}

void http_server_drain(struct http_server *s, bool draining)
{
    struct list *at, *next;
    bool begins = draining && !s->draining;
    s->draining = draining;
    if (!begins)
        return;
    list_each_safe (at, next, &s->busy) { /* A client that has stopped reading gets less time from now on. */
        struct http_exchange *x = &container_of(at, struct http_connection, node)->own;
        if (timer_armed(&x->unread) && x->response == RESPONSE_WHOLE)
            http_expect_progress(x);
    }
}

bool http_server_is_draining(const struct http_server *s)
{
    return s->draining;
}

/* A connection that is in use stays for a last answer, since its next request might cross the close. */
void http_server_keep_none(struct http_server *s)
{
    struct list *at, *next;
    if (!s->keep_none)
        list_each_safe (at, next, &s->busy)
            http_connection_send_away(container_of(at, struct http_connection, node));
    s->keep_none = true;
    list_each_safe (at, next, &s->idle_http2)
        http_connection_send_away(container_of(at, struct http_connection, node));
    list_each_safe (at, next, &s->idle) {
        struct http_connection *c = container_of(at, struct http_connection, node);
        if (conn_is_quiet(c->own.conn, c->since_us))
            http_end(&c->own);
    }
    conn_queue_drop_quiet(&s->reading);
}

static void add_exchange_work(const struct http_exchange *x, struct stop_work *work)
{
    bool awaits_body = x->request == REQUEST_BUFFERING || x->request == REQUEST_AWAITED;
    if (awaits_body || http_unsent(x) > 0 || http_is_ending(x))
        work->awaits_client = true;
    else if (x->handle != HANDLE_NONE && x->parking != HTTP_PARK_POLL)
        work->runs = true;
}

/* The kernel may still be delivering a response whose exchange has ended, so the bytes of each connection count. */
static void add_connections_work(const struct list *connections, struct stop_work *work)
{
    list_each (c, const struct http_connection, node, connections) {
        http_connection_add_work(c, work, add_exchange_work);
        if (work->runs)
            return;
        if (c->own.parking == HTTP_PARK_POLL)
            continue;
        const struct tcp_bytes bytes = tcp_bytes(c->own.conn->fd);
        work->transferred += bytes.acknowledged + bytes.received;
    }
}

bool http_server_has_idle(const struct http_server *s)
{
    return !list_empty(&s->idle) || !list_empty(&s->idle_http2);
}

void http_server_add_work(const struct http_server *s, struct stop_work *work)
{
    add_connections_work(&s->busy, work);
    add_connections_work(&s->idle_http2, work);
}

/* A client of HTTP/2 that still receives a response sends window updates. A closed socket would answer them with a reset, and
 * lose the rest of that response. */
static bool is_in_use(const struct http_connection *c)
{
    const struct conn *conn = c->own.conn;
    bool request_may_wait_for_cpu = cpu_waiter_is_waiting(&conn->cpu);
    return request_may_wait_for_cpu || (c->http2 && (conn_unsent(conn) || tcp_delivery(conn->fd) == TCP_UNDER_WAY));
}

static bool end_one_idle(struct list *idle)
{
    for (int i = 0; i < ROOM_CANDIDATES && !list_empty(idle); i++) {
        struct http_connection *c = container_of(idle->next, struct http_connection, node);
        if (!is_in_use(c)) {
            http_end(&c->own);
            return true;
        }
        list_remove(&c->node);
        list_append(idle, &c->node);
    }
    return false;
}

static uint64_t first_idle_us(const struct list *connections)
{
    return container_of(connections->next, const struct http_connection, node)->since_us;
}

/* HTTP/2 takes more memory, and its GOAWAY tells the client what it may repeat. But a client that has just asked would
 * come back at once, and drive out the next. */
static bool http2_goes_first(const struct http_server *s)
{
    if (list_empty(&s->idle) || list_empty(&s->idle_http2))
        return list_empty(&s->idle);
    uint64_t since_us = first_idle_us(&s->idle_http2);
    return since_us <= first_idle_us(&s->idle) || s->o.timers->now_us - since_us >= HTTP2_IN_USE_US;
}

bool http_server_make_room(struct http_server *s)
{
    return (http2_goes_first(s) && end_one_idle(&s->idle_http2)) || end_one_idle(&s->idle);
}

uint32_t http_server_count(const struct http_server *s)
{
    return s->count;
}
