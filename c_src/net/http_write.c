/* http_write.c: writes responses, whole or as streams, and watches that the client takes them. */
#define _GNU_SOURCE
#include "http_internal.h"

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "net/tcp_bytes.h"

enum {
    READ_AT_LEAST = 16 * 1024, /* of a response, in the time that the client has */
    COPY_MAX = 32 * 1024,      /* A longer body is not copied to leave with what is in front of it. */
    PIECE = 256 * 1024,        /* So much of a large body is written in one turn of the loop. */
    KEEPS_UP = 64 * 1024,      /* A stream with less waiting is not dropped for what others hold. */
    GZIP_FROM = 1024,          /* A shorter body fits into one packet anyway. */
    GZIP_PIECE = 64 * 1024,    /* So much is compressed at a time, in about a millisecond. */
    GZIP_AT_ONCE = 128 * 1024  /* After so much in one turn of the loop, further pieces queue for a slice of time. */
};

static const char version[] = "HTTP/1.1 ";

static const char *reason_phrase(unsigned status)
{
    static const struct {
        unsigned status;
        const char *phrase;
    } phrases[] = {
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
static struct slice header_of(const struct buf *headers, const char *name)
{
    for (struct slice rest = buf_slice(headers); rest.len;) {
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
        struct slice control = header_of(&res->headers, "cache-control");
        if (header_of(&res->headers, "content-encoding").ptr ||
            slice_begins(header_of(&res->headers, "etag"), SLICE_LIT("\"")) ||
            (control.len && memmem(control.ptr, control.len, "no-transform", strlen("no-transform"))))
            return false;
        type = header_of(&res->headers, "content-type");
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
    if (res->status == 405 && !header_of(&res->headers, "allow").ptr)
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

/* Puts the head into the scratch buffer, and decides whether the connection is kept and the body compressed. The head
 * of a compressed whole body lacks its length and its empty line. */
static void put_head(struct http_client *c, const struct http_response *res)
{
    struct buf *out = &c->server->scratch;
    c->x.keep = res->keep && c->x.may_keep && !c->server->keep_none;
    bool varies = is_compressible(c->server, res);
    c->x.compressed = varies && c->x.accepts_gzip && !c->x.head_only && !has_no_body(res->status) &&
                      (c->x.streamed || body_of(res).len >= GZIP_FROM);
    c->x.chunks_out = c->x.streamed && !c->x.old;
    if (!c->x.probed)
        buf_puts(out, version);
    put_number(out, res->status, 10);
    buf_putc(out, ' ');
    buf_puts(out, reason_phrase(res->status));
    buf_puts(out, "\r\ndate: ");
    buf_puts(out, date_now(c->server));
    if (c->x.chunks_out) {
        buf_puts(out, "\r\ntransfer-encoding: chunked");
    } else if (!c->x.streamed && !c->x.compressed && !has_no_body(res->status)) {
        buf_puts(out, "\r\ncontent-length: ");
        put_number(out, body_of(res).len, 10);
    }
    buf_puts(out, "\r\n");
    if (res->verbatim)
        buf_add_slice(out, buf_slice(&res->headers));
    else
        put_own_headers(out, res);
    if (varies)
        buf_puts(out,
                 c->x.compressed ? "vary: accept-encoding\r\ncontent-encoding: gzip\r\n" : "vary: accept-encoding\r\n");
    if (!c->x.keep)
        buf_puts(out, "connection: close\r\n");
    if (c->x.streamed || !c->x.compressed)
        buf_puts(out, "\r\n");
}

static void send_scratch(struct http_client *c)
{
    struct buf *out = &c->server->scratch;
    if (buf_ok(out))
        conn_write(c->conn, buf_slice(out));
    else
        conn_abort(c->conn);
    buf_shrink(out, (size_t)4 * COPY_MAX);
}

/* Appends to the scratch buffer, or sends that and then the bytes. */
static void put_bytes(struct http_client *c, struct slice bytes)
{
    if (bytes.len <= COPY_MAX) {
        buf_add_slice(&c->server->scratch, bytes);
        return;
    }
    send_scratch(c);
    conn_write(c->conn, bytes);
}

/* Appends a piece of the body, as a chunk if the response has chunks. */
static void put_piece(struct http_client *c, struct slice piece)
{
    struct buf *out = &c->server->scratch;
    if (!piece.len || c->x.head_only)
        return;
    if (c->x.chunks_out) {
        put_number(out, piece.len, 16);
        buf_puts(out, "\r\n");
    }
    put_bytes(c, piece);
    if (c->x.chunks_out)
        buf_puts(out, "\r\n");
}

/* Returns the next piece of the body as it is sent. It is valid until the next call. */
static struct slice encoded(struct http_client *c, struct slice piece, bool last)
{
    struct http_server *s = c->server;
    if (!c->x.compressed)
        return piece;
    buf_reset(&s->packed);
    gzip_put(&c->x.gzip, s->deflater, &s->packed, piece, last);
    if (!buf_ok(&s->packed))
        conn_abort(c->conn);
    return buf_slice(&s->packed);
}

void http_probe(struct http_client *c)
{
    if (!c->x.probed)
        conn_write(c->conn, slice_str(version));
    c->x.probed = true;
}

/* --- whole responses ---------------------------------------------------------------------------------------------- */

static bool is_written(const struct http_client *c)
{
    return !c->x.unsent.len && !conn_unsent(c->conn) && !c->conn->failure;
}

/* A body of one piece has a length. A longer one comes in chunks, or for HTTP/1.0 ends with the connection. */
static void end_late_head(struct http_client *c, size_t first_len)
{
    struct buf *out = &c->server->scratch;
    buf_add_slice(out, buf_slice(&c->x.late_head));
    buf_fini(&c->x.late_head);
    c->x.chunks_out = c->x.unsent.len && !c->x.old;
    if (!c->x.unsent.len) {
        buf_puts(out, "content-length: ");
        put_number(out, first_len, 10);
        buf_puts(out, "\r\n");
    }
    buf_puts(out, c->x.chunks_out ? "transfer-encoding: chunked\r\n\r\n" : "\r\n");
}

static void write_compressed(struct http_client *c)
{
    struct slice part = slice_make(c->x.unsent.ptr, c->x.unsent.len < GZIP_PIECE ? c->x.unsent.len : GZIP_PIECE);
    c->x.unsent = slice_drop(c->x.unsent, part.len);
    c->server->packed_bytes += part.len;
    struct slice piece = encoded(c, part, !c->x.unsent.len);
    if (c->x.late_head.len)
        end_late_head(c, piece.len);
    put_piece(c, piece);
    if (c->x.chunks_out && !c->x.unsent.len)
        buf_puts(&c->server->scratch, "0\r\n\r\n");
    send_scratch(c);
}

static bool may_compress_at_once(struct http_server *s)
{
    if (s->packed_turn_us != s->o.timers->now_us)
        s->packed_bytes = 0;
    s->packed_turn_us = s->o.timers->now_us;
    return s->packed_bytes < GZIP_AT_ONCE;
}

static void write_piece(struct http_client *c)
{
    if (!c->x.unsent.len || conn_unsent(c->conn))
        return;
    if (c->x.compressed) {
        if (!c->conn->failure)
            deferred_add(&c->server->compressing, &c->turn);
        return;
    }
    size_t n = c->x.unsent.len < PIECE ? c->x.unsent.len : PIECE;
    conn_write(c->conn, slice_make(c->x.unsent.ptr, n));
    c->x.unsent = slice_make(c->x.unsent.ptr + n, c->x.unsent.len - n);
    if (c->x.unsent.len)
        conn_wake(c->conn);
}

static void expect_reading(struct http_client *c)
{
    c->x.mark = c->conn->sent;
    http_allow(c, LIMIT_HANDSHAKE, false);
}

/* While request() runs it may still use the head and the body, so its caller finishes the exchange. */
static void begin_writing(struct http_client *c)
{
    http_enter(c, WRITING);
    conn_arrived(c->conn);
    if (!is_written(c)) {
        conn_want(c->conn, 1);
        http_count(c);
        if (!c->x.streamed)
            expect_reading(c);
    } else if (c->server->asking != c) {
        http_finish(c);
    }
}

static void answer_compressed(struct http_client *c, const struct http_response *res)
{
    struct buf *head = &c->server->scratch;
    struct slice body = body_of(res);
    buf_add_slice(&c->x.late_head, buf_slice(head));
    c->x.answer = buf_ok(head) && buf_ok(&c->x.late_head) ? blob_keep(res->large, &body) : NULL;
    buf_reset(head);
    if (!c->x.answer) {
        conn_abort(c->conn);
        return;
    }
    c->x.unsent = body;
    if (may_compress_at_once(c->server))
        write_compressed(c);
}

/* The time that a client has waited for its turn does not count against it. */
void http_compress_next(struct list *turn)
{
    struct http_client *c = container_of(turn, struct http_client, turn);
    write_compressed(c);
    expect_reading(c);
    http_wrote(c);
}

void http_answer(struct http_client *c, const struct http_response *res)
{
    struct slice body = c->x.head_only || has_no_body(res->status) ? SLICE_NONE : body_of(res);
    bool in_pieces = body.len > PIECE;
    put_head(c, res);
    if (c->x.compressed) {
        answer_compressed(c, res);
        write_piece(c);
        begin_writing(c);
        return;
    }
    put_bytes(c, in_pieces ? SLICE_NONE : body);
    send_scratch(c);
    if (in_pieces || (c->held != HANDLE_NONE && body.len && !is_written(c))) {
        c->x.answer = blob_keep(res->large, &body);
        if (!c->x.answer)
            conn_abort(c->conn);
        else if (in_pieces)
            c->x.unsent = body;
    }
    write_piece(c);
    begin_writing(c);
}

void http_answer_raw(struct http_client *c, const char *response)
{
    conn_write(c->conn, slice_str(response));
    begin_writing(c);
}

void http_wrote(struct http_client *c)
{
    bool waited = timer_armed(&c->unread);
    write_piece(c);
    http_count(c);
    if (!is_written(c)) {
        if (!c->x.streamed && c->conn->sent - c->x.mark >= READ_AT_LEAST)
            expect_reading(c);
        return;
    }
    timer_disarm(c->server->o.timers, &c->unread);
    c->x.largest = 0;
    if (c->state == WRITING)
        http_finish(c);
    else if (waited && c->drained)
        c->drained(c->gone_ctx, c->tag);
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

static void drop_slow(struct http_client *c)
{
    metric_inc(c->server->o.metrics, METRIC_CLIENT_SLOW_CLOSED);
    log_limited(LOG_WARNING, "edge", "client reads too slowly, closing", "peer=%s unsent_bytes=%zu", c->conn->from.text,
                conn_unsent(c->conn));
    conn_abort(c->conn);
}

static void on_unread(struct timer *t);

/* The kernel takes more only when much of its buffer is free, so progress is what the client has acknowledged. */
static void expect_progress(struct http_client *c)
{
    const struct http_options *o = &c->server->o;
    uint64_t time_us = o->max_unread_us ? o->max_unread_us : (uint64_t)o->limits->value[LIMIT_HANDSHAKE] * 1000;
    c->x.mark = tcp_bytes(c->conn->fd).acknowledged;
    c->unread.fn = on_unread;
    if (timer_arm_in(o->timers, &c->unread, time_us) != BG_OK)
        conn_abort(c->conn);
}

static void on_unread(struct timer *t)
{
    struct http_client *c = container_of(t, struct http_client, unread);
    if (tcp_bytes(c->conn->fd).acknowledged - c->x.mark >= READ_AT_LEAST || !http_refused(c, LIMIT_UNREAD))
        expect_progress(c);
    else
        drop_slow(c);
}

/* `added` bytes have just been written. A dry run counts only the piece that crosses the bound. */
static bool has_too_much_waiting(const struct http_client *c, size_t added)
{
    const struct http_options *o = &c->server->o;
    size_t unsent = conn_unsent(c->conn), max = o->max_unsent_bytes + c->x.largest;
    if (o->messages && o->messages->used > o->messages->total && unsent > KEEPS_UP)
        return true;
    if (!o->max_unsent_bytes || unsent <= max)
        return false;
    return (unsent <= max + added || !o->limits->dry_run[LIMIT_BUFFERED]) && http_refused(c, LIMIT_BUFFERED);
}

/* Sends the scratch buffer, and then a piece of the body. */
static void send_piece(struct http_client *c, struct slice piece)
{
    put_piece(c, piece);
    send_scratch(c);
    if (!conn_unsent(c->conn) || c->conn->failure)
        return;
    if (piece.len > c->x.largest)
        c->x.largest = piece.len;
    http_count(c);
    if (has_too_much_waiting(c, piece.len))
        drop_slow(c);
    else if (!timer_armed(&c->unread))
        expect_progress(c);
}

void http_server_stream(struct http_server *s, handle_t held, const struct http_response *res, http_drained_fn *drained)
{
    struct http_client *c = http_find(s, held, HELD);
    if (!c)
        return;
    http_take_seat(c);
    http_enter(c, STREAMING);
    conn_arrived(c->conn);
    c->drained = drained;
    c->x.streamed = true;
    put_head(c, res);
    send_piece(c, encoded(c, buf_slice(&res->body), false));
    if (c->conn->hung_up && c->x.patient)
        conn_wake(c->conn);
}

void http_server_stream_write(struct http_server *s, handle_t held, struct slice piece)
{
    struct http_client *c = http_find(s, held, STREAMING);
    if (c)
        send_piece(c, encoded(c, piece, false));
}

size_t http_server_stream_unsent(const struct http_server *s, handle_t held)
{
    const struct http_client *c = http_find(s, held, STREAMING);
    return c ? conn_unsent(c->conn) : 0;
}

void http_server_stream_end(struct http_server *s, handle_t held)
{
    struct http_client *c = http_find(s, held, STREAMING);
    if (!c)
        return;
    slots_remove(&s->held, held);
    c->held = HANDLE_NONE;
    put_piece(c, encoded(c, SLICE_NONE, true));
    if (c->x.chunks_out && !c->x.head_only)
        buf_puts(&s->scratch, "0\r\n\r\n");
    send_piece(c, SLICE_NONE);
    begin_writing(c);
}
