/* outcome_health.h: the health checks that judge how clients' attempts end. They are rows of health_checks.c. */
#ifndef BEAMGATE_OUTCOME_HEALTH_H
#define BEAMGATE_OUTCOME_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports each socket, channel pattern, function, application and node of which most attempts fail. It first has
 * the attempts counted that are late. */
void check_failures(const struct server *s, struct health *h);
/* Reports those of which nearly all attempts are refused. */
void check_refusals(const struct server *s, struct health *h);

#endif
