/* expiry.c: a timer for each token, and one queue of those that are due. */
#include "edge/expiry.h"

#include <stdlib.h>

#include "base/log.h"

/* Keeps the deadline of a token from the far future within 64 bits. */
#define LONGEST_MS UINT64_C(1000000000000000)

struct expiry {
    struct expiries *all;
    struct timer timer;
    struct list due;
    void (*expired)(void *owner);
    void *owner;
};

static void await_batch(struct expiries *all)
{
    if (!timer_armed(&all->batch) && timer_arm_in(all->timers, &all->batch, EXPIRY_INTERVAL_US) != BG_OK)
        log_limited(LOG_ERROR, "edge", "no memory for a timer: expired tokens wait for the next one", "");
}

static void on_batch(struct timer *t)
{
    struct expiries *all = container_of(t, struct expiries, batch);
    for (unsigned told = 0; told < EXPIRY_BATCH && !list_empty(&all->due); told++) {
        const struct expiry *e = container_of(list_pop(&all->due), struct expiry, due);
        e->expired(e->owner);
    }
    if (!list_empty(&all->due))
        await_batch(all);
}

static void on_due(struct timer *t)
{
    struct expiry *e = container_of(t, struct expiry, timer);
    list_append(&e->all->due, &e->due);
    await_batch(e->all);
}

void expiries_init(struct expiries *all, struct timers *timers)
{
    *all = (struct expiries){.timers = timers, .batch.fn = on_batch};
    list_init(&all->due);
}

void expiries_fini(struct expiries *all)
{
    timer_disarm(all->timers, &all->batch);
}

struct expiry *expiry_new(struct expiries *all, uint64_t now_ms, uint64_t expires_ms, void (*expired)(void *owner),
                          void *owner)
{
    const uint64_t left_ms = expires_ms > now_ms ? expires_ms - now_ms : 0;
    struct expiry *e = malloc(sizeof(*e));
    if (!e)
        return NULL;
    *e = (struct expiry){.all = all, .timer.fn = on_due, .expired = expired, .owner = owner};
    list_init(&e->due);
    if (timer_arm_in(all->timers, &e->timer, (left_ms < LONGEST_MS ? left_ms : LONGEST_MS) * 1000) == BG_OK)
        return e;
    free(e);
    return NULL;
}

void expiry_free(struct expiry *e)
{
    if (!e)
        return;
    timer_disarm(e->all->timers, &e->timer);
    list_remove(&e->due);
    free(e);
}
