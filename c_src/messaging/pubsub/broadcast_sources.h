/*
 * broadcast_sources.h: the nodes and gateways whose broadcasts come here, and when their coming and going is a gap in
 * what clients get (B-205).
 */
#ifndef BEAMGATE_BROADCAST_SOURCES_H
#define BEAMGATE_BROADCAST_SOURCES_H

#include "base/map.h"
#include "edge/topics/history.h"
#include "messaging/pubsub/pubsub.h"

/* Embedded in its owner, which fills the first four and borrows what they point to. */
struct broadcast_sources {
    struct histories *histories;
    const struct cluster *cluster;
    const struct pubsub *pubsub;
    struct timers *timers;
    struct list all;
    struct map by_name;
    struct timer timer; /* runs while a source is not connected */
    bool incomplete;    /* there was no memory for a source, so any lost connection may have been its */
};

void broadcast_sources_init(struct broadcast_sources *s);
void broadcast_sources_fini(struct broadcast_sources *s);
/* Takes what pubsub_watch_nodes() tells. */
void broadcast_sources_member(struct broadcast_sources *s, struct slice node, bool up);
/* Takes what pubsub_listen_for_news() tells. */
void broadcast_sources_news(struct broadcast_sources *s, struct slice node, enum pubsub_news news);
/* Another gateway has come or gone. */
void broadcast_sources_gateway(struct broadcast_sources *s, struct slice node, bool up);
/* A service broadcasts through that gateway, which is a source from now on. */
void broadcast_sources_gateway_sent(struct broadcast_sources *s, struct slice node);

#endif
