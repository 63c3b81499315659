/* http2_stream.c: a stream of HTTP/2 as the input and output of an exchange. See http2.h. */
#include "http_wire.h"

#include <nghttp2/nghttp2.h>

enum {
    HELD_US = 250000,
    DECODED_MAX = 4 * HTTP_HEAD_MAX, /* of all heads in one read: a few bytes can stand for many */
    /* size below which output waits for the end of the turn, and leaves with other streams */
    SEND_AT_ONCE = HTTP2_BATCH / 2
};

static struct http2_stream *find(nghttp2_session *session, int32_t id)
{
    return nghttp2_session_get_stream_user_data(session, id);
}

static void enqueue(struct http2_stream *st, struct list *queue)
{
    list_remove(&st->queue);
    list_append(queue, &st->queue);
    http2_schedule(st->h2);
}

void http2_stream_wake(struct http2_stream *st)
{
    if (st->started && !list_linked(&st->queue))
        enqueue(st, &st->h2->woken);
}

void http2_stream_fail(struct http2_stream *st)
{
    st->failed = true;
    enqueue(st, &st->h2->woken);
}

static void let_start(struct http2_stream *st)
{
    st->is_held = false;
    http_arrived(&st->x);
    enqueue(st, &st->h2->waiting);
}

static void on_deadline(struct timer *t)
{
    struct http2_stream *st = container_of(t, struct http2_stream, deadline);
    if (st->is_held && !st->failed) {
        let_start(st);
        return;
    }
    if (conn_postpone_timeout(st->x.conn, t, &st->deadline_waited_us))
        return;
    if (st->deadline_limit == LIMIT_COUNT || http_refused(&st->x, st->deadline_limit))
        http2_stream_fail(st);
    else
        http2_stream_deadline(st, t->deadline_us + LIMIT_HANDSHAKE_DRY_US, LIMIT_COUNT);
}

void http2_stream_deadline(struct http2_stream *st, uint64_t at_us, enum limit which)
{
    st->deadline_limit = which;
    st->deadline_waited_us = conn_waited_us(st->x.conn);
    if (timer_arm(st->x.server->o.timers, &st->deadline, at_us) != BG_OK)
        http2_stream_fail(st);
}

void http2_stream_share_entry(struct http2_stream *st)
{
    if (st->from.at || !st->x.conn->from.at)
        return;
    http_uncount(&st->x);
    st->from.at = st->x.conn->from.at;
    st->shares_entry = true;
    gate_hold(gate_asker(st->from.at));
}

void http2_stream_unshare_entry(struct http2_stream *st)
{
    const struct http_options *o = &st->x.server->o;
    gate_release(o->gate, gate_asker(st->from.at), o->timers->now_us);
    st->shares_entry = false;
}

/* --- the request -------------------------------------------------------------------------------------------------- */

/* The library accepts streams until the last GOAWAY has left, although that tells the client to repeat them. */
static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct http2 *h2 = ctx;
    struct http_exchange *own = h2->own;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST || h2->phase == HTTP2_CLOSING)
        return 0;
    struct http2_stream *st = malloc(sizeof(*st));
    if (!st)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    *st = (struct http2_stream){.h2 = h2, .id = frame->hd.stream_id, .from = *own->from, .deadline.fn = on_deadline};
    http_init(&st->x, own->server, own->connection, own->conn);
    st->x.stream = st;
    st->x.from = &st->from;
    st->x.in = &st->in;
    st->from.at = NULL;
    own->from->kept = true;
    list_init(&st->queue);
    list_append(&h2->streams, &st->node);
    h2->live++;
    http2_stream_share_entry(st);
    http_allow(&st->x, LIMIT_HANDSHAKE, true);
    return nghttp2_session_set_stream_user_data(session, st->id, st) == 0 ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static void put_field(struct buf *out, struct slice name, struct slice value)
{
    buf_add_slice(out, name);
    buf_puts(out, ": ");
    buf_add_slice(out, value);
    buf_puts(out, "\r\n");
}

/* The library has checked the order of the fields, and that none holds the end of a line. */
static void take_field(struct http2_stream *st, struct slice name, struct slice value)
{
    if (slice_is(name, ":method")) {
        buf_add_slice(&st->method, value);
    } else if (slice_is(name, ":path")) {
        buf_add_slice(&st->path, value);
    } else if (slice_is(name, ":authority") || slice_is(name, "host")) {
        if (!st->authority.len)
            buf_add_slice(&st->authority, value);
        else if (!slice_eq_nocase(value, buf_slice(&st->authority)))
            put_field(&st->x.head, name, value); /* The parser refuses a second Host (RFC 9113 section 8.3.1). */
    } else if (slice_is(name, "cookie")) {
        buf_puts(&st->cookie, st->cookie.len ? "; " : "");
        buf_add_slice(&st->cookie, value);
    } else if (name.ptr[0] != ':') {
        st->has_length = st->has_length || slice_is(name, "content-length");
        put_field(&st->x.head, name, value);
    }
}

static void check_share(struct http2_stream *st)
{
    http_count(&st->x);
    if (!buf_ok(&st->in) || (!http_fits(&st->x) && http_refused(&st->x, LIMIT_MEMORY)))
        http2_stream_fail(st);
}

/* Trailers are dropped, as with HTTP/1.1. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_len,
                     const uint8_t *value, size_t value_len, uint8_t flags, void *ctx)
{
    struct http2 *h2 = ctx;
    struct http2_stream *st = find(session, frame->hd.stream_id);
    (void)flags;
    h2->decoded += name_len + value_len;
    if (h2->decoded > DECODED_MAX) {
        (void)http_refused(h2->own, LIMIT_HEAD_BYTES);
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (!st || st->failed || frame->headers.cat != NGHTTP2_HCAT_REQUEST || http2_head_bytes(st) > HTTP_HEAD_MAX)
        return 0;
    take_field(st, slice_make(name, name_len), slice_make(value, value_len));
    if (http2_head_bytes(st) > HTTP_USUAL_HEAD)
        check_share(st);
    else
        http_count(&st->x);
    return 0;
}

/* Some clients end a GET with an empty DATA frame, and it would count as having a body if it started before that. */
void http2_stream_received(struct http2 *h2, int32_t id, bool is_head, bool is_last)
{
    struct http2_stream *st = find(h2->session, id);
    if (!st || st->failed)
        return;
    st->eof = is_last;
    if (is_head && !is_last && !st->has_length &&
        (slice_is(buf_slice(&st->method), "GET") || slice_is(buf_slice(&st->method), "HEAD"))) {
        st->is_held = true;
        http2_stream_deadline(st, st->x.server->o.timers->now_us + HELD_US, LIMIT_COUNT);
    } else if (is_head || st->is_held) {
        let_start(st);
    }
    http2_stream_wake(st);
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t len, void *ctx)
{
    struct http2_stream *st = find(session, id);
    size_t before = st ? st->in.len : 0;
    (void)flags, (void)ctx;
    if (st && !st->failed && !http_is_ending(&st->x)) {
        buf_add(&st->in, bytes, len);
        check_share(st);
        http2_stream_wake(st);
    }
    return (st && st->in.len > before) || nghttp2_session_consume(session, id, len) == 0 ? 0
                                                                                         : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static void forget_fields(struct http2_stream *st)
{
    buf_fini(&st->method);
    buf_fini(&st->path);
    buf_fini(&st->authority);
    buf_fini(&st->cookie);
}

static void begin_request(struct http_exchange *x)
{
    struct http_head h;
    struct err e;
    size_t used;
    int rc = http_head_parse(buf_slice(&x->head), &h, &used, &e);
    if (!http_refuses_head(x, &h, x->head.len, rc == BG_EMORE ? BG_EINVAL : rc))
        http_begin_request(x, &h);
}

/* Only the end of the stream tells whether there is a body. */
void http2_stream_start(struct http2_stream *st)
{
    struct buf head = {0};
    (void)buf_reserve(&head, st->path.len + st->authority.len + st->x.head.len + st->cookie.len + 96);
    buf_add_slice(&head, buf_slice(&st->method));
    buf_putc(&head, ' ');
    buf_add_slice(&head, buf_slice(&st->path));
    buf_puts(&head, " HTTP/1.1\r\n");
    put_field(&head, SLICE_LIT("host"), buf_slice(&st->authority));
    buf_add_slice(&head, buf_slice(&st->x.head));
    if (st->cookie.len)
        put_field(&head, SLICE_LIT("cookie"), buf_slice(&st->cookie));
    buf_puts(&head, st->has_length || (st->eof && !st->in.len) ? "\r\n" : "transfer-encoding: chunked\r\n\r\n");
    bool ok = buf_ok(&head) && buf_ok(&st->x.head) && buf_ok(&st->cookie) && buf_ok(&st->authority);
    forget_fields(st);
    buf_fini(&st->x.head);
    st->x.head = head;
    st->started = true;
    st->h2->running++;
    if (ok)
        begin_request(&st->x);
    else
        http_end(&st->x);
}

void http2_stream_give_window(struct http2_stream *st, size_t n)
{
    if (nghttp2_session_consume(st->h2->session, st->id, n) != 0)
        st->h2->failed = true;
    if (st->h2->failed || nghttp2_session_want_write(st->h2->session))
        http2_schedule(st->h2);
}

void http2_stream_consume(struct http2_stream *st, size_t n)
{
    if (n == st->in.len)
        buf_fini(&st->in);
    else
        buf_consume(&st->in, n);
    if (n)
        http2_stream_give_window(st, n);
}

/* --- the response ------------------------------------------------------------------------------------------------- */

static ssize_t measure_data(nghttp2_session *session, int32_t id, uint8_t *unused, size_t room, uint32_t *flags,
                            nghttp2_data_source *source, void *ctx)
{
    const struct http2_stream *st = find(session, id);
    (void)unused, (void)source, (void)ctx;
    size_t waiting = st ? http_unsent(&st->x) : 0;
    if (!st || (!waiting && st->output == OUTPUT_LAST && st->x.response == RESPONSE_BROKEN))
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* The library resets the stream behind its data. */
    if (!waiting && st->output != OUTPUT_LAST)
        return NGHTTP2_ERR_DEFERRED;
    size_t n = waiting < room ? waiting : room;
    n = n < HTTP2_DATA_MAX ? n : HTTP2_DATA_MAX;
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (n == waiting && st->output == OUTPUT_LAST && st->x.response != RESPONSE_BROKEN)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)n;
}

static int send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *head, size_t len,
                     nghttp2_data_source *source, void *ctx)
{
    struct http2_stream *st = find(session, frame->hd.stream_id);
    struct buf *frames = &st->x.server->frames;
    (void)source, (void)ctx;
    buf_add(frames, head, HTTP2_FRAME_HEAD);
    if (len)
        buf_add(frames, st->out.data + st->out_at, len);
    st->out_at += len;
    st->sent += len;
    if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
        st->output = OUTPUT_ENDED;
    if (st->out_at == st->out.len) {
        buf_fini(&st->out);
        st->out_at = 0;
        if (st->output == OUTPUT_ENDED && !st->failed)
            enqueue(st, &st->h2->ended);
        else
            http2_stream_wake(st);
    }
    return frames->len < HTTP2_BATCH ? 0 : NGHTTP2_ERR_PAUSE;
}

/* RFC 9113 section 8.2.2. */
static bool is_for_connection(struct slice name)
{
    static const struct slice names[] = {SLICE_LIT("connection"), SLICE_LIT("keep-alive"), SLICE_LIT("upgrade"),
                                         SLICE_LIT("transfer-encoding"), SLICE_LIT("proxy-connection")};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (name.len == names[i].len && slice_eq_nocase(name, names[i]))
            return true;
    return false;
}

static void add_field(struct buf *fields, struct slice name, struct slice value)
{
    const nghttp2_nv field = {(uint8_t *)name.ptr, (uint8_t *)value.ptr, name.len, value.len, NGHTTP2_NV_FLAG_NONE};
    buf_add(fields, &field, sizeof(field));
}

/* Takes a head off the text, and gives it to the library, which copies it and puts the names in lower case. */
static bool submit_head(struct http2_stream *st, struct slice *text)
{
    static const nghttp2_data_provider body = {.read_callback = measure_data};
    struct buf fields = {0};
    struct slice status = slice_make(slice_split(text, '\n').ptr + strlen("HTTP/1.1 "), 3);
    (void)buf_reserve(&fields, 16 * sizeof(nghttp2_nv));
    add_field(&fields, SLICE_LIT(":status"), status);
    for (struct slice line; (line = slice_split(text, '\n')).len > 1;) {
        line.len--;
        struct slice name = slice_split(&line, ':');
        if (!is_for_connection(name))
            add_field(&fields, name, http_trim(line));
    }
    const nghttp2_nv *all = (const void *)fields.data;
    size_t count = fields.len / sizeof(*all);
    bool is_final = status.ptr[0] != '1';
    st->output = is_final ? OUTPUT_BODY : OUTPUT_HEAD;
    bool ok =
        buf_ok(&fields) && (is_final ? nghttp2_submit_response(st->h2->session, st->id, all, count, &body)
                                     : nghttp2_submit_headers(st->h2->session, 0, st->id, NULL, all, count, NULL)) == 0;
    buf_fini(&fields);
    return ok;
}

static void resume(struct http2_stream *st)
{
    (void)nghttp2_session_resume_data(st->h2->session, st->id);
    http2_schedule(st->h2);
}

void http2_stream_send(struct http2_stream *st, struct slice bytes)
{
    if (st->failed || !bytes.len)
        return;
    bool ok = st->output != OUTPUT_HEAD || submit_head(st, &bytes);
    if (st->out_at > st->out.len / 2) {
        buf_consume(&st->out, st->out_at);
        st->out_at = 0;
    }
    buf_add_slice(&st->out, bytes);
    if (!ok || !buf_ok(&st->out)) {
        http2_stream_fail(st);
        return;
    }
    resume(st);
    if (http_unsent(&st->x) >= SEND_AT_ONCE)
        http2_flush(st->h2);
}

void http2_stream_end(struct http2_stream *st)
{
    if (st->output >= OUTPUT_LAST || st->failed)
        return;
    st->output = OUTPUT_LAST;
    resume(st);
}

uint64_t http2_stream_progress(struct http2_stream *st, uint64_t acknowledged)
{
    uint64_t progress = http2_stream_has_window(st) ? acknowledged - st->acknowledged : st->sent;
    st->acknowledged = acknowledged;
    st->sent = 0;
    return progress;
}

bool http2_stream_has_window(const struct http2_stream *st)
{
    return st->output >= OUTPUT_ENDED || nghttp2_session_get_stream_remote_window_size(st->h2->session, st->id) > 0;
}

/* --- the end ------------------------------------------------------------------------------------------------------ */

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *ctx)
{
    struct http2_stream *st = find(session, id);
    (void)code, (void)ctx;
    if (st)
        st->life = STREAM_CLOSED;
    if (st && st->output < OUTPUT_ENDED)
        http2_stream_fail(st);
    return 0;
}

/* After a whole response, a reset without an error tells the client to stop sending (RFC 9113 section 8.1). */
static void release(struct http2_stream *st)
{
    struct http2 *h2 = st->h2;
    if (st->life == STREAM_OPEN) {
        uint32_t code = st->output >= OUTPUT_ENDED ? NGHTTP2_NO_ERROR : NGHTTP2_CANCEL;
        (void)nghttp2_session_set_stream_user_data(h2->session, st->id, NULL);
        if (nghttp2_submit_rst_stream(h2->session, 0, st->id, code) != 0)
            h2->failed = true;
    }
    http2_stream_consume(st, st->in.len);
    buf_fini(&st->out);
    st->out_at = 0;
    forget_fields(st);
    timer_disarm(st->x.server->o.timers, &st->deadline);
    list_remove(&st->queue);
    st->failed = true;
    st->life = STREAM_RELEASED;
    h2->live--;
}

void http2_stream_close(struct http2_stream *st, enum response_state how)
{
    http_stop_waiting(&st->x);
    http_leave_gate(&st->x);
    st->x.response = how;
    if (st->life != STREAM_RELEASED)
        release(st);
    if (how == RESPONSE_GONE) {
        st->h2->running -= st->started;
        list_remove(&st->node);
    }
    http2_schedule(st->h2);
}

void http2_stream_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
}
