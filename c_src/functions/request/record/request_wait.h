/*
 * request_wait.h: what a request waits for. A wait has a name, and may have a place in a list and a timer. All three
 * begin and end together, and a new wait ends the one before. Nothing else writes request.wait.
 */
#ifndef BEAMGATE_REQUEST_WAIT_H
#define BEAMGATE_REQUEST_WAIT_H

#include "request_record.h"

static inline bool request_awaits(const struct request *r, enum awaited what)
{
    return r->wait.what == what;
}

/* Adds the present wait to the request's times and the gateway's. */
void wait_count_time(struct request *r);
/* Returns the request's time outside its function so far, the present wait included (O-170). */
struct waited request_waited(const struct request *r);

/* Ends the request's wait, if it has one. A call or question that is under way goes on. */
static inline void wait_end(struct request *r)
{
    if (request_awaits(r, AWAITS_NOTHING))
        return;
    wait_count_time(r);
    r->wait.what = AWAITS_NOTHING;
    list_remove(&r->wait.link);
    timer_disarm(r->gw->o.timers, &r->wait.timer);
}

/* The same if it waits for this. */
static inline void wait_end_if(struct request *r, enum awaited what)
{
    if (request_awaits(r, what))
        wait_end(r);
}

/* Begins a wait, at the end of the list unless that is NULL. */
static inline void wait_begin(struct request *r, enum awaited what, struct list *list)
{
    wait_end(r);
    r->wait.what = what;
    r->wait.count++;
    r->wait.since_us = r->gw->o.timers->now_us;
    if (list)
        list_append(list, &r->wait.link);
}

/* The same with a timer. Returns false without memory, and then the request waits for nothing. */
static inline bool wait_until(struct request *r, enum awaited what, struct list *list, uint64_t until_us, timer_fn *fn)
{
    wait_begin(r, what, list);
    r->wait.timer.fn = fn;
    if (timer_arm(r->gw->o.timers, &r->wait.timer, until_us) != BG_OK)
        wait_end(r);
    return request_awaits(r, what);
}

/* The same for so long, without a list. */
static inline bool wait_at_most(struct request *r, enum awaited what, uint64_t us, timer_fn *fn)
{
    return wait_until(r, what, NULL, r->gw->o.timers->now_us + us, fn);
}

/* Lets the rest of a wait count as a new one, with the same list and timer. */
static inline void wait_count_again(struct request *r)
{
    r->wait.count++;
}

/* Moves the timer of a wait, which is armed or has just fired. That needs no memory. */
static inline void wait_move_timer(struct request *r, uint64_t us)
{
    (void)timer_arm_in(r->gw->o.timers, &r->wait.timer, us);
}

/* Each returns the request of a wait's part. The wait goes on. */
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

/* The same as the function of a wait's timer. */
static inline void wait_resume_by_timer(struct timer *t)
{
    wait_resume(waiter_of_timer(t));
}

/* Begins the wait for the end of a call or question, whose owner and tag are the gateway and the request's handle.
 * Returns false for HANDLE_NONE. */
static inline bool wait_for_answer(struct request *r, handle_t call)
{
    r->call = call;
    if (call != HANDLE_NONE)
        wait_begin(r, AWAITS_ANSWER, NULL);
    return call != HANDLE_NONE;
}

/* Ends that wait. Returns the request, or NULL if it has ended meanwhile. */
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
