/* poller.c: keeps the set of clients' and nodes' sockets, and joins it with the loop of libuv. */
#include "loop/poller.h"

#include <stdlib.h>

#include "base/log.h"

struct poller {
    struct watches *set;
    uint32_t users;
    struct watch *closed;
    union {
        uv_handle_t handle;
        uv_poll_t poll;
        uv_idle_t idle; /* for a set without a descriptor */
    } nested;           /* what makes uv_run() serve the set */
};

static void free_closed(struct poller *p)
{
    for (struct watch *w; (w = p->closed) != NULL; w->fn(w, WATCH_CLOSED))
        p->closed = w->next_closed;
}

void poller_wait(uv_loop_t *loop, uint64_t wait_us)
{
    struct poller *p = loop->data;
    free_closed(p);
    watches_wait(p->set, wait_us);
}

void poller_serve(uv_loop_t *loop)
{
    const struct poller *p = loop->data;
    if (watches_call(p->set) || uv_backend_timeout(loop) == 0)
        uv_run(loop, UV_RUN_NOWAIT);
}

static void on_nested(uv_poll_t *nested, int status, int events)
{
    (void)status, (void)events;
    const struct poller *p = nested->data;
    poller_wait(nested->loop, 0);
    watches_call(p->set);
}

/* libuv does not wait while it has an idle handle, so this short wait takes the place of its own. */
static void on_idle(uv_idle_t *nested)
{
    enum { TURN_US = 1000 };
    const struct poller *p = nested->data;
    poller_wait(nested->loop, TURN_US);
    watches_call(p->set);
}

static bool nest(uv_loop_t *loop, struct poller *p, bool leads)
{
    int fd = watches_fd(p->set);
    if ((fd < 0 ? uv_idle_init(loop, &p->nested.idle) : uv_poll_init(loop, &p->nested.poll, fd)) != 0)
        return false;
    p->nested.handle.data = p;
    if (!leads && fd < 0)
        uv_idle_start(&p->nested.idle, on_idle);
    else if (!leads)
        uv_poll_start(&p->nested.poll, UV_READABLE, on_nested);
    return true;
}

static struct poller *poller_new(uv_loop_t *loop, bool leads)
{
    struct poller *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    p->set = watches_new();
    if (p->set && nest(loop, p, leads))
        return p;
    if (p->set)
        watches_free(p->set);
    free(p);
    return NULL;
}

bool poller_use(uv_loop_t *loop, bool leads)
{
    if (!loop->data)
        loop->data = poller_new(loop, leads);
    struct poller *p = loop->data;
    if (!p)
        return false;
    p->users++;
    return !leads || watches_add_other(p->set, uv_backend_fd(loop));
}

static void on_unused(uv_handle_t *nested)
{
    struct poller *p = nested->data;
    free_closed(p);
    watches_free(p->set);
    free(p);
}

void poller_resign(uv_loop_t *loop)
{
    struct poller *p = loop->data;
    if (!p || --p->users)
        return;
    loop->data = NULL;
    uv_close(&p->nested.handle, on_unused);
}

bool watch_open(uv_loop_t *loop, struct watch *w, int fd, void (*fn)(struct watch *w, unsigned events))
{
    *w = (struct watch){.fn = fn, .fd = fd};
    return poller_use(loop, false);
}

void watch_set(uv_loop_t *loop, struct watch *w, unsigned events)
{
    const struct poller *p = loop->data;
    if (events == w->events)
        return;
    if (watches_change(p->set, w, events) || !events)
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
