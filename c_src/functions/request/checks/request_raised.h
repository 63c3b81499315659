/* request_raised.h: finds out whether what a before hook or permission callback has raised is a refusal (E-2300). */
#ifndef BEAMGATE_REQUEST_RAISED_H
#define BEAMGATE_REQUEST_RAISED_H

#include "../record/request_record.h"

/* Tells whether an exception is one of Ash's, and ash_errors gives it a status (E-5205). */
bool raised_is_of_ash(const struct request *r, struct slice exception);

/* Asks the node for the status of the exception in the reason of an exit, and keeps a copy of the reason. Returns false
 * without typed errors, for any other reason, and if the node cannot be asked. Otherwise done is called with the
 * gateway and the request's handle, and must pass its outcome and value to raised_read(). */
bool raised_ask(struct request *r, struct slice node, struct slice reason, call_done_fn *done) MUST_CHECK;
/* Returns BG_OK for a status from 400 to 499, which is then in request.error; BG_EMORE if raised_ask() must be called
 * again; or BG_EINVAL. */
int raised_read(struct request *r, enum call_outcome outcome, struct slice value) MUST_CHECK;

/* Returns the reason that raised_ask() has kept. */
static inline struct slice raised_reason(const struct request *r)
{
    return request_text(r, r->raised.reason);
}

#endif
