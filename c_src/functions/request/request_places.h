/* request_places.h: a limited number of places for running calls, and the requests that wait for one (E-240). */
#ifndef BEAMGATE_REQUEST_PLACES_H
#define BEAMGATE_REQUEST_PLACES_H

#include "request_record.h"

#define PLACES_UNLIMITED UINT32_MAX

struct places {
    struct gateway *gw;
    uint32_t max;     /* for all workers together, if they are shared */
    uint32_t taken;   /* by this worker */
    uint32_t waiting; /* requests in the queue */
    struct queue queue;
    struct timer timer; /* the next look at the queue */
    uint64_t refused;
    uint64_t refused_us; /* time of the last refusal */

    struct shared_clients *shared; /* NULL: they are this worker's alone */
    uint64_t shared_id;
    uint64_t grab_us; /* the next time at which this worker may take more than its share */
    bool may_grab;    /* whether it may at this moment */
};

/* Makes places without a limit. */
void places_init(struct places *p, struct gateway *gw);
/* Has all workers that use this name count together. Without workers it does nothing. */
void places_share(struct places *p, struct slice name);
/* Nothing may wait any more. */
void places_fini(struct places *p);
/* Calls that run beyond a lower max go on. */
void places_set_max(struct places *p, uint32_t max);

/* The rest of places_take() and places_give(). */
bool places_take_shared(struct places *p) MUST_CHECK;
void places_tell_of_room(struct places *p);

/* Takes a place if one is free, whoever waits. */
static inline bool places_take(struct places *p)
{
    if (p->taken >= p->max || (p->shared && !places_take_shared(p)))
        return false;
    p->taken++;
    return true;
}

/* Gives one back. A request that waits gets it in a later step of the loop. */
static inline void places_give(struct places *p)
{
    p->taken--;
    if (p->shared || p->waiting > 0)
        places_tell_of_room(p);
}

/* Puts the request into the queue. Returns false without memory. Whenever it has its turn and a place may be free,
 * gateway.on_turn is called with it. That either takes it out of the queue, or returns false to end the turn. */
bool places_wait(struct places *p, struct request *r) MUST_CHECK;
/* Takes it out again. */
void places_leave(struct places *p, struct request *r);
/* Counts a request that was refused for want of one. */
void places_refuse(struct places *p);

#endif
