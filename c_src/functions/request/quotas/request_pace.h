/*
 * request_pace.h: backpressure. While a client has too much unread output, its results and its new calls wait (E-013).
 */
#ifndef BEAMGATE_REQUEST_PACE_H
#define BEAMGATE_REQUEST_PACE_H

#include "../record/request_record.h"

/* Returns whether the request's client has so much unread output that more might get it disconnected. */
static inline bool pace_is_full(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    return client->is_full && client->is_full(client->ctx, r->channel);
}

/* The fast and the slow half of pace_wait(). The second needs to be called only if the first returns true. */
bool pace_may_wait(const struct request *r, bool is_full);

bool pace_wait_slowly(struct request *r, bool is_full, go_on_fn *go_on) MUST_CHECK;

/* Returns false if the request may go on now. Otherwise the request waits, and go_on is called later: when the client
 * has read enough, and the requests that were waiting for it earlier have gone on. wait_end() cancels the wait. */
static inline bool pace_wait(struct request *r, go_on_fn *go_on)
{
    bool is_full = pace_is_full(r);
    return pace_may_wait(r, is_full) && pace_wait_slowly(r, is_full, go_on);
}

/* These create and free gateway.slow_clients. */
bool pace_init(struct gateway *gw) MUST_CHECK;
void pace_fini(struct gateway *gw);

#endif
