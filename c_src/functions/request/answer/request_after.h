/* request_after.h: runs a function's after_execute hook, which may still be running when its request has ended. */
#ifndef BEAMGATE_REQUEST_AFTER_H
#define BEAMGATE_REQUEST_AFTER_H

#include "../record/request_record.h"

typedef void after_done_fn(struct request *r, enum call_outcome outcome, struct slice value);

/* Calls the after_execute hook with the Response (E-044). Returns true if `done` will be called with the hook's result.
 * If `done` is NULL, the hook runs in the background and its result is ignored. */
bool after_ask(struct request *r, const struct response *resp, after_done_fn *done);
/* Call this when the request ends, to let its running after hook finish in the background. Returns false if no hook is
 * running, or if the client's quota of background hooks is used up. */
bool after_leave(struct request *r);
/* Returns whether the after hook may turn this answer into a success. That is allowed only if the client is known to
 * have permission to call the function (E-044). */
bool after_may_succeed(struct request *r, const struct response *resp);

/* These create and free gateway.after_hooks. */
bool after_hooks_init(struct gateway *gw) MUST_CHECK;
void after_hooks_fini(struct gateway *gw);

#endif
