/*
 * link_timeout.h: asks each node to drop its link to this gateway when the gateway takes no data for seconds (D-27).
 *
 * A BEAM suspends every process that sends on a full link, and its tick timeout does not end a full link to a hidden
 * node. Without this timeout, a dead or frozen gateway would stop the node's broadcasts until TCP gives up.
 *
 * A process that goes on sending after the drop makes the node dial again, and is suspended by that attempt too. So
 * each link also gets a guard: a process on the node that ends such attempts.
 */
#ifndef BEAMGATE_LINK_TIMEOUT_H
#define BEAMGATE_LINK_TIMEOUT_H

#include "cluster/otp/remote_script.h"

/* The owner fills in the first three. It borrows them, and must live as long as calls does. */
struct link_timeout {
    const struct node_identity *self;
    struct cluster *cluster;
    struct remote_calls *calls;
    struct remote_script guard; /* This one is not the owner's. */
};

/* Sets the timeout on the node's side of a link that has come up, and logs a warning if the node refuses. Hidden nodes
 * that have connected to us, such as remote shells, are not asked. */
void link_timeout_set(struct link_timeout *t, const struct dist_link *l);

#endif
