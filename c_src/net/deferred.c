/* deferred.c: a queue of connections whose costly work gets a slice of each turn. */
#include "net/deferred.h"

#include "base/log.h"
#include "base/log_hint.h"

enum { ENDS_AT_ONCE = 32, SLICE_US = 2000 };

static void on_slice(struct timer *t)
{
    struct deferred *d = container_of(t, struct deferred, slice);
    uint64_t end_us = clock_now_us() + SLICE_US;
    for (bool late = false; !late && !list_empty(&d->waiting); late = clock_now_us() >= end_us)
        d->serve(list_pop(&d->waiting));
    if (!list_empty(&d->waiting))
        timer_arm_in(d->timers, t, 0);
}

void deferred_init(struct deferred *d, struct timers *ts, void (*serve)(struct list *node))
{
    *d = (struct deferred){.timers = ts, .serve = serve, .slice.fn = on_slice};
    list_init(&d->waiting);
}

void deferred_fini(struct deferred *d)
{
    timer_disarm(d->timers, &d->slice);
}

void deferred_add(struct deferred *d, struct list *node)
{
    if (!list_linked(node))
        list_append(&d->waiting, node);
    if (!timer_armed(&d->slice) && timer_arm_in(d->timers, &d->slice, 0) != BG_OK)
        log_limited(LOG_ERROR, "edge", "no memory for a timer: clients wait for the next one", "hint=\"%s\"",
                    LOG_HINT_NO_MEMORY);
}

void deferred_count_end(struct deferred *d)
{
    if (d->turn_us != d->timers->now_us) {
        d->turn_us = d->timers->now_us;
        d->ends = 0;
    }
    d->ends++;
}

bool deferred_is_crowded(const struct deferred *d)
{
    return d->ends >= ENDS_AT_ONCE && d->turn_us == d->timers->now_us;
}
