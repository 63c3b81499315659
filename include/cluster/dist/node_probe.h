/*
 * node_probe.h: learns the name of the node that listens at an address (N-042). A probe begins a handshake and closes
 * the connection after the node's challenge. It never uses the cookie, and it leaves an existing link alone (N-024).
 */
#ifndef BEAMGATE_NODE_PROBE_H
#define BEAMGATE_NODE_PROBE_H

#include "base/list.h"
#include "cluster/dist/cluster.h"

struct probe_result {
    const char *node; /* NULL: the probe has failed */
    uint32_t creation;
    const char *why; /* of a failure; NULL if a node is there that is connecting to us itself */
    bool is_refused; /* whether the peer has accepted the connection, and then ended the handshake */
};

/* The caller owns this record, zeroes it and sets fn. The result is valid during the call. */
struct node_probe {
    void (*fn)(struct node_probe *probe, const struct probe_result *result);
    struct dist_link *link; /* not NULL while the probe runs */
    struct list item;
};

/* Begins a probe, for which cluster_may_dial() must be true. fn is called once, within 1.5 times the handshake's
 * timeout and possibly before this returns, unless the probe is cancelled or the cluster stops. */
void node_probe_begin(struct cluster *c, struct node_probe *probe, const struct sockaddr *address);
/* Ends the probe without calling fn. This is harmless if it does not run. */
void node_probe_cancel(struct node_probe *probe);

#endif
