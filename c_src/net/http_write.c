/* http_write.c: writes responses, whole or as streams, and watches that the client takes them. */
#define _GNU_SOURCE
#include "http_wire.h"

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "net/tcp_bytes.h"

enum {
    READ_AT_LEAST = 16 * 1024, /* of a response, in the time that the client has */
    COPY_MAX = 80 * 1024,      /* A longer body is not copied to leave with what is in front of it. */
    PIECE = 256 * 1024,        /* So much of a large body is written in one turn of the loop. */
    KEEPS_UP = 64 * 1024,      /* A stream with less waiting is not dropped for what others hold. */
    GZIP_FROM = 1024,          /* A shorter body fits into one packet anyway. */
    GZIP_PIECE = 64 * 1024,    /* So much is compressed at a time, in about a millisecond. */
    GZIP_AT_ONCE = 128 * 1024  /* After so much in one turn of the loop, further pieces queue for a slice of time. */
};

/* An application answers in the version of the request. */
static const char *version_of(const struct http_exchange *x)
{
    return x->old && x->is_streamed_request ? "HTTP/1.0 " : "HTTP/1.1 ";
}

static const char *reason_phrase(unsigned status)
{
    static const struct {
        unsigned status;
        const char *phrase;
    } phrases[] = {
        {100, "Continue"},
        {200, "OK"},
        {201, "Created"},
        {202, "Accepted"},
        {204, "No Content"},
        {301, "Moved Permanently"},
        {302, "Found"},
        {303, "See Other"},
        {304, "Not Modified"},
        {307, "Temporary Redirect"},
        {308, "Permanent Redirect"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {402, "Payment Required"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {406, "Not Acceptable"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {422, "Unprocessable Content"},
        {426, "Upgrade Required"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {502, "Bad Gateway"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(phrases); i++)
        if (phrases[i].status == status)
            return phrases[i].phrase;
    return "Unknown";
}

static const char *date_now(struct http_server *s)
{
    time_t now = time(NULL);
    struct tm tm;
    if (now != s->date_s && strftime(s->date, sizeof(s->date), "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&now, &tm)))
        s->date_s = now;
    return s->date;
}

static void put_number(struct buf *out, size_t n, unsigned base)
{
    char digits[24];
    size_t at = sizeof(digits);
    do {
        digits[--at] = "0123456789abcdef"[n % base];
        n /= base;
    } while (n);
    buf_add(out, digits + at, sizeof(digits) - at);
}

/* Returns the value of the first of the lines with that name, or SLICE_NONE. */
static struct slice header_of(struct slice headers, const char *name)
{
    for (struct slice rest = headers; rest.len;) {
        struct slice line = slice_split(&rest, '\n');
        if (slice_eq_nocase(slice_split(&line, ':'), slice_str(name)))
            return http_trim(slice_split(&line, '\r'));
    }
    return SLICE_NONE;
}

/* Tells whether the response has another form for clients that accept gzip. Events and lines of JSON never have. */
static bool is_compressible(const struct http_server *s, const struct http_response *res)
{
    if (!s->deflater || (res->verbatim && !res->compressible))
        return false;
    struct slice type = slice_optional(res->content_type);
    if (res->verbatim) {
        struct slice control = header_of(buf_slice(&res->headers), "cache-control");
        if (header_of(buf_slice(&res->headers), "content-encoding").ptr ||
            slice_begins(header_of(buf_slice(&res->headers), "etag"), SLICE_LIT("\"")) ||
            (control.len && memmem(control.ptr, control.len, "no-transform", strlen("no-transform"))))
            return false;
        type = header_of(buf_slice(&res->headers), "content-type");
    }
    return slice_eq_nocase(http_trim(slice_split(&type, ';')), SLICE_LIT("application/json"));
}

static bool has_no_body(unsigned status)
{
    return status == 204 || status == 304;
}

static void put_own_headers(struct buf *out, const struct http_response *res)
{
    if (res->content_type) {
        buf_puts(out, "content-type: ");
        buf_puts(out, res->content_type);
        buf_puts(out, "\r\nx-content-type-options: nosniff\r\n");
    }
    if (res->status == 405 && !header_of(buf_slice(&res->headers), "allow").ptr)
        buf_puts(out, "allow: GET, HEAD\r\n");
    buf_add_slice(out, buf_slice(&res->headers));
    buf_puts(out, "cache-control: ");
    buf_puts(out, res->cache_control ? res->cache_control : "max-age=0, private, must-revalidate");
    buf_puts(out, "\r\n");
}

static struct slice body_of(const struct http_response *res)
{
    return res->large ? res->large->bytes : buf_slice(&res->body);
}

void http_put_status(struct http_exchange *x, unsigned status, struct slice reason)
{
    struct buf *out = &x->server->scratch;
    if (!x->probed)
        buf_puts(out, version_of(x));
    x->probed = false;
    put_number(out, status, 10);
    buf_putc(out, ' ');
    buf_add_slice(out, reason.len ? reason : slice_str(reason_phrase(status)));
    buf_puts(out, "\r\n");
}

static void put_date(struct http_server *s)
{
    buf_puts(&s->scratch, "date: ");
    buf_puts(&s->scratch, date_now(s));
    buf_puts(&s->scratch, "\r\n");
}

static void put_length(struct buf *out, size_t len)
{
    buf_puts(out, "content-length: ");
    put_number(out, len, 10);
    buf_puts(out, "\r\n");
}

void http_put_head(struct http_exchange *x, const struct http_exchange_head *head)
{
    struct buf *out = &x->server->scratch;
    http_put_status(x, head->status, head->reason);
    if (!header_of(head->headers, "date").ptr)
        put_date(x->server);
    if (x->chunks_out)
        buf_puts(out, "transfer-encoding: chunked\r\n");
    else if (head->length >= 0 && head->status != 204)
        put_length(out, (size_t)head->length);
    buf_add_slice(out, head->headers);
    buf_puts(out, x->keep ? "\r\n" : "connection: close\r\n\r\n");
}

/* Puts the head into the scratch buffer, and decides whether the connection is kept and the body compressed. The head
 * of a compressed whole body lacks its length and its empty line. */
static void put_head(struct http_exchange *x, const struct http_response *res)
{
    struct buf *out = &x->server->scratch;
    x->keep = res->keep && x->may_keep && !x->server->keep_none;
    bool varies = is_compressible(x->server, res);
    x->compressed = varies && x->accepts_gzip && !x->head_only && !has_no_body(res->status) &&
                    (x->streamed || body_of(res).len >= GZIP_FROM);
    x->chunks_out = x->streamed && !x->old && !x->stream;
    if (x->stream && !res->keep && x->server->draining)
        http2_go_away(x->connection->http2);
    http_put_status(x, res->status, SLICE_NONE);
    put_date(x->server);
    if (x->chunks_out)
        buf_puts(out, "transfer-encoding: chunked\r\n");
    else if (!x->streamed && !x->compressed && !has_no_body(res->status))
        put_length(out, body_of(res).len);
    if (res->verbatim)
        buf_add_slice(out, buf_slice(&res->headers));
    else
        put_own_headers(out, res);
    if (varies)
        buf_puts(out,
                 x->compressed ? "vary: accept-encoding\r\ncontent-encoding: gzip\r\n" : "vary: accept-encoding\r\n");
    if (!x->keep)
        buf_puts(out, "connection: close\r\n");
    if (x->streamed || !x->compressed)
        buf_puts(out, "\r\n");
}

static void send_scratch(struct http_exchange *x)
{
    struct buf *out = &x->server->scratch;
    if (buf_ok(out))
        http_send(x, buf_slice(out));
    else
        http_abort(x);
    buf_shrink(out, (size_t)4 * COPY_MAX);
}

/* Appends to the scratch buffer, or sends that and then the bytes. */
static void put_bytes(struct http_exchange *x, struct slice bytes)
{
    if (bytes.len <= COPY_MAX && x->server->scratch.len) {
        buf_add_slice(&x->server->scratch, bytes);
        return;
    }
    send_scratch(x);
    http_send(x, bytes);
}

/* Appends a piece of the body, as a chunk if the response has chunks. */
static void put_piece(struct http_exchange *x, struct slice piece)
{
    struct buf *out = &x->server->scratch;
    if (!piece.len || x->head_only)
        return;
    if (x->chunks_out) {
        put_number(out, piece.len, 16);
        buf_puts(out, "\r\n");
    }
    put_bytes(x, piece);
    if (x->chunks_out)
        buf_puts(out, "\r\n");
}

/* Returns the next piece of the body as it is sent. It is valid until the next call. */
static struct slice encoded(struct http_exchange *x, struct slice piece, bool last)
{
    struct http_server *s = x->server;
    if (!x->compressed)
        return piece;
    buf_reset(&s->packed);
    gzip_put(&x->gzip, s->deflater, &s->packed, piece, last);
    if (!buf_ok(&s->packed))
        http_abort(x);
    return buf_slice(&s->packed);
}

void http_probe(struct http_exchange *x)
{
    if (!x->probed)
        http_send(x, slice_str(version_of(x)));
    x->probed = true;
}

/* --- whole responses ---------------------------------------------------------------------------------------------- */

static bool is_written(const struct http_exchange *x)
{
    if (x->stream && x->state == WRITING)
        return x->stream->delivered;
    return !x->unsent.len && !http_unsent(x) && !http_has_failed(x);
}

/* A body of one piece has a length. A longer one comes in chunks, or for HTTP/1.0 ends with the connection. */
static void end_late_head(struct http_exchange *x, size_t first_len)
{
    struct buf *out = &x->server->scratch;
    buf_add_slice(out, buf_slice(&x->late_head));
    buf_fini(&x->late_head);
    x->chunks_out = x->unsent.len && !x->old && !x->stream;
    if (!x->unsent.len)
        put_length(out, first_len);
    buf_puts(out, x->chunks_out ? "transfer-encoding: chunked\r\n\r\n" : "\r\n");
}

static void write_compressed(struct http_exchange *x)
{
    struct slice part = slice_make(x->unsent.ptr, x->unsent.len < GZIP_PIECE ? x->unsent.len : GZIP_PIECE);
    x->unsent = slice_drop(x->unsent, part.len);
    x->server->packed_bytes += part.len;
    struct slice piece = encoded(x, part, !x->unsent.len);
    if (x->late_head.len)
        end_late_head(x, piece.len);
    put_piece(x, piece);
    if (x->chunks_out && !x->unsent.len)
        buf_puts(&x->server->scratch, "0\r\n\r\n");
    send_scratch(x);
}

static bool may_compress_at_once(struct http_server *s)
{
    if (s->packed_turn_us != s->o.timers->now_us)
        s->packed_bytes = 0;
    s->packed_turn_us = s->o.timers->now_us;
    return s->packed_bytes < GZIP_AT_ONCE;
}

static void write_piece(struct http_exchange *x)
{
    if (!x->unsent.len || http_unsent(x))
        return;
    if (x->compressed) {
        if (!http_has_failed(x))
            deferred_add(&x->server->compressing, &x->turn);
        return;
    }
    size_t n = x->unsent.len < PIECE ? x->unsent.len : PIECE;
    http_send(x, slice_make(x->unsent.ptr, n));
    x->unsent = slice_make(x->unsent.ptr + n, x->unsent.len - n);
    if (x->unsent.len)
        http_wake(x);
}

static void expect_progress(struct http_exchange *x);

/* A stream shares the socket with others, so it is watched like a body that comes in pieces. */
static void expect_reading(struct http_exchange *x)
{
    if (x->stream) {
        expect_progress(x);
        return;
    }
    x->mark = x->conn->sent;
    http_allow(x, LIMIT_HANDSHAKE, false);
}

/* HTTP/2 marks the end of a body by a flag. */
static void mark_end(struct http_exchange *x)
{
    if (x->stream && x->state == WRITING && !x->unsent.len)
        http2_stream_end(x->stream);
}

/* While request() runs it may still use the head and the body, so its caller finishes the exchange. */
static void begin_writing(struct http_exchange *x)
{
    http_enter(x, WRITING);
    http_arrived(x);
    mark_end(x);
    if (!is_written(x)) {
        http_want(x, 1);
        http_count(x);
        if (!x->streamed || x->stream)
            expect_reading(x);
    } else if (x->server->asking != x) {
        http_finish(x);
    }
}

static void answer_compressed(struct http_exchange *x, const struct http_response *res)
{
    struct buf *head = &x->server->scratch;
    struct slice body = body_of(res);
    buf_add_slice(&x->late_head, buf_slice(head));
    x->answer = buf_ok(head) && buf_ok(&x->late_head) ? blob_keep(res->large, &body) : NULL;
    buf_reset(head);
    if (!x->answer) {
        http_abort(x);
        return;
    }
    x->unsent = body;
    if (may_compress_at_once(x->server))
        write_compressed(x);
}

/* The time that a client has waited for its turn does not count against it. */
void http_compress_next(struct list *turn)
{
    struct http_exchange *x = container_of(turn, struct http_exchange, turn);
    write_compressed(x);
    expect_reading(x);
    http_wrote(x);
}

void http_answer(struct http_exchange *x, const struct http_response *res)
{
    struct slice body = x->head_only || has_no_body(res->status) ? SLICE_NONE : body_of(res);
    bool in_pieces = body.len > PIECE;
    put_head(x, res);
    if (x->compressed) {
        answer_compressed(x, res);
        write_piece(x);
        begin_writing(x);
        return;
    }
    put_bytes(x, in_pieces ? SLICE_NONE : body);
    send_scratch(x);
    if (in_pieces || (x->held != HANDLE_NONE && body.len && !is_written(x))) {
        x->answer = blob_keep(res->large, &body);
        if (!x->answer)
            http_abort(x);
        else if (in_pieces)
            x->unsent = body;
    }
    write_piece(x);
    begin_writing(x);
}

void http_answer_raw(struct http_exchange *x, const char *response)
{
    http_send(x, slice_str(response));
    begin_writing(x);
}

void http_wrote(struct http_exchange *x)
{
    bool waited = timer_armed(&x->unread);
    write_piece(x);
    mark_end(x);
    http_count(x);
    if (!is_written(x)) {
        if (!x->streamed && !x->stream && x->conn->sent - x->mark >= READ_AT_LEAST)
            expect_reading(x);
        return;
    }
    timer_disarm(x->server->o.timers, &x->unread);
    x->largest = 0;
    if (x->state == WRITING) {
        http_finish(x);
    } else if (x->paused) {
        x->paused = false;
        x->events->writable(x->ctx);
    } else if (waited && x->drained) {
        x->drained(x->ctx, x->tag);
    }
}

void http_refuse(int fd, unsigned status)
{
    char bin[2048], text[160];
    int len = snprintf(text, sizeof(text),
                       "HTTP/1.1 %u %s\r\ncontent-length: 0\r\nretry-after: 5\r\nconnection: close\r\n\r\n", status,
                       reason_phrase(status));
    (void)!send(fd, text, (size_t)len, MSG_NOSIGNAL);
    shutdown(fd, SHUT_WR);
    (void)!recv(fd, bin, sizeof(bin), 0);
    close(fd);
}

/* --- streams ------------------------------------------------------------------------------------------------------ */

static void drop_slow(struct http_exchange *x)
{
    metric_inc(x->server->o.metrics, METRIC_CLIENT_SLOW_CLOSED);
    log_limited(LOG_WARNING, "edge", "client reads too slowly, closing", "peer=%s unsent_bytes=%zu", x->from->text,
                http_unsent(x));
    http_abort(x);
}

static void on_unread(struct timer *t);

/* The kernel takes more only when much of its buffer is free, so progress is what the client has acknowledged. */
static void expect_progress(struct http_exchange *x)
{
    const struct http_options *o = &x->server->o;
    uint64_t time_us = o->max_unread_us ? o->max_unread_us : (uint64_t)o->limits->value[LIMIT_HANDSHAKE] * 1000;
    if (!x->stream)
        x->mark = tcp_bytes(x->conn->fd).acknowledged;
    x->unread.fn = on_unread;
    if (timer_arm_in(o->timers, &x->unread, time_us) != BG_OK)
        http_abort(x);
}

static void on_unread(struct timer *t)
{
    struct http_exchange *x = container_of(t, struct http_exchange, unread);
    uint64_t acknowledged = tcp_bytes(x->conn->fd).acknowledged;
    uint64_t progress = x->stream ? http2_stream_progress(x->stream, acknowledged) : acknowledged - x->mark;
    if (progress >= READ_AT_LEAST || !http_refused(x, LIMIT_UNREAD))
        expect_progress(x);
    else
        drop_slow(x);
}

/* `added` bytes have just been written. A dry run counts only the piece that crosses the bound. */
static bool has_too_much_waiting(const struct http_exchange *x, size_t added)
{
    const struct http_options *o = &x->server->o;
    size_t unsent = http_unsent(x), max = o->max_unsent_bytes + x->largest;
    if (o->messages && o->messages->used > o->messages->total && unsent > KEEPS_UP)
        return true;
    if (!o->max_unsent_bytes || unsent <= max || x->events)
        return false;
    return (unsent <= max + added || !o->limits->dry_run[LIMIT_BUFFERED]) && http_refused(x, LIMIT_BUFFERED);
}

void http_send_piece(struct http_exchange *x, struct slice piece)
{
    put_piece(x, piece);
    send_scratch(x);
    if (!http_unsent(x) || http_has_failed(x))
        return;
    if (piece.len > x->largest)
        x->largest = piece.len;
    http_count(x);
    if (has_too_much_waiting(x, piece.len))
        drop_slow(x);
    else if (!timer_armed(&x->unread))
        expect_progress(x);
}

void http_send_last(struct http_exchange *x, struct slice piece)
{
    http_let_go(x);
    put_piece(x, piece);
    if (x->chunks_out && !x->head_only && !x->broken)
        buf_puts(&x->server->scratch, "0\r\n\r\n");
    http_send_piece(x, SLICE_NONE);
    begin_writing(x);
}

void http_server_stream(struct http_server *s, handle_t held, const struct http_response *res, http_drained_fn *drained)
{
    struct http_exchange *x = http_find(s, held, HELD);
    if (!x)
        return;
    http_take_seat(x);
    http_enter(x, STREAMING);
    http_arrived(x);
    x->drained = drained;
    x->streamed = true;
    put_head(x, res);
    http_send_piece(x, encoded(x, buf_slice(&res->body), false));
    if (x->conn->hung_up && x->patient)
        http_wake(x);
}

void http_server_stream_write(struct http_server *s, handle_t held, struct slice piece)
{
    struct http_exchange *x = http_find(s, held, STREAMING);
    if (x)
        http_send_piece(x, encoded(x, piece, false));
}

size_t http_server_stream_unsent(const struct http_server *s, handle_t held)
{
    const struct http_exchange *x = http_find(s, held, STREAMING);
    return x ? http_unsent(x) : 0;
}

void http_server_stream_end(struct http_server *s, handle_t held)
{
    struct http_exchange *x = http_find(s, held, STREAMING);
    if (x)
        http_send_last(x, encoded(x, SLICE_NONE, true));
}
