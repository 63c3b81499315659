/* request_limit.h: the stage that asks the rate limiter. */
#ifndef BEAMGATE_REQUEST_LIMIT_H
#define BEAMGATE_REQUEST_LIMIT_H

#include "record/request_record.h"

/* Counts the request, and fails it if it is over a limit (E-070..E-077). It never waits. */
enum step stage_rate_limit(struct request *r, struct asked *a, struct failure *f);
/* Returns whether that stage has any limit to check. */
bool rate_limit_applies(const struct request *r);
/* Returns whether it would refuse the request now. It counts nothing. */
bool rate_limit_would_refuse(const struct request *r, const struct asked *a);

#endif
