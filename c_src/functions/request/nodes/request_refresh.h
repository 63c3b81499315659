/* request_refresh.h: a call that has waited chooses among its FunConfig's present nodes when it is sent (E-170). */
#ifndef BEAMGATE_REQUEST_REFRESH_H
#define BEAMGATE_REQUEST_REFRESH_H

#include "../record/request_record.h"

/* Returns whether the request has waited for anything since its nodes were put in order. */
static inline bool choice_is_stale(const struct request *r)
{
    return r->wait.count != r->route.ordered_at_wait;
}

/* Orders the request's nodes again, by the same key or draw, without its payload. Returns false if the call has a
 * key and must wait for an unknown node first. A retry keeps its nodes, the ready ones first. A pinned call keeps
 * their order too. */
bool choice_refresh(struct request *r) MUST_CHECK;

#endif
