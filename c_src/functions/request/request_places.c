/*
 * request_places.c: see request_places.h. The queue is served from a timer, and never within the end of another
 * request.
 *
 * Workers count together in their shared memory, and nothing tells one that another has given a place back. So a worker
 * with a queue looks every two milliseconds. In between it takes only its share of the places, or one that is always
 * busy would hand each place on among its own clients.
 */
#include "request_places.h"

#include "base/shared_clients.h"
#include "request_queue.h"

enum { LOOK_US = 2000, TURN_REQUESTS = 256 /* that begin in one turn of the loop */ };

static void look_in(struct places *p, uint64_t us)
{
    (void)timer_arm_in(p->gw->o.timers, &p->timer, us); /* If that fails, the next end of a call tries again. */
}

static bool has_work(const struct places *p)
{
    return p->waiting > 0 && p->taken < p->max && !p->gw->is_ending;
}

static void on_look(struct timer *t)
{
    struct places *p = container_of(t, struct places, timer);
    uint64_t now_us = p->gw->o.timers->now_us;
    unsigned turns = 0;
    p->may_grab = now_us >= p->grab_us;
    if (p->may_grab)
        p->grab_us = now_us + LOOK_US;
    while (turns < TURN_REQUESTS && has_work(p) && p->gw->on_turn(queue_first(&p->queue)))
        turns++;
    p->may_grab = false;
    if (turns == TURN_REQUESTS)
        look_in(p, 0);
    else if (p->shared && p->waiting > 0 && !timer_armed(t) && !p->gw->is_ending)
        look_in(p, p->grab_us - now_us);
}

void places_init(struct places *p, struct gateway *gw)
{
    *p = (struct places){.gw = gw, .max = PLACES_UNLIMITED, .timer.fn = on_look};
    queue_init(&p->queue);
}

void places_share(struct places *p, struct slice name)
{
    p->shared = p->gw->o.limits ? p->gw->o.limits->shared : NULL;
    p->shared_id = shared_clients_id(p->shared, name);
}

void places_fini(struct places *p)
{
    timer_disarm(p->gw->o.timers, &p->timer);
}

void places_set_max(struct places *p, uint32_t max)
{
    p->max = max;
    if (has_work(p))
        look_in(p, 0);
}

bool places_take_shared(struct places *p)
{
    uint64_t rivals = p->may_grab ? 0 : shared_count_others(p->shared, SHARED_BOUND_QUEUES, p->shared_id);
    bool is_within_share = ((uint64_t)p->taken + 1) * (rivals + 1) <= p->max;
    return is_within_share && shared_count_raise(p->shared, SHARED_BOUND_CALLS, p->shared_id, p->taken + 1, p->max);
}

void places_tell_of_room(struct places *p)
{
    if (p->shared)
        shared_count_set(p->shared, SHARED_BOUND_CALLS, p->shared_id, p->taken);
    if (has_work(p))
        look_in(p, 0);
}

bool places_wait(struct places *p, struct request *r)
{
    if (!queue_reserve(&p->queue, r))
        return false;
    queue_add(&p->queue, r);
    if (p->waiting++ > 0 || !p->shared)
        return true;
    shared_count_set(p->shared, SHARED_BOUND_QUEUES, p->shared_id, 1);
    p->grab_us = p->gw->o.timers->now_us + LOOK_US;
    look_in(p, LOOK_US);
    return true;
}

void places_leave(struct places *p, struct request *r)
{
    queue_leave(&p->queue, r);
    if (--p->waiting == 0 && p->shared)
        shared_count_set(p->shared, SHARED_BOUND_QUEUES, p->shared_id, 0);
}

void places_refuse(struct places *p)
{
    p->refused++;
    p->refused_us = p->gw->o.timers->now_us;
}
