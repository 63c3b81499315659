/* poller.c: keeps the epoll set of clients' and nodes' sockets, and hands out its events. */
#define _GNU_SOURCE 1 /* ppoll */
#include "loop/poller.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"

enum { LONG_WAIT_US = 50 * 1000 };

struct poller {
    int fd, count;
    uint32_t users;
    struct watch *closed;
    uv_poll_t nested;
    struct epoll_event ready[1024]; /* the event of libuv's own descriptor has no watch */
};

static void free_closed(struct poller *p)
{
    for (struct watch *w; (w = p->closed) != NULL; w->fn(w, WATCH_CLOSED))
        p->closed = w->next_closed;
}

/* epoll_wait() counts in milliseconds, so a timer's last fraction is waited for by ppoll(). After a long wait
 * that fraction is not worth a second wake-up. */
void poller_wait(uv_loop_t *loop, uint64_t wait_us)
{
    struct poller *p = loop->data;
    free_closed(p);
    if (wait_us >= LONG_WAIT_US && wait_us < UINT64_MAX - 999)
        wait_us += 999;
    if (wait_us > 0 && wait_us < 1000)
        ppoll(&(struct pollfd){.fd = p->fd, .events = POLLIN}, 1, &(struct timespec){0, (long)wait_us * 1000}, NULL);
    p->count =
        epoll_wait(p->fd, p->ready, ARRAY_SIZE(p->ready), wait_us / 1000 > INT32_MAX ? -1 : (int)(wait_us / 1000));
}

/* Returns whether libuv has events too. */
static bool call_watches(const struct poller *p)
{
    bool has_others = false;
    for (int i = 0; i < p->count; i++) {
        struct watch *w = p->ready[i].data.ptr;
        unsigned events = p->ready[i].events;
        has_others = has_others || !w;
        if (w && w->events && events & (w->events | EPOLLERR | EPOLLHUP))
            w->fn(w, events & EPOLLERR ? EPOLLERR : events & EPOLLHUP ? w->events : events & w->events);
    }
    return has_others;
}

void poller_serve(uv_loop_t *loop)
{
    if (call_watches(loop->data) || uv_backend_timeout(loop) == 0)
        uv_run(loop, UV_RUN_NOWAIT);
}

static void on_nested(uv_poll_t *nested, int status, int events)
{
    (void)status, (void)events;
    struct poller *p = nested->data;
    poller_wait(nested->loop, 0);
    call_watches(p);
}

bool poller_use(uv_loop_t *loop, bool leads)
{
    struct poller *p = loop->data;
    if (!p) {
        if (!(p = calloc(1, sizeof(*p))))
            return false;
        p->fd = epoll_create1(EPOLL_CLOEXEC);
        if (p->fd < 0 || uv_poll_init(loop, &p->nested, p->fd) != 0) {
            close(p->fd);
            free(p);
            return false;
        }
        loop->data = p->nested.data = p;
        if (!leads)
            uv_poll_start(&p->nested, UV_READABLE, on_nested);
    }
    p->users++;
    return !leads ||
           epoll_ctl(p->fd, EPOLL_CTL_ADD, uv_backend_fd(loop), &(struct epoll_event){.events = EPOLLIN}) == 0;
}

static void on_unused(uv_handle_t *nested)
{
    struct poller *p = nested->data;
    free_closed(p);
    close(p->fd);
    free(p);
}

void poller_resign(uv_loop_t *loop)
{
    struct poller *p = loop->data;
    if (!p || --p->users)
        return;
    loop->data = NULL;
    uv_close((uv_handle_t *)&p->nested, on_unused);
}

bool watch_open(uv_loop_t *loop, struct watch *w, int fd, void (*fn)(struct watch *w, unsigned events))
{
    *w = (struct watch){.fn = fn, .fd = fd};
    return poller_use(loop, false);
}

void watch_set(uv_loop_t *loop, struct watch *w, unsigned events)
{
    const struct poller *p = loop->data;
    int change = !events ? EPOLL_CTL_DEL : w->events ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;
    if (events == w->events)
        return;
    if (epoll_ctl(p->fd, change, w->fd, &(struct epoll_event){.events = events, .data.ptr = w}) == 0 || !events)
        w->events = events;
    else
        log_limited(LOG_ERROR, "edge", "a socket cannot be watched and will time out",
                    "hint=fs.epoll.max_user_watches");
}

void watch_close(uv_loop_t *loop, struct watch *w)
{
    struct poller *p = loop->data;
    watch_set(loop, w, 0);
    w->next_closed = p->closed;
    p->closed = w;
    poller_resign(loop);
}
