/*
 * ws_server.c: see ws_server.h. Only this file and ws_contexts.c know libwebsockets.
 *
 * What Debian's 4.1.6 does well is kept: parsing and unmasking of frames, control frames, partial writes.
 * What it does badly is kept away from it:
 *  - HTTP from strangers never reaches it. It is given a request head that this file writes itself, so its HTTP/2
 *    code, its RAW fallback for CONNECT, its 128-byte limit for Sec-WebSocket-Protocol and its stale pointer after an
 *    unknown Upgrade are out of reach; every callback that would mean such a thing closes the connection all the same.
 *  - It has no event loop here. This file polls each socket and calls lws_service_fd(), and so decides when a client
 *    is read, how much of it, and how many of a crowd that leaves are closed in one turn (W-013).
 *  - Frames come complete with their header, and are
 *    handed down as raw bytes (LWS_WRITE_HTTP on a ws connection ends in lws_issue_raw) once per loop turn, always
 *    whole frames. What the kernel does not take is kept by lws in front of its own pongs and closes, so frames never
 *    mix; until that is gone (lws_partial_buffered) nothing more is handed down.
 *  - Its UTF-8 check also judges the payload of pongs, so it is off: the JSON scanner checks every text message.
 *  - It takes frames that it should refuse: ws_protocol.c looks at them again.
 *  - Its timeouts never run; the deadlines here are ours.
 *
 * Known deviations from RFC 6455 that 4.1.6 forces on us:
 *   an unmasked frame, or a length that is not minimal, is     see ws_protocol.c
 *     accepted when its header came in an earlier read than
 *     its payload, or when it is a control frame (P-077)
 *   a peer's close gets FIN but no close frame while it        lws closes at once when it holds a partial write
 *     leaves frames of ours unread
 *   of several pings in one read only the first is answered    lws keeps one pong (allowed by RFC 6455 5.5.3)
 *   with compression, RSV1 on an empty pong, or on a ping      lws shows neither frame
 *     that is not read by itself, is overlooked
 */
#include "ws_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "codec/json.h"
#include "net/deferred.h"
#include "net/tcp_bytes.h"
#include "ws_contexts.h"

enum {
    RX_BUFFER = 1008,    /* per connection, allocated by lws with 20 bytes more: it fits malloc's 1,040-byte class */
    TX_PACKET = 1 << 24, /* most bytes of one send(): more than any chunk, so that each is one call */
    WRITE_AT_ONCE = 1024 * 1024, /* to a client that reads as fast as it is written to */
    READ_AT_ONCE = 128 * 1024 /* of one client's long frame in one turn, counted after inflating */
};
#define CLOSE_TIMEOUT_US UINT64_C(3000000)

struct ws_server {
    struct ws_options o;
    struct ws_contexts contexts;
    struct ws_codec codec;
    struct ws_conn *adopting; /* the connection whose upgrade lws is working on right now */
    struct slice headers;     /* what it is answered with */
    struct deferred later;
    size_t received; /* what the present call of lws has handed up; 1 more for each piece */
    bool writeable;  /* the present call of lws has said that it has nothing to send */
};

static struct ws_conn *conn_of(struct transport *t)
{
    return container_of(t, struct ws_conn, t);
}

static struct ws_context *context_of(struct lws *wsi)
{
    return lws_context_user(lws_get_context(wsi));
}

static struct ws_server *server_of(struct lws *wsi)
{
    return context_of(wsi)->owner;
}

static struct timers *timers_of(const struct ws_conn *c)
{
    return c->t.shared->o.timers;
}

static struct bridges *bridges_of(const struct ws_conn *c)
{
    return c->server->o.bridges;
}

/* It knows how far the client has come. */
static int on_tcp(const struct transport *t)
{
    const struct ws_conn *c = container_of(t, const struct ws_conn, t);
    return c->bridge == HANDLE_NONE ? lws_get_socket_fd(c->wsi) : bridge_tcp(bridges_of(c), c->bridge);
}

/* --- polling ------------------------------------------------------------------------------------------------------ */

static void on_poll(uv_poll_t *poll, int status, int events);

/* The kernel has not taken all that was written, so nothing more is. */
static bool is_blocked(const struct ws_conn *c)
{
    return c->bridge == HANDLE_NONE ? lws_partial_buffered(c->wsi) : bridge_blocked(bridges_of(c), c->bridge);
}

/* Once lws closes, it reads nothing until its partial write has left. */
static bool may_read(const struct ws_conn *c)
{
    if (c->leaving || (c->lws_closes && lws_partial_buffered(c->wsi)))
        return false;
    return c->t.state != TRANSPORT_OPEN || !(c->held || c->t.paused);
}

/* Brings what the socket is polled for up to date. That costs system calls only if it changes. */
static void watch(struct ws_conn *c)
{
    if (!c->wsi)
        return;
    unsigned events = may_read(c) ? UV_READABLE | UV_DISCONNECT : 0;
    if (!c->leaving && lws_partial_buffered(c->wsi))
        events |= UV_WRITABLE;
    if (events == c->events)
        return;
    c->events = events & (UV_READABLE | UV_WRITABLE | UV_DISCONNECT);
    if (events)
        uv_poll_start(&c->poll, (int)events, on_poll);
    else
        uv_poll_stop(&c->poll);
}

/* Leaves the connection's work to on_its_turn(). */
static void put_off(struct ws_conn *c)
{
    deferred_add(&c->server->later, &c->waiting);
}

/* --- holding back ------------------------------------------------------------------------------------------------- */

static void arm_idle_timer(struct ws_conn *c)
{
    if (c->idle_timeout_ms)
        timer_arm_in(timers_of(c), &c->timer, (uint64_t)c->idle_timeout_ms * 1000);
}

/* It could not be heard: the idle time begins again. */
static void read_again(struct ws_conn *c)
{
    c->last_rx_us = timers_of(c)->now_us;
    arm_idle_timer(c);
    watch(c);
}

static void on_hold_over(struct ws_conn *c)
{
    uint64_t debt_us = throttle_debt_us(&c->throttle, &c->t); /* others of its address may have gone on */
    if (debt_us > 0 && timer_arm_in(timers_of(c), &c->timer, debt_us) == BG_OK)
        return;
    c->held = false;
    c->throttle.let_go_us = timers_of(c)->now_us;
    read_again(c);
}

static void on_pause(struct transport *t)
{
    struct ws_conn *c = conn_of(t);
    if (t->paused || c->held)
        watch(c);
    else
        read_again(c);
}

/* Counts what came; a hold begins after this read. False when the connection must be closed. */
static bool count_input(struct ws_conn *c, size_t len, bool whole)
{
    enum throttle_verdict v = throttle_take(&c->throttle, &c->t, c->held, len, whole);
    if (v == THROTTLE_HOLD)
        c->held = timer_arm_in(timers_of(c), &c->timer, throttle_debt_us(&c->throttle, &c->t)) == BG_OK;
    return v != THROTTLE_CLOSE;
}

/* --- writing ------------------------------------------------------------------------------------------------------ */

/* The socket is of no use any more: forget what waits. The rest (ended, and the close in lws) waits for the end of the
 * turn and the timer, since this may run deep inside somebody's transport_frame_end(). */
static void conn_break(struct ws_conn *c)
{
    c->t.state = TRANSPORT_BROKEN;
    client_buf_put(&c->t.shared->bufs, &c->t.out);
    transport_want_flush(&c->t);
    timer_arm_in(timers_of(c), &c->timer, 0);
}

/* After the close frame has left: FIN, so that the peer sees the end while its own last bytes still find a reader. */
static void finish_close(struct ws_conn *c)
{
    if (c->t.state != TRANSPORT_CLOSING || c->half_closed)
        return;
    c->half_closed = true;
    shutdown(lws_get_socket_fd(c->wsi), SHUT_WR);
}

static bool hand_down(const struct ws_conn *c, struct slice frames)
{
    if (c->bridge != HANDLE_NONE)
        return bridge_write(bridges_of(c), c->bridge, frames);
    return lws_write(c->wsi, (unsigned char *)frames.ptr, frames.len, LWS_WRITE_HTTP) >= 0;
}

/* Returns false if the connection is of no use any more. */
static bool write_next(struct ws_conn *c, struct ws_codec *codec)
{
    struct client_buf *out = c->t.out;
    codec->small_window = c->deflate == DEFLATE_SMALL_WINDOW;
    struct slice frames =
        c->deflate ? ws_compress_next(codec, out) : client_buf_next(&c->t.shared->bufs, out, CLIENT_BUF_CHUNK);
    if (!frames.len || !hand_down(c, frames))
        return false;
    if (!c->deflate)
        client_buf_sent(out, frames.len);
    out->unwritten = is_blocked(c) ? frames.len : 0;
    metric_add(c->t.shared->o.metrics, METRIC_CLIENT_BYTES_OUT, frames.len);
    return true;
}

static void conn_flush(struct ws_conn *c)
{
    struct ws_codec *codec = &c->server->codec;
    if (c->t.state != TRANSPORT_OPEN)
        transport_ended(&c->t);
    struct client_buf *out = c->t.out;
    size_t had = out ? client_buf_left(out) : 0;
    for (codec->work = 0; out && client_buf_left(out) && !is_blocked(c);) {
        if (codec->work >= WS_COMPRESS_AT_ONCE || had - client_buf_left(out) >= WRITE_AT_ONCE) {
            put_off(c);
            break;
        }
        if (!write_next(c, codec)) {
            conn_break(c);
            return;
        }
    }
    if (out && client_buf_unsent(out) == 0) {
        client_buf_put(&c->t.shared->bufs, &c->t.out);
    } else if (out) {
        client_buf_compact(&c->t.shared->bufs, out);
        transport_expect_progress(&c->t);
    }
    if (!c->t.out && !c->lws_closes)
        finish_close(c);
    /* Frames for a bridge pass lws by, so what its socket is polled for stays the same. */
    if (c->bridge == HANDLE_NONE || c->t.state != TRANSPORT_OPEN)
        watch(c);
}

static void on_flush(struct transport *t, bool turn_ends)
{
    (void)turn_ends;
    conn_flush(conn_of(t));
}

/* The kernel may have taken what was written last. */
static void on_writeable(struct ws_conn *c)
{
    if (c->t.out && !is_blocked(c)) {
        c->t.out->unwritten = 0;
        timer_disarm(timers_of(c), &c->t.out->deadline);
    }
    conn_flush(c);
}

static void on_bridge_drained(void *owner)
{
    struct ws_conn *c = owner;
    if (c->t.out)
        on_writeable(c);
}

/* --- closing ------------------------------------------------------------------------------------------------------ */

static void put_close_frame(struct ws_conn *c, unsigned code, struct slice reason)
{
    enum { REASON_MAX = 123 };
    size_t len = reason.len ? utf8_valid_prefix(reason.ptr, reason.len < REASON_MAX ? reason.len : REASON_MAX) : 0;
    const uint8_t head[] = {0x80 | FRAME_CLOSE, (uint8_t)(2 + len), (uint8_t)(code >> 8), (uint8_t)code};
    struct client_buf *out = transport_out(&c->t);
    if (!out)
        return;
    out->b.failed = false;
    out->b.limit = 0; /* one short frame more, whatever the bound says */
    if (!buf_reserve(&out->b, sizeof(head) + len))
        return;
    buf_add(&out->b, head, sizeof(head));
    buf_add(&out->b, reason.ptr, len);
}

/* What is queued, then a close frame, if the code is one that can be sent, then FIN. */
static void on_close_with(struct transport *t, unsigned code, struct slice reason)
{
    struct ws_conn *c = conn_of(t);
    t->state = TRANSPORT_CLOSING;
    ws_message_drop(c);
    if (code != CLOSE_ABNORMAL)
        put_close_frame(c, code, reason);
    transport_want_flush(&c->t);
    timer_arm_in(timers_of(c), &c->timer, CLOSE_TIMEOUT_US);
}

static void on_close(struct transport *t, enum close_code code)
{
    on_close_with(t, code, SLICE_NONE);
}

static void on_close_if_idle(struct transport *t);

static const struct transport_ops ws_transport = {
    .name = "websocket",
    .flush = on_flush,
    .close = on_close,
    .tcp = on_tcp,
    .close_with = on_close_with,
    .pause = on_pause,
    .close_if_idle = on_close_if_idle,
};

/* The peer closes: answer at once, then let lws end the connection without a word of its own (returns -1). */
static int on_peer_close(struct ws_conn *c, struct slice body)
{
    if (c->t.state == TRANSPORT_OPEN) {
        c->t.end = TRANSPORT_CLOSED_BY_PEER;
        on_close(&c->t, lws_get_reserved_bits(c->wsi) ? CLOSE_PROTOCOL : ws_close_answer(body));
        conn_flush(c); /* tells ended() too */
    }
    return -1;
}

/* True when the peer has ended the stream or reset it, so that a close frame would find no reader. */
static bool peer_is_gone(struct lws *wsi)
{
    char byte;
    ssize_t n = recv(lws_get_socket_fd(wsi), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

/* lws begins to close by itself: the peer went away, or broke the protocol. lws has a close code only for some of the
 * latter (none for an over-long control frame), and adds texts of its own; P-077 has 1002 for all, without text. */
static void on_lws_closes(struct ws_conn *c, struct lws *wsi)
{
    if (c->t.state != TRANSPORT_OPEN)
        return;
    conn_flush(c);
    if (c->t.state != TRANSPORT_OPEN)
        return;
    unsigned code = CLOSE_PROTOCOL;
    if (lws_get_close_length(wsi) >= 2)
        code = get_be16(lws_get_close_payload(wsi));
    else if (peer_is_gone(wsi))
        code = 0;
    c->t.state = TRANSPORT_CLOSING;
    c->lws_closes = true;
    transport_ended(&c->t);
    if (!code)
        return;
    timer_arm_in(timers_of(c), &c->timer, CLOSE_TIMEOUT_US);
    metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_BAD_FRAMES);
    log_limited(LOG_INFO, "edge", "WebSocket protocol error, closing", "conn=%u code=%u", c->t.id, code);
    lws_close_reason(wsi, (enum lws_close_status)code, NULL, 0);
}

static void on_poll_closed(uv_handle_t *poll)
{
    free(container_of(poll, struct ws_conn, poll));
}

/* lws lets go of the connection, and closes its socket next. The record lives until the end of libuv's turn. */
static void conn_gone(struct ws_conn *c)
{
    bridge_watch(bridges_of(c), c->bridge, NULL, NULL);
    c->wsi = NULL;
    c->t.state = TRANSPORT_BROKEN;
    transport_ended(&c->t);
    timer_disarm(timers_of(c), &c->timer);
    list_remove(&c->waiting);
    ws_message_drop(c);
    transport_gone(&c->t);
    uv_close((uv_handle_t *)&c->poll, on_poll_closed);
}

/* When data last came in, also such that lws keeps to itself (pings): asked only when the messages look idle. */
static uint64_t kernel_last_rx_us(const struct ws_conn *c, uint64_t now_us)
{
    uint64_t ago_us = tcp_silent_us(on_tcp(&c->t));
    return ago_us < now_us ? now_us - ago_us : c->last_rx_us;
}

/* The idle timer runs out: re-armed for the rest of the time when something came in since (no re-arming per message).
 */
static void check_idle(struct ws_conn *c, bool may_put_off)
{
    const struct transport_handlers *handlers = &c->t.shared->o.handlers;
    struct timers *ts = timers_of(c);
    uint64_t idle_us = (uint64_t)c->idle_timeout_ms * 1000;
    if (c->t.paused)
        return;
    if (ts->now_us >= c->last_rx_us + idle_us)
        c->last_rx_us = kernel_last_rx_us(c, ts->now_us);
    if (ts->now_us >= c->last_rx_us + idle_us && may_put_off && handlers->idle &&
        handlers->idle(c->t.socket, c->idle_timeout_ms)) {
        arm_idle_timer(c);
        return;
    }
    if (ts->now_us >= c->last_rx_us + idle_us && !transport_refused(&c->t, LIMIT_IDLE))
        c->last_rx_us = ts->now_us;
    if (ts->now_us < c->last_rx_us + idle_us) {
        timer_arm(ts, &c->timer, c->last_rx_us + idle_us);
        return;
    }
    metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_IDLE_CLOSED);
    log_debug("edge", "client is silent, closing", "conn=%u idle_ms=%u", c->t.id, c->idle_timeout_ms);
    c->t.end = TRANSPORT_TIMED_OUT;
    transport_close(&c->t, CLOSE_PROTOCOL);
}

static void on_close_if_idle(struct transport *t)
{
    struct ws_conn *c = conn_of(t);
    if (t->state == TRANSPORT_OPEN && !c->held && c->idle_timeout_ms)
        check_idle(c, false);
}

/* Tells lws of events on the socket. If it begins to close but holds a partial write, it tells nobody. */
static void serve(struct ws_conn *c, short events)
{
    struct lws_pollfd p = {.fd = lws_get_socket_fd(c->wsi), .events = events, .revents = events};
    if (lws_service_fd(lws_get_context(c->wsi), &p) == 0 || !c->wsi)
        return;
    c->lws_closes = true;
    if (c->t.state == TRANSPORT_OPEN)
        transport_close(&c->t, CLOSE_ABNORMAL);
}

/* Makes lws let go at once, even of a partial write. After the hangup, 4.3 would still wait for input that it holds. */
static void hang_up(struct ws_conn *c)
{
    serve(c, LWS_POLLHUP);
    if (c->wsi)
        lws_set_timeout(c->wsi, PENDING_TIMEOUT_CLOSE_SEND, LWS_TO_KILL_SYNC);
}

/* The close took too long, or the socket is broken. The reset frees what the kernel holds for a peer that does not
 * read. */
static void conn_kill(struct ws_conn *c)
{
    static const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    setsockopt(lws_get_socket_fd(c->wsi), SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    if (is_blocked(c))
        bridge_abort(bridges_of(c), c->bridge);
    hang_up(c);
}

static void on_timer(struct timer *t)
{
    struct ws_conn *c = container_of(t, struct ws_conn, timer);
    if (c->t.state == TRANSPORT_OPEN && c->held) {
        on_hold_over(c);
    } else if (c->t.state == TRANSPORT_OPEN) {
        check_idle(c, true);
    } else if (c->wsi) {
        conn_kill(c);
    }
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

static void refuse(struct ws_conn *c, enum close_code code)
{
    metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_BAD_FRAMES);
    log_limited(LOG_INFO, "edge", "message refused, closing", "conn=%u code=%d", c->t.id, code);
    transport_close(&c->t, code);
}

/* A ping or a pong came. lws answers the first ping of a read and keeps the others to itself: a read's worth is
 * counted. */
static void on_control(struct ws_conn *c, bool reserved)
{
    throttle_note_frame(&c->throttle, 0);
    if (c->t.state != TRANSPORT_OPEN)
        return;
    if (reserved)
        refuse(c, CLOSE_PROTOCOL);
    else if (!count_input(c, RX_BUFFER, true))
        transport_close(&c->t, CLOSE_POLICY);
}

static void on_pong(struct ws_conn *c, struct slice payload)
{
    const struct transport_handlers *handlers = &c->t.shared->o.handlers;
    c->last_rx_us = timers_of(c)->now_us;
    on_control(c, lws_get_reserved_bits(c->wsi) != 0);
    if (c->t.state == TRANSPORT_OPEN && handlers->pong)
        handlers->pong(c->t.socket, payload);
}

/* Most messages are one piece and are handed up where they lie. Rates count what a piece inflates to (W-021). */
static void on_receive(struct ws_conn *c, struct lws *wsi, struct slice bytes)
{
    const struct ws_context *context = context_of(wsi);
    struct ws_server *ws = context->owner;
    c->last_rx_us = timers_of(c)->now_us;
    if (c->t.state != TRANSPORT_OPEN)
        return;
    const struct ws_piece p = {
        .bytes = bytes,
        .rest = lws_remaining_packet_payload(wsi),
        .reserved = lws_get_reserved_bits(wsi),
        .binary = lws_frame_is_binary(wsi) != 0,
        .first = lws_is_first_fragment(wsi) != 0,
        .final = lws_is_final_fragment(wsi) != 0,
        .read = context->serv_buf,
    };
    if (!c->mid_frame)
        throttle_note_frame(&c->throttle, bytes.len + p.rest);
    size_t had = c->in ? c->in->b.len : 0;
    int code = ws_message_take(c, &ws->codec, &p);
    size_t len = c->in && c->in->b.len - had > bytes.len ? c->in->b.len - had : bytes.len;
    ws->received += len + 1;
    if (!count_input(c, len, p.final) && code == 0)
        code = CLOSE_POLICY;
    if (code) {
        refuse(c, (enum close_code)code);
        return;
    }
    if (!p.final)
        return;
    struct client_buf *whole = c->in;
    c->in = NULL;
    transport_deliver(&c->t, p.binary, whole ? buf_slice(&whole->b) : bytes);
    client_buf_put(&c->t.shared->bufs, &whole);
}

/* Lets lws send one thing: its partial write, a pong or its close frame. Returns false if it had nothing. */
static bool let_write(struct ws_conn *c, struct ws_server *ws)
{
    ws->writeable = false;
    serve(c, POLLOUT);
    return !ws->writeable;
}

/* Whether the read that has just brought a ping consisted of one with RSV1. */
static bool ping_is_reserved(const struct ws_conn *c, const struct ws_server *ws)
{
    const uint8_t *read = context_of(c->wsi)->serv_buf;
    return !ws->received && lws_get_reserved_bits(c->wsi) && read && read[0] == (0x80 | WS_RSV1 | FRAME_PING);
}

/* lws does not say that it owes a pong or a close frame, so it is asked after each read. That takes no system call. */
static void let_answer(struct ws_conn *c, struct ws_server *ws)
{
    if (!c->wsi || lws_partial_buffered(c->wsi) || !let_write(c, ws) || !c->wsi)
        return;
    if (!c->lws_closes)
        on_control(c, ping_is_reserved(c, ws));
    else if (!lws_partial_buffered(c->wsi))
        finish_close(c);
}

/* A read that lws has filled in the middle of a frame is followed by the next at once. */
static void when_readable(struct ws_conn *c, struct ws_server *ws)
{
    enum { HEADER_MAX = 14 };
    size_t total = 0;
    do {
        ws->received = 0;
        serve(c, POLLIN);
        total += ws->received;
    } while (c->wsi && c->mid_frame && ws->received > RX_BUFFER - HEADER_MAX && total < READ_AT_ONCE && may_read(c));
    let_answer(c, ws);
}

static void when_writable(struct ws_conn *c, struct ws_server *ws)
{
    if (lws_partial_buffered(c->wsi))
        serve(c, POLLOUT);
    ws->received = 1; /* A ping that is answered here was read earlier. */
    let_answer(c, ws);
    if (c->wsi)
        on_writeable(c);
}

/* Whether the client has ended the stream, or a close frame is the next thing to be read. Looking for that costs a
 * system call, so it is done only while a crowd leaves. */
static bool is_leaving(const struct ws_conn *c, int status, int events)
{
    uint8_t first;
    if (status < 0 || (events & UV_DISCONNECT))
        return true;
    return (events & UV_READABLE) && !c->mid_frame &&
           recv(lws_get_socket_fd(c->wsi), &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == (0x80 | FRAME_CLOSE);
}

/* After an error, libuv has stopped the poll. */
static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct ws_conn *c = container_of(poll, struct ws_conn, poll);
    struct ws_server *ws = c->server;
    if (status < 0)
        c->events = 0;
    if (deferred_is_crowded(&ws->later) && is_leaving(c, status, events)) {
        c->leaving = true;
        put_off(c);
    } else if (status < 0) {
        hang_up(c);
    } else {
        if (events & UV_WRITABLE)
            when_writable(c, ws);
        if (c->wsi && (events & (UV_READABLE | UV_DISCONNECT)) && may_read(c))
            when_readable(c, ws);
    }
    if (!c->wsi || (events & UV_DISCONNECT))
        deferred_count_end(&ws->later);
    watch(c);
}

/* Closes a client of a crowd, or sends a further piece of a long message. */
static void on_its_turn(struct list *node)
{
    struct ws_conn *c = container_of(node, struct ws_conn, waiting);
    bool left = c->leaving;
    c->leaving = false;
    if (left && may_read(c))
        when_readable(c, c->server);
    if (c->wsi)
        conn_flush(c);
    watch(c);
}

/* lws reads into one buffer for all connections. It shows while it writes a 101 into it, behind what args says is left
 * of it. Only 4.1 to 4.3 are known to do so; from 5.0 on lws refuses unmasked frames itself. */
static void learn_serv_buf(struct ws_context *context, const struct lws_process_html_args *args)
{
#if LWS_LIBRARY_VERSION_MAJOR == 4 && LWS_LIBRARY_VERSION_MINOR >= 1 && LWS_LIBRARY_VERSION_MINOR <= 3
    context->serv_buf = (const uint8_t *)args->p + args->max_len - WS_READ;
#else
    (void)context;
    (void)args;
#endif
}

/* --- libwebsockets ------------------------------------------------------------------------------------------------ */

static int on_established(struct ws_conn *c, struct lws *wsi)
{
    struct ws_server *ws = server_of(wsi);
    if (uv_poll_init(ws->o.loop, &c->poll, lws_get_socket_fd(wsi)) != 0)
        return -1;
    ws->adopting = NULL;
    c->wsi = wsi;
    bridge_watch(bridges_of(c), c->bridge, on_bridge_drained, c);
    c->timer.fn = on_timer;
    transport_opened(&c->t);
    read_again(c);
    return 0;
}

/* Into the 101, which lws ends with an empty line. */
static int add_headers(const struct ws_server *ws, struct lws_process_html_args *args)
{
    if (!ws->adopting || !ws->headers.len)
        return 0;
    if (ws->headers.len + sizeof("\r\n") > (size_t)args->max_len)
        return -1;
    memcpy(args->p, ws->headers.ptr, ws->headers.len);
    args->p += ws->headers.len;
    return 0;
}

/* In place of lws's own, which the dynamic linker lets a program do: its messages of every level are compiled in, some
 * fifteen on the way of one WebSocket message, and switched off (ws_contexts.c) each still costs a look at the level
 * behind two calls with variable arguments. NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c): the name is lws's */
void _lws_log(int filter, const char *format, ...)
{
    (void)filter;
    (void)format;
}

/* lws calls this for everything. Only what an adopted, upgrading connection can rightly do is let through. */
static int on_lws(struct lws *wsi, enum lws_callback_reasons reason, void *user, void *in, size_t len)
{
    struct ws_conn *c = user;
    switch ((int)reason) {
    case LWS_CALLBACK_SERVER_NEW_CLIENT_INSTANTIATED: {
        lws_set_wsi_user(wsi, server_of(wsi)->adopting);
        return 0;
    }
    case LWS_CALLBACK_HTTP_CONFIRM_UPGRADE:
        /* h2c above all: never anything but a WebSocket. */
        return in && strcasecmp(in, "websocket") == 0 ? 0 : -1;
    case LWS_CALLBACK_ADD_HEADERS:
        learn_serv_buf(context_of(wsi), in);
        return add_headers(server_of(wsi), in);
    case LWS_CALLBACK_ESTABLISHED:
        return on_established(c, wsi);
    case LWS_CALLBACK_RECEIVE:
        on_receive(c, wsi, slice_make(in, len));
        return 0;
    case LWS_CALLBACK_RECEIVE_PONG:
        on_pong(c, slice_make(in, len));
        return 0;
    case LWS_CALLBACK_SERVER_WRITEABLE:
        server_of(wsi)->writeable = true;
        return 0;
    case LWS_CALLBACK_WS_PEER_INITIATED_CLOSE:
        return on_peer_close(c, slice_make(in, len));
    case LWS_CALLBACK_WS_SERVER_DROP_PROTOCOL:
        if (c && c->wsi)
            on_lws_closes(c, wsi);
        return 0;
    case LWS_CALLBACK_CLOSED:
        if (c && c->wsi)
            conn_gone(c);
        return 0;
    case LWS_CALLBACK_HTTP:
    case LWS_CALLBACK_HTTP_BODY:
    case LWS_CALLBACK_RAW_ADOPT:
    case LWS_CALLBACK_RAW_RX:
    case LWS_CALLBACK_FILTER_HTTP_CONNECTION:
        return -1;
    default:
        return 0;
    }
}

static const struct lws_protocols protocols[] = {
    {.name = "", .callback = on_lws, .rx_buffer_size = RX_BUFFER, .tx_packet_size = TX_PACKET},
    {.name = NULL},
};

/* Returns what is agreed with a client that makes this offer. */
static enum deflate_offer accept_offer(struct ws_server *ws, enum deflate_offer offer)
{
    if (offer != DEFLATE_NONE && !ws_extension_line(offer))
        log_limited(LOG_WARNING, "edge", "compression needs libwebsockets 4.1 to 4.3 with extensions, declining",
                    "version=%s", LWS_LIBRARY_VERSION);
    return ws_extension_line(offer) && ws_codec_start(&ws->codec) ? offer : DEFLATE_NONE;
}

struct transport *ws_new(struct ws_server *ws, const struct ws_client *client)
{
    struct ws_conn *c = calloc(1, sizeof(*c) + client->socket_bytes);
    if (!c)
        return NULL;
    transport_init(&c->t, ws->o.transports, &ws_transport);
    c->t.socket = (struct phoenix_socket *)(c + 1);
    c->server = ws;
    c->max_message_bytes = client->max_message_bytes;
    c->wire = client->wire;
    c->idle_timeout_ms = client->idle_timeout_ms & IDLE_TIMEOUT_MAX_MS;
    c->bridge = client->bridge;
    c->deflate = accept_offer(ws, client->deflate) & 3U;
    list_init(&c->waiting);
    return &c->t;
}

void ws_drop(struct transport *t)
{
    if (t)
        free(conn_of(t));
}

int ws_adopt(struct ws_server *ws, struct transport *t, int fd, struct slice key, struct slice headers)
{
    struct ws_conn *c = conn_of(t);
    struct buf head;
    buf_init(&head, 0);
    if (!ws_put_request(&head, key, ws_extension_line(c->deflate))) {
        close(fd);
        return BG_EINVAL;
    }
    ws->adopting = c;
    ws->headers = headers;
    const struct ws_context *context = ws_context_for(&ws->contexts, fd);
    struct lws *wsi = NULL;
    if (context && buf_ok(&head))
        wsi = lws_adopt_socket_vhost_readbuf(context->vhost, fd, (const char *)head.data, head.len);
    else
        close(fd);
    buf_fini(&head);
    bool opened = ws->adopting == NULL;
    ws->adopting = NULL;
    if (!opened && wsi) /* stuck half-way: it must not keep a pointer to c */
        lws_set_timeout(wsi, PENDING_TIMEOUT_CLOSE_SEND, LWS_TO_KILL_SYNC);
    return opened ? BG_OK : BG_ESYS;
}

struct ws_server *ws_server_new(const struct ws_options *o, struct err *e)
{
    struct ws_server *ws = calloc(1, sizeof(*ws));
    if (!ws) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    ws->o = *o;
    ws->contexts.protocols = protocols;
    ws->contexts.owner = ws;
    deferred_init(&ws->later, o->transports->o.timers, on_its_turn);
    if (!ws_context_for(&ws->contexts, 0)) {
        err_set(e, BG_ESYS, 0, "libwebsockets did not start");
        ws_server_free(ws);
        return NULL;
    }
    return ws;
}

void ws_server_free(struct ws_server *ws)
{
    if (!ws)
        return;
    ws_contexts_fini(&ws->contexts);
    deferred_fini(&ws->later);
    ws_codec_fini(&ws->codec);
    free(ws);
}
