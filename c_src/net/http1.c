/*
 * http1.c: an HTTP/1 connection: it finds the heads of requests, notices when a client has left, and waits between
 * requests.
 *
 * Invariant: requests cannot be confused with each other. Exactly the head and the body are taken out of the input, and
 * what is behind them is looked at when the response has been written.
 */
#include "http_wire.h"

#include <sys/socket.h>

enum {
    PROBE_US = 500000,
    HALF_CLOSE_US = 1000000 /* time after a request in which a client may close only its sending side */
};

/* --- the head ----------------------------------------------------------------------------------------------------- */

/* Tells whether the new input can change what the parser says. A usual head is parsed at each new line, and a longer
 * one only at a line that ends it or is too long, so that a head which trickles in does not cost the square of its
 * size. */
static bool is_worth_parsing(struct http_connection *c, struct slice in)
{
    bool usual = c->scanned < HTTP_USUAL_HEAD;
    bool worth = in.len >= HTTP_HEAD_MAX || (usual && in.len >= HTTP_USUAL_HEAD);
    for (const char *lf; c->scanned < in.len && (lf = memchr(in.ptr + c->scanned, '\n', in.len - c->scanned));) {
        size_t len = (size_t)(lf - in.ptr) - c->line;
        worth = worth || usual || len < 2 || len > HTTP_LINE_MAX || lf[-1] != '\r';
        c->scanned = c->line += len + 1;
    }
    c->scanned = in.len;
    return worth || in.len - c->line > HTTP_LINE_MAX;
}

/* Empty lines in front of a request do not count (RFC 9112 section 2.2). */
static void skip_empty_lines(struct http_exchange *x)
{
    const struct buf *in = x->in;
    size_t n = 0;
    while (in->len - n >= 2 && in->data[n] == '\r' && in->data[n + 1] == '\n')
        n += 2;
    if (!n)
        return;
    http_consume(x, n);
    x->connection->scanned = x->connection->line = 0;
}

/* The head keeps the memory that it was read into, so the slices of it stay valid while more input arrives. */
static bool keep_head(struct http_exchange *x, size_t len)
{
    struct buf *in = x->in, *head = &x->head;
    *head = *in;
    buf_init(in, 0);
    buf_add(in, head->data + len, head->len - len);
    head->len = len;
    http_arrived(x);
    return buf_ok(in);
}

static void await_head(struct http_exchange *x, bool was_idle)
{
    http_count(x);
    if (x->conn->eof) {
        http_end(x);
    } else if (x->counted && !http_fits(x) && http_refused(x, LIMIT_MEMORY)) {
        http_answer(x, &(struct http_response){.status = 503});
    } else {
        conn_want(x->conn, x->in->len + HTTP_USUAL_HEAD);
        if (was_idle)
            conn_await(x->conn, &x->server->reading, x->server->o.timers->now_us);
    }
}

/* Tells whether the connection begins with the preface of HTTP/2, as far as it has come. */
static bool goes_on_as_http2(struct http_exchange *x)
{
    static const struct slice preface = SLICE_LIT("PRI * HTTP/2.0\r\n");
    size_t n = x->in->len < preface.len ? x->in->len : preface.len;
    x->from->http2 = !n || memcmp(x->in->data, preface.ptr, n) == 0;
    if (x->from->http2 && n == preface.len)
        http2_begin(x->connection);
    else if (x->from->http2)
        await_head(x, false);
    else
        return false;
    return true;
}

static void read_head(struct http_exchange *x)
{
    struct http_head h;
    struct err e;
    size_t used = 0;
    bool was_idle = x->connection->state == CONNECTION_IDLE;
    if (x->from->http2 && goes_on_as_http2(x))
        return;
    http_connection_enter(x->connection, CONNECTION_BUSY);
    skip_empty_lines(x);
    struct slice in = buf_slice(x->in);
    h.headers_count = 0;
    int rc = is_worth_parsing(x->connection, in) ? http_head_parse(in, &h, &used, &e) : BG_EMORE;
    if (http_refuses_head(x, &h, rc == BG_OK ? used : in.len, rc))
        return;
    if (rc == BG_EMORE)
        await_head(x, was_idle);
    else if (keep_head(x, used))
        http_begin_request(x, &h);
    else
        http_end(x);
}

/* --- while the client waits --------------------------------------------------------------------------------------- */

/* The end of the input looks the same whether the client has closed its socket or only its sending side. The two differ
 * in what happens to bytes that are sent. Most calls are answered before that is tried. */
static void on_probe(struct timer *t)
{
    struct http_exchange *x = &container_of(t, struct http_connection, probe)->own;
    int error = 0;
    socklen_t size = sizeof(error);
    if (!http_is_open(x))
        return;
    http_probe(x);
    if (getsockopt(x->conn->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error ||
        timer_arm_in(x->server->o.timers, t, PROBE_US) != BG_OK)
        http_end(x);
}

/* Tells whether a client whose input has ended may go on waiting for its answer. */
static bool may_wait(struct http_exchange *x)
{
    struct timers *timers = x->server->o.timers;
    struct timer *probe = &x->connection->probe;
    bool has_begun = x->response == RESPONSE_BODY;
    if (!http_is_open(x))
        return true;
    if (!x->patient || (has_begun && !x->proxied))
        return false;
    if (timer_armed(probe))
        return true;
    probe->fn = on_probe;
    bool ends_late = has_begun && !x->body_left && timers->now_us - x->busy_us > HALF_CLOSE_US;
    return !ends_late && timer_arm_in(timers, probe, PROBE_US) == BG_OK;
}

/* --- between requests --------------------------------------------------------------------------------------------- */

/* The next request may be another client's, if a proxy speaks for many. */
static void await_next(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    struct http_connection *c = x->connection;
    struct client_source *from = x->from;
    if (!c->admitted)
        http_leave_gate(x);
    if (!ip_same(&from->address, &c->address))
        client_source_set(from, &c->address);
    from->port = c->port;
    from->tls = c->tls;
    from->forwarded = false;
    from->kept = true;
    c->scanned = c->line = 0;
    http_connection_enter(c, CONNECTION_IDLE);
    conn_deadline(x->conn, o->timers->now_us + http_keep_alive_us(o), LIMIT_COUNT);
}

/* Closing with unread input would send a reset, which may overtake the answer. So FIN goes first, and input is
 * swallowed until the client closes too. */
static void begin_lingering(struct http_exchange *x)
{
    http_connection_enter(x->connection, CONNECTION_LINGERING);
    http_allow(x, LIMIT_HANDSHAKE, false);
    conn_consume(x->conn, x->in->len);
    conn_shutdown(x->conn);
}

static void linger(struct http_exchange *x)
{
    conn_consume(x->conn, x->in->len);
    if (x->conn->eof)
        http_end(x);
}

void http1_finish(struct http_exchange *x)
{
    bool keep = x->keep;
    if (x->framing == FRAMING_END && x->response == RESPONSE_BROKEN) {
        http_end(x);
        return;
    }
    if (x->framing == FRAMING_END)
        conn_reset_at_close(x->conn, false);
    timer_disarm(x->server->o.timers, &x->connection->probe);
    http_stop_waiting(x);
    http_fini(x);
    http_init(x, x->server, x->connection, x->conn);
    if (keep)
        await_next(x);
    else /* Many a client reads the refusal of an upload only when it has sent all. */
        begin_lingering(x);
    http_count(x);
    conn_want(x->conn, HTTP_USUAL_HEAD);
    if (x->in->len || x->conn->eof)
        conn_wake(x->conn);
}

void http1_close(struct http_exchange *x)
{
    http2_free(x->connection->http2);
    http_connection_remove(x->connection);
    if (x->framing == FRAMING_END) /* The close_notify of TLS would say that the body is whole. */
        conn_reset(x->conn);
    else
        conn_close(x->conn);
}

void http1_changed(struct http_exchange *x)
{
    const struct http_connection *c = x->connection;
    struct conn *conn = x->conn;
    if (conn->failure || (conn->hung_up && !may_wait(x))) {
        http_end(x);
    } else if (c->state == CONNECTION_LINGERING) {
        linger(x);
    } else if (x->request != REQUEST_HEAD || x->response != RESPONSE_NONE) {
        http_changed(x);
    } else if (c->state != CONNECTION_IDLE || x->in->len || conn->eof) {
        read_head(x);
    }
}
