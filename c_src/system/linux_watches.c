/* linux_watches.c: watches.h as an epoll set. */
#define _GNU_SOURCE 1 /* ppoll */
#include "system/watches.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

_Static_assert(WATCH_READ == (int)EPOLLIN && WATCH_WRITE == (int)EPOLLOUT && WATCH_ERROR == (int)EPOLLERR &&
                   WATCH_END == (int)EPOLLRDHUP && WATCH_EXCLUSIVE == (int)EPOLLEXCLUSIVE,
               "the events are passed on as they are");

enum { LONG_WAIT_US = 50 * 1000, READY_MAX = 1024 };

struct watches {
    int fd, count;
    struct epoll_event ready[READY_MAX]; /* the event of the further descriptor has no watch */
};

struct watches *watches_new(void)
{
    struct watches *set = calloc(1, sizeof(*set));
    if (!set)
        return NULL;
    set->fd = epoll_create1(EPOLL_CLOEXEC);
    if (set->fd >= 0)
        return set;
    free(set);
    return NULL;
}

void watches_free(struct watches *set)
{
    close(set->fd);
    free(set);
}

int watches_fd(const struct watches *set)
{
    return set->fd;
}

bool watches_add_other(struct watches *set, int fd)
{
    return epoll_ctl(set->fd, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN}) == 0;
}

bool watches_change(struct watches *set, struct watch *w, unsigned events)
{
    int change = !events ? EPOLL_CTL_DEL : w->events ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;
    return epoll_ctl(set->fd, change, w->fd, &(struct epoll_event){.events = events, .data.ptr = w}) == 0;
}

/* epoll_wait() counts in milliseconds, so a timer's last fraction is waited for by ppoll(). After a long wait
 * that fraction is not worth a second wake-up. */
void watches_wait(struct watches *set, uint64_t wait_us)
{
    if (wait_us >= LONG_WAIT_US && wait_us < UINT64_MAX - 999)
        wait_us += 999;
    if (wait_us > 0 && wait_us < 1000)
        ppoll(&(struct pollfd){.fd = set->fd, .events = POLLIN}, 1, &(struct timespec){0, (long)wait_us * 1000}, NULL);
    set->count = epoll_wait(set->fd, set->ready, READY_MAX, wait_us / 1000 > INT32_MAX ? -1 : (int)(wait_us / 1000));
}

bool watches_call(struct watches *set)
{
    bool has_others = false;
    for (int i = 0; i < set->count; i++) {
        struct watch *w = set->ready[i].data.ptr;
        unsigned events = set->ready[i].events;
        has_others = has_others || !w;
        if (w && w->events && events & (w->events | EPOLLERR | EPOLLHUP))
            w->fn(w, events & EPOLLERR ? EPOLLERR : events & EPOLLHUP ? w->events : events & w->events);
    }
    return has_others;
}
