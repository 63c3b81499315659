/*
 * http_read.c: reads the head and the body of a request.
 *
 * Requests cannot be confused with each other: exactly the head and the body are taken out of the input, and what is
 * behind them is looked at when the response has been written. Where a body is not read to its end, or its length is in
 * doubt, the connection ends with the response.
 */
#include "http_internal.h"

#include "base/log.h"

/* What is not HTTP gets the answer that the recorded server gives. */
static const char bad_request[] = "HTTP/1.0 400 Bad Request\r\nconnection: close\r\n\r\n";
static const char head_too_large[] = "HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-length: 0\r\n"
                                     "connection: close\r\n\r\n";

static void refuse(struct http_client *c, unsigned status)
{
    const struct http_response res = {.status = status};
    http_answer(c, &res);
}

/* --- the body ----------------------------------------------------------------------------------------------------- */

/* In a dry run only the share of the address bounds the body. */
static bool body_is_too_long(struct http_client *c, uint64_t len)
{
    if (len <= c->x.body_max)
        return false;
    c->x.body_max = SIZE_MAX;
    return http_refused(c, LIMIT_MESSAGE_BYTES);
}

static int take_chunks(struct http_client *c, struct slice *in)
{
    int rc = BG_EMORE;
    while (rc == BG_EMORE && in->len) {
        struct slice data;
        rc = http_chunks_read(&c->x.chunks, in, &data);
        if (body_is_too_long(c, c->x.chunks.announced))
            return BG_ELIMIT;
        buf_add_slice(&c->x.body, data);
    }
    return rc;
}

static int take_counted(struct http_client *c, struct slice *in)
{
    size_t rest = c->x.body_len - c->x.body.len, n = rest < in->len ? rest : in->len;
    if (n) {
        buf_add(&c->x.body, in->ptr, n);
        *in = slice_make(in->ptr + n, in->len - n);
    }
    return n == rest ? BG_OK : BG_EMORE;
}

/* Tells whether the route itself refuses a body that is too long, with the headers that a page needs to see the status.
 */
static bool route_explains(struct http_client *c)
{
    const struct http_options *o = &c->server->o;
    struct http_head h;
    struct err e;
    size_t used;
    c->x.may_keep = false;
    c->x.too_long = o->strict && o->handlers.explains &&
                    http_head_parse(buf_slice(&c->x.head), &h, &used, &e) == BG_OK &&
                    o->handlers.explains(o->handlers.ctx, &h);
    buf_fini(&c->x.body);
    return c->x.too_long;
}

/* Moves input into the body. BG_OK: the route can be asked. BG_EMORE: more is needed. Otherwise the client has been
 * refused. */
static int take_body(struct http_client *c)
{
    struct slice in = buf_slice(&c->conn->in);
    int rc = c->x.chunked ? take_chunks(c, &in) : take_counted(c, &in);
    conn_consume(c->conn, c->conn->in.len - in.len);
    http_count(c);
    if (!buf_ok(&c->x.body) || !http_fits(c))
        rc = BG_ENOMEM;
    if (rc == BG_OK || rc == BG_EMORE)
        return rc;
    if (rc == BG_ELIMIT && route_explains(c))
        return BG_OK;
    c->x.may_keep = false;
    refuse(c, rc == BG_ENOMEM ? 503 : rc == BG_ELIMIT ? 413 : 400);
    return rc;
}

void http_handle_stored(struct http_client *c, bool again)
{
    struct http_head h;
    struct err e;
    size_t used;
    assert_always(http_head_parse(buf_slice(&c->x.head), &h, &used, &e) == BG_OK);
    http_handle(c, &h, again);
}

void http_read_body(struct http_client *c)
{
    int rc = take_body(c);
    if (rc == BG_OK)
        http_handle_stored(c, false);
    else if (rc == BG_EMORE && c->conn->eof)
        http_end(c);
}

static void await_body(struct http_client *c, const struct http_head *h)
{
    if (c->conn->eof) {
        http_end(c);
        return;
    }
    http_enter(c, READING_BODY);
    http_allow(c, LIMIT_MESSAGE_TIME, true);
    conn_want(c->conn, CONN_READ_MAX);
    if (h->minor && http_header_has(h, "expect", "100-continue"))
        conn_write(c->conn, SLICE_LIT("HTTP/1.1 100 Continue\r\n\r\n"));
}

/* --- the head ----------------------------------------------------------------------------------------------------- */

static void begin_request(struct http_client *c, const struct http_head *h)
{
    const struct http_handlers *on = &c->server->o.handlers;
    struct http_exchange *x = &c->x;
    metric_inc(c->server->o.metrics, METRIC_HTTP_REQUESTS);
    http_uncount(c);
    unsigned refused = on->identify(on->ctx, h, &c->conn->from, false);
    http_count(c);
    int rc = http_body_length(h, &x->body_len);
    x->chunked = rc == BG_EMORE;
    x->old = !h->minor;
    x->head_only = slice_is(h->method, "HEAD");
    x->accepts_gzip = c->server->deflater && gzip_is_accepted(h);
    if (!refused && rc == BG_EINVAL && c->server->o.strict)
        refused = 400;
    x->body_max = refused ? 0 : on->body(on->ctx, h);
    bool reads = x->body_max > 0, has_body = x->chunked || x->body_len;
    if (reads)
        refused = rc == BG_EINVAL ? 400 : body_is_too_long(c, x->body_len) ? 413 : 0;
    x->may_keep = rc != BG_EINVAL && (reads || !has_body) && !x->old && !http_header_has(h, "connection", "close");
    if (refused && !(refused == 413 && route_explains(c))) {
        refuse(c, refused);
        return;
    }
    rc = reads && has_body && !x->too_long ? take_body(c) : BG_OK;
    if (rc == BG_OK)
        http_handle(c, h, false);
    else if (rc == BG_EMORE)
        await_body(c, h);
}

/* Mostly the port is not the one that somebody meant. */
static void refuse_no_http(struct http_client *c)
{
    static const struct {
        struct slice begins;
        const char *hint;
    } known[] = {
        {SLICE_LIT("\x16\x03"), "this is TLS: set listen.tls_certificate, or let the proxy speak http to this port"},
        {SLICE_LIT("PROXY "), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("\0\r\nQUIT\n"), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("PRI * HTTP/2"), "this is HTTP/2: let the proxy speak HTTP/1.1"},
    };
    const struct buf *in = &c->conn->in;
    const char *hint = "only HTTP/1.1 is spoken here";
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        if (in->len >= known[i].begins.len && memcmp(in->data, known[i].begins.ptr, known[i].begins.len) == 0)
            hint = known[i].hint;
    log_limited(LOG_WARNING, "edge", "not an HTTP request, refusing", "peer=%s hint=\"%s\"", c->conn->from.text, hint);
    http_answer_raw(c, bad_request);
}

/* Mostly there is a token in a parameter. */
static void refuse_long_address(struct http_client *c)
{
    metric_inc(c->server->o.metrics, METRIC_HTTP_LONG_ADDRESSES);
    log_limited(LOG_WARNING, "edge", "URL too long, refusing",
                "peer=%s max_bytes=%d hint=\"with authToken phoenix.js sends a token in a header, not in the address\"",
                c->conn->from.text, HTTP_TARGET_MAX);
    refuse(c, 414);
}

/* len is the size of the head so far, and rc is what the parser said. The parser's own bounds are the largest values
 * that can be configured, so beyond them there is no dry run. */
static bool head_is_within_limits(const struct http_client *c, size_t len, int rc, uint32_t headers)
{
    const struct client_limits *l = c->server->o.limits;
    if (rc == BG_ELIMIT) {
        (void)http_refused(c, headers < HTTP_HEADERS_MAX ? LIMIT_HEAD_BYTES : LIMIT_HEADERS);
        return false;
    }
    if (len > l->value[LIMIT_HEAD_BYTES] && http_refused(c, LIMIT_HEAD_BYTES))
        return false;
    return rc != BG_OK || headers <= l->value[LIMIT_HEADERS] || !http_refused(c, LIMIT_HEADERS);
}

/* Whether the new input can change what the parser says. A usual head is parsed at each new line, and a longer one only
 * at a line that ends it or is too long, so that a head which trickles in does not cost the square of its size. */
static bool is_worth_parsing(struct http_exchange *x, struct slice in)
{
    bool usual = x->scanned < HTTP_USUAL_HEAD;
    bool worth = in.len >= HTTP_HEAD_MAX || (usual && in.len >= HTTP_USUAL_HEAD);
    for (const char *lf; x->scanned < in.len && (lf = memchr(in.ptr + x->scanned, '\n', in.len - x->scanned));) {
        size_t len = (size_t)(lf - in.ptr) - x->line;
        worth = worth || usual || len < 2 || len > HTTP_LINE_MAX || lf[-1] != '\r';
        x->scanned = x->line += len + 1;
    }
    x->scanned = in.len;
    return worth || in.len - x->line > HTTP_LINE_MAX;
}

/* Empty lines in front of a request do not count (RFC 9112 section 2.2). */
static void skip_empty_lines(struct http_client *c)
{
    const struct buf *in = &c->conn->in;
    size_t n = 0;
    while (in->len - n >= 2 && in->data[n] == '\r' && in->data[n + 1] == '\n')
        n += 2;
    if (!n)
        return;
    conn_consume(c->conn, n);
    c->x.scanned = c->x.line = 0;
}

/* The head keeps the memory that it was read into, so the slices of it stay valid while more input arrives. */
static bool keep_head(struct http_client *c, size_t len)
{
    struct buf *in = &c->conn->in, *head = &c->x.head;
    *head = *in;
    buf_init(in, 0);
    buf_add(in, head->data + len, head->len - len);
    head->len = len;
    conn_arrived(c->conn);
    return buf_ok(in);
}

static void await_head(struct http_client *c)
{
    http_count(c);
    if (c->conn->eof) {
        http_end(c);
    } else if (c->counted && !http_fits(c)) {
        refuse(c, 503);
    } else {
        conn_want(c->conn, c->conn->in.len + HTTP_USUAL_HEAD);
        if (c->state == READING)
            return;
        http_enter(c, READING);
        conn_await(c->conn, &c->server->reading, c->server->o.timers->now_us);
    }
}

void http_read_head(struct http_client *c)
{
    struct http_head h;
    struct err e;
    size_t used = 0;
    skip_empty_lines(c);
    struct slice in = buf_slice(&c->conn->in);
    h.headers_count = 0;
    int rc = is_worth_parsing(&c->x, in) ? http_head_parse(in, &h, &used, &e) : BG_EMORE;
    if (rc == BG_ELIMIT && h.target_too_long)
        refuse_long_address(c);
    else if (!head_is_within_limits(c, rc == BG_OK ? used : in.len, rc, h.headers_count))
        http_answer_raw(c, head_too_large);
    else if (rc == BG_EMORE)
        await_head(c);
    else if (rc != BG_OK || h.odd_target)
        refuse_no_http(c);
    else if (keep_head(c, used))
        begin_request(c, &h);
    else
        http_end(c);
}
