/*
 * admin.h: what the port for operators (config: admin) serves besides the edge's own pages: /metrics, and what the console
 * shows there. And who may see anything there but the probes, where a token is asked for.
 */
#ifndef BEAMGATE_ADMIN_H
#define BEAMGATE_ADMIN_H

#include "edge/http_routes.h"

struct admin;
struct admin_settings;
struct facts;

/* facts are borrowed; they need not be complete before the loop turns. Reads the token's file: NULL with a text for the
 * operator. Registers its route, whose token also guards the routes that are registered later. */
struct admin *admin_new(const struct admin_settings *s, const struct facts *f, struct timers *timers, struct metrics *m,
                        struct http_routes *routes, struct err *e) MUST_CHECK;
/* Before the edge. NULL is fine. */
void admin_free(struct admin *a);

#endif
