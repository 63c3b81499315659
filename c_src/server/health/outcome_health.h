/* outcome_health.h: the health checks that judge how clients' attempts end. They are rows of health_checks.c. */
#ifndef BEAMGATE_OUTCOME_HEALTH_H
#define BEAMGATE_OUTCOME_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports each socket, channel, function, route, application and node whose attempts fail or are abandoned too often.
 * It first has the connects and joins counted that are late. */
void check_failures(const struct server *s, struct health *h);
/* Reports the pages that seem to hang. */
void check_waiting_pages(const struct server *s, struct health *h);
/* Reports the sockets, functions and routes of which nearly all attempts are refused. */
void check_refusals(const struct server *s, struct health *h);

#endif
