/* exchange_rig.h: an HTTP server on a loopback socket, with a clock of its own. Paths under /own go to request(), and
 * all others become proxied requests, which the test drives. */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/text.h"
#include "net/http_server.h"

#define WAIT_FOR(condition)                                                                                            \
    for (uint64_t end = clock_now_us() + unit_patience_us(0); !(condition); turn())                                    \
    assert_true(clock_now_us() < end)

enum { ROOM = 64 * 1024 * 1024, PIECE = 64 * 1024, SECOND = 1000000, PAGES_MAX = 1000 };

struct page {
    handle_t exchange;
    struct buf body;
    bool paused, ended, gone;
    unsigned writable;
};

static struct world {
    uv_loop_t loop;
    struct timers timers;
    struct metrics metrics;
    struct client_limits limits;
    struct common messages;
    struct conns conns;
    struct gate *gate;
    struct http_server *http;
    int client, served; /* the two ends of the connection */
    bool reads, closed, paused;
    struct page pages[PAGES_MAX];
    unsigned count;
    struct buf head; /* of the last page, as text */
    struct buf got;
} w;

static uint64_t http2_idle_us; /* the option of the next start() */

static void on_readable(void *ctx)
{
    struct page *p = ctx;
    struct slice piece;
    if (p->paused)
        return;
    p->ended = http_exchange_read(w.http, p->exchange, &piece);
    buf_add_slice(&p->body, piece);
}

static void on_writable(void *ctx)
{
    ((struct page *)ctx)->writable++;
}

static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct page *p = ctx;
    (void)tag, (void)unsent;
    assert_false(p->gone);
    p->gone = true;
}

static bool is_proxied(void *ctx, const struct http_head *h, const struct client_source *from)
{
    (void)ctx, (void)from;
    return !slice_begins(h->path, SLICE_LIT("/own"));
}

static unsigned on_identify(void *ctx, const struct http_head *h, struct client_source *from, bool proxied)
{
    (void)ctx, (void)h, (void)from, (void)proxied;
    return 0;
}

static void on_proxy(void *ctx, const struct http_head *h, const struct client_source *from)
{
    static const struct http_exchange_events events = {on_readable, on_writable, on_gone};
    struct page *p = &w.pages[w.count++];
    (void)ctx;
    assert_true(w.count <= PAGES_MAX && from->at);
    buf_reset(&w.head);
    buf_printf(&w.head, "%.*s %.*s", (int)h->method.len, h->method.ptr, (int)h->target.len, h->target.ptr);
    for (const struct http_header *f = h->headers; f < h->headers + h->headers_count; f++)
        buf_printf(&w.head, "|%.*s=%.*s", (int)f->name.len, f->name.ptr, (int)f->value.len, f->value.ptr);
    p->exchange = http_exchange_open(w.http, &events, p, 0);
    p->paused = w.paused;
    on_readable(p);
}

static size_t on_body(void *ctx, const struct http_head *h)
{
    (void)ctx, (void)h;
    return 100;
}

static bool on_request(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                       struct http_response *res)
{
    (void)ctx, (void)h, (void)from, (void)again;
    res->status = 200;
    res->keep = true;
    buf_add_slice(&res->body, http_server_body(w.http));
    return false;
}

static void turn(void)
{
    static char bytes[PIECE];
    timers_run(&w.timers, w.timers.now_us + 1, 0);
    uv_run(&w.loop, UV_RUN_NOWAIT);
    ssize_t n = w.reads ? read(w.client, bytes, sizeof(bytes)) : -1;
    if (n > 0)
        buf_add(&w.got, bytes, (size_t)n);
    else if (w.reads && (n == 0 || errno != EAGAIN))
        w.closed = true;
}

/* Lets the server take what has been sent, and then so much time pass. */
static void pass(uint64_t us)
{
    for (int i = 0; i < 40; i++) {
        w.timers.now_us += i == 20 ? us : 0;
        turn();
    }
}

static void connect_client(void)
{
    static const int on = 1;
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *address = (struct sockaddr *)&at;
    struct client_source from;
    socklen_t len = sizeof(at);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    w.client = socket(AF_INET, SOCK_STREAM, 0);
    assert_always(listener >= 0 && w.client >= 0 && bind(listener, address, len) == 0 && listen(listener, 1) == 0);
    assert_always(getsockname(listener, address, &len) == 0 && connect(w.client, address, len) == 0);
    int served = accept(listener, address, &len);
    close(listener);
    assert_always(served >= 0 && fcntl(w.client, F_SETFL, O_NONBLOCK) == 0 && fcntl(served, F_SETFL, O_NONBLOCK) == 0);
    setsockopt(w.client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(served, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    client_source_init(&from, address, w.timers.now_us);
    from.http2 = true;
    assert_true(gate_enter(w.gate, &from, w.timers.now_us));
    w.served = served;
    struct conn *conn = conn_new(&w.conns, served, &from);
    assert_non_null(conn);
    http_server_adopt(w.http, conn);
    w.closed = false;
    buf_reset(&w.got);
}

static int start(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    log_set_level(LOG_ERROR);
    uv_loop_init(&w.loop);
    timers_init(&w.timers, SECOND);
    limit_init(&w.limits, &w.metrics);
    w.messages = (struct common){.kind = COMMON_MESSAGE_BYTES, .total = ROOM};
    w.gate = gate_new(&w.limits);
    conns_init(&w.conns, &w.loop, &w.timers, &w.limits, w.gate);
    const struct http_options o = {
        .timers = &w.timers,
        .metrics = &w.metrics,
        .limits = &w.limits,
        .gate = w.gate,
        .messages = &w.messages,
        .max_unread_us = 30ULL * SECOND,
        .http2_idle_us = http2_idle_us,
        .handlers = {.is_proxied = is_proxied,
                     .identify = on_identify,
                     .proxy = on_proxy,
                     .body = on_body,
                     .request = on_request},
    };
    w.http = http_server_new(&o);
    w.reads = true;
    connect_client();
    return 0;
}

static int stop(void **state)
{
    (void)state;
    close(w.client);
    http_server_free(w.http);
    uv_run(&w.loop, UV_RUN_NOWAIT);
    conns_fini(&w.conns);
    uv_run(&w.loop, UV_RUN_DEFAULT);
    gate_free(w.gate);
    timers_fini(&w.timers);
    buf_fini(&w.got);
    buf_fini(&w.head);
    for (unsigned i = 0; i < w.count; i++)
        buf_fini(&w.pages[i].body);
    return uv_loop_close(&w.loop) != 0 || w.messages.used != 0;
}

static void send_all(struct slice bytes)
{
    for (; bytes.len && !w.closed; turn()) {
        ssize_t n = send(w.client, bytes.ptr, bytes.len, MSG_NOSIGNAL);
        bytes = slice_drop(bytes, n > 0 ? (size_t)n : 0);
    }
}

static bool respond(unsigned page, unsigned status, int64_t length, const char *piece, bool last)
{
    const struct http_exchange_head head = {.status = status, .headers = SLICE_LIT("date: d\r\n"), .length = length};
    return http_exchange_respond(w.http, w.pages[page].exchange, &head, slice_str(piece), last);
}

/* Writes until the server says to pause, and returns how much that was. */
static inline size_t write_until_paused(unsigned page)
{
    static const char zeros[PIECE];
    size_t sent = PIECE;
    for (; http_exchange_write(w.http, w.pages[page].exchange, slice_make(zeros, PIECE), false); sent += PIECE)
        assert_true(sent < ROOM);
    return sent;
}
