/*
 * request_refresh.h: the nodes may change while a call waits, so the call sorts its FunConfig's current nodes again
 * just before it is sent (E-170).
 */
#ifndef BEAMGATE_REQUEST_REFRESH_H
#define BEAMGATE_REQUEST_REFRESH_H

#include "../record/request_record.h"

/* Returns whether the request has waited for anything since its nodes were sorted, so that the order may be
 * outdated. */
static inline bool choice_is_stale(const struct request *r)
{
    return r->wait.count != r->route.ordered_at_wait;
}

/* Sorts the request's nodes again. It reuses the stored key or random number, so the payload is not needed. Returns
 * false if the call has a key, and must first wait for an unknown node. A retry keeps its nodes, and only moves the
 * ready ones to the front. A pinned call keeps its order too. */
bool choice_refresh(struct request *r) MUST_CHECK;

#endif
