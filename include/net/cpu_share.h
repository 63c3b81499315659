/*
 * cpu_share.h: divides the loop's time among the addresses of clients (W-8100).
 *
 * Limits count connections and bytes, but a client chooses what those cost. So the time of each event is measured, and
 * charged to the client's address. Once an address has used CPU_SHARE_US of a turn, its further connections wait in
 * order, and are served at the end of this turn or a later one.
 *
 * Nobody is refused, and the loop does not sleep while a connection waits. So an address that is alone, such as a
 * balancer's, still gets the whole core.
 *
 * Output to a WebSocket never waits, since it would pile up until the client is closed as too slow. Connections that
 * have never been read join their address's queue 64 at a time, so that a storm does not hold up its open ones. The
 * table has 128 sets of four addresses, so two addresses share a queue only if four others of their set have waiters.
 */
#ifndef BEAMGATE_CPU_SHARE_H
#define BEAMGATE_CPU_SHARE_H

#include "base/list.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "net/client_source.h"

enum {
    CPU_SHARE_US = 10000,
    CPU_SHARE_PARK_US = 50000, /* see cpu_waiter_is_parked() */
    CPU_LOOK_AGAIN_US = 50000, /* the pause of a timer that must not decide about a connection while it waits */
    CPU_SHARE_NEWCOMERS = 64,  /* see cpu_share_defer_newcomer() */
    CPU_SHARE_SETS = 128,
    CPU_SHARES_PER_SET = 4,
    CPU_KEY_EXEMPT = 0 /* the key of connections that never wait, such as those of operators and trusted proxies */
};

struct cpu_waiter;

struct cpu_waiter_ops {
    /* Does the work that has waited. The waiter has already left its queue. */
    void (*serve)(struct cpu_waiter *w);
    /* Returns the client's address, for the log. */
    struct slice (*address)(const struct cpu_waiter *w);
};

/* The part of a connection by which it can wait. */
struct cpu_waiter {
    struct list node;
    const struct cpu_waiter_ops *ops;
    uint32_t key;       /* the result of cpu_key_of(), or CPU_KEY_EXEMPT; the connection's owner sets it */
    uint32_t since_us;  /* the beginning of the last wait, modulo 2^32 */
    uint64_t waited_us; /* the sum of the waits that are over */
};

/* One address that has been served in this turn, or has waiters. Any other entry is free. */
struct cpu_share {
    uint32_t key;
    uint32_t turn; /* the turn in which spent_us was counted */
    uint64_t spent_us;
    struct list waiters;
    struct list newcomers;  /* waiters that have yet to be let into `waiters` */
    struct list next_batch; /* the place in `waiters` at which more newcomers are let in; linked while there are any */
    struct list node;       /* in cpu_shares.backlog, from the first waiter until a round finds none */
};

struct cpu_shares {
    const struct timers *timers;
    struct metrics *metrics;
    /* A worker's heartbeat, or NULL. Each served event adds 1 to it, so that the parent does not take a long turn for a
     * hang. The value remains close to the time at which the turn began, which the other workers read in it. */
    _Atomic uint64_t *heartbeat_us;
    /* private from here on */
    bool is_lifted;
    uint32_t turn;
    uint64_t spent_us; /* the time of all connections in this turn */
    struct list backlog;
    struct cpu_share sets[CPU_SHARE_SETS][CPU_SHARES_PER_SET];
};

/* The timers and the metrics are borrowed. There is nothing to free. */
void cpu_shares_init(struct cpu_shares *all, const struct timers *timers, struct metrics *metrics);
/* Serves waiters, each address until its share is used, and then begins the next turn. The loop calls this once in each
 * turn. Returns whether there were waiters. The loop must not sleep then, since some may be left. */
bool cpu_shares_end_turn(struct cpu_shares *all);
/* Ends the shares for good: the end of this turn serves all waiters, and nobody waits after them. */
void cpu_shares_lift(struct cpu_shares *all);
/* Tells whether any connection waits, or has waited in this turn. */
static inline bool cpu_shares_have_waiters(const struct cpu_shares *all)
{
    return !list_empty(&all->backlog);
}

/* Returns the key of the client's IPv4 address or IPv6 network, which is never CPU_KEY_EXEMPT. */
uint32_t cpu_key_of(const struct client_source *from);

/* Prepares a waiter, with CPU_KEY_EXEMPT. ops is borrowed. */
void cpu_waiter_init(struct cpu_waiter *w, const struct cpu_waiter_ops *ops);
/* Ends a wait without serving it. A connection calls this before it is closed. */
void cpu_waiter_cancel(struct cpu_waiter *w);
/* Returns false if the connection may be served now. Otherwise it waits, and ops->serve() is called later. */
bool cpu_share_defer(struct cpu_shares *all, struct cpu_waiter *w) MUST_CHECK;
/* The same for a connection that has never been read. The gateway accepts faster than it serves one address, so a storm
 * would fill the queue in front of that address's open connections. Newcomers therefore join it in batches. */
bool cpu_share_defer_newcomer(struct cpu_shares *all, struct cpu_waiter *w) MUST_CHECK;
/* Charges the connection's address with the time from since_us, a result of clock_now_us(), until now. */
void cpu_share_charge(struct cpu_shares *all, const struct cpu_waiter *w, uint64_t since_us);

static inline bool cpu_waiter_is_waiting(const struct cpu_waiter *w)
{
    return list_linked(&w->node);
}

/* Returns how long ago the last wait began. */
static inline uint32_t cpu_waiter_age_us(const struct cpu_waiter *w, const struct timers *timers)
{
    return (uint32_t)timers->now_us - w->since_us;
}

/* Returns how long the connection has waited in all, including a wait that still lasts. Each wait counts at least 1. */
static inline uint64_t cpu_waiter_total_us(const struct cpu_waiter *w, const struct timers *timers)
{
    return w->waited_us + (cpu_waiter_is_waiting(w) ? cpu_waiter_age_us(w, timers) + UINT64_C(1) : 0);
}

/* Adds a wait that the connection has had outside the queue. */
static inline void cpu_waiter_add_wait(struct cpu_waiter *w, uint64_t wait_us)
{
    w->waited_us += wait_us;
}

/* Arms a timeout that has just come due again, later by the time that its connection has waited meanwhile. total_us is
 * the present cpu_waiter_total_us(). *allowed_us is that value as of the timeout's last arming, and is updated. Returns
 * false if the client has had its time. */
bool cpu_postpone_timeout(struct timers *timers, struct timer *timeout, uint64_t total_us,
                          uint64_t *allowed_us) MUST_CHECK;

/* Tells whether the waiter's socket should be out of the poll. Taking it out and back costs two system calls, which the
 * short waits behind a busy balancer should not pay. But sockets that stay crowd out the events of other addresses. */
static inline bool cpu_waiter_is_parked(const struct cpu_waiter *w, const struct timers *timers)
{
    return cpu_waiter_is_waiting(w) && cpu_waiter_age_us(w, timers) >= CPU_SHARE_PARK_US;
}

#endif
