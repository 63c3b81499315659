/*
 * node_wait_internal.h: what node_wait.c and node_wait_clients.c share: their state, the one timer that serves the
 * queues (E-174), and the queues of the clients.
 */
#ifndef BEAMGATE_NODE_WAIT_INTERNAL_H
#define BEAMGATE_NODE_WAIT_INTERNAL_H

#include "../record/request_record.h"

/* The most calls of each kind of queue that are woken in one iteration of the event loop. */
enum { NODE_QUEUE_TURN_CALLS = 256 };

/* All calls that wait for a node. */
struct node_waits {
    struct gateway *gw;
    struct list for_news;    /* the calls that wait for news of any node */
    struct timer news_timer; /* wakes them after the offers have changed */
    struct list services;    /* one queue for each service that has waiting calls with a hash or sticky key */
    struct map clients;      /* struct client_queue, by service and client */
    struct list due_clients; /* the client queues that have work to do */
    struct timer timer;      /* armed while there is any queue */
    uint64_t next_look_us;
    uint64_t news_us;      /* when there was last news of any node */
    uint64_t closed_us;    /* when a connection to a node was last closed */
    uint64_t stop_us;      /* during a shutdown, the deadline for calls that wait for any node; otherwise 0 */
    uint64_t boot_stop_us; /* during a shutdown, the deadline for calls that wait for a booting node */
    uint64_t lost_at_stop; /* the count of lost acknowledged calls when the shutdown began */
    bool is_being_served;
};

/* Returns whether any call is waiting for a node, or was until a moment ago. */
static inline bool node_timer_runs(const struct gateway *gw)
{
    return timer_armed(&gw->node_waits->timer);
}

/* Starts the timer, unless it is running. Call this before creating a queue. Returns false without memory. */
static inline bool node_timer_start(struct gateway *gw)
{
    struct node_waits *all = gw->node_waits;
    if (node_timer_runs(gw))
        return true;
    all->next_look_us = gw->o.timers->now_us + REQUEST_LOOK_AGAIN_US;
    return timer_arm(gw->o.timers, &all->timer, all->next_look_us) == BG_OK;
}

/* Makes the timer fire in the next iteration of the event loop. The timer must be running, so this cannot run out of
 * memory. */
static inline void node_timer_hasten(struct gateway *gw)
{
    (void)timer_arm_in(gw->o.timers, &gw->node_waits->timer, 0);
}

/* ---- the clients' queues ---- */

/* Adds the call to its client's queue, so that the client's later calls wait until this one has been sent. Returns
 * false without memory, or if the client has gone. */
bool client_queue_join(struct request *r);
/* Like client_queue_join(), for an acknowledged call that has found no node. The client's later calls wait until this
 * one has ended, and not only until it is sent. */
bool client_queue_join_to_catch_up(struct request *r);
/* Sets whether the client's later calls must wait until this acknowledged call has ended. The call must be in a
 * queue. */
void client_queue_set_catches_up(struct request *r, bool must_catch_up);
/* Makes an acknowledged call that has no node wait. request.go_on is called when it should look for a node again, and
 * at until_us at the latest. Returns false without memory. */
bool client_queue_park(struct request *r, enum awaited what, uint64_t until_us) MUST_CHECK;
/* Takes a call out of its queue, if it is in one. */
void client_queue_leave(struct request *r);

/* Call this when a call has found a node. If earlier calls of its client may have to go first, makes the call wait and
 * returns true; request.go_on resumes it. */
bool client_queue_wait_for_earlier(struct request *r) MUST_CHECK;
/* Returns whether an earlier call of the same client to the same service has had to wait for a node, and has not ended
 * yet. */
bool client_queue_has_backlog(const struct request *r);
/* Returns whether sending this call now would overtake earlier calls of its client that have not ended, and for which
 * it cannot wait any longer. */
bool client_queue_would_overtake(const struct request *r);

/* Makes all waiting calls look for a node again. is_event says that the nodes have changed, so that even a call which
 * has just looked must look again. */
void client_queues_look_again(struct gateway *gw, bool is_event);
/* Moves the deadline of each call that waits for a node to until_us, unless it is earlier already. */
void client_queues_limit_waits(struct gateway *gw, uint64_t until_us);
/* Wakes the calls whose turn has come, up to a limit for each iteration of the event loop. Returns whether more work is
 * left. */
bool client_queues_serve(struct gateway *gw);
/* Frees the queues. Their requests must have been freed before. */
void client_queues_fini(struct gateway *gw);

#endif
