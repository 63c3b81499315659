/*
 * http_wire.h: all that differs between the versions of HTTP: input, output, framing, progress and the end of an
 * exchange. These are the connection's with HTTP/1 (http1.c), and the stream's with HTTP/2 (http2*.c).
 *
 * Invariant: no other file asks which version an exchange has. A function without a comment is like its namesake in
 * conn.h, and only those that say so free the exchange.
 */
#ifndef BEAMGATE_HTTP_WIRE_H
#define BEAMGATE_HTTP_WIRE_H

#include <stdlib.h>

#include "base/text.h"
#include "http1.h"
#include "http2.h"
#include "system/tcp_bytes.h"

/* ---- connections ---- */

/* Goes on after the connection may have changed. The connection may be gone afterwards. */
static inline void http_connection_changed(struct http_connection *c)
{
    if (c->http2)
        http2_changed(c->http2);
    else
        http1_changed(&c->own);
}

/* Asks the client to use another connection. With HTTP/1 only the head of a response could say that. */
static inline void http_connection_send_away(struct http_connection *c)
{
    if (c->http2)
        http2_go_away(c->http2);
}

/* Calls fn for each exchange of the connection. */
static inline void http_connection_add_work(const struct http_connection *c, struct stop_work *work,
                                            void (*fn)(const struct http_exchange *x, struct stop_work *work))
{
    fn(&c->own, work);
    if (c->http2)
        list_each (st, const struct http2_stream, node, &c->http2->streams)
            fn(&st->x, work);
}

/* ---- input ---- */

static inline bool http_input_has_ended(const struct http_exchange *x)
{
    return x->stream ? x->stream->eof : x->conn->eof;
}

/* Tells whether http_decode_body() would find data or the end. */
static inline bool http_has_input(const struct http_exchange *x)
{
    return x->in->len || (x->stream && x->stream->eof);
}

/* Returns the bytes of head and input that count against the client's share. A connection has a usual head for free,
 * but not each of its streams. */
static inline size_t http_input_bytes(const struct http_exchange *x)
{
    if (x->stream)
        return http2_head_bytes(x->stream) + x->in->len;
    size_t all = x->head.len + x->in->len;
    return all > HTTP_USUAL_HEAD ? all - HTTP_USUAL_HEAD : 0;
}

/* Tells whether a complete head is within the share of its address. With HTTP/1 it was judged as it arrived. */
static inline bool http_head_fits(const struct http_exchange *x)
{
    return !x->stream || http_fits(x);
}

/* Takes the next run of the request's body off *in, which is the end of the input; otherwise like http_chunks_read().
 * x->chunks.announced sums up a body without a length. */
static inline int http_decode_body(struct http_exchange *x, struct slice *in, struct slice *data)
{
    int rc;
    if (x->body_left != HTTP_NO_LENGTH) {
        *data = slice_make(in->ptr, in->len < x->body_left ? in->len : x->body_left);
        *in = slice_drop(*in, data->len);
        x->body_left -= data->len;
        return x->body_left ? BG_EMORE : BG_OK;
    }
    if (x->stream) {
        *data = *in;
        *in = SLICE_NONE;
        x->chunks.announced += data->len;
        rc = x->stream->eof ? BG_OK : BG_EMORE;
    } else {
        rc = http_chunks_read(&x->chunks, in, data);
    }
    x->body_left = rc == BG_OK ? 0 : HTTP_NO_LENGTH;
    return rc;
}

static inline void http_consume(struct http_exchange *x, size_t n)
{
    if (x->stream)
        http2_stream_consume(x->stream, n);
    else
        conn_consume(x->conn, n);
}

/* Says that the caller has taken n bytes out of x->in by itself. */
static inline void http_consumed(struct http_exchange *x, size_t n)
{
    if (x->stream)
        http2_stream_give_window(x->stream, n);
}

/* The input of a stream is bounded by its window. */
static inline void http_want(struct http_exchange *x, size_t bytes)
{
    if (!x->stream)
        conn_want(x->conn, bytes);
}

/* ---- output ---- */

/* A head must be whole in one call. */
static inline void http_send(struct http_exchange *x, struct slice bytes)
{
    if (x->stream)
        http2_stream_send(x->stream, bytes);
    else
        conn_write(x->conn, bytes);
}

/* Like conn_write_some(). A stream copies four frames. */
static inline size_t http_send_some(struct http_exchange *x, struct slice bytes)
{
    if (!x->stream)
        return conn_write_some(x->conn, bytes);
    bytes.len = bytes.len < (size_t)4 * HTTP2_DATA_MAX ? bytes.len : (size_t)4 * HTTP2_DATA_MAX;
    http2_stream_send(x->stream, bytes);
    return bytes.len;
}

/* Returns how many bytes would leave at once. Frames and records are made in small batches, so with these it is 0. */
static inline size_t http_send_room(const struct http_exchange *x)
{
    return x->stream || x->conn->tls ? 0 : tcp_send_room(x->conn->fd);
}

static inline size_t http_unsent(const struct http_exchange *x)
{
    return x->stream ? x->stream->out.len - x->stream->out_at : conn_unsent(x->conn);
}

static inline bool http_has_failed(const struct http_exchange *x)
{
    return x->stream ? x->stream->failed : x->conn->failure != CONN_FINE;
}

/* Returns the framing of a response's body of unknown length. */
static inline enum http_framing http_framing_without_length(const struct http_exchange *x)
{
    return x->stream || x->is_http10 ? FRAMING_END : FRAMING_CHUNKS;
}

/* Makes sure that a body without length or chunks looks broken unless http_finish() ends it (U-2401). */
static inline void http_guard_end(struct http_exchange *x)
{
    if (!x->stream)
        conn_reset_at_close(x->conn, true);
}

/* Says that all of the response has been given to http_send(), or all that there will be of a broken one. */
static inline void http_mark_end(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_end(x->stream);
}

/* Tells whether nothing that was given to http_send() waits any more, and the end neither once it has been marked. */
static inline bool http_is_delivered(const struct http_exchange *x)
{
    if (x->stream && http_is_ending(x))
        return x->stream->output == OUTPUT_DELIVERED;
    return !http_unsent(x) && !http_has_failed(x);
}

/* ---- time and progress ---- */

static inline void http_wake(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_wake(x->stream);
    else
        conn_wake(x->conn);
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

/* Begins a period for http_progress(). A stream's begins with the last call of that. */
static inline void http_mark_progress(struct http_exchange *x)
{
    if (!x->stream)
        x->connection->mark = tcp_bytes(x->conn->fd).acknowledged;
}

/* Returns the bytes that the client has taken in that period. The kernel takes more only when much of its buffer is
 * free, so what counts is what the client has acknowledged. */
static inline uint64_t http_progress(struct http_exchange *x)
{
    uint64_t acknowledged = tcp_bytes(x->conn->fd).acknowledged;
    return x->stream ? http2_stream_progress(x->stream, acknowledged) : acknowledged - x->connection->mark;
}

/* ---- the gate, where a stream that has no entry of its own shares its connection's ---- */

/* Gives up the client's entry. */
static inline void http_leave_gate(struct http_exchange *x)
{
    http_uncount(x);
    if (x->stream && x->stream->shares_entry)
        http2_stream_unshare_entry(x->stream);
    else
        gate_leave(x->server->o.gate, x->from, x->server->o.timers->now_us);
    x->from->at = NULL;
}

/* Gives up an entry that is only shared. */
static inline void http_unshare_entry(struct http_exchange *x)
{
    if (x->stream && x->stream->shares_entry)
        http_leave_gate(x);
}

/* Shares the connection's entry, if there is one and the exchange has none. */
static inline void http_share_entry(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_share_entry(x->stream);
}

/* ---- the end ---- */

/* Returns the connection if a WebSocket may take it over, or else NULL. */
static inline struct conn *http_upgradable(const struct http_exchange *x)
{
    return x->stream ? NULL : x->conn;
}

static inline void http_abort(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_fail(x->stream);
    else
        conn_abort(x->conn);
}

/* Goes on after the response has been delivered: a stream is freed, and a connection waits for more or closes. */
static inline void http_finish(struct http_exchange *x)
{
    http_let_go(x);
    if (x->stream)
        http_end(x);
    else
        http1_finish(x);
}

/* Resets a stream, but keeps it among the running ones. Returns false, and does nothing, for a connection. */
static inline bool http_abandon(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_close(x->stream, RESPONSE_ABANDONED);
    return x->stream != NULL;
}

/* Closes the connection or resets the stream. The response is GONE afterwards. */
static inline void http_close(struct http_exchange *x)
{
    if (x->stream)
        http2_stream_close(x->stream, RESPONSE_GONE);
    else
        http1_close(x);
}

/* Frees the exchange, with the stream or the connection that it is a part of. */
static inline void http_free(struct http_exchange *x)
{
    http_fini(x);
    if (x->stream)
        free(x->stream);
    else
        free(x->connection);
}

static inline uint64_t http_keep_alive_us(const struct http_options *o)
{
    return o->keep_alive_us ? o->keep_alive_us : UINT64_C(75000000);
}

#endif
