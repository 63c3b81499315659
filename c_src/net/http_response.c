/*
 * http_response.c: turns a struct http_response into a head and pieces for the writer. A large or compressed body is
 * kept as a blob, and leaves a piece at a time as the client takes it.
 */
#include "http_wire.h"

enum { PIECE = 256 * 1024 }; /* of a large body, written in one turn of the loop */

static void put_own_headers(struct buf *out, const struct http_response *res)
{
    if (res->content_type) {
        buf_puts(out, "content-type: ");
        buf_puts(out, res->content_type);
        buf_puts(out, "\r\nx-content-type-options: nosniff\r\n");
    }
    if (res->status == 405 && !http_line_value(buf_slice(&res->headers), SLICE_LIT("allow")).ptr)
        buf_puts(out, "allow: GET, HEAD\r\n");
    buf_add_slice(out, buf_slice(&res->headers));
    buf_puts(out, "cache-control: ");
    buf_puts(out, res->cache_control ? res->cache_control : "max-age=0, private, must-revalidate");
    buf_puts(out, "\r\n");
}

/* The length of a compressed whole body is not known before its first piece. */
static void put_head(struct http_exchange *x, const struct http_response *res, int64_t length)
{
    struct http_server *s = x->server;
    if (res->verbatim)
        buf_add_slice(&s->lines, buf_slice(&res->headers));
    else
        put_own_headers(&s->lines, res);
    http_gzip_decide(x, res, length, &s->lines);
    const struct http_exchange_head head = {.status = res->status, .headers = buf_slice(&s->lines), .length = length};
    http_put_head(x, &head, res->keep, x->gzip.state == GZIP_ON && length >= 0);
    s->scratch.failed |= !buf_ok(&s->lines);
    buf_shrink(&s->lines, HTTP_USUAL_HEAD);
}

void http_put_response(struct http_exchange *x, const struct http_response *res)
{
    put_head(x, res, -1);
}

/* A compressed body of one piece has a length, and a longer one has none. */
static void send_piece(struct http_exchange *x)
{
    size_t most = x->gzip.state == GZIP_ON ? HTTP_GZIP_PIECE : PIECE;
    struct slice piece = slice_make(x->rest.ptr, x->rest.len < most ? x->rest.len : most);
    x->rest = slice_drop(x->rest, piece.len);
    piece = http_gzip_filter(x, piece, !x->rest.len);
    if (x->gzip.head.len) {
        buf_add_slice(&x->server->scratch, buf_slice(&x->gzip.head));
        buf_fini(&x->gzip.head);
        http_put_late_length(x, x->rest.len ? -1 : (int64_t)piece.len);
    }
    http_put_piece(x, piece);
    http_flush(x);
}

void http_send_rest(struct http_exchange *x)
{
    if (!x->rest.len || http_unsent(x) || http_has_failed(x))
        return;
    if (x->gzip.state == GZIP_ON) {
        deferred_add(&x->server->compressing, &x->gzip.turn);
        return;
    }
    send_piece(x);
    if (x->rest.len)
        http_wake(x);
}

/* The time that a client has waited for its turn does not count against it. */
void http_send_on_turn(struct list *turn)
{
    struct http_exchange *x = container_of(turn, struct http_exchange, gzip.turn);
    send_piece(x);
    http_expect_progress(x);
    http_wrote(x);
}

/* Returns the bytes as they are kept, or none without memory. */
static struct slice keep_body(struct http_exchange *x, const struct http_response *res, struct slice body)
{
    x->answer = blob_keep(res->large, &body);
    if (!x->answer)
        http_abort(x);
    return x->answer ? body : SLICE_NONE;
}

static void hold_head_back(struct http_exchange *x)
{
    struct buf *head = &x->server->scratch;
    buf_add_slice(&x->gzip.head, buf_slice(head));
    if (!buf_ok(head) || !buf_ok(&x->gzip.head))
        http_abort(x);
    buf_reset(head);
}

void http_answer(struct http_exchange *x, const struct http_response *res)
{
    struct slice body = res->large ? res->large->bytes : buf_slice(&res->body);
    put_head(x, res, http_status_has_body(res->status) ? (int64_t)body.len : -1);
    x->response = RESPONSE_WHOLE;
    if (x->gzip.state == GZIP_ON) {
        hold_head_back(x);
        x->rest = keep_body(x, res, body);
        if (http_gzip_has_time(x->server) && !http_has_failed(x))
            send_piece(x);
    } else if (body.len > PIECE && x->framing != FRAMING_NO_BODY) {
        x->rest = keep_body(x, res, body);
        http_flush(x);
    } else {
        http_put_piece(x, body);
        http_flush(x);
        if (x->handle != HANDLE_NONE && x->framing != FRAMING_NO_BODY && body.len && !http_is_delivered(x))
            keep_body(x, res, body); /* for give_back */
    }
    http_send_rest(x);
    http_await_delivery(x);
}

void http_answer_raw(struct http_exchange *x, const char *response)
{
    http_arrived(x);
    x->response = RESPONSE_WHOLE;
    buf_puts(&x->server->scratch, response);
    http_flush(x);
    http_await_delivery(x);
}
