/* http_gzip.c: compresses the JSON of a struct http_response, piece by piece, on its way to the writer. */
#define _GNU_SOURCE
#include "http_wire.h"

enum {
    GZIP_FROM = 1024,         /* smallest body to compress; a shorter one fits into one packet anyway */
    GZIP_AT_ONCE = 128 * 1024 /* bytes in one turn of the loop, after which further pieces queue for a slice of time */
};

/* Tells whether the response has another form for clients that accept gzip. Events and lines of JSON never have. */
static bool is_compressible(const struct http_response *res)
{
    struct slice type = slice_optional(res->content_type), lines = buf_slice(&res->headers);
    if (res->verbatim) {
        struct slice control = http_line_value(lines, SLICE_LIT("cache-control"));
        if (!res->compressible || http_line_value(lines, SLICE_LIT("content-encoding")).ptr ||
            slice_begins(http_line_value(lines, SLICE_LIT("etag")), SLICE_LIT("\"")) ||
            (control.len && memmem(control.ptr, control.len, "no-transform", strlen("no-transform"))))
            return false;
        type = http_line_value(lines, SLICE_LIT("content-type"));
    }
    return slice_eq_nocase(http_trim(slice_split(&type, ';')), SLICE_LIT("application/json"));
}

void http_gzip_decide(struct http_exchange *x, const struct http_response *res, int64_t length, struct buf *lines)
{
    if (!x->server->deflater || !is_compressible(res))
        return;
    buf_puts(lines, "vary: accept-encoding\r\n");
    if (x->gzip.state != GZIP_ACCEPTED || x->is_head || !http_status_has_body(res->status) ||
        (length >= 0 && length < GZIP_FROM))
        return;
    x->gzip.state = GZIP_ON;
    buf_puts(lines, "content-encoding: gzip\r\n");
}

bool http_gzip_has_time(struct http_server *s)
{
    if (s->packed_turn_us != s->o.timers->now_us)
        s->packed_bytes = 0;
    s->packed_turn_us = s->o.timers->now_us;
    return s->packed_bytes < GZIP_AT_ONCE;
}

struct slice http_gzip_filter(struct http_exchange *x, struct slice piece, bool last)
{
    struct http_server *s = x->server;
    if (x->gzip.state != GZIP_ON)
        return piece;
    s->packed_bytes += piece.len;
    buf_reset(&s->packed);
    gzip_put(&x->gzip.writer, s->deflater, &s->packed, piece, last);
    if (!buf_ok(&s->packed))
        http_abort(x);
    return buf_slice(&s->packed);
}
