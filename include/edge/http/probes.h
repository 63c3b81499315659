/* probes.h: the pages /health and /ready, which load balancers and orchestrators poll. */
#ifndef BEAMGATE_PROBES_H
#define BEAMGATE_PROBES_H

#include "edge/http/http_routes.h"

struct probes {
    /* Tells whether the gateway is ready, and writes what is missing into reason. Without it the gateway is ready. */
    bool (*ready)(void *ctx, char *reason, size_t size);
    void *ctx;
    /* Appends to the reason what only the admin port may show. It may be NULL. */
    void (*explain)(void *ctx, char *reason, size_t size);
    /* A further path of /ready, which is the gateway's even where an application has all pages. It may be NULL. */
    const char *ready_path;
};

/* Registers both pages. p is borrowed. */
void probes_add_routes(struct probes *p, struct http_routes *routes);

#endif
