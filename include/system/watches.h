/* watches.h: a set of sockets and the events that are wanted of them. Only loop/poller.c uses the functions. */
#ifndef BEAMGATE_SYSTEM_WATCHES_H
#define BEAMGATE_SYSTEM_WATCHES_H

#include <stdbool.h>
#include <stdint.h>

/* The values are those of epoll, which so needs no translation. */
enum {
    WATCH_READ = 0x1,
    WATCH_WRITE = 0x4,
    WATCH_ERROR = 0x8,
    WATCH_END = 0x2000,     /* the end of the other side's stream; the portable form may miss it behind unread bytes */
    WATCH_CLOSED = 1 << 20, /* the last call, which comes from the poller */
    WATCH_EXCLUSIVE = 1 << 28 /* a wish to wake only one of the processes that watch the socket */
};

/* Embedded in the record of a connection. fn gets WATCH_READ, WATCH_WRITE and WATCH_END as far as they are wanted, or
 * WATCH_ERROR alone. Its last call, with WATCH_CLOSED, frees the record. */
struct watch {
    void (*fn)(struct watch *w, unsigned events);
    struct watch *next_closed;
    int fd;
    unsigned events;
};

struct watches;

/* Returns NULL without memory or a descriptor. */
struct watches *watches_new(void);
void watches_free(struct watches *set);
/* Returns a descriptor that is readable while a watch has events, or -1 where there is no such thing. */
int watches_fd(const struct watches *set);
/* Makes each wait also end when this one further descriptor is readable. Returns false if it fails. */
bool watches_add_other(struct watches *set, int fd);
/* Replaces w->events by other events in the set; the caller then does so in w. Returns false if it fails. */
bool watches_change(struct watches *set, struct watch *w, unsigned events);
/* Waits for events, for wait_us at most; UINT64_MAX means for ever. */
void watches_wait(struct watches *set, uint64_t wait_us);
/* Calls the watches for the events of the last wait that they still want. A watch that has left the set since then
 * must still exist. Returns whether the further descriptor was readable. */
bool watches_call(struct watches *set);

#endif
