/*
 * pull_nodes.h: finds the nodes to pull from, for a service whose ServiceConfig has a function in place of a list of
 * nodes (F-081).
 */
#ifndef BEAMGATE_PULL_NODES_H
#define BEAMGATE_PULL_NODES_H

#include "cluster/discovery/function_nodes.h"
#include "functions/services/config_puller.h"

struct pull_nodes;

/* Calls config->nodes_function once in each pull interval, and every second while none of the service's nodes is up.
 * The answer is stored in *supporters. The function is first called on config->added_by, and then on the connected
 * nodes that have it. If `hosts` has names or patterns, only matching nodes are used for that. o and supporters must
 * outlive the result. Returns NULL without memory. */
struct pull_nodes *pull_nodes_new(const struct config_puller_options *o, const struct service_config *config,
                                  char *const *hosts, uint32_t count, struct function_nodes *supporters) MUST_CHECK;
/* Connects to the hosts that pull_nodes_new() was given. Returns the result of node_set_start(). */
int pull_nodes_start(struct pull_nodes *p, struct err *e);
/* Returns whether pull.node_allowlist allows pulling from the node. An empty list allows all nodes. */
bool pull_allows(const struct config_puller_options *o, struct slice node);
/* Cancels a running call of the nodes function, and frees p, which may be NULL. */
void pull_nodes_free(struct pull_nodes *p);

#endif
