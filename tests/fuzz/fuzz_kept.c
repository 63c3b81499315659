/*
 * fuzz_kept.c: any bytes as requests on a connection that is kept, through the real HTTP server. The first byte says
 * how the others arrive: in pieces of what size.
 *
 * Property: the server sees exactly the requests, with exactly the bodies, that reading the bytes from the front gives;
 * none is hidden in another, and none is lost, also where the client has to wait for the answer in front of it.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "codec/http/http_chunks.h"
#include "fuzz.h"
#include "net/http_server.h"

enum { BODY_MOST = 3000, REQUESTS_MAX = 1000, QUIET_TURNS = 4, INPUT_MAX = 64 * 1024 };

static struct {
    uv_loop_t loop;
    struct timers timers;
    struct metrics metrics;
    struct client_limits limits;
    struct gate *gate;
    struct conns conns;
    struct http_server *http;
    struct buf joined; /* the data of all chunks; it never moves */
    struct slice expected[REQUESTS_MAX]; /* body of each request that must come */
    uint32_t count, seen;
    handle_t held;
} w;

static unsigned on_identify(void *ctx, const struct http_head *h, struct client_source *from, bool proxied)
{
    (void)ctx, (void)h, (void)from, (void)proxied;
    return 0;
}

static size_t on_body(void *ctx, const struct http_head *h)
{
    (void)ctx;
    return slice_is(h->method, "POST") ? BODY_MOST : 0;
}

static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    (void)ctx, (void)tag, (void)unsent;
    w.held = HANDLE_NONE;
}

static const struct http_exchange_events exchange_events = {.gone = on_gone};

static bool on_request(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                       struct http_response *res)
{
    (void)ctx, (void)from, (void)again;
    assert_always(w.seen < w.count && slice_eq(http_server_body(w.http), w.expected[w.seen]));
    w.seen++;
    res->status = 200;
    res->keep = true;
    if (h->path.len % 2)
        return false;
    w.held = http_exchange_open(w.http, &exchange_events, NULL, 0);
    if (h->path.len % 4)
        http_exchange_park(w.http, w.held, HTTP_PARK_WITH_BODY);
    return false;
}

static unsigned on_upgrade(void *ctx, struct conn *conn, const struct http_head *h, struct client_source *from)
{
    (void)ctx, (void)conn, (void)h, (void)from;
    assert_always(false); /* nobody asked for it */
    return 0;
}

static void start(void)
{
    uv_loop_init(&w.loop);
    timers_init(&w.timers, 1000000);
    limit_init(&w.limits, &w.metrics);
    w.gate = gate_new(&w.limits);
    const struct http_options o = {
        .timers = &w.timers,
        .metrics = &w.metrics,
        .limits = &w.limits,
        .gate = w.gate,
        .handlers = {.identify = on_identify, .body = on_body, .request = on_request, .upgrade = on_upgrade},
    };
    conns_init(&w.conns, &w.loop, &w.timers, &w.limits, w.gate);
    assert_always(buf_reserve(&w.joined, INPUT_MAX));
    log_set_level(LOG_ERROR);
    w.http = http_server_new(&o);
    assert_always(w.gate && w.http);
}

/* Takes a body off the bytes. False: it is malformed, unfinished or too long. */
static bool take_body(struct slice *bytes, int rc, size_t len, struct slice *body)
{
    struct http_chunks chunks = {0};
    size_t begin = w.joined.len;
    if (rc == BG_OK && len <= BODY_MOST && len <= bytes->len) {
        *body = slice_make(bytes->ptr, len);
        *bytes = slice_make(bytes->ptr + len, bytes->len - len);
        return true;
    }
    if (rc != BG_EMORE)
        return false;
    while (rc == BG_EMORE && bytes->len) {
        rc = http_chunks_read(&chunks, bytes, body);
        buf_add_slice(&w.joined, *body);
    }
    *body = slice_make(w.joined.data + begin, w.joined.len - begin);
    return rc == BG_OK && body->len <= BODY_MOST;
}

/* Reads the bytes from the front. */
static void expect(struct slice bytes)
{
    struct http_head h;
    size_t used, len;
    w.count = w.seen = 0;
    buf_reset(&w.joined);
    while (w.count < REQUESTS_MAX && http_head_parse(bytes, &h, &used, NULL) == BG_OK && !h.odd_target) {
        int rc = http_body_length(&h, &len);
        bool post = slice_is(h.method, "POST");
        struct slice body = SLICE_NONE;
        bytes = slice_make(bytes.ptr + used, bytes.len - used);
        if (rc == BG_EINVAL || (post && !take_body(&bytes, rc, len, &body)))
            return;
        w.expected[w.count++] = body;
        if ((!post && (rc != BG_OK || len)) || !h.minor || http_header_has(&h, "connection", "close"))
            return;
    }
}

/* One turn; true when something happened. */
static bool turn(int fd)
{
    char bin[4096];
    uint32_t seen = w.seen;
    uv_run(&w.loop, UV_RUN_NOWAIT);
    bool moved = w.seen != seen || w.held != HANDLE_NONE;
    if (w.held != HANDLE_NONE) {
        struct http_response res = {.status = 200, .keep = true};
        http_exchange_answer(w.http, w.held, &res);
        w.held = HANDLE_NONE;
    }
    while (recv(fd, bin, sizeof(bin), MSG_DONTWAIT) > 0)
        moved = true;
    return moved;
}

static void settle(int fd)
{
    for (int quiet = 0; quiet < QUIET_TURNS;)
        quiet = turn(fd) ? 0 : quiet + 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int fd[2];
    struct client_source from = {.accepted_us = 1000000};
    if (size < 2 || size > INPUT_MAX)
        return 0;
    if (!w.http)
        start();
    w.timers.now_us += 10000000; /* the address has rested */
    size_t piece = data[0] ? (size_t)data[0] * 16 : size;
    expect(slice_make(data + 1, size - 1));
    assert_always(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd) == 0 &&
                  gate_enter(w.gate, &from, w.timers.now_us));
    struct conn *conn = conn_new(&w.conns, fd[0], &from);
    assert_always(conn);
    http_server_adopt(w.http, conn);
    for (size_t at = 1; at < size; at += piece) {
        if (send(fd[1], data + at, size - at < piece ? size - at : piece, MSG_NOSIGNAL) < 0)
            break;
        if (at + piece < size)
            turn(fd[1]);
    }
    settle(fd[1]);
    assert_always(w.seen == w.count || w.count == REQUESTS_MAX);
    close(fd[1]);
    while (http_server_count(w.http))
        uv_run(&w.loop, UV_RUN_NOWAIT);
    uv_run(&w.loop, UV_RUN_NOWAIT);
    return 0;
}
