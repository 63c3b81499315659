/*
 * request_wait.h: tracks what a request waits for. A wait has a kind (enum awaited), and optionally an entry in a list
 * and a timer. All three begin and end together, and a new wait ends the previous one. No other module writes
 * request.wait.
 */
#ifndef BEAMGATE_REQUEST_WAIT_H
#define BEAMGATE_REQUEST_WAIT_H

#include "request_record.h"

static inline bool request_awaits(const struct request *r, enum awaited what)
{
    return r->wait.what == what;
}

/* Adds the duration of the current wait to the request's and the gateway's wait statistics. */
void wait_count_time(struct request *r);
/* Returns how long the request has waited so far, including the current wait. The time in which its function ran does
 * not count (O-170). */
struct waited request_waited(const struct request *r);

/* Ends the request's wait, if it has one. This does not cancel a pending call to a node. */
static inline void wait_end(struct request *r)
{
    if (request_awaits(r, AWAITS_NOTHING))
        return;
    wait_count_time(r);
    r->wait.what = AWAITS_NOTHING;
    list_remove(&r->wait.link);
    timer_disarm(r->gw->o.timers, &r->wait.timer);
}

/* Ends the request's wait only if it is of this kind. */
static inline void wait_end_if(struct request *r, enum awaited what)
{
    if (request_awaits(r, what))
        wait_end(r);
}

/* Begins a wait, and appends the request to the list unless the list is NULL. */
static inline void wait_begin(struct request *r, enum awaited what, struct list *list)
{
    wait_end(r);
    r->wait.what = what;
    r->wait.count++;
    r->wait.since_us = r->gw->o.timers->now_us;
    if (list)
        list_append(list, &r->wait.link);
}

/* Like wait_begin(), with a timer that calls fn at until_us. Returns false if there is no memory for the timer; the
 * request is then not waiting. */
static inline bool wait_until(struct request *r, enum awaited what, struct list *list, uint64_t until_us, timer_fn *fn)
{
    wait_begin(r, what, list);
    r->wait.timer.fn = fn;
    if (timer_arm(r->gw->o.timers, &r->wait.timer, until_us) != BG_OK)
        wait_end(r);
    return request_awaits(r, what);
}

/* Like wait_until(), with a duration in place of a deadline, and without a list. */
static inline bool wait_at_most(struct request *r, enum awaited what, uint64_t us, timer_fn *fn)
{
    return wait_until(r, what, NULL, r->gw->o.timers->now_us + us, fn);
}

/* Counts the rest of the current wait as a new wait, so that choice_is_stale() becomes true again. The list entry and
 * the timer stay as they are. */
static inline void wait_count_again(struct request *r)
{
    r->wait.count++;
}

/* Makes the wait's timer fire `us` from now. The timer must be armed or have just fired, so this cannot run out of
 * memory. */
static inline void wait_move_timer(struct request *r, uint64_t us)
{
    (void)timer_arm_in(r->gw->o.timers, &r->wait.timer, us);
}

/* These two return the request that owns a wait's timer or list entry. They do not end the wait. */
static inline struct request *waiter_of_timer(struct timer *t)
{
    return container_of(t, struct request, wait.timer);
}

static inline struct request *waiter_of_link(struct list *link)
{
    return container_of(link, struct request, wait.link);
}

/* Ends the wait, and calls request.go_on. */
static inline void wait_resume(struct request *r)
{
    wait_end(r);
    r->go_on(r, NULL);
}

/* A timer callback that calls wait_resume(), for use with wait_until(). */
static inline void wait_resume_by_timer(struct timer *t)
{
    wait_resume(waiter_of_timer(t));
}

/* Makes the request wait for the result of a call to a node. The call must have been made with the gateway as its owner
 * and the request's handle as its tag. Returns false if call is HANDLE_NONE, which means that it was not sent. */
static inline bool wait_for_answer(struct request *r, handle_t call)
{
    r->call = call;
    if (call != HANDLE_NONE)
        wait_begin(r, AWAITS_ANSWER, NULL);
    return call != HANDLE_NONE;
}

/* Ends the wait that wait_for_answer() has begun. Returns the request, or NULL if the request has ended meanwhile. */
static inline struct request *wait_answered(const struct gateway *gw, uint64_t tag)
{
    struct request *r = request_find(gw, tag);
    if (!r)
        return NULL;
    r->call = HANDLE_NONE;
    if (!request_awaits(r, AWAITS_ANSWER))
        return r;
    if (!r->tries.is_running)
        wait_count_time(r);
    r->wait.what = AWAITS_NOTHING;
    return r;
}

#endif
