/* http_exchange.c: lets a handler read a request's body and write its response in pieces. */
#include "http_wire.h"

enum { HALF_CLOSE_US = 1000000 }; /* A client that closes only its sending side does so right behind its request. */

static bool has_more_body(const struct http_exchange *x)
{
    return x->chunked || x->body_len;
}

/* Once the response has begun, the rest of the body may never be needed. */
static void await_body(struct http_exchange *x)
{
    if (x->reading && !x->expects && !x->streamed)
        http_allow(x, LIMIT_MESSAGE_TIME, true);
}

handle_t http_exchange_open(struct http_server *s, const struct http_exchange_events *events, void *ctx)
{
    struct http_exchange *x = s->asking;
    if (http_server_hold(s, NULL, ctx, 0) == HANDLE_NONE)
        return HANDLE_NONE;
    http_enter(x, OPEN);
    x->events = events;
    x->patient = true;
    x->reading = has_more_body(x);
    await_body(x);
    return x->held;
}

bool http_exchange_ends_late(const struct http_exchange *x)
{
    return x->streamed && !has_more_body(x) && x->server->o.timers->now_us - x->busy_us > HALF_CLOSE_US;
}

/* --- the request's body ------------------------------------------------------------------------------------------- */

/* Moves the data of the chunks to the front of the input, and returns its size. *used is what they took of the input.
 */
static size_t decode_chunks(struct http_exchange *x, size_t *used)
{
    struct slice in = buf_slice(x->in), data;
    size_t len = 0;
    int rc = BG_EMORE;
    while (rc == BG_EMORE && in.len) {
        rc = http_chunks_read(&x->chunks, &in, &data);
        if (data.len)
            memmove(x->in->data + len, data.ptr, data.len);
        len += data.len;
    }
    x->chunked = rc != BG_OK;
    x->malformed = rc != BG_OK && rc != BG_EMORE;
    *used = x->in->len - in.len;
    return len;
}

/* Returns how many bytes at the front of the input are body. *used is what they took of the input. */
static size_t find_body(struct http_exchange *x, size_t *used)
{
    if (x->chunked && !x->stream)
        return decode_chunks(x, used);
    *used = x->chunked || x->in->len < x->body_len ? x->in->len : x->body_len;
    if (x->chunked)
        x->chunked = !http_input_has_ended(x);
    else
        x->body_len -= *used;
    return *used;
}

/* The piece keeps the memory that it was read into, and what follows it is copied. */
static void take_input(struct http_exchange *x, size_t used)
{
    struct buf *piece = &x->server->piece;
    buf_fini(piece);
    *piece = *x->in;
    buf_init(x->in, 0);
    buf_add(x->in, piece->data + used, piece->len - used);
    if (!buf_ok(x->in))
        http_abort(x);
    if (x->stream)
        http2_stream_give_window(x->stream, used);
}

bool http_exchange_read(struct http_server *s, handle_t exchange, struct slice *piece)
{
    struct http_exchange *x = http_find(s, exchange, OPEN);
    size_t used;
    *piece = SLICE_NONE;
    if (!x || x->malformed || !has_more_body(x))
        return x && !x->malformed;
    size_t len = find_body(x, &used);
    if (used) {
        take_input(x, used);
        *piece = slice_make(s->piece.data, len);
        x->expects = false;
    }
    x->reading = has_more_body(x);
    x->busy_us = s->o.timers->now_us;
    if (x->malformed)
        http_wake(x);
    if (x->reading)
        await_body(x);
    else
        http_arrived(x);
    http_want(x, x->reading ? CONN_READ_MAX : 1);
    http_count(x);
    return !x->reading;
}

static void refuse_body(struct http_exchange *x)
{
    http_let_go(x);
    x->events->gone(x->ctx);
    x->broken = x->streamed;
    if (x->streamed)
        http_send_last(x, SLICE_NONE);
    else
        http_answer(x, &(struct http_response){.status = 400});
}

void http_exchange_changed(struct http_exchange *x)
{
    struct http_server *s = x->server;
    handle_t exchange = x->held;
    if (x->malformed) {
        refuse_body(x);
        return;
    }
    if (x->reading && (x->in->len || (x->stream && http_input_has_ended(x)))) {
        x->reading = false;
        http_arrived(x);
        x->events->readable(x->ctx);
    }
    x = http_find(s, exchange, OPEN);
    if (x)
        http_wrote(x);
}

/* --- the response ------------------------------------------------------------------------------------------------- */

static bool may_go_on(struct http_exchange *x)
{
    x->paused = x->paused || http_unsent(x) >= HTTP_EXCHANGE_BUFFER || http_has_failed(x);
    return !x->paused;
}

bool http_exchange_inform(struct http_server *s, handle_t exchange, const struct http_exchange_head *head)
{
    struct http_exchange *x = http_find(s, exchange, OPEN);
    if (!x || x->old || x->streamed)
        return x != NULL;
    http_put_status(x, head->status, head->reason);
    buf_add_slice(&s->scratch, head->headers);
    buf_puts(&s->scratch, "\r\n");
    http_send_piece(x, SLICE_NONE);
    if (head->status == 100 && x->expects) {
        x->expects = false;
        await_body(x);
    }
    return may_go_on(x);
}

/* A body that differs from its announced length breaks off, so that the client never takes a part of it for the next
 * response. */
static bool write_body(struct http_exchange *x, struct slice piece, bool last)
{
    if (x->has_length && !x->head_only) {
        x->broken = piece.len > x->left || (last && piece.len < x->left);
        piece.len = piece.len < x->left ? piece.len : (size_t)x->left;
        x->left -= piece.len;
    }
    if (!last) {
        http_send_piece(x, piece);
        return may_go_on(x);
    }
    x->keep = x->keep && !x->broken;
    http_send_last(x, piece);
    return true;
}

bool http_exchange_respond(struct http_server *s, handle_t exchange, const struct http_exchange_head *head,
                           struct slice piece, bool last)
{
    struct http_exchange *x = http_find(s, exchange, OPEN);
    if (!x)
        return false;
    assert_always(!x->streamed);
    bool has_body = head->status != 204 && head->status != 304;
    x->streamed = true;
    x->busy_us = s->o.timers->now_us;
    x->head_only = x->head_only || !has_body;
    x->has_length = head->length >= 0;
    x->left = (uint64_t)head->length;
    x->chunks_out = !x->has_length && has_body && !x->old && !x->stream;
    x->keep = x->may_keep && !has_more_body(x) && !s->draining && !s->keep_none;
    if (x->stream && s->draining)
        http2_go_away(x->connection->http2);
    http_arrived(x);
    http_put_head(x, head);
    return write_body(x, piece, last);
}

bool http_exchange_write(struct http_server *s, handle_t exchange, struct slice piece, bool last)
{
    struct http_exchange *x = http_find(s, exchange, OPEN);
    assert_always(!x || x->streamed);
    return x && write_body(x, piece, last);
}

void http_exchange_close(struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = http_find(s, exchange, OPEN), *abandoned = http_find(s, exchange, ABANDONED);
    if (abandoned) {
        http_end(abandoned);
    } else if (x && x->streamed) {
        x->broken = true;
        x->keep = false;
        http_send_last(x, SLICE_NONE);
    } else if (x) {
        http_let_go(x);
        http_answer(x, &(struct http_response){.status = 502});
    }
}
