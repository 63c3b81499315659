/* request_node_timer.h: the one timer that serves the calls which wait for a node (E-174). */
#ifndef BEAMGATE_REQUEST_NODE_TIMER_H
#define BEAMGATE_REQUEST_NODE_TIMER_H

#include "../record/request_record.h"

/* The most calls of each kind of queue that are woken in one iteration of the event loop. */
enum { NODE_QUEUE_TURN_CALLS = 256 };

/* Returns whether any call is waiting for a node, or was until a moment ago. */
static inline bool node_timer_runs(const struct gateway *gw)
{
    return timer_armed(&gw->node_queues.timer);
}

/* Starts the timer, unless it is running. Call this before creating a queue. Returns false without memory. */
static inline bool node_timer_start(struct gateway *gw)
{
    struct node_queues *all = &gw->node_queues;
    if (node_timer_runs(gw))
        return true;
    all->next_look_us = gw->o.timers->now_us + REQUEST_LOOK_AGAIN_US;
    return timer_arm(gw->o.timers, &all->timer, all->next_look_us) == BG_OK;
}

/* Makes the timer fire in the next iteration of the event loop. The timer must be running, so this cannot run out of
 * memory. */
static inline void node_timer_hasten(struct gateway *gw)
{
    (void)timer_arm_in(gw->o.timers, &gw->node_queues.timer, 0);
}

#endif
