/*
 * deferred.h: connections whose work waits for a slice of the loop's time, so that a crowd holds nobody up when it
 * leaves (W-013) or is written to (W-072). They are served in their order, for 2 ms between two turns, and at least one
 * each time.
 */
#ifndef BEAMGATE_DEFERRED_H
#define BEAMGATE_DEFERRED_H

#include "base/list.h"
#include "base/timers.h"

struct deferred {
    struct timers *timers;
    void (*serve)(struct list *node);
    struct list waiting;
    struct timer slice;
    uint64_t turn_us; /* the turn of the loop in which ends were counted */
    uint32_t ends;
};

/* serve() gets each node after it has been taken out, and may add it again. The timers are borrowed. */
void deferred_init(struct deferred *d, struct timers *ts, void (*serve)(struct list *node));
/* Nothing is served afterwards. */
void deferred_fini(struct deferred *d);
/* Queues a node of list_init(), unless it waits already. Its owner takes it out with list_remove() before it goes. */
void deferred_add(struct deferred *d, struct list *node);
/* Counts a client that leaves in this turn. */
void deferred_count_end(struct deferred *d);
/* Whether so many have left in this turn that further ones should wait. */
bool deferred_is_crowded(const struct deferred *d);

#endif
