/*
 * broadcast_delay.h: other gateways can use a client's position only if this one has heard all broadcasts of that time, and if
 * they know its clock (B-206). So once a second each node is asked whether it can broadcast, and for its time, and each gateway
 * for its newest position.
 */
#ifndef BEAMGATE_BROADCAST_DELAY_H
#define BEAMGATE_BROADCAST_DELAY_H

#include "cluster/discovery/gateways.h"
#include "edge/topics/history.h"
#include "messaging/pubsub/broadcast_queue.h"
#include "messaging/pubsub/pubsub.h"

/* Embedded in its owner, which fills the first seven and borrows what they point to. */
struct broadcast_delay {
    struct histories *histories;
    struct cluster *cluster;
    const struct pubsub *pubsub;
    const struct gateways *gateways;
    const struct broadcast_queue *queue;
    const char *part; /* of the gateways that matter */
    struct remote_calls *calls;
    struct timers *timers;
    struct timer timer;
    uint64_t asked_us;
    uint64_t ended_us;    /* when the last round began that has ended */
    uint32_t waiting;     /* for so many answers since then */
    int64_t mark;         /* what members broadcast for us in this round */
    uint32_t broadcast;   /* how many have done so */
    uint32_t came;        /* and what came of it */
};

/* BG_ENOMEM. */
int broadcast_delay_start(struct broadcast_delay *d) MUST_CHECK;
/* True: this was broadcast for a gateway, perhaps for us, and is for nobody else. */
bool broadcast_delay_hear(struct broadcast_delay *d, struct slice message);
/* A member has come or gone. Other gateways must not be told the old members until the next round: they would take us for a
 * gateway that hears other nodes, and forget our clock. */
void broadcast_delay_count_members(const struct broadcast_delay *d);
/* Harmless when it has not started. */
void broadcast_delay_stop(struct broadcast_delay *d);

#endif
