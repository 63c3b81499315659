/* pull_nodes.h: the nodes of a service whose ServiceConfig names a function in place of a list (F-081). */
#ifndef BEAMGATE_PULL_NODES_H
#define BEAMGATE_PULL_NODES_H

#include "cluster/discovery/function_nodes.h"
#include "functions/services/config_puller.h"

struct pull_nodes;

/* Calls config->nodes_function now and after each pull interval, and puts its answer into *supporters. It asks
 * config->added_by first, and other connected nodes when that fails. o and supporters are borrowed. Returns NULL
 * without memory. */
struct pull_nodes *pull_nodes_new(const struct config_puller_options *o, const struct service_config *config,
                                  struct function_nodes *supporters) MUST_CHECK;
/* Cancels its call. NULL is allowed. */
void pull_nodes_free(struct pull_nodes *p);

#endif
