/* run.h: `beamgate run`: one process that supervises an application and the gateway in front of it. */
#ifndef BEAMGATE_RUN_H
#define BEAMGATE_RUN_H

#include "cluster/dist/cluster.h"
#include "config/config.h"

enum { RUN_BE_GATEWAY = -1 };

/* Runs the command until it has ended, and returns the exit code. When the application serves, this also returns
 * RUN_BE_GATEWAY in a new process, whose environment describes the node for flags_run_config() and holds the cookie.
 * c is the configuration that the gateway will have, but for that node. */
int run_supervise(char **command, const struct server_config *c);

/* Tells whether this process is the gateway of `beamgate run`, or one of its workers. */
bool run_is_gateway(void);

/* Has the gateway dial the child's node where that listens, since its name may lead to another container. */
void run_pin_node(struct cluster *cluster, const char *node);

#endif
