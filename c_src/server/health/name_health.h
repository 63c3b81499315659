/* name_health.h: the health checks for names in the options that fit nothing. They are rows of health_checks.c. */
#ifndef BEAMGATE_NAME_HEALTH_H
#define BEAMGATE_NAME_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports each of pubsub.names that none of the connected nodes runs. */
void check_pubsubs(const struct server *s, struct health *h);
/* Reports each Presence module whose fetch/2 no connected node can answer. */
void check_presences(const struct server *s, struct health *h);
/* Reports each pattern of mcp.functions that fits no function. */
void check_mcp_patterns(const struct server *s, struct health *h);
/* Reports that no source of discovery answers, although a pattern or a nodes function needs one. */
void check_discovery(const struct server *s, struct health *h);

#endif
