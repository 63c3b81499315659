/* http_write.c: writes responses, whole or as streams, and watches that the client takes them. */
#include "http_internal.h"

#include <stdio.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "net/tcp_bytes.h"

enum {
    READ_AT_LEAST = 16 * 1024, /* of a response, in the time that the client has */
    COPY_MAX = 32 * 1024,      /* A longer body is not copied to leave with what is in front of it. */
    PIECE = 256 * 1024,        /* So much of a large body is written in one turn of the loop. */
    KEEPS_UP = 64 * 1024       /* A stream with less waiting is not dropped for what others hold. */
};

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

static bool has_allow(const struct buf *headers)
{
    static const char name[] = "allow:";
    for (size_t at = 0; at + sizeof(name) <= headers->len; at++)
        if ((at == 0 || headers->data[at - 1] == '\n') &&
            strncasecmp((const char *)headers->data + at, name, sizeof(name) - 1) == 0)
            return true;
    return false;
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
    if (res->status == 405 && !has_allow(&res->headers))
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

/* Puts the head into the scratch buffer, and decides whether the connection is kept. */
static void put_head(struct http_client *c, const struct http_response *res)
{
    struct buf *out = &c->server->scratch;
    c->x.keep = res->keep && c->x.may_keep && !c->server->keep_none;
    buf_puts(out, "HTTP/1.1 ");
    put_number(out, res->status, 10);
    buf_putc(out, ' ');
    buf_puts(out, reason_phrase(res->status));
    buf_puts(out, "\r\ndate: ");
    buf_puts(out, date_now(c->server));
    if (c->x.streamed && !c->x.old) {
        buf_puts(out, "\r\ntransfer-encoding: chunked");
    } else if (!c->x.streamed && !has_no_body(res->status)) {
        buf_puts(out, "\r\ncontent-length: ");
        put_number(out, body_of(res).len, 10);
    }
    buf_puts(out, "\r\n");
    if (res->verbatim)
        buf_add_slice(out, buf_slice(&res->headers));
    else
        put_own_headers(out, res);
    buf_puts(out, c->x.keep ? "\r\n" : "connection: close\r\n\r\n");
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

/* --- whole responses ---------------------------------------------------------------------------------------------- */

static bool is_written(const struct http_client *c)
{
    return !c->x.unsent.len && !conn_unsent(c->conn) && !c->conn->failure;
}

static void write_piece(struct http_client *c)
{
    if (!c->x.unsent.len || conn_unsent(c->conn))
        return;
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

void http_answer(struct http_client *c, const struct http_response *res)
{
    struct slice body = c->x.head_only || has_no_body(res->status) ? SLICE_NONE : body_of(res);
    bool in_pieces = body.len > PIECE;
    put_head(c, res);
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
    struct buf *out = &c->server->scratch;
    if (piece.len && !c->x.head_only && c->x.old) {
        put_bytes(c, piece);
    } else if (piece.len && !c->x.head_only) {
        put_number(out, piece.len, 16);
        buf_puts(out, "\r\n");
        put_bytes(c, piece);
        buf_puts(out, "\r\n");
    }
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
    send_piece(c, buf_slice(&res->body));
}

void http_server_stream_write(struct http_server *s, handle_t held, struct slice piece)
{
    struct http_client *c = http_find(s, held, STREAMING);
    if (c)
        send_piece(c, piece);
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
    if (!c->x.old && !c->x.head_only)
        buf_puts(&s->scratch, "0\r\n\r\n");
    send_piece(c, SLICE_NONE);
    begin_writing(c);
}
