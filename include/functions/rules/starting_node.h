/*
 * starting_node.h: nodes that have just come up. A node is in the cluster before its application has started, and each call
 * of a module that is not loaded yet makes its code server search the disk. Some hundred a second leave it no time to load the
 * application: it never starts as long as clients call. So in a node's first minute one question stands for all calls of a
 * module, and no call is sent before the node has said that it can load it.
 */
#ifndef BEAMGATE_STARTING_NODE_H
#define BEAMGATE_STARTING_NODE_H

#include "base/call.h"
#include "base/timers.h"

struct starting_nodes;

struct starting_options {
    struct timers *timers;
    const struct call_ops *call;
    /* A node has said whether it has a module. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* *o is copied, what it points to is borrowed. NULL without memory. */
struct starting_nodes *starting_nodes_new(const struct starting_options *o) MUST_CHECK;
/* Questions under way must not be answered any more. */
void starting_nodes_free(struct starting_nodes *s);

void starting_node_up(struct starting_nodes *s, struct slice node);
void starting_node_down(struct starting_nodes *s, struct slice node);
/* True: nothing speaks against a call of the module there. Else *why is CALL_CONNECTING while the node is asked, and
 * CALL_ABSENT when it does not have the module, or not yet: it is asked again after a moment. */
bool starting_node_has(struct starting_nodes *s, struct slice node, struct slice module, enum call_outcome *why);

#endif
