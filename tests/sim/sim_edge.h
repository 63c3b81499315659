/*
 * sim_edge.h: what stands in the place of edge.c: the real parts of an edge, without a listening socket.
 */
#ifndef BEAMGATE_SIM_EDGE_H
#define BEAMGATE_SIM_EDGE_H

#include "edge/channels/phoenix_socket.h"

struct edge {
    struct phoenix phoenix;
    struct transports transports;
    struct news *news;         /* sim_groups.c's */
    struct client_ops clients; /* in the place of phoenix's own; session NULL: there are none */
};

#endif
