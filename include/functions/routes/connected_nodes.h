/* connected_nodes.h: the lists that the gateway makes itself, for {Node, :list, []} and `local` (E-160, E-180). */
#ifndef BEAMGATE_CONNECTED_NODES_H
#define BEAMGATE_CONNECTED_NODES_H

#include "functions/routes/nodes_cache.h"

/* Returns a new list for a FunConfig for which nodes_are_listed_here() holds, or NULL without memory. */
struct node_list *connected_nodes_list(const struct nodes_cache *c, const struct fun_config *fc) MUST_CHECK;
/* Returns whether {Node, :list, []} means only the nodes that offer the service (S-206). */
bool node_list_means_offering_nodes(const struct nodes_cache *c, const struct offer_service *s);

#endif
