/* request_native.h: functions that run in the gateway itself. */
#ifndef BEAMGATE_REQUEST_NATIVE_H
#define BEAMGATE_REQUEST_NATIVE_H

#include "record/request_record.h"

/* The gateway's own function of that name, or NULL. */
struct fun_config *native_find(const struct gateway *gw, struct slice service, struct slice type);
/* Whether it has hooks or callbacks, which need one of its nodes. */
bool native_asks(const struct fun_config *fc);
/* Runs it and appends its result. Returns false when it has filled in the failure instead. */
bool native_run(const struct request *r, const struct asked *a, struct buf *result, struct failure *f);

#endif
