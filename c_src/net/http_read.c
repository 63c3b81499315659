/*
 * http_read.c: checks the head of a request, and collects its body for the handler request().
 *
 * Invariant: where a body is not read to its end, or its length is in doubt, the connection ends with the response.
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

static void rewrite(const struct http_exchange *x, struct http_head *h)
{
    const struct http_handlers *on = &x->server->o.handlers;
    if (on->rewrite)
        on->rewrite(on->ctx, h, x->from);
}

static bool parse_stored(const struct http_exchange *x, struct http_head *h)
{
    struct err e;
    size_t used;
    if (http_head_parse(buf_slice(&x->head), h, &used, &e) != BG_OK)
        return false;
    rewrite(x, h);
    return true;
}

/* --- the body ----------------------------------------------------------------------------------------------------- */

static enum limit body_limit(const struct http_exchange *x)
{
    const struct http_handlers *on = &x->server->o.handlers;
    struct http_head h;
    bool is_known = on->body_limit && parse_stored(x, &h);
    return is_known ? on->body_limit(on->ctx, &h) : LIMIT_BODY_BYTES;
}

/* In a dry run only the share of the address bounds the body. */
static bool body_is_too_long(struct http_exchange *x, uint64_t len)
{
    if (len <= x->body_max)
        return false;
    x->body_max = SIZE_MAX;
    return http_refused(x, body_limit(x));
}

/* Tells whether the route itself refuses a body that is too long, with the headers that a page needs to see the status.
 */
static bool route_explains(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    struct http_head h;
    x->keep = false;
    x->request = REQUEST_TOO_LONG;
    buf_fini(&x->body);
    return o->handlers.explains && parse_stored(x, &h) && o->handlers.explains(o->handlers.ctx, &h);
}

static int collect(struct http_exchange *x, struct slice *in)
{
    int rc;
    do {
        struct slice data;
        rc = http_decode_body(x, in, &data);
        if (body_is_too_long(x, x->chunks.announced))
            return BG_ELIMIT;
        buf_add_slice(&x->body, data);
    } while (rc == BG_EMORE && in->len);
    return rc;
}

/* Moves input into the body. BG_OK: the route can be asked. BG_EMORE: more is needed. Otherwise the client has been
 * refused. */
static int take_body(struct http_exchange *x)
{
    struct slice in = buf_slice(x->in);
    int rc = collect(x, &in);
    http_consume(x, x->in->len - in.len);
    http_count(x);
    if (!buf_ok(&x->body) || (!http_fits(x) && http_refused(x, LIMIT_MEMORY)))
        rc = BG_ENOMEM;
    x->request = rc == BG_EMORE ? REQUEST_BUFFERING : REQUEST_DONE;
    if (rc == BG_OK || rc == BG_EMORE)
        return rc;
    if (rc == BG_ELIMIT && route_explains(x))
        return BG_OK;
    refuse(x, rc == BG_ENOMEM ? 503 : rc == BG_ELIMIT ? 413 : 400);
    return rc;
}

void http_handle_stored(struct http_exchange *x, bool again)
{
    struct http_head h;
    assert_always(parse_stored(x, &h));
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
    static const char unknown[] = "only HTTP/1.1 is spoken here";
    const char *hint = unknown;
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        if (in->len >= known[i].begins.len && memcmp(in->data, known[i].begins.ptr, known[i].begins.len) == 0)
            hint = known[i].hint;
    if (hint != unknown) /* Anything else is a scanner's. */
        client_source_count(x->from, x->server->o.metrics, OUTCOME_REFUSED, hint);
    log_limited(LOG_WARNING, "edge", "not an HTTP request, refusing", "peer=%s hint=\"%s\"", x->from->text, hint);
    http_answer_raw(x, bad_request);
}

/* Returns 0, or the status to refuse the request with. */
static unsigned identify(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *on = &x->server->o.handlers;
    http_unshare_entry(x);
    http_uncount(x);
    unsigned refused = on->identify(on->ctx, h, x->from, x->proxied);
    http_share_entry(x);
    http_count(x);
    return !refused && !http_head_fits(x) && http_refused(x, LIMIT_MEMORY) ? 503 : refused;
}

static void begin_proxied(struct http_exchange *x, const struct http_head *h)
{
    if (x->body_left)
        x->request = h->minor && http_header_has(h, "expect", "100-continue") ? REQUEST_EXPECTING : REQUEST_AWAITED;
    x->patient = true;
    http_handle(x, h, false);
}

/* A route that takes no body is asked at once. */
static void begin_buffered(struct http_exchange *x, const struct http_head *h)
{
    const struct http_handlers *on = &x->server->o.handlers;
    int rc = BG_OK;
    x->body_max = on->body(on->ctx, h);
    if (x->body_max && x->body_left != HTTP_NO_LENGTH && body_is_too_long(x, x->body_left)) {
        if (!route_explains(x)) {
            refuse(x, 413);
            return;
        }
    } else if (x->body_max && x->body_left) {
        rc = take_body(x);
    }
    if (rc == BG_OK)
        http_handle(x, h, false);
    else if (rc == BG_EMORE)
        await_body(x, h);
}

void http_begin_request(struct http_exchange *x, struct http_head *h)
{
    const struct http_options *o = &x->server->o;
    rewrite(x, h);
    x->proxied = o->handlers.is_proxied && o->handlers.is_proxied(o->handlers.ctx, h, x->from);
    if (h->odd_target && !x->proxied) {
        refuse_no_http(x);
        return;
    }
    metric_inc(o->metrics, METRIC_HTTP_REQUESTS);
    unsigned refused = identify(x, h);
    int rc = http_body_length(h, &x->body_left);
    if (rc == BG_EMORE)
        x->body_left = HTTP_NO_LENGTH;
    x->request = REQUEST_DONE;
    x->is_http10 = !h->minor;
    x->is_head = slice_is(h->method, "HEAD");
    x->keep = rc != BG_EINVAL && h->minor && !http_header_has(h, "connection", "close");
    x->gzip.state = x->server->deflater && gzip_is_accepted(h) ? GZIP_ACCEPTED : GZIP_UNWANTED;
    if (!refused && rc == BG_EINVAL)
        refused = 400;
    if (refused)
        refuse(x, refused);
    else if (x->proxied)
        begin_proxied(x, h);
    else
        begin_buffered(x, h);
}

/* Mostly there is a token in a parameter. */
static void refuse_long_address(struct http_exchange *x)
{
    metric_inc(x->server->o.metrics, METRIC_HTTP_LONG_ADDRESSES);
    log_limited(LOG_WARNING, "edge", "URL too long, refusing",
                "peer=%s max_bytes=%d hint=\"with authToken phoenix.js sends a token in a header, not in the address\"",
                x->from->text, HTTP_TARGET_MAX);
    (void)http_refused(x, LIMIT_URL_BYTES);
    refuse(x, 414);
}

/* len is the size of the head so far, and rc is what the parser said. The parser's own bounds are the largest values
 * that can be configured, so beyond them there is no dry run. */
static bool head_is_within_limits(const struct http_exchange *x, size_t len, int rc, uint32_t headers)
{
    const struct client_limits *l = x->server->o.limits;
    if (rc == BG_ELIMIT) {
        enum limit of_bytes = len < HTTP_HEAD_MAX ? LIMIT_HEADER_BYTES : LIMIT_HEAD_BYTES;
        (void)http_refused(x, headers < HTTP_HEADERS_MAX ? of_bytes : LIMIT_HEADERS);
        return false;
    }
    if (len > l->value[LIMIT_HEAD_BYTES] && http_refused(x, LIMIT_HEAD_BYTES))
        return false;
    return rc != BG_OK || headers <= l->value[LIMIT_HEADERS] || !http_refused(x, LIMIT_HEADERS);
}

bool http_refuses_head(struct http_exchange *x, const struct http_head *h, size_t len, int rc)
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
