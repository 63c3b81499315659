/* request_native.h: functions that run in the gateway itself. */
#ifndef BEAMGATE_REQUEST_NATIVE_H
#define BEAMGATE_REQUEST_NATIVE_H

#include "../record/request_record.h"

/* Returns the FunConfig of the gateway's built-in function with this name, or NULL. */
struct fun_config *native_find(const struct gateway *gw, struct slice service, struct slice type);
/* Returns whether a built-in function has a hook, callback or encoder that must run on one of its nodes. */
bool native_asks(const struct fun_config *fc);
/* Runs the request's built-in function, and appends the value to `result`. On failure, fills in *f and returns
 * false. */
bool native_run(const struct request *r, const struct asked *a, struct buf *result, struct failure *f);

#endif
