/*
 * broadcast_forward.h: sends this gateway's broadcasts to the members of a PubSub, each with a dispatcher that its node
 * has (B-031).
 */
#ifndef BEAMGATE_BROADCAST_FORWARD_H
#define BEAMGATE_BROADCAST_FORWARD_H

#include "base/list.h"
#include "messaging/pubsub/pubsub.h"

#define DISPATCHER_OF_CHANNELS "Elixir.Phoenix.Channel.Server"
#define DISPATCHER_OF_PUBSUB "Elixir.Phoenix.PubSub"

struct node_exports;

/* The owner sets the first four members, which are borrowed, and calls broadcast_forward_init(). */
struct broadcast_forward {
    struct pubsub *pubsub;
    struct cluster *cluster;
    struct node_exports *exports; /* NULL: every node has Phoenix */
    size_t max_bytes;             /* bound of bytes */
    size_t bytes;                 /* memory of the broadcasts that wait */
    struct list nodes;            /* nodes for which some wait */
};

/* One broadcast for one PubSub. */
struct forwarded {
    struct slice pubsub; /* name of the PubSub */
    struct slice topic;
    struct slice message; /* the Broadcast struct, as a term */
};

void broadcast_forward_init(struct broadcast_forward *f);
/* Drops what still waits. */
void broadcast_forward_fini(struct broadcast_forward *f);
/* Sends it to the node, if that is a member. While the node is asked for its dispatcher, a copy waits, and the order
 * stays. A broadcast that cannot wait is logged. */
void broadcast_forward(struct broadcast_forward *f, struct slice node, const struct forwarded *m);

#endif
