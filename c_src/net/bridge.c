/*
 * bridge.c: see bridge.h.
 *
 * Frames never mix, because the connection queues each write whole and both writers write whole frames. libwebsockets
 * sends a control frame with one small send(), which a pair takes whole or not at all, and the pair is always read
 * until it is empty.
 *
 * The end of one direction is passed on as the end of that direction. Once the far end has ended, the client has
 * LINGER_US without progress, and CLOSING_US in all.
 */
#include "net/bridge.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"

enum {
    PAIR_BUFFER = 64 * 1024, /* Input that libwebsockets does not read should hold the client back soon. */
    RELAYED_MAX = 32 * 1024, /* bytes of libwebsockets that may wait for a client that does not read */
    OPEN_MAX = 1 << 20
};
#define LINGER_US UINT64_C(5000000)
#define CLOSING_US UINT64_C(30000000)

struct bridge {
    struct bridges *all;
    struct conn *conn;
    handle_t self;
    int fd; /* our end of the pair */
    int events;
    void (*drained)(void *owner);
    void *owner;
    size_t relayed;      /* since the connection last had nothing waiting */
    uint64_t closing_us; /* when the far end ended */
    uint64_t sent;       /* of the connection, when the deadline was set */
    bool greeted;        /* the 101 has been relayed */
    bool blocked;
    bool closing;
    bool far_eof;  /* the far end says nothing more */
    bool far_deaf; /* and hears nothing more */
    uv_poll_t poll;
};

static void on_pair(uv_poll_t *poll, int status, int events);

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void bridge_end(struct bridge *b)
{
    slots_remove(&b->all->open, b->self);
    b->all->closing -= b->closing;
    if (b->conn->failure == CONN_LATE)
        conn_reset(b->conn);
    else
        conn_close(b->conn);
    uv_close((uv_handle_t *)&b->poll, on_closed);
    close(b->fd);
}

static void linger(struct bridge *b)
{
    uint64_t next = b->conn->all->timers->now_us + LINGER_US, last = b->closing_us + CLOSING_US;
    b->sent = b->conn->sent;
    conn_deadline(b->conn, next < last ? next : last, LIMIT_COUNT);
}

static void begin_closing(struct bridge *b)
{
    if (b->closing)
        return;
    b->closing = true;
    b->all->closing++;
    b->closing_us = b->conn->all->timers->now_us;
    linger(b);
}

/* Passes on what libwebsockets has written, until the pair is empty. */
static void relay_output(struct bridge *b)
{
    struct conns *all = b->conn->all;
    ssize_t n;
    do {
        n = recv(b->fd, all->received, sizeof(all->received), 0);
        if (n > 0) {
            conn_write(b->conn, slice_make(all->received, (size_t)n));
            b->relayed += (size_t)n;
            b->greeted = true;
        }
    } while (n == (ssize_t)sizeof(all->received));
    if (n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR)))
        return;
    b->far_eof = true;
    begin_closing(b);
    conn_shutdown(b->conn);
}

/* Passes on what the client has sent. When nobody listens any more, that is dropped until the client ends too. */
static void relay_input(struct bridge *b)
{
    struct conn *c = b->conn;
    if (c->in.len && !b->far_deaf) {
        ssize_t n = send(b->fd, c->in.data, c->in.len, MSG_NOSIGNAL);
        if (n > 0) {
            conn_consume(c, (size_t)n);
        } else if (errno != EAGAIN && errno != EINTR) {
            b->far_deaf = true;
            begin_closing(b);
        }
    }
    if (b->far_deaf) {
        conn_consume(c, c->in.len);
    } else if (c->eof && !c->in.len) {
        b->far_deaf = true;
        shutdown(b->fd, SHUT_WR);
    }
}

/* Watches the pair for what can be done next. While it may not be read, its end must still be seen. */
static void watch_pair(struct bridge *b)
{
    if (!conn_unsent(b->conn))
        b->relayed = 0;
    int events = b->conn->in.len ? UV_WRITABLE : 0;
    if (!b->far_eof && b->relayed < RELAYED_MAX)
        events |= UV_READABLE;
    else if (!b->closing)
        events |= UV_DISCONNECT;
    if (events == b->events)
        return;
    b->events = events;
    if (events)
        uv_poll_start(&b->poll, events, on_pair);
    else
        uv_poll_stop(&b->poll);
}

static void settle(struct bridge *b)
{
    struct conn *c = b->conn;
    if (!c->failure)
        relay_input(b);
    if (c->failure || (c->fin && c->eof)) {
        bridge_end(b);
        return;
    }
    if (b->closing && c->sent != b->sent)
        linger(b);
    watch_pair(b);
    if (!b->blocked || conn_unsent(c))
        return;
    b->blocked = false;
    if (b->drained)
        b->drained(b->owner);
}

static void on_conn(struct conn *c)
{
    settle(c->owner);
}

static void on_pair(uv_poll_t *poll, int status, int events)
{
    struct bridge *b = poll->data;
    if (status < 0) { /* The far end was closed with input unread. What it wrote before is still to be had. */
        b->events = 0;
        b->far_deaf = true;
    }
    if (status < 0 || events & UV_DISCONNECT)
        begin_closing(b);
    if (status < 0 || events & UV_READABLE)
        relay_output(b);
    if (status < 0 && !b->far_eof) {
        b->far_eof = true;
        conn_shutdown(b->conn);
    }
    settle(b);
}

static bool pair_open(struct bridge *b, int *far)
{
    static const int size = PAIR_BUFFER;
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) != 0) {
        log_limited(LOG_ERROR, "edge", "no sockets for a TLS client", "hint=\"raise the limit of open files\"");
        return false;
    }
    if (uv_poll_init(b->conn->all->loop, &b->poll, fds[0]) != 0) {
        close(fds[0]);
        close(fds[1]);
        return false;
    }
    setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
    b->poll.data = b;
    b->fd = fds[0];
    *far = fds[1];
    return true;
}

handle_t bridge_open(struct bridges *all, struct conn *c, int *fd)
{
    struct bridge *b = !all->has_room || all->has_room(all->ctx, &c->from) ? calloc(1, sizeof(*b)) : NULL;
    if (!b)
        return HANDLE_NONE;
    b->all = all;
    b->conn = c;
    b->self = slots_add(&all->open, b);
    if (b->self == HANDLE_NONE || !pair_open(b, fd)) {
        slots_remove(&all->open, b->self);
        free(b);
        return HANDLE_NONE;
    }
    c->changed = on_conn;
    c->owner = b;
    conn_arrived(c);
    conn_want(c, CONN_READ_MAX);
    if (c->eof || conn_unsent(c))
        conn_wake(c);
    watch_pair(b);
    return b->self;
}

void bridge_watch(struct bridges *all, handle_t bridge, void (*drained)(void *owner), void *owner)
{
    struct bridge *b = slots_get(&all->open, bridge);
    if (!b)
        return;
    b->drained = drained;
    b->owner = owner;
}

bool bridge_write(struct bridges *all, handle_t bridge, struct slice frames)
{
    struct bridge *b = slots_get(&all->open, bridge);
    if (!b)
        return false;
    if (!b->greeted)
        relay_output(b);
    conn_write(b->conn, frames);
    b->blocked = conn_unsent(b->conn) > 0;
    return !b->conn->failure;
}

bool bridge_blocked(const struct bridges *all, handle_t bridge)
{
    const struct bridge *b = slots_get(&all->open, bridge);
    return b && b->blocked;
}

void bridge_abort(struct bridges *all, handle_t bridge)
{
    struct bridge *b = slots_get(&all->open, bridge);
    if (b)
        conn_abort(b->conn);
}

int bridge_tcp(const struct bridges *all, handle_t bridge)
{
    const struct bridge *b = slots_get(&all->open, bridge);
    return b ? b->conn->fd : -1;
}

void bridges_init(struct bridges *all)
{
    *all = (struct bridges){0};
    slots_init(&all->open, OPEN_MAX);
}

void bridges_fini(struct bridges *all)
{
    uint32_t pos = 0;
    handle_t h;
    for (struct bridge *b; (b = slots_next(&all->open, &pos, &h)) != NULL;)
        bridge_end(b);
    slots_fini(&all->open);
    slots_init(&all->open, 0);
}
