/* load_health.h: the health checks for functions under load. They are rows of health_checks.c. */
#ifndef BEAMGATE_LOAD_HEALTH_H
#define BEAMGATE_LOAD_HEALTH_H

#include "../server_state.h"
#include "base/outcomes.h"
#include "ops/facts/health.h"

/* Reports each automatic limit and each bound that has just refused a call, and each bound with a backlog. */
void check_overload(const struct server *s, struct health *h);
/* Reports each node that a function's calls avoid. */
void check_avoided_by_functions(const struct server *s, struct health *h);
/* Appends the advice to set a bound, if the verdict on a function's calls looks like overload and it has none. */
void load_put_advice(const struct server *s, const struct outcome_verdict *v, struct buf *out);

#endif
