/*
 * broadcasts.h: what the applications' nodes and other gateways broadcast reaches the clients here (B-003 to B-025), and
 * what a service broadcasts through this gateway reaches all.
 */
#ifndef BEAMGATE_BROADCASTS_H
#define BEAMGATE_BROADCASTS_H

#include "cluster/discovery/gateways.h"
#include "edge/edge.h"
#include "edge/topics/topics.h"
#include "messaging/pubsub/pubsub.h"

struct broadcasts;
struct node_exports;

struct broadcasts_options {
    const struct pubsub_settings *settings;
    struct edge *edge;
    struct pubsub *pubsub;
    struct gateways *gateways;
    struct cluster *cluster;
    struct timers *timers;
    struct remote_calls *calls;
    struct metrics *metrics;
    struct topics *topics; /* those of the edge */
    struct node_exports *exports; /* NULL: every node has Phoenix */
};

/* All is borrowed. NULL: e says why. */
struct broadcasts *broadcasts_new(const struct broadcasts_options *o, struct err *e) MUST_CHECK;
/* After pubsub and gateways. NULL is fine. */
void broadcasts_free(struct broadcasts *b);

/* For services: 'Elixir.Beamgate':broadcast/3 and disconnect/1. */
struct rpc_group rpc_broadcasts(struct broadcasts *b);

#endif
