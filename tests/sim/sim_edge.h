/*
 * sim_edge.h: what stands in the place of edge.c: the real parts of an edge, without a listening socket.
 */
#ifndef BEAMGATE_SIM_EDGE_H
#define BEAMGATE_SIM_EDGE_H

#include "edge/guest.h"
#include "edge/phoenix_socket.h"

struct edge {
    struct phoenix phoenix;
    struct transports transports;
    struct guests guests;
    struct news *news;         /* sim_groups.c's */
    struct client_ops clients; /* in the place of phoenix's own; session NULL: there are none */
    /* An application has decided about who waited: g NULL, it refuses him. g is ended when it is still there afterwards. */
    void (*admitted)(struct edge *ed, const struct guest_waiting *w, struct guest **g, struct slice id);
};

#endif
