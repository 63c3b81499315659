/* pull_nodes.h: the nodes of a service whose ServiceConfig names a function in place of a list (F-081). */
#ifndef BEAMGATE_PULL_NODES_H
#define BEAMGATE_PULL_NODES_H

#include "cluster/discovery/function_nodes.h"
#include "functions/services/config_puller.h"

struct pull_nodes;

/* Calls config->nodes_function after each pull interval, and each second while none of the service's nodes is up. The
 * answer goes into *supporters. It asks config->added_by first, and then the connected nodes that have the function. If
 * hosts has names or patterns, it asks only those. o and supporters are borrowed. Returns NULL without memory. */
struct pull_nodes *pull_nodes_new(const struct config_puller_options *o, const struct service_config *config,
                                  char *const *hosts, uint32_t count, struct function_nodes *supporters) MUST_CHECK;
/* Connects to the hosts. It returns what node_set_start() does. */
int pull_nodes_start(struct pull_nodes *p, struct err *e);
/* Returns whether the options' allowlist is empty or has the node. */
bool pull_allows(const struct config_puller_options *o, struct slice node);
/* Cancels its call. NULL is allowed. */
void pull_nodes_free(struct pull_nodes *p);

#endif
