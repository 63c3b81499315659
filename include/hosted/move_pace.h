/*
 * move_pace.h: when an application's moving clients reach their next node (H-5308). phoenix.js joins again after a
 * fixed time, so without a pace all would do that at once (H-093).
 *
 * The rule: clients wait in queues, and a queue is served at `rate` while those above it are empty. phoenix.js
 * discards a buffered push after 10 s, so two quotas bound who has been told and still needs the pace:
 *
 *   the notice   5 s of clients that have lost their node, after their pause of a second
 *   the backlog  3 s of clients that may go on at any moment, when their old application ends
 *
 * It does no I/O. Each `rate` is in clients a second, and above 0.
 */
#ifndef BEAMGATE_MOVE_PACE_H
#define BEAMGATE_MOVE_PACE_H

#include "base/list.h"

enum pace_queue {
    PACE_URGENT,   /* clients that pass the pace, such as those whose users expect an answer */
    PACE_ARRIVALS, /* clients that have had their turn, and whose old socket has ended */
    PACE_REJOINS,  /* clients that have lost their node, and know that */
    PACE_PAUSING,  /* such clients before their join; they go on to PACE_REJOINS at their place's time */
    PACE_UNTOLD,   /* clients that have lost their node, and do not know that yet */
    PACE_QUEUES
};

/* One client's part. Only these functions write it. */
struct pace_place {
    struct list link;
    uint64_t at_us; /* the time that orders its queue */
    enum pace_queue queue;
    bool has_turn; /* whether it is in the backlog: it has had its turn, and lacks its next socket */
};

struct move_pace {
    struct list queues[PACE_QUEUES];
    uint32_t lengths[PACE_QUEUES];
    uint32_t backlog;
    uint64_t next_connect_us;
};

void move_pace_init(struct move_pace *p);
/* The place is then in no queue. Before it is freed, it must be so again, and have no turn. */
void move_pace_place_init(struct pace_place *place);

/* Takes the place from its queue, if it has one, and puts it behind all of that queue whose time is not later. */
void move_pace_enter(struct move_pace *p, struct pace_place *place, enum pace_queue queue, uint64_t at_us);
/* Takes the place from its queue, if it has one. */
void move_pace_leave(struct move_pace *p, struct pace_place *place);
bool move_pace_is_in(const struct pace_place *place, enum pace_queue queue);

/* A turn may be given only if the place is in the backlog already, or that has room. */
void move_pace_set_turn(struct move_pace *p, struct pace_place *place, bool has_turn);
bool move_pace_backlog_has_room(const struct move_pace *p, uint32_t rate);

/* Returns the first of PACE_UNTOLD if the notice has room for it, or NULL. It stays in that queue. */
struct pace_place *move_pace_next_to_tell(const struct move_pace *p, uint32_t rate);
/* Returns a client that may go on now, counted and out of its queue, or NULL. */
struct pace_place *move_pace_take(struct move_pace *p, uint64_t now_us, uint32_t rate);
/* Returns when one of those two will have a client, which may be in the past, or UINT64_MAX if nobody waits. */
uint64_t move_pace_due_us(const struct move_pace *p, uint32_t rate);

#endif
