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
    uint64_t expires_ms;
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

static uint64_t time_left_us(const struct expiry *e)
{
    const uint64_t now_ms = (uint64_t)e->all->wall_ms();
    const uint64_t left_ms = e->expires_ms > now_ms ? e->expires_ms - now_ms : 0;
    return (left_ms < LONGEST_MS ? left_ms : LONGEST_MS) * 1000;
}

/* Timers count from the start of the loop's turn, so one that was armed late in a long turn comes early. */
static void on_due(struct timer *t)
{
    struct expiry *e = container_of(t, struct expiry, timer);
    const uint64_t left_us = time_left_us(e);
    if (left_us > 0 && timer_arm_in(e->all->timers, t, left_us) == BG_OK)
        return;
    list_append(&e->all->due, &e->due);
    await_batch(e->all);
}

void expiries_init(struct expiries *all, struct timers *timers, int64_t (*wall_ms)(void))
{
    *all = (struct expiries){.timers = timers, .wall_ms = wall_ms, .batch.fn = on_batch};
    list_init(&all->due);
}

void expiries_fini(struct expiries *all)
{
    timer_disarm(all->timers, &all->batch);
}

struct expiry *expiry_new(struct expiries *all, uint64_t expires_ms, void (*expired)(void *owner), void *owner)
{
    struct expiry *e = malloc(sizeof(*e));
    if (!e)
        return NULL;
    *e = (struct expiry){.all = all, .timer.fn = on_due, .expires_ms = expires_ms, .expired = expired, .owner = owner};
    list_init(&e->due);
    if (timer_arm_in(all->timers, &e->timer, time_left_us(e)) == BG_OK)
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
