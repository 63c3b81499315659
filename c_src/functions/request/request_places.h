/* request_places.h: a limited number of places for running calls, and the requests that wait for one (E-240). */
#ifndef BEAMGATE_REQUEST_PLACES_H
#define BEAMGATE_REQUEST_PLACES_H

#include "request_record.h"

#define PLACES_UNLIMITED UINT32_MAX

/* What this worker has taken. */
struct places_count {
    uint32_t calls;
    uint32_t jobs; /* those of them that are jobs, see struct place_need */
};

/* The requests of a queue that wait for the same. While the first cannot go on, neither can the others, and other lanes
 * pass them. An empty lane stays while its last refusal matters. */
struct lane {
    struct list entry; /* in places.lanes */
    struct place_need need;
    struct queue queue;
    uint64_t began_us;          /* time at which it last ceased to be empty */
    uint64_t refused_before_us; /* time of its last refusal before that; 0: none */
    uint64_t refused_us;        /* time of its last refusal; 0: none */
    uint64_t kept_until_us;
    uint64_t blocked_in; /* the last look at which its first request could not go on */
};

struct places {
    struct gateway *gw;
    uint32_t max;              /* for all workers together, if they are shared */
    struct places_count taken; /* on all nodes */
    uint32_t waiting;          /* requests in all lanes */
    struct list lanes;         /* the one that was served longest ago first */
    struct timer timer;        /* the next look at them */
    uint64_t looks;
    bool has_new_room; /* whether room has come since the last look */
    uint64_t refused;
    uint64_t refused_us; /* time of the last refusal */

    /* Only for a bound of the operator's. */
    const char *match;             /* its pattern; NULL for a function's own places */
    bool is_per_node;              /* whether max holds for each node */
    struct map nodes;              /* the counts of the nodes on which it has calls then, by id */
    bool matches_sync;             /* whether a sync function fits the pattern */
    uint64_t recheck_us;           /* the time from which that is looked up again */
    struct shared_clients *shared; /* NULL: they are this worker's alone */
    uint64_t shared_id;
    uint64_t grab_us; /* the next time at which this worker may take more than its share */
    bool may_grab;    /* whether it may at this moment */
};

/* Makes places without a limit. */
void places_init(struct places *p, struct gateway *gw);
/* Makes them those of a bound, which all workers count together. match is borrowed. */
void places_bind(struct places *p, const char *match, bool is_per_node);
/* Nothing may wait or be taken any more. */
void places_fini(struct places *p);
/* Calls that run beyond a lower max go on. */
void places_set_max(struct places *p, uint32_t max);
/* Returns the id of a node for struct place_need, which is the same in all workers. */
uint64_t places_node_id(const struct gateway *gw, struct slice node);

/* The rest of places_take() and places_undo(). */
bool places_take_bound(struct places *p, struct place_need need) MUST_CHECK;
void places_undo_bound(struct places *p, struct place_need need);
/* Lets the requests that wait try again, in a later step of the loop. */
void places_tell_of_room(struct places *p);

/* Takes a place if one is free, whoever waits. */
static inline bool places_take(struct places *p, struct place_need need)
{
    if (p->match)
        return places_take_bound(p, need);
    if (p->taken.calls >= p->max)
        return false;
    p->taken.calls++;
    return true;
}

/* Gives back a place that was taken in this step of the loop, so that nobody has missed it. */
static inline void places_undo(struct places *p, struct place_need need)
{
    if (p->match)
        places_undo_bound(p, need);
    else
        p->taken.calls--;
}

/* Gives a place back. */
static inline void places_give(struct places *p, struct place_need need)
{
    places_undo(p, need);
    if (p->waiting > 0)
        places_tell_of_room(p);
}

/* Returns whether this worker alone leaves no such place. */
bool places_are_full(struct places *p, struct place_need need);

/* Returns the lane for that need, or NULL if there is none. */
struct lane *places_find_lane(const struct places *p, struct place_need need);
/* The same, but NULL only without memory. Other lanes that are empty may be freed. */
struct lane *places_lane(struct places *p, struct place_need need) MUST_CHECK;
/* E-3102: returns whether a call that joins the lane now is part of a burst, and so may wait for patience_us. */
bool lane_is_burst(const struct lane *lane, uint64_t patience_us, uint64_t now_us);
/* Puts the request into the lane. Returns false without memory. Whenever it has its turn and a place may be free,
 * gateway.on_turn is called with it. That either takes it out of the lane, or returns false to end the lane's turn. */
bool places_wait(struct places *p, struct lane *lane, struct request *r) MUST_CHECK;
/* Takes it out again. */
void places_leave(struct places *p, struct lane *lane, struct request *r);
/* Notes that the first request of the lane goes on, so that other lanes and askers are next. */
void places_note_turn(struct places *p, struct lane *lane);
/* Counts a request that was refused for want of a place. The lane remembers that for patience_us at least. */
void places_refuse(struct places *p, struct lane *lane, uint64_t patience_us);

#endif
