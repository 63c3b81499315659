/* http_exchange.c: the handlers' interface. Each function finds the exchange by its handle, and checks its state. */
#include "http_wire.h"

/* Returns the exchange if it is open, or else NULL. */
static struct http_exchange *find(const struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = slots_get(&s->handles, exchange);
    return x && http_is_open(x) ? x : NULL;
}

/* The same, if its response has not begun. */
static struct http_exchange *find_unanswered(const struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = find(s, exchange);
    return x && x->response != RESPONSE_BODY ? x : NULL;
}

/* Once the response has begun, the rest of the body may never be needed. */
static void await_body(struct http_exchange *x)
{
    if (x->request == REQUEST_AWAITED && x->response != RESPONSE_BODY)
        http_allow(x, LIMIT_MESSAGE_TIME, true);
}

/* --- waiting ------------------------------------------------------------------------------------------------------ */

handle_t http_exchange_open(struct http_server *s, const struct http_exchange_events *events, void *ctx, uint64_t tag)
{
    static const struct http_exchange_events none;
    struct http_exchange *x = s->asking;
    assert_always(x && x->handle == HANDLE_NONE && x->response < RESPONSE_BODY);
    x->handle = slots_add(&s->handles, x);
    x->events = events ? events : &none;
    x->ctx = ctx;
    x->tag = tag;
    await_body(x);
    return x->handle;
}

/* While the handler runs, it may still use the head and the body. */
void http_exchange_park(struct http_server *s, handle_t exchange, enum http_parking how)
{
    struct http_exchange *x = find_unanswered(s, exchange);
    if (!x)
        return;
    x->parking = how;
    if (s->asking != x)
        http_lighten(x);
    else if (how != HTTP_PARK_COUNTED && !x->body.len)
        http_leave_gate(x);
}

void http_exchange_resume(struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = find_unanswered(s, exchange);
    if (!x)
        return;
    assert_always(s->asking != x);
    http_let_go(x);
    http_handle_stored(x, true);
}

void http_exchange_upgrade(struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = find_unanswered(s, exchange);
    if (!x)
        return;
    assert_always(s->asking != x);
    http_let_go(x);
    http_return_to_gate(x);
    http_upgrade(x, NULL);
}

bool http_exchange_exists(const struct http_server *s, handle_t exchange)
{
    return slots_get(&s->handles, exchange) != NULL;
}

void http_exchange_drop(struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = slots_get(&s->handles, exchange);
    if (x)
        http_end(x);
}

/* --- the request -------------------------------------------------------------------------------------------------- */

const struct client_source *http_exchange_source(const struct http_server *s, handle_t exchange)
{
    const struct http_exchange *x = find(s, exchange);
    return x ? x->from : NULL;
}

/* Moves the body's data to the front of the input, and returns its size. *used is what it took of the input. */
static size_t decode_input(struct http_exchange *x, size_t *used)
{
    struct slice in = buf_slice(x->in), data;
    size_t len = 0;
    int rc;
    do {
        rc = http_decode_body(x, &in, &data);
        if (data.len && data.ptr != (const char *)x->in->data + len)
            memmove(x->in->data + len, data.ptr, data.len);
        len += data.len;
    } while (rc == BG_EMORE && in.len);
    *used = x->in->len - in.len;
    if (rc != BG_EMORE)
        x->request = rc == BG_OK ? REQUEST_DONE : REQUEST_MALFORMED;
    else if (*used || x->request != REQUEST_EXPECTING)
        x->request = REQUEST_AWAITED;
    return len;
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
    http_consumed(x, used);
}

bool http_exchange_read(struct http_server *s, handle_t exchange, struct slice *piece)
{
    struct http_exchange *x = find(s, exchange);
    size_t used;
    *piece = SLICE_NONE;
    if (!x || x->request >= REQUEST_DONE)
        return x && x->request == REQUEST_DONE;
    size_t len = decode_input(x, &used);
    if (used) {
        take_input(x, used);
        *piece = slice_make(s->piece.data, len);
    }
    x->busy_us = s->o.timers->now_us;
    if (x->request == REQUEST_MALFORMED)
        http_wake(x);
    else if (x->request == REQUEST_DONE)
        http_arrived(x);
    await_body(x);
    http_want(x, x->body_left ? CONN_READ_MAX : 1);
    http_count(x);
    return x->request == REQUEST_DONE;
}

/* --- the response ------------------------------------------------------------------------------------------------- */

static bool may_go_on(const struct http_exchange *x)
{
    return http_unsent(x) < HTTP_EXCHANGE_BUFFER && !http_has_failed(x);
}

/* Sends what has been put as the last of a response that came in pieces. */
static void end_body(struct http_exchange *x, enum response_state how)
{
    http_let_go(x);
    x->response = how;
    x->keep = x->keep && how != RESPONSE_BROKEN;
    http_flush_watched(x, 0);
    http_await_delivery(x);
}

/* A body that differs from its announced length breaks off, so that the client never takes a part of it for the next
 * response. */
static bool write_body(struct http_exchange *x, struct slice piece, bool last)
{
    bool differs = false;
    piece = http_gzip_filter(x, piece, last);
    if (x->framing == FRAMING_LENGTH) {
        differs = piece.len != x->left;
        piece.len = piece.len < x->left ? piece.len : (size_t)x->left;
        x->left -= piece.len;
    }
    http_put_piece(x, piece);
    if (last) {
        end_body(x, differs ? RESPONSE_BROKEN : RESPONSE_ENDED);
        return true;
    }
    http_flush_watched(x, piece.len);
    return may_go_on(x);
}

/* Ends a response that has begun, or else answers with the status. */
static void break_off(struct http_exchange *x, unsigned status)
{
    http_let_go(x);
    if (x->response == RESPONSE_BODY)
        end_body(x, RESPONSE_BROKEN);
    else
        http_answer(x, &(struct http_response){.status = status});
}

bool http_exchange_inform(struct http_server *s, handle_t exchange, const struct http_exchange_head *head)
{
    struct http_exchange *x = find(s, exchange);
    if (!x || x->is_http10 || x->response == RESPONSE_BODY)
        return x != NULL;
    http_put_status(x, head->status, head->reason);
    buf_add_slice(&s->scratch, head->headers);
    buf_puts(&s->scratch, "\r\n");
    http_flush_watched(x, 0);
    if (head->status == 100 && x->request == REQUEST_EXPECTING) {
        x->request = REQUEST_AWAITED;
        await_body(x);
    }
    return may_go_on(x);
}

bool http_exchange_respond(struct http_server *s, handle_t exchange, const struct http_exchange_head *head,
                           struct slice piece, bool last)
{
    struct http_exchange *x = find(s, exchange);
    if (!x)
        return false;
    assert_always(x->response != RESPONSE_BODY);
    http_return_to_gate(x);
    http_put_head(x, head, !s->draining, false);
    return write_body(x, piece, last);
}

bool http_exchange_write(struct http_server *s, handle_t exchange, struct slice piece, bool last)
{
    struct http_exchange *x = find(s, exchange);
    assert_always(!x || x->response == RESPONSE_BODY);
    return x && write_body(x, piece, last);
}

size_t http_exchange_write_some(struct http_server *s, handle_t exchange, struct slice piece)
{
    struct http_exchange *x = find(s, exchange);
    size_t most = piece.len < CONN_BULK_MAX ? piece.len : CONN_BULK_MAX, done = 0;
    if (!x)
        return 0;
    assert_always(x->response == RESPONSE_BODY && x->framing == FRAMING_LENGTH && piece.len <= x->left);
    while (done < most && !http_unsent(x) && !http_has_failed(x))
        done += http_send_some(x, slice_make(piece.ptr + done, most - done));
    x->left -= done;
    http_flush_watched(x, 0);
    if (done < piece.len && !http_unsent(x)) { /* The next turn comes only when the socket takes more. */
        http_expect_progress(x);
        http_wake(x);
    }
    return done;
}

size_t http_exchange_piece_size(const struct http_server *s, handle_t exchange)
{
    const struct http_exchange *x = find(s, exchange);
    size_t room = x && !http_unsent(x) ? http_send_room(x) : 0;
    return room < HTTP_EXCHANGE_BUFFER ? HTTP_EXCHANGE_BUFFER : room > CONN_BULK_MAX ? CONN_BULK_MAX : room;
}

size_t http_exchange_unsent(const struct http_server *s, handle_t exchange)
{
    const struct http_exchange *x = find(s, exchange);
    return x ? http_unsent(x) : 0;
}

void http_exchange_close(struct http_server *s, handle_t exchange)
{
    struct http_exchange *x = slots_get(&s->handles, exchange);
    if (x && x->response == RESPONSE_ABANDONED)
        http_end(x);
    else if (x && http_is_open(x))
        break_off(x, 502);
}

void http_exchange_answer(struct http_server *s, handle_t exchange, const struct http_response *res)
{
    struct http_exchange *x = find_unanswered(s, exchange);
    if (!x)
        return;
    if (!res->give_back)
        http_let_go(x);
    http_return_to_gate(x);
    http_answer(x, res);
}

/* A half-closed client has waited so far, but is now taken to have left. */
void http_exchange_begin(struct http_server *s, handle_t exchange, const struct http_response *res)
{
    struct http_exchange *x = find_unanswered(s, exchange);
    if (!x)
        return;
    http_return_to_gate(x);
    http_put_response(x, res);
    write_body(x, buf_slice(&res->body), false);
    if (x->conn->hung_up && x->patient)
        http_wake(x);
}

/* --- events ------------------------------------------------------------------------------------------------------- */

void http_exchange_changed(struct http_exchange *x)
{
    struct http_server *s = x->server;
    handle_t exchange = x->handle;
    if (x->request == REQUEST_MALFORMED) {
        http_let_go(x);
        x->events->gone(x->ctx, x->tag, SLICE_NONE);
        break_off(x, 400);
        return;
    }
    if (http_awaits_input(x) && http_has_input(x)) {
        x->request = REQUEST_READABLE;
        http_arrived(x);
        x->events->readable(x->ctx);
    }
    x = find(s, exchange);
    if (x)
        http_wrote(x);
}
