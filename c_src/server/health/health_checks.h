/* health_checks.h: what the server asks of the health checks. */
#ifndef BEAMGATE_HEALTH_CHECKS_H
#define BEAMGATE_HEALTH_CHECKS_H

#include "cluster/discovery/mesh.h"
#include "ops/facts/health.h"

/* Runs all checks of the struct server, as struct health_options asks. */
void server_run_checks(void *server, struct health *h);
/* Returns what the mesh of the struct server is to do. Of several workers, only the first has a task. */
enum mesh_task server_mesh_task(void *server);

/* The name of the check that finds all nodes gone. Its finding explains the many others of that time. */
#define NO_NODES_CHECK "no_nodes"

#endif
