/* route_health.h: the checks of how calls find their nodes. */
#ifndef BEAMGATE_ROUTE_HEALTH_H
#define BEAMGATE_ROUTE_HEALTH_H

#include "load_health.h"

/* Names each nodes function that hangs (E-160). */
void check_nodes_functions(const struct server *s, struct health *h);
/* Says for five minutes that an acknowledged call was lost (E-9516). */
void check_lost_calls(const struct server *s, struct health *h);

#endif
