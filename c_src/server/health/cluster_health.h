/* cluster_health.h: the checks of what the gateway has found in the cluster, for the table of health_checks.c. */
#ifndef BEAMGATE_CLUSTER_HEALTH_H
#define BEAMGATE_CLUSTER_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports that the last node of all services and applications has gone, and when (N-7606). */
void check_no_nodes(const struct server *s, struct health *h);
/* Reports each service or application for which discovery.prefer_listed has no effect (N-7600). */
void check_unlisted(const struct server *s, struct health *h);
/* Reports two nodes with one name (N-7603). */
void check_duplicate_names(const struct server *s, struct health *h);
/* Reports each address of DNS at which a node refuses the gateway (N-7605). */
void check_refusing_nodes(const struct server *s, struct health *h);

#endif
