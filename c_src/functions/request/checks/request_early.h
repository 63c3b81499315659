/*
 * request_early.h: makes a sync call take its slots in the operator's concurrency limits early: before a hook or
 * callback runs on its node, and before it counts against its client's rate limit. A call that is refused for overload
 * then costs neither (E-3104). Each function runs just before the stage in its name, and that stage runs if the
 * function returns STEP_NEXT.
 */
#ifndef BEAMGATE_REQUEST_EARLY_H
#define BEAMGATE_REQUEST_EARLY_H

#include "../record/request_record.h"

/* Returns whether the early_ functions below need to be called at all. */
static inline bool early_applies(const struct gateway *gw)
{
    return gw->bounds_count > 0;
}

/* Call this only if the request's function has a before hook. */
enum step early_before_hook(struct request *r, struct failure *f);
enum step early_permission(struct request *r, struct asked *a, struct failure *f);
enum step early_rate_limit(struct request *r, const struct asked *a, struct failure *f);

#endif
