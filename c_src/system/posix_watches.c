/* posix_watches.c: watches.h by poll(). The cost of a wait grows with the number of clients. */
#include "system/watches.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

struct entry {
    struct watch *watch;
    bool has_unread_bytes; /* whether they were seen while only the end was wanted, which they hide */
};

struct watches {
    int other_fd;
    size_t room;           /* the number of descriptors that each of the arrays has room for */
    struct entry *by_fd;   /* the set itself */
    size_t polled_count;   /* the number of descriptors in the last wait */
    struct pollfd *polled; /* those descriptors */
    struct watch **owners; /* their watches; NULL for the further descriptor */
};

static bool make_room(struct watches *set, int fd)
{
    if (fd < 0 || (size_t)fd < set->room)
        return fd >= 0;
    size_t room = 2 * (size_t)fd + 64;
    struct pollfd *polled = realloc(set->polled, room * sizeof(*polled));
    if (!polled)
        return false;
    set->polled = polled;
    struct watch **owners = (struct watch **)realloc((void *)set->owners, room * sizeof(struct watch *));
    if (!owners)
        return false;
    set->owners = owners;
    struct entry *by_fd = realloc(set->by_fd, room * sizeof(*by_fd));
    if (!by_fd)
        return false;
    set->by_fd = by_fd;
    while (set->room < room)
        by_fd[set->room++] = (struct entry){0};
    return true;
}

struct watches *watches_new(void)
{
    struct watches *set = calloc(1, sizeof(*set));
    if (set)
        set->other_fd = -1;
    return set;
}

void watches_free(struct watches *set)
{
    free(set->by_fd);
    free(set->polled);
    free((void *)set->owners);
    free(set);
}

int watches_fd(const struct watches *set)
{
    (void)set;
    return -1;
}

bool watches_add_other(struct watches *set, int fd)
{
    set->other_fd = fd;
    return make_room(set, fd);
}

/* A socket may be closed before its watch leaves, and another watch may have its number by then. */
bool watches_change(struct watches *set, struct watch *w, unsigned events)
{
    if (!make_room(set, w->fd))
        return false;
    if (events || set->by_fd[w->fd].watch == w)
        set->by_fd[w->fd] = (struct entry){.watch = events ? w : NULL};
    return true;
}

static short to_poll(const struct entry *e)
{
    unsigned wanted = e->watch->events;
    bool looks_for_end = (wanted & WATCH_END) && !e->has_unread_bytes;
    return (short)((wanted & WATCH_READ || looks_for_end ? POLLIN : 0) | (wanted & WATCH_WRITE ? POLLOUT : 0));
}

void watches_wait(struct watches *set, uint64_t wait_us)
{
    size_t n = 0;
    for (int fd = 0; (size_t)fd < set->room; fd++) {
        const struct entry *e = &set->by_fd[fd];
        if (!e->watch && fd != set->other_fd)
            continue;
        set->owners[n] = e->watch;
        set->polled[n++] = (struct pollfd){.fd = fd, .events = (short)(e->watch ? to_poll(e) : POLLIN)};
    }
    int wait_ms = wait_us / 1000 >= INT32_MAX ? -1 : (int)((wait_us + 999) / 1000);
    set->polled_count = poll(set->polled, (nfds_t)n, wait_ms) > 0 ? n : 0;
}

/* POSIX has no event for the end of a stream. It shows as a readable socket without a byte. */
static unsigned look_for_end(struct entry *e)
{
    char byte;
    ssize_t n = recv(e->watch->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    if (n < 0)
        return errno == EAGAIN || errno == EINTR ? 0 : WATCH_ERROR;
    e->has_unread_bytes = n > 0 && !(e->watch->events & WATCH_READ);
    return n == 0 ? WATCH_END : 0;
}

/* macOS reports POLLHUP as soon as the other side has ended its stream, and then withholds POLLOUT. It reports a reset
 * in the same way, so only the read tells them apart. */
static unsigned events_of(struct entry *e, int polled)
{
    unsigned wanted = e->watch->events;
    unsigned events = (polled & POLLIN ? WATCH_READ : 0) | (polled & POLLOUT ? WATCH_WRITE : 0);
    if (polled & (POLLERR | POLLNVAL))
        return WATCH_ERROR;
    if (polled & (POLLIN | POLLHUP) && wanted & WATCH_END)
        events |= look_for_end(e);
    if (events & WATCH_ERROR)
        return WATCH_ERROR;
    return polled & POLLHUP ? wanted : events & wanted;
}

/* A callback may move the arrays. */
bool watches_call(struct watches *set)
{
    bool has_others = false;
    for (size_t i = 0; i < set->polled_count; i++) {
        const struct pollfd polled = set->polled[i];
        struct watch *w = set->owners[i];
        if (!polled.revents)
            continue;
        has_others = has_others || !w;
        bool is_in_set = w && set->by_fd[polled.fd].watch == w;
        unsigned events = is_in_set ? events_of(&set->by_fd[polled.fd], polled.revents) : 0;
        if (events)
            w->fn(w, events);
    }
    return has_others;
}
