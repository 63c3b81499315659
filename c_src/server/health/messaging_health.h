/* messaging_health.h: the health checks for options that relay groups and logouts need. They are rows of
 * health_checks.c. */
#ifndef BEAMGATE_MESSAGING_HEALTH_H
#define BEAMGATE_MESSAGING_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports a FunConfig for handle_relay whose calls fail, because relay_groups.client_functions is not set. */
void check_relay_guard(const struct server *s, struct health *h);
/* Reports that the nodes have more PubSubs than the gateway joins by itself (B-8701). */
void check_logouts(const struct server *s, struct health *h);

#endif
