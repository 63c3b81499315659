/*
 * history_fetch.h: a gateway that starts fetches the histories of another one before it is ready, and later gives its
 * own to others (B-211).
 */
#ifndef BEAMGATE_HISTORY_FETCH_H
#define BEAMGATE_HISTORY_FETCH_H

#include "cluster/discovery/gateways.h"
#include "edge/topics/topics.h"

struct history_fetch;

struct history_fetch_options {
    struct topics *topics;
    struct gateways *gateways;
    struct timers *timers;
    const struct node_registry *nodes;
};

/* All is borrowed. NULL: e says why. */
struct history_fetch *history_fetch_new(const struct history_fetch_options *o, struct err *e) MUST_CHECK;
/* After gateways, before the topics. NULL is fine. */
void history_fetch_free(struct history_fetch *f);
/* Whether the histories have come, nobody has any, or five seconds are over. It stays true, and is true for NULL. */
bool history_fetch_is_over(const struct history_fetch *f);

#endif
