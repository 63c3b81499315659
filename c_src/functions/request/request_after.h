/* request_after.h: after_execute, which may outlast its request. */
#ifndef BEAMGATE_REQUEST_AFTER_H
#define BEAMGATE_REQUEST_AFTER_H

#include "record/request_record.h"

typedef void after_done_fn(struct request *r, enum call_outcome outcome, struct slice value);

/* Shows the hook the answer (E-044). Returns true if done will be called; without done the hook runs by itself. */
bool after_ask(struct request *r, const struct response *resp, after_done_fn *done);
/* The request ends while its after hook runs, which goes on. False: there is none, or no room for it. */
bool after_leave(struct request *r);
/* Frees the hooks that still run. */
void after_hooks_forget(struct gateway *gw);
/* Returns whether the hook may turn this answer into a success, since its caller is known to have the permission
 * (E-044). */
bool after_may_succeed(struct request *r, const struct response *resp);

#endif
