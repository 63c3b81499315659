/*
 * connected_nodes.h: the lists of nodes that the gateway makes itself, without calling a node: for `nodes: {Node,
 * :list, []}` and for `nodes: :local` (E-9506, E-180).
 */
#ifndef BEAMGATE_CONNECTED_NODES_H
#define BEAMGATE_CONNECTED_NODES_H

#include "functions/routes/nodes_cache.h"

/* Returns a new list of the FunConfig's nodes, or NULL without memory. nodes_are_listed_here() must be true for the
 * FunConfig. */
struct node_list *connected_nodes_list(const struct nodes_cache *c, const struct fun_config *fc) MUST_CHECK;
/* Returns whether {Node, :list, []} means only the nodes that offer the service, and not all connected nodes
 * (S-206). */
bool node_list_means_offering_nodes(const struct nodes_cache *c, const struct offer_service *s);

#endif
