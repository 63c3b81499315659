/*
 * request_raised.h: a before hook or permission callback may refuse a request by raising an exception with a 4xx
 * status. This finds out whether an exception is such a refusal or a crash (E-2300).
 */
#ifndef BEAMGATE_REQUEST_RAISED_H
#define BEAMGATE_REQUEST_RAISED_H

#include "../record/request_record.h"

/* Returns whether the exception comes from the Ash framework, so that it gets an HTTP status (E-5205). */
bool raised_is_of_ash(struct slice exception);

/* Asks the node for the HTTP status of the exception in an exit reason, and keeps a copy of the reason. Returns false
 * if typed errors are off, the reason holds no exception, or the node cannot be asked. Otherwise `done` is called later
 * with the gateway and the request's handle, and must pass its outcome and value to raised_read(). */
bool raised_ask(struct request *r, struct slice node, struct slice reason, call_done_fn *done) MUST_CHECK;
/* Reads the node's answer. Returns BG_OK if the status is from 400 to 499, and stores it in request.error. Returns
 * BG_EMORE if raised_ask() must be called again, and BG_EINVAL otherwise. */
int raised_read(struct request *r, enum call_outcome outcome, struct slice value) MUST_CHECK;

/* Returns the reason that raised_ask() has kept. */
static inline struct slice raised_reason(const struct request *r)
{
    return request_text(r, r->raised.reason);
}

#endif
