/* expiry.c: a timer for each token, on a clock of Unix time, and one timer of the loop that moves that clock. */
#include "edge/auth/expiry.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/log_hint.h"

/* Keeps the deadline of a token from the far future within 64 bits, and exact in JavaScript. */
#define LATEST_MS UINT64_C(1000000000000000)

struct expiry {
    struct expiries *all;
    struct timer timer; /* in expiries.deadlines */
    void (*expired)(void *owner);
    void *owner;
};

static uint64_t wall_us(const struct expiries *all)
{
    return (uint64_t)all->wall_ms() * 1000;
}

/* A check is never put off, so a stream of new tokens cannot delay those that are due. */
static int schedule_check(struct expiries *all)
{
    const uint64_t now_us = wall_us(all);
    const uint64_t next_us = timers_next(&all->deadlines);
    const uint64_t left_us = next_us > now_us ? next_us - now_us : 0;
    const uint64_t wait_us = left_us < EXPIRY_INTERVAL_US      ? EXPIRY_INTERVAL_US
                             : left_us > EXPIRY_CLOCK_CHECK_US ? EXPIRY_CLOCK_CHECK_US
                                                               : left_us;
    if (timer_armed(&all->check) && all->check.deadline_us <= all->timers->now_us + wait_us)
        return BG_OK;
    return timer_arm_in(all->timers, &all->check, wait_us);
}

static void on_check(struct timer *t)
{
    struct expiries *all = container_of(t, struct expiries, check);
    timers_run(&all->deadlines, wall_us(all), EXPIRY_BATCH);
    if (all->deadlines.count > 0 && schedule_check(all) != BG_OK)
        log_limited(LOG_ERROR, "edge", "no memory for a timer: expired tokens wait for the next one", "hint=\"%s\"",
                    LOG_HINT_NO_MEMORY);
}

static void on_due(struct timer *t)
{
    const struct expiry *e = container_of(t, struct expiry, timer);
    e->expired(e->owner);
}

void expiries_init(struct expiries *all, struct timers *timers, int64_t (*wall_ms)(void))
{
    *all = (struct expiries){.timers = timers, .wall_ms = wall_ms, .check.fn = on_check};
    timers_init(&all->deadlines, wall_us(all));
}

void expiries_fini(struct expiries *all)
{
    timer_disarm(all->timers, &all->check);
    timers_fini(&all->deadlines);
}

struct expiry *expiry_new(struct expiries *all, uint64_t expires_ms, void (*expired)(void *owner), void *owner)
{
    struct expiry *e = malloc(sizeof(*e));
    if (!e)
        return NULL;
    *e = (struct expiry){.all = all, .timer.fn = on_due, .expired = expired, .owner = owner};
    if (expiry_set(e, expires_ms) == BG_OK)
        return e;
    expiry_free(e);
    return NULL;
}

int expiry_set(struct expiry *e, uint64_t expires_ms)
{
    int rc = timer_arm(&e->all->deadlines, &e->timer, (expires_ms < LATEST_MS ? expires_ms : LATEST_MS) * 1000);
    return rc == BG_OK ? schedule_check(e->all) : rc;
}

uint64_t expiry_left_ms(const struct expiry *e)
{
    const uint64_t now_us = wall_us(e->all);
    return timer_armed(&e->timer) && e->timer.deadline_us > now_us ? (e->timer.deadline_us - now_us) / 1000 : 0;
}

void expiry_free(struct expiry *e)
{
    if (!e)
        return;
    timer_disarm(&e->all->deadlines, &e->timer);
    free(e);
}
