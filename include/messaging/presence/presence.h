/*
 * presence.h: who is there, for clients in the gateway's own channels: they are tracked together with the clients of all
 * Elixir nodes and gateways, and get presence_state and presence_diff as from Phoenix.Presence (T-).
 */
#ifndef BEAMGATE_PRESENCE_H
#define BEAMGATE_PRESENCE_H

#include "base/call.h"
#include "config/config.h"
#include "edge/edge.h"
#include "messaging/pubsub/pubsub.h"

struct presences;

struct presences_options {
    const struct presence_settings *settings; /* one for each Presence module */
    uint32_t count;
    size_t max_bytes; /* of all presences */
    const struct node_identity *self;
    struct timers *timers;
    struct metrics *metrics;
    struct call_ops call;
    struct pubsub *pubsub;
    struct edge *edge;
};

/* All is borrowed. To be made before the loop turns, so that it hears of all nodes and channels. NULL: e says why. */
struct presences *presences_new(const struct presences_options *o, struct err *e) MUST_CHECK;
/* Returns whether settings[index] has `fetch` on, while no connected node is known to run its module. */
bool presences_lack_module(const struct presences *ps, uint32_t index);
/* This node leaves: on all others its clients leave at once (T-058), and nobody is told anything more. The PubSub may go
 * after this. NULL is allowed, here and below. */
void presences_goodbye(struct presences *ps);
/* Not before the edge and its clients have gone. */
void presences_free(struct presences *ps);

#endif
