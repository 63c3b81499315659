/*
 * request_early.h: a sync call takes the places of its bounds before it costs its node a callback, or its client a part
 * of a rate limit (E-3104). Each function runs in front of its stage, which follows if it returns STEP_NEXT.
 */
#ifndef BEAMGATE_REQUEST_EARLY_H
#define BEAMGATE_REQUEST_EARLY_H

#include "../record/request_record.h"

/* Returns whether the others have to be called. */
static inline bool early_applies(const struct gateway *gw)
{
    return gw->bounds_count > 0 && is_on(gw->o.set.fair_admission);
}

/* Only for a function with such a hook. */
enum step early_before_hook(struct request *r, struct failure *f);
enum step early_permission(struct request *r, struct asked *a, struct failure *f);
enum step early_rate_limit(struct request *r, const struct asked *a, struct failure *f);

#endif
