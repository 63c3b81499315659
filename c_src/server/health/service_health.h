/* service_health.h: the health checks of services' nodes, which are rows of the table in health_checks.c. */
#ifndef BEAMGATE_SERVICE_HEALTH_H
#define BEAMGATE_SERVICE_HEALTH_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Reports each service with a function whose nodes are all away. */
void check_function_nodes(const struct server *s, struct health *h);
/* Reports each service that the OpenAPI document or the list of tools leaves out. */
void check_undescribed(const struct server *s, struct health *h);
/* Reports that a module which has been called has no @spec to check arguments by. */
void check_unchecked_specs(const struct server *s, struct health *h);
/* F-213: reports each service with an exposed stream that only inherits a result_encoder. */
void check_stream_encoders(const struct server *s, struct health *h);
/* Reports nodes that should be connected to each other and are not. */
void check_mesh(const struct server *s, struct health *h);
/* S-207, S-208: reports nodes that get no calls after a refused push, or calls by the FunConfig of another release. */
void check_releases(const struct server *s, struct health *h);
/* Reports the nodes that keep their own FunConfigs, although a later push lists them. */
void check_unreached_nodes(const struct server *s, struct health *h);

#endif
