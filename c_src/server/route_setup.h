/* route_setup.h: gives the routes of requests what only the server knows: its peers, its siblings and their memory. */
#ifndef BEAMGATE_ROUTE_SETUP_H
#define BEAMGATE_ROUTE_SETUP_H

#include "server_state.h"

/* Fills that part of the options, whose service_ctx must be the server. */
void route_setup(struct server *s, struct gateway_options *o);

#endif
