/*
 * ws_server.c: see ws_server.h. The only file that knows libwebsockets.
 *
 * What Debian's 4.1.6 does well is kept: parsing and unmasking of frames, control frames, the TCP plumbing on libuv.
 * What it does badly is kept away from it:
 *  - HTTP from strangers never reaches it. It is given a request head that this file writes itself, so its HTTP/2
 *    code, its RAW fallback for CONNECT, its 128-byte limit for Sec-WebSocket-Protocol and its stale pointer after an
 *    unknown Upgrade are out of reach; every callback that would mean such a thing closes the connection all the same.
 *  - A WRITEABLE request per message costs four epoll_ctl calls. Frames come complete with their header, and are
 *    handed down as raw bytes (LWS_WRITE_HTTP on a ws connection ends in lws_issue_raw) once per loop turn, always
 *    whole frames. What the kernel does not take is kept by lws in front of its own pongs and closes, so frames never
 *    mix; until that is gone (lws_partial_buffered) nothing more is handed down, and lws itself asks for WRITEABLE.
 *  - Its UTF-8 check also judges the payload of pongs, so it is off: the JSON scanner checks every text message.
 *  - It takes frames that it should refuse: ws_protocol.c looks at them again.
 *  - Its timeouts only run after I/O on the loop; the deadlines here are ours.
 *
 * Known deviations from RFC 6455 that 4.1.6 forces on us:
 *   an unmasked frame, or a length that is not minimal, is     see ws_protocol.c
 *     accepted when its header came in an earlier read than
 *     its payload, or when it is a control frame (P-077)
 *   a peer's close gets FIN but no close frame while it        lws closes at once when it holds a partial write
 *     leaves frames of ours unread
 *   of several pings in one read only the first is answered    lws keeps one pong (allowed by RFC 6455 5.5.3)
 *   after an error that lws finds itself FIN follows the       lws tells nobody when its close frame has left
 *     close frame 50 ms later
 */
#define _GNU_SOURCE /* dl_iterate_phdr */
#include "ws_internal.h"

#include <dlfcn.h>
#include <errno.h>
#include <libwebsockets.h>
#include <link.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "net/tcp_bytes.h"

enum {
    RX_BUFFER = 1008,    /* per connection, allocated by lws with 20 bytes more: it fits malloc's 1,040-byte class */
    TX_PACKET = 1 << 24, /* most bytes of one send(): more than any chunk, so that each is one call */
    SPARE_FDS = 1024,    /* descriptors that are not ours: links, files, listeners */
    FREE_TURNS = 100
};
#define CLOSE_TIMEOUT_US UINT64_C(3000000)
#define LWS_CLOSES_US UINT64_C(50000)

struct ws_server {
    struct ws_options o;
    struct lws_context *context;
    struct lws_vhost *vhost;
    struct ws_conn *adopting; /* the connection whose upgrade lws is working on right now */
    const char *subprotocol;  /* what it is answered with, or NULL */
    const uint8_t *serv_buf;  /* where lws reads into; NULL until known */
};

static struct ws_conn *conn_of(struct transport *t)
{
    return container_of(t, struct ws_conn, t);
}

static struct ws_server *server_of(struct lws *wsi)
{
    return lws_context_user(lws_get_context(wsi));
}

static struct timers *timers_of(const struct ws_conn *c)
{
    return c->t.shared->o.timers;
}

static struct bridges *bridges_of(const struct ws_conn *c)
{
    return server_of(c->wsi)->o.bridges;
}

/* It knows how far the client has come. */
static int on_tcp(const struct transport *t)
{
    const struct ws_conn *c = container_of(t, const struct ws_conn, t);
    return c->bridge == HANDLE_NONE ? lws_get_socket_fd(c->wsi) : bridge_tcp(bridges_of(c), c->bridge);
}

/* --- holding back ------------------------------------------------------------------------------------------------- */

static void arm_idle_timer(struct ws_conn *c)
{
    if (c->idle_timeout_ms)
        timer_arm_in(timers_of(c), &c->timer, (uint64_t)c->idle_timeout_ms * 1000);
}

/* Lets a connection be read again, or forgets that it was to be held. */
static void let_go(struct ws_conn *c)
{
    c->to_hold = false;
    if (!c->held)
        return;
    c->held = false;
    /* It could not be heard: the idle time begins again. */
    c->throttle.let_go_us = c->last_rx_us = timers_of(c)->now_us;
    arm_idle_timer(c);
    if (c->wsi)
        lws_rx_flow_control(c->wsi, 1);
}

static void on_hold_over(struct ws_conn *c)
{
    uint64_t debt_us = throttle_debt_us(&c->throttle, &c->t); /* others of its address may have gone on */
    if (debt_us == 0 || timer_arm_in(timers_of(c), &c->timer, debt_us) != BG_OK)
        let_go(c);
}

/* Between two reads, so that lws has nothing of theirs in hand, which it would have to keep. */
static void hold_back(struct ws_conn *c)
{
    c->to_hold = false;
    /* One that has begun to end meanwhile needs its timer for that. */
    c->held = c->t.state == TRANSPORT_OPEN &&
              timer_arm_in(timers_of(c), &c->timer, throttle_debt_us(&c->throttle, &c->t)) == BG_OK;
    if (c->held)
        lws_rx_flow_control(c->wsi, 0);
}

/* Counts what came. False when the connection must be closed. */
static bool count_input(struct ws_conn *c, size_t len, bool whole)
{
    enum throttle_verdict v = throttle_take(&c->throttle, &c->t, c->held || c->to_hold, len, whole);
    if (v == THROTTLE_HOLD) {
        c->to_hold = true;
        transport_want_flush(&c->t);
    }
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

/* Whether the kernel has yet to take frames that were handed down. */
static bool is_blocked(const struct ws_conn *c)
{
    return c->bridge == HANDLE_NONE ? lws_partial_buffered(c->wsi) : bridge_blocked(bridges_of(c), c->bridge);
}

/* False: the socket is of no use any more. */
static bool hand_down(const struct ws_conn *c, struct slice frames)
{
    if (c->bridge != HANDLE_NONE)
        return bridge_write(bridges_of(c), c->bridge, frames);
    return lws_write(c->wsi, (unsigned char *)frames.ptr, frames.len, LWS_WRITE_HTTP) >= 0;
}

static void conn_flush(struct ws_conn *c)
{
    struct client_buf *out = c->t.out;
    if (c->t.state != TRANSPORT_OPEN)
        transport_ended(&c->t);
    while (out && client_buf_left(out) && !is_blocked(c)) {
        struct slice frames = client_buf_next(&c->t.shared->bufs, out, CLIENT_BUF_CHUNK);
        if (!hand_down(c, frames)) {
            conn_break(c);
            return;
        }
        client_buf_sent(out, frames.len);
        out->unwritten = is_blocked(c) ? frames.len : 0;
        metric_add(c->t.shared->o.metrics, METRIC_CLIENT_BYTES_OUT, frames.len);
    }
    if (out && client_buf_unsent(out) == 0) {
        client_buf_put(&c->t.shared->bufs, &c->t.out);
    } else if (out) {
        client_buf_compact(&c->t.shared->bufs, out);
        transport_expect_progress(&c->t);
    }
    if (!c->t.out)
        finish_close(c);
}

static void on_flush(struct transport *t, bool turn_ends)
{
    struct ws_conn *c = conn_of(t);
    if (turn_ends && c->to_hold)
        hold_back(c);
    conn_flush(c);
}

/* SERVER_WRITEABLE: what lws held is gone. */
static void on_writeable(struct ws_conn *c)
{
    if (!is_blocked(c)) {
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

static void put_close_frame(struct ws_conn *c, enum close_code code)
{
    const uint8_t frame[] = {0x80 | FRAME_CLOSE, 2, (uint8_t)(code >> 8), (uint8_t)code};
    struct client_buf *out = transport_out(&c->t);
    if (!out)
        return;
    out->b.failed = false;
    out->b.limit = 0; /* four bytes more, whatever the bound says */
    buf_add(&out->b, frame, sizeof(frame));
}

/* What is queued, then a close frame with code and no text, if it is one that can be sent, then FIN. */
static void on_close(struct transport *t, enum close_code code)
{
    struct ws_conn *c = conn_of(t);
    t->state = TRANSPORT_CLOSING;
    let_go(c);
    client_buf_put(&t->shared->bufs, &c->in);
    if (code != CLOSE_ABNORMAL)
        put_close_frame(c, code);
    transport_want_flush(&c->t);
    timer_arm_in(timers_of(c), &c->timer, CLOSE_TIMEOUT_US);
}

static const struct transport_ops ws_transport = {
    .name = "websocket", .flush = on_flush, .close = on_close, .tcp = on_tcp};

/* The peer closes: answer at once, then let lws end the connection without a word of its own (returns -1). */
static int on_peer_close(struct ws_conn *c, struct slice body)
{
    if (c->t.state == TRANSPORT_OPEN) {
        on_close(&c->t, ws_close_answer(body));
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
    transport_ended(&c->t);
    if (!code)
        return;
    /* lws sends the frame when the socket is writeable, and does not tell: FIN follows a moment later. */
    timer_arm_in(timers_of(c), &c->timer, LWS_CLOSES_US);
    metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_BAD_FRAMES);
    log_limited(LOG_INFO, "edge", "WebSocket protocol error, closing", "conn=%u code=%u", c->t.id, code);
    lws_close_reason(wsi, (enum lws_close_status)code, NULL, 0);
}

/* lws lets go of the connection. */
static void conn_gone(struct ws_conn *c)
{
    bridge_watch(bridges_of(c), c->bridge, NULL, NULL);
    c->wsi = NULL;
    c->t.state = TRANSPORT_BROKEN;
    transport_ended(&c->t);
    timer_disarm(timers_of(c), &c->timer);
    client_buf_put(&c->t.shared->bufs, &c->in);
    transport_gone(&c->t);
    free(c);
}

/* When data last came in, also such that lws keeps to itself (pings): asked only when the messages look idle. */
static uint64_t kernel_last_rx_us(const struct ws_conn *c, uint64_t now_us)
{
    uint64_t ago_us = tcp_silent_us(on_tcp(&c->t));
    return ago_us < now_us ? now_us - ago_us : c->last_rx_us;
}

/* The idle timer runs out: re-armed for the rest of the time when something came in since (no re-arming per message).
 */
static void on_idle_timer(struct ws_conn *c)
{
    struct timers *ts = timers_of(c);
    uint64_t idle_us = (uint64_t)c->idle_timeout_ms * 1000;
    if (ts->now_us >= c->last_rx_us + idle_us)
        c->last_rx_us = kernel_last_rx_us(c, ts->now_us);
    if (ts->now_us >= c->last_rx_us + idle_us && !transport_refused(&c->t, LIMIT_IDLE))
        c->last_rx_us = ts->now_us;
    if (ts->now_us < c->last_rx_us + idle_us) {
        timer_arm(ts, &c->timer, c->last_rx_us + idle_us);
        return;
    }
    metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_IDLE_CLOSED);
    log_debug("edge", "client is silent, closing", "conn=%u idle_ms=%u", c->t.id, c->idle_timeout_ms);
    transport_close(&c->t, CLOSE_PROTOCOL);
}

/* The close took too long, or the socket is broken. With a partial write in hand lws would go on trying; after a
 * shutdown its next try fails, and it lets go. The reset frees what the kernel holds for a peer that does not read. */
static void conn_kill(struct ws_conn *c)
{
    static const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    int fd = lws_get_socket_fd(c->wsi);
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    shutdown(fd, SHUT_RDWR);
    if (is_blocked(c))
        bridge_abort(bridges_of(c), c->bridge);
    timer_arm_in(timers_of(c), &c->timer, CLOSE_TIMEOUT_US);        /* should it need another push */
    lws_set_timeout(c->wsi, PENDING_TIMEOUT_CLOSE_SEND, LWS_TO_KILL_SYNC); /* c may be gone now */
}

static void on_timer(struct timer *t)
{
    struct ws_conn *c = container_of(t, struct ws_conn, timer);
    if (c->t.state == TRANSPORT_OPEN && c->held) {
        on_hold_over(c);
    } else if (c->t.state == TRANSPORT_OPEN) {
        on_idle_timer(c);
    } else if (c->t.state == TRANSPORT_CLOSING && !c->t.out && !c->half_closed) {
        finish_close(c);
        timer_arm_in(timers_of(c), t, CLOSE_TIMEOUT_US);
    } else if (c->wsi) {
        conn_kill(c);
    }
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

/* A ping or a pong came. lws answers the first ping of a read and keeps the others to itself: a read's worth is
 * counted. */
static void on_control(struct ws_conn *c)
{
    throttle_note_frame(&c->throttle, 0);
    if (c->t.state == TRANSPORT_OPEN && !count_input(c, RX_BUFFER, true))
        transport_close(&c->t, CLOSE_POLICY);
}

/* Most messages are one piece and are handed up where they lie. */
static void on_receive(struct ws_conn *c, struct lws *wsi, struct slice bytes)
{
    c->last_rx_us = timers_of(c)->now_us;
    if (c->t.state != TRANSPORT_OPEN)
        return;
    const struct ws_piece p = {
        .bytes = bytes,
        .rest = lws_remaining_packet_payload(wsi),
        .binary = lws_frame_is_binary(wsi) != 0,
        .first = lws_is_first_fragment(wsi) != 0,
        .final = lws_is_final_fragment(wsi) != 0,
        .read = server_of(wsi)->serv_buf,
    };
    if (!c->mid_frame)
        throttle_note_frame(&c->throttle, bytes.len + p.rest);
    /* A libwebsockets that was built without extensions does not look at these bits (RFC 6455 5.2). */
    int code = lws_get_reserved_bits(wsi) ? CLOSE_PROTOCOL : ws_message_take(c, &p);
    if (code == 0 && !count_input(c, bytes.len, p.final))
        code = CLOSE_POLICY;
    if (code) {
        metric_inc(c->t.shared->o.metrics, METRIC_CLIENT_BAD_FRAMES);
        log_limited(LOG_INFO, "edge", "message refused, closing", "conn=%u code=%d", c->t.id, code);
        transport_close(&c->t, (enum close_code)code);
        return;
    }
    if (!p.final)
        return;
    struct client_buf *whole = c->in;
    c->in = NULL;
    transport_deliver(&c->t, p.binary, whole ? buf_slice(&whole->b) : bytes);
    client_buf_put(&c->t.shared->bufs, &whole);
}

/* lws reads into one buffer for all connections. It shows while it writes a 101 into it, behind what args says is left
 * of it. Only 4.1 to 4.3 are known to do so; from 5.0 on lws refuses unmasked frames itself. */
static void learn_serv_buf(struct ws_server *ws, const struct lws_process_html_args *args)
{
#if LWS_LIBRARY_VERSION_MAJOR == 4 && LWS_LIBRARY_VERSION_MINOR >= 1 && LWS_LIBRARY_VERSION_MINOR <= 3
    ws->serv_buf = (const uint8_t *)args->p + args->max_len - WS_READ;
#else
    (void)ws;
    (void)args;
#endif
}

/* --- libwebsockets ------------------------------------------------------------------------------------------------ */

static void on_established(struct ws_conn *c, struct lws *wsi)
{
    server_of(wsi)->adopting = NULL;
    c->wsi = wsi;
    bridge_watch(bridges_of(c), c->bridge, on_bridge_drained, c);
    c->last_rx_us = timers_of(c)->now_us;
    c->timer.fn = on_timer;
    transport_opened(&c->t);
    arm_idle_timer(c);
}

/* Into the 101. lws itself would answer only with the name of one of its protocols, and ours has none. */
static int add_subprotocol(const struct ws_server *ws, struct lws_process_html_args *args)
{
    if (!ws->adopting || !ws->subprotocol)
        return 0;
    int n = snprintf(args->p, (size_t)args->max_len, "Sec-WebSocket-Protocol: %s\r\n", ws->subprotocol);
    if (n < 0 || n >= args->max_len)
        return -1;
    args->p += n;
    return 0;
}

/* In place of lws's own, which the dynamic linker lets a program do: its messages of every level are compiled in, some
 * fifteen on the way of one WebSocket message, and switched off (context_new()) each still costs a look at the level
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
        learn_serv_buf(server_of(wsi), in);
        return add_subprotocol(server_of(wsi), in);
    case LWS_CALLBACK_ESTABLISHED:
        on_established(c, wsi);
        return 0;
    case LWS_CALLBACK_RECEIVE:
        on_receive(c, wsi, slice_make(in, len));
        return 0;
    case LWS_CALLBACK_RECEIVE_PONG:
        c->last_rx_us = timers_of(c)->now_us;
        on_control(c);
        return 0;
    case LWS_CALLBACK_SERVER_WRITEABLE:
        /* Asked for by us, or by lws for its pong. */
        if (c->t.out)
            on_writeable(c);
        else
            on_control(c);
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

struct transport *ws_new(struct ws_server *ws, const struct ws_client *client)
{
    struct ws_conn *c = calloc(1, sizeof(*c) + client->socket_bytes);
    if (!c)
        return NULL;
    transport_init(&c->t, ws->o.transports, &ws_transport);
    c->t.socket = (struct phoenix_socket *)(c + 1);
    c->max_message_bytes = client->max_message_bytes;
    c->idle_timeout_ms = client->idle_timeout_ms & IDLE_TIMEOUT_MAX_MS;
    c->bridge = client->bridge;
    return &c->t;
}

void ws_drop(struct transport *t)
{
    if (t)
        free(conn_of(t));
}

int ws_adopt(struct ws_server *ws, struct transport *t, int fd, struct slice key, const char *subprotocol)
{
    struct ws_conn *c = conn_of(t);
    struct buf head;
    buf_init(&head, 0);
    if (!ws_put_request(&head, key)) {
        close(fd);
        return BG_EINVAL;
    }
    ws->adopting = c;
    ws->subprotocol = subprotocol;
    struct lws *wsi = NULL;
    if (buf_ok(&head))
        wsi = lws_adopt_socket_vhost_readbuf(ws->vhost, fd, (const char *)head.data, head.len);
    else
        close(fd);
    buf_fini(&head);
    bool opened = ws->adopting == NULL;
    ws->adopting = NULL;
    if (!opened && wsi) /* stuck half-way: it must not keep a pointer to c */
        lws_set_timeout(wsi, PENDING_TIMEOUT_CLOSE_SEND, LWS_TO_KILL_SYNC);
    return opened ? BG_OK : BG_ESYS;
}

static int find_plugin(struct dl_phdr_info *library, size_t size, void *name)
{
    (void)size;
    if (!strstr(library->dlpi_name, "libwebsockets-evlib"))
        return 0;
    snprintf(name, PATH_MAX, "%s", library->dlpi_name);
    return 1;
}

/* What of lws speaks libuv is a plugin, which it unloads with its context, even while handles of it are still closing:
 * after a shortage of memory they may. Their callbacks have to be there then. */
static void keep_plugin(void)
{
    char name[PATH_MAX];
    if (dl_iterate_phdr(find_plugin, name))
        (void)dlopen(name, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE); /* never closed: that is what it is for */
}

/* lws makes tables for as many descriptors as the process may open, and clears them: 16 MB at a limit of a million.
 * It gets to see only what it can need. Returns the limit to restore. */
static struct rlimit limit_fds(uint32_t max_descriptors)
{
    struct rlimit was, now;
    getrlimit(RLIMIT_NOFILE, &was);
    now = was;
    if (now.rlim_cur > (rlim_t)max_descriptors + SPARE_FDS)
        now.rlim_cur = (rlim_t)max_descriptors + SPARE_FDS;
    setrlimit(RLIMIT_NOFILE, &now);
    return was;
}

static struct lws_context *context_new(struct ws_server *ws)
{
    /* All zero: lws sends no pings of its own; the idle timer is ours. */
    static const lws_retry_bo_t no_keepalive;
    void *loops[] = {ws->o.loop};
    struct lws_context_creation_info info = {
        .port = CONTEXT_PORT_NO_LISTEN_SERVER,
        .protocols = protocols,
        .options = LWS_SERVER_OPTION_LIBUV | LWS_SERVER_OPTION_EXPLICIT_VHOSTS,
        .foreign_loops = loops,
        .alpn = "http/1.1",
        .timeout_secs = 10,
        .keepalive_timeout = 5,
        .max_http_header_data = 1024,
        .pt_serv_buf_size = WS_READ,
        .retry_and_idle_policy = &no_keepalive,
        .vhost_name = "beamgate",
        .gid = (gid_t)-1,
        .uid = (uid_t)-1,
        .user = ws,
    };
    lws_set_log_level(0, NULL);
    struct rlimit was = limit_fds(ws->o.max_descriptors);
    struct lws_context *context = lws_create_context(&info);
    if (context)
        ws->vhost = lws_create_vhost(context, &info);
    setrlimit(RLIMIT_NOFILE, &was);
    keep_plugin();
    return context;
}

struct ws_server *ws_server_new(const struct ws_options *o, struct err *e)
{
    struct ws_server *ws = calloc(1, sizeof(*ws));
    if (!ws) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    ws->o = *o;
    ws->context = context_new(ws);
    if (!ws->context || !ws->vhost) {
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
    if (ws->context) {
        /* lws closes its wake-up descriptor at once and again in the next turn. Events that are due come first, so
         * that they do not open a socket with that number in between. */
        uv_run(ws->o.loop, UV_RUN_NOWAIT);
        /* The first call begins to close the connections and lws's own libuv handles, which takes turns of the loop;
         * with a foreign loop lws frees its context only when it is called again after that. Meanwhile it calls
         * back into the edge, so this is the one part that cannot leave the wait to the server. */
        lws_context_destroy(ws->context);
        for (int i = 0; i < FREE_TURNS; i++)
            uv_run(ws->o.loop, UV_RUN_NOWAIT);
        lws_context_destroy(ws->context);
    }
    free(ws);
}
