/* request_node_timer.h: the one timer that serves the calls which wait for a node (E-174). */
#ifndef BEAMGATE_REQUEST_NODE_TIMER_H
#define BEAMGATE_REQUEST_NODE_TIMER_H

#include "../record/request_record.h"

/* The most calls of one kind that look for a node in one turn of the loop. */
enum { NODE_QUEUE_TURN_CALLS = 256 };

/* Returns whether any call waits for a node, or has done so a moment ago. */
static inline bool node_timer_runs(const struct gateway *gw)
{
    return timer_armed(&gw->node_queues.timer);
}

/* Starts the timer for a new queue. Returns false without memory. */
static inline bool node_timer_start(struct gateway *gw)
{
    struct node_queues *all = &gw->node_queues;
    if (node_timer_runs(gw))
        return true;
    all->next_look_us = gw->o.timers->now_us + REQUEST_LOOK_AGAIN_US;
    return timer_arm(gw->o.timers, &all->timer, all->next_look_us) == BG_OK;
}

/* Has the queues served in the next turn of the loop. The timer must run, so this needs no memory. */
static inline void node_timer_hasten(struct gateway *gw)
{
    (void)timer_arm_in(gw->o.timers, &gw->node_queues.timer, 0);
}

#endif
