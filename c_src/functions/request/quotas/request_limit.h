/* request_limit.h: the stage that asks the rate limiter. */
#ifndef BEAMGATE_REQUEST_LIMIT_H
#define BEAMGATE_REQUEST_LIMIT_H

#include "../record/request_record.h"

/* Counts the request against the rate limits, and fails it if one is exceeded (E-070..E-077). This stage never
 * waits. */
enum step stage_rate_limit(struct request *r, struct asked *a, struct failure *f);
/* Returns false if there is no rate limit at all, or if the request has restarted and so has already been counted. */
bool rate_limit_applies(const struct request *r);
/* Returns whether stage_rate_limit() would refuse the request now, without counting the request. */
bool rate_limit_would_refuse(const struct request *r, const struct asked *a);

#endif
