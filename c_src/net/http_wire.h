/*
 * http_wire.h: the input, output and deadline of an exchange, which are those of its connection with HTTP/1 and those
 * of its stream with HTTP/2. Each function is like its namesake in conn.h, and none frees the exchange.
 */
#ifndef BEAMGATE_HTTP_WIRE_H
#define BEAMGATE_HTTP_WIRE_H

#include "http2.h"

/* A head must be whole in one call. */
static inline void http_send(struct http_exchange *x, struct slice bytes)
{
    if (x->stream)
        http2_stream_send(x->stream, bytes);
    else
        conn_write(x->conn, bytes);
}

static inline size_t http_unsent(const struct http_exchange *x)
{
    return x->stream ? x->stream->out.len - x->stream->out_at : conn_unsent(x->conn);
}

/* Until a stream starts, parts of its head are kept apart. */
static inline size_t http_head_bytes(const struct http_exchange *x)
{
    const struct http2_stream *st = x->stream;
    return x->head.len + (st ? st->method.len + st->path.len + st->authority.len + st->cookie.len : 0);
}

static inline bool http_has_failed(const struct http_exchange *x)
{
    return x->stream ? x->stream->failed : x->conn->failure != CONN_FINE;
}

static inline bool http_input_has_ended(const struct http_exchange *x)
{
    return x->stream ? x->stream->eof : x->conn->eof;
}

static inline void http_consume(struct http_exchange *x, size_t n)
{
    if (x->stream)
        http2_stream_consume(x->stream, n);
    else
        conn_consume(x->conn, n);
}

/* The input of a stream is bounded by its window. */
static inline void http_want(struct http_exchange *x, size_t bytes)
{
    if (!x->stream)
        conn_want(x->conn, bytes);
}

static inline void http_wake(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_wake(x->stream);
    else
        conn_wake(x->conn);
}

static inline void http_abort(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_fail(x->stream);
    else
        conn_abort(x->conn);
}

/* Sets the deadline to the time of a limit from now. counted: the limit counts and may be a dry run. */
static inline void http_allow(struct http_exchange *x, enum limit which, bool counted)
{
    const struct http_options *o = &x->server->o;
    uint64_t at_us = o->timers->now_us + (uint64_t)o->limits->value[which] * 1000;
    if (x->stream)
        http2_stream_deadline(x->stream, at_us, counted ? which : LIMIT_COUNT);
    else
        conn_deadline(x->conn, at_us, counted ? which : LIMIT_COUNT);
}

static inline void http_arrived(struct http_exchange *x)
{
    if (x->stream)
        timer_disarm(x->server->o.timers, &x->stream->deadline);
    else
        conn_arrived(x->conn);
}

#endif
