/* hook_answer.h: reads what a before hook or a permission callback has returned or raised. */
#ifndef BEAMGATE_HOOK_ANSWER_H
#define BEAMGATE_HOOK_ANSWER_H

#include "../record/request_record.h"

/* ---- the hook's Request ---- */

/* A before hook returns its Request as an Erlang term, but the gateway's own checks read JSON. */

/* Appends a JSON payload that is as close as possible to `request`, which must be a valid map. Permission checks, rate
 * limits and the choice of a node read this view, but it is never sent to a service. Returns false if some value has no
 * JSON form. The view can still be used then: such a value becomes an array with its hash, which matches no user id and
 * still keeps different values apart. */
bool hook_view_put(struct slice request, struct buf *out);

/* ---- refusals ---- */

/*
 * A hook or callback may refuse a request by raising an exception with a 4xx status, which must be told from a crash
 * (E-2300).
 */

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

/* If a permission callback has returned {'$invalid_argument', Message, Details}, changes *denial so that it names the
 * wrong argument (F-207). It stays a denial, so no after hook can change it. Any other value is ignored. */
void error_take_invalid_argument(struct request *r, struct slice value, struct failure *denial);

#endif
