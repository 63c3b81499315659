/*
 * unlisted_nodes.h: decides which nodes are the second choice for new work, because DNS does not list them (N-7600).
 * A platform keeps a node out of DNS until it is ready, although the node joins its cluster much earlier.
 *
 * The module does no I/O. It keeps its results in the registry and in the sets.
 *
 * Calls with a key and the choice of `[node()]` ignore the result, because DNS tells each gateway and worker of a
 * change at another time. The search for assets ignores it too, because a new release's assets may be only on unlisted
 * nodes.
 */
#ifndef BEAMGATE_UNLISTED_NODES_H
#define BEAMGATE_UNLISTED_NODES_H

#include "cluster/discovery/node_set.h"

/* What a review asks about connected nodes. Neither function may change a set. */
struct listing_facts {
    bool (*is_in_dns)(void *ctx, struct slice node);
    node_usable_fn *is_usable;
    void *ctx;
};

/* Decides anew for all connected nodes. The time that it takes is linear in their number. */
void unlisted_nodes_review(struct node_registry *r, const struct listing_facts *facts);
/* Takes back all decisions, so that no node is unlisted. */
void unlisted_nodes_clear(struct node_registry *r);
/* Returns whether the last review has made the node a second choice. */
bool node_is_unlisted(const struct node_registry *r, struct slice node);
/* Returns whether the last review has found fewer than half of the set's usable nodes in DNS. */
bool node_set_is_mostly_unlisted(const struct node_set *set);

#endif
