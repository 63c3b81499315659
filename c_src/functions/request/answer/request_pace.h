/* request_pace.h: results and new calls that wait for a client which has too much to read (E-013). */
#ifndef BEAMGATE_REQUEST_PACE_H
#define BEAMGATE_REQUEST_PACE_H

#include "../record/request_record.h"

void pace_init(struct gateway *gw);
/* All requests must have been freed. */
void pace_fini(struct gateway *gw);

/* Whether more frames might get the request's client closed. */
static inline bool pace_is_full(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    return client->is_full && client->is_full(client->ctx, r->channel);
}

/* The two halves of pace_wait(). The second is needed only if the first returns true. */
static inline bool pace_may_wait(const struct request *r, bool is_full)
{
    return is_full || r->gw->slow_clients.count > 0;
}

bool pace_wait_slowly(struct request *r, bool is_full, go_on_fn *go_on) MUST_CHECK;

/* Returns false if the request may go on now. Otherwise go_on is called in a later turn, when the client has read
 * enough and the earlier requests that waited for it have had their turn. link_release() ends the wait. */
static inline bool pace_wait(struct request *r, go_on_fn *go_on)
{
    bool is_full = pace_is_full(r);
    return pace_may_wait(r, is_full) && pace_wait_slowly(r, is_full, go_on);
}

#endif
