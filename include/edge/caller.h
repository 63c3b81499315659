/* caller.h: the checks of a socket, Origin and authentication, for an HTTP request that is a call by itself. */
#ifndef BEAMGATE_CALLER_H
#define BEAMGATE_CALLER_H

#include "edge/auth/authenticate.h"
#include "edge/http/http_routes.h"

/* CALLER_WAITS: a function of the services is being asked. The request is held, and comes to its route again.
 * CALLER_UNDECIDED: that function gave no answer, or the keys for the token are not known. Refusals have been counted
 * and logged. */
enum caller_verdict { CALLER_ACCEPTED, CALLER_WAITS, CALLER_REFUSED, CALLER_UNDECIDED };

/* Checks the Origin of a request, from within its route. A request without one is accepted. */
enum caller_verdict caller_check_origin(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req);
/* Authenticates it, after its Origin was accepted. The route initialises *who and ends it; its assigns may stay empty
 * unless functions are told them.
 * After CALLER_REFUSED, *refusal is the answer that is configured for it, or NULL. */
enum caller_verdict caller_authenticate(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req, struct identity *who,
                                        const struct refusal **refusal);

/* Whoever keeps responses open for callers hears when the sockets of a user are closed (P-010). */
struct caller_watch {
    /* Ends the responses of the sockets with that id, or if id.ptr is NULL those of that user. Returns how many. */
    uint32_t (*disconnect)(void *ctx, struct slice id, struct slice user);
    void *ctx;
};
/* w is borrowed. NULL ends the watch. */
void caller_set_watch(struct edge *ed, const struct caller_watch *w);

/* Returns the gate, at which callers are counted. */
struct gate *caller_gate(struct edge *ed);
/* Returns the queue in which streams wait for the end of their tokens, beside the sockets. */
struct expiries *caller_expiries(struct edge *ed);

#endif
