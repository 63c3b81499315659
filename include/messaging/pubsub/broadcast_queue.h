/*
 * broadcast_queue.h: broadcasts that hold structs of the application, which only its own JSON encoder may show (E-231). The
 * node that sent one is asked for its JSON; what that node broadcasts meanwhile waits behind it, in order.
 */
#ifndef BEAMGATE_BROADCAST_QUEUE_H
#define BEAMGATE_BROADCAST_QUEUE_H

#include "base/list.h"
#include "cluster/otp/remote_call.h"

/* What clients get. */
struct broadcast {
    struct slice topic;
    struct slice event;
    struct slice payload; /* JSON, or bytes */
    bool binary;
    struct slice pubsub; /* the name of the one that it came through, which outlives the queue; empty: none */
};

struct broadcast_queue {
    struct remote_calls *calls;
    const struct timers *timers;
    size_t max_bytes; /* of all that wait; each node has a share */
    void (*deliver)(void *ctx, const struct broadcast *m);
    void (*refuse)(void *ctx, struct slice node, const struct broadcast *m, const char *why);
    void *ctx;
    struct list senders;
    size_t bytes;
};

/* Everything but the list is the caller's to fill. */
void broadcast_queue_init(struct broadcast_queue *q);
void broadcast_queue_fini(struct broadcast_queue *q);
/* When the first that waits came; UINT64_MAX: none waits. */
uint64_t broadcast_queue_since(const struct broadcast_queue *q);
/* Whether a broadcast of that node must wait, too. */
bool broadcast_queue_holds(const struct broadcast_queue *q, struct slice node);
/* m, which is copied, waits for those before it. encode: its payload is a term, which its node is asked to encode. Later, or at
 * once, deliver or refuse is called. */
void broadcast_queue_put(struct broadcast_queue *q, struct slice node, const struct broadcast *m, bool encode);

#endif
