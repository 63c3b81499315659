/*
 * link_timeout.h: asks each node to drop its link to this gateway when a full link stands still for seconds (D-27).
 *
 * A BEAM suspends every process that sends on a full link, and its tick timeout does not end a full link to a hidden
 * node. Without this timeout, a dead or frozen gateway would stop the node's broadcasts until TCP gives up.
 *
 * Each link gets a guard: a process on the node that tells a full link from one that merely loses packets. A process
 * that goes on sending after the drop makes the node dial again, and is suspended by that attempt too. The guard ends
 * such attempts.
 *
 * Without that, a sender that fills the node's distribution buffer (1 MB) would wait for `net_setuptime`, 7 s, and
 * again for each further buffer. The guard looks for such attempts every 10 ms, until the link is back or it has found
 * none for about 10 s. It leaves alone incoming handshakes, and attempts that suspend nobody.
 */
#ifndef BEAMGATE_LINK_TIMEOUT_H
#define BEAMGATE_LINK_TIMEOUT_H

#include "cluster/otp/node_loader.h"

/* Sets the timeout on the node's side of a link that has come up, and logs a warning if the node refuses. self is this
 * node's name. Gateways are not asked, nor are hidden nodes that have connected to us, such as remote shells. */
void link_timeout_set(struct remote_calls *rc, const char *self, const struct dist_link *l);

#endif
