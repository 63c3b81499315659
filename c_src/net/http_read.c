/*
 * http_read.c: reads the head and the body of a request.
 *
 * Requests cannot be confused with each other: exactly the head and the body are taken out of the input, and what is
 * behind them is looked at when the response has been written. Where a body is not read to its end, or its length is in
 * doubt, the connection ends with the response.
 */
#include "http_wire.h"

#include "base/log.h"

/* What is not HTTP gets the answer that the recorded server gives. */
static const char bad_request[] = "HTTP/1.0 400 Bad Request\r\nconnection: close\r\n\r\n";
static const char head_too_large[] = "HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-length: 0\r\n"
                                     "connection: close\r\n\r\n";

static void refuse(struct http_exchange *x, unsigned status)
{
    const struct http_response res = {.status = status};
    http_answer(x, &res);
}

/* --- the body ----------------------------------------------------------------------------------------------------- */

/* In a dry run only the share of the address bounds the body. */
static bool body_is_too_long(struct http_exchange *x, uint64_t len)
{
    if (len <= x->body_max)
        return false;
    x->body_max = SIZE_MAX;
    return http_refused(x, LIMIT_MESSAGE_BYTES);
}

static int take_chunks(struct http_exchange *x, struct slice *in)
{
    int rc = BG_EMORE;
    while (rc == BG_EMORE && in->len) {
        struct slice data;
        rc = http_chunks_read(&x->chunks, in, &data);
        if (body_is_too_long(x, x->chunks.announced))
            return BG_ELIMIT;
        buf_add_slice(&x->body, data);
    }
    return rc;
}

/* The body of a stream without a length ends with its input. */
static int take_rest(struct http_exchange *x, struct slice *in)
{
    if (body_is_too_long(x, x->body.len + in->len))
        return BG_ELIMIT;
    buf_add_slice(&x->body, *in);
    *in = SLICE_NONE;
    return http_input_has_ended(x) ? BG_OK : BG_EMORE;
}

static int take_counted(struct http_exchange *x, struct slice *in)
{
    size_t rest = x->body_len - x->body.len, n = rest < in->len ? rest : in->len;
    if (n) {
        buf_add(&x->body, in->ptr, n);
        *in = slice_make(in->ptr + n, in->len - n);
    }
    return n == rest ? BG_OK : BG_EMORE;
}

/* Tells whether the route itself refuses a body that is too long, with the headers that a page needs to see the status.
 */
static bool route_explains(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    struct http_head h;
    struct err e;
    size_t used;
    x->may_keep = false;
    x->too_long = o->strict && o->handlers.explains && http_head_parse(buf_slice(&x->head), &h, &used, &e) == BG_OK &&
                  o->handlers.explains(o->handlers.ctx, &h);
    buf_fini(&x->body);
    return x->too_long;
}

/* Moves input into the body. BG_OK: the route can be asked. BG_EMORE: more is needed. Otherwise the client has been
 * refused. */
static int take_body(struct http_exchange *x)
{
    struct slice in = buf_slice(x->in);
    int rc = !x->chunked ? take_counted(x, &in) : x->stream ? take_rest(x, &in) : take_chunks(x, &in);
    http_consume(x, x->in->len - in.len);
    http_count(x);
    if (!buf_ok(&x->body) || !http_fits(x))
        rc = BG_ENOMEM;
    if (rc == BG_OK || rc == BG_EMORE)
        return rc;
    if (rc == BG_ELIMIT && route_explains(x))
        return BG_OK;
    x->may_keep = false;
    refuse(x, rc == BG_ENOMEM ? 503 : rc == BG_ELIMIT ? 413 : 400);
    return rc;
}

void http_handle_stored(struct http_exchange *x, bool again)
{
    struct http_head h;
    struct err e;
    size_t used;
    assert_always(http_head_parse(buf_slice(&x->head), &h, &used, &e) == BG_OK);
    http_handle(x, &h, again);
}

void http_read_body(struct http_exchange *x)
{
    int rc = take_body(x);
    if (rc == BG_OK)
        http_handle_stored(x, false);
    else if (rc == BG_EMORE && http_input_has_ended(x))
        http_end(x);
}

static void await_body(struct http_exchange *x, const struct http_head *h)
{
    if (http_input_has_ended(x)) {
        http_end(x);
        return;
    }
    http_enter(x, READING_BODY);
    http_allow(x, LIMIT_MESSAGE_TIME, true);
    http_want(x, CONN_READ_MAX);
    if (h->minor && http_header_has(h, "expect", "100-continue"))
        http_send(x, SLICE_LIT("HTTP/1.1 100 Continue\r\n\r\n"));
}

/* --- the head ----------------------------------------------------------------------------------------------------- */

/* Mostly the port is not the one that somebody meant. */
static void refuse_no_http(struct http_exchange *x)
{
    static const struct {
        struct slice begins;
        const char *hint;
    } known[] = {
        {SLICE_LIT("\x16\x03"), "this is TLS: set listen.tls_certificate, or let the proxy speak http to this port"},
        {SLICE_LIT("PROXY "), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("\0\r\nQUIT\n"), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("PRI * HTTP/2"), "this is HTTP/2: set listen.http2, or let the proxy speak HTTP/1.1"},
    };
    const struct buf *in = x->in;
    const char *hint = "only HTTP/1.1 is spoken here";
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        if (in->len >= known[i].begins.len && memcmp(in->data, known[i].begins.ptr, known[i].begins.len) == 0)
            hint = known[i].hint;
    log_limited(LOG_WARNING, "edge", "not an HTTP request, refusing", "peer=%s hint=\"%s\"", x->from->text, hint);
    http_answer_raw(x, bad_request);
}

/* Returns 0, or the status to refuse the request with. */
static unsigned identify(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *on = &x->server->o.handlers;
    if (x->stream)
        http_leave_gate(x);
    http_uncount(x);
    unsigned refused = on->identify(on->ctx, h, x->from, x->is_streamed_request);
    if (x->stream)
        http_share_seat(x);
    http_count(x);
    return !refused && x->stream && !http_fits(x) ? 503 : refused;
}

static void begin_request(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *on = &x->server->o.handlers;
    x->is_streamed_request = on->is_streamed && on->is_streamed(on->ctx, h, x->from);
    if (h->odd_target && !x->is_streamed_request) {
        refuse_no_http(x);
        return;
    }
    metric_inc(x->server->o.metrics, METRIC_HTTP_REQUESTS);
    unsigned refused = identify(x, h);
    int rc = http_body_length(h, &x->body_len);
    x->chunked = rc == BG_EMORE;
    x->old = !h->minor;
    x->head_only = slice_is(h->method, "HEAD");
    x->accepts_gzip = x->server->deflater && gzip_is_accepted(h);
    if (!refused && rc == BG_EINVAL && (x->server->o.strict || x->is_streamed_request))
        refused = 400;
    if (!refused && x->is_streamed_request) {
        x->may_keep = !x->old && !http_header_has(h, "connection", "close");
        x->expects = (x->chunked || x->body_len) && !x->old && http_header_has(h, "expect", "100-continue");
        http_handle(x, h, false);
        return;
    }
    x->body_max = refused ? 0 : on->body(on->ctx, h);
    bool reads = x->body_max > 0, has_body = x->chunked || x->body_len;
    if (reads)
        refused = rc == BG_EINVAL ? 400 : body_is_too_long(x, x->body_len) ? 413 : 0;
    x->may_keep = rc != BG_EINVAL && (reads || !has_body) && !x->old && !http_header_has(h, "connection", "close");
    if (refused && !(refused == 413 && route_explains(x))) {
        refuse(x, refused);
        return;
    }
    rc = reads && has_body && !x->too_long ? take_body(x) : BG_OK;
    if (rc == BG_OK)
        http_handle(x, h, false);
    else if (rc == BG_EMORE)
        await_body(x, h);
}

/* Mostly there is a token in a parameter. */
static void refuse_long_address(struct http_exchange *x)
{
    metric_inc(x->server->o.metrics, METRIC_HTTP_LONG_ADDRESSES);
    log_limited(LOG_WARNING, "edge", "URL too long, refusing",
                "peer=%s max_bytes=%d hint=\"with authToken phoenix.js sends a token in a header, not in the address\"",
                x->from->text, HTTP_TARGET_MAX);
    refuse(x, 414);
}

/* len is the size of the head so far, and rc is what the parser said. The parser's own bounds are the largest values
 * that can be configured, so beyond them there is no dry run. */
static bool head_is_within_limits(const struct http_exchange *x, size_t len, int rc, uint32_t headers)
{
    const struct client_limits *l = x->server->o.limits;
    if (rc == BG_ELIMIT) {
        (void)http_refused(x, headers < HTTP_HEADERS_MAX ? LIMIT_HEAD_BYTES : LIMIT_HEADERS);
        return false;
    }
    if (len > l->value[LIMIT_HEAD_BYTES] && http_refused(x, LIMIT_HEAD_BYTES))
        return false;
    return rc != BG_OK || headers <= l->value[LIMIT_HEADERS] || !http_refused(x, LIMIT_HEADERS);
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
static void skip_empty_lines(struct http_exchange *x)
{
    const struct buf *in = x->in;
    size_t n = 0;
    while (in->len - n >= 2 && in->data[n] == '\r' && in->data[n + 1] == '\n')
        n += 2;
    if (!n)
        return;
    http_consume(x, n);
    x->scanned = x->line = 0;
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

static void await_head(struct http_exchange *x)
{
    http_count(x);
    if (http_input_has_ended(x)) {
        http_end(x);
    } else if (x->counted && !http_fits(x)) {
        refuse(x, 503);
    } else {
        http_want(x, x->in->len + HTTP_USUAL_HEAD);
        if (x->state == READING)
            return;
        http_enter(x, READING);
        conn_await(x->conn, &x->server->reading, x->server->o.timers->now_us);
    }
}

/* Answers unless the parser's result is a head within the limits, or the beginning of one. */
static bool refuses_head(struct http_exchange *x, const struct http_head *h, size_t len, int rc)
{
    if (rc == BG_ELIMIT && h->target_too_long)
        refuse_long_address(x);
    else if (!head_is_within_limits(x, len, rc, h->headers_count))
        http_answer_raw(x, head_too_large);
    else if (rc != BG_OK && rc != BG_EMORE)
        refuse_no_http(x);
    else
        return false;
    return true;
}

void http_read_stream(struct http_exchange *x)
{
    struct http_head h;
    struct err e;
    size_t used;
    int rc = http_head_parse(buf_slice(&x->head), &h, &used, &e);
    if (!refuses_head(x, &h, x->head.len, rc == BG_EMORE ? BG_EINVAL : rc))
        begin_request(x, &h);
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
        await_head(x);
    else
        return false;
    return true;
}

void http_read_head(struct http_exchange *x)
{
    struct http_head h;
    struct err e;
    size_t used = 0;
    if (x->from->http2 && goes_on_as_http2(x))
        return;
    skip_empty_lines(x);
    struct slice in = buf_slice(x->in);
    h.headers_count = 0;
    int rc = is_worth_parsing(x, in) ? http_head_parse(in, &h, &used, &e) : BG_EMORE;
    if (refuses_head(x, &h, rc == BG_OK ? used : in.len, rc))
        return;
    if (rc == BG_EMORE)
        await_head(x);
    else if (keep_head(x, used))
        begin_request(x, &h);
    else
        http_end(x);
}
