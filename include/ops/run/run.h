/* run.h: `beamgate run`: one process that supervises an application and the gateway in front of it. */
#ifndef BEAMGATE_RUN_H
#define BEAMGATE_RUN_H

#include "cluster/dist/cluster.h"
#include "config/config.h"

enum { RUN_BE_GATEWAY = -1 };

struct run_options {
    char **command;
    const struct server_config *config; /* the gateway's future configuration, but for the node */
    bool states_address;                /* whether a flag or the file has listen.address */
};

/* Runs the command until it has ended, and returns the exit code. When the application serves, this also returns
 * RUN_BE_GATEWAY in a new process, whose environment describes the node for flags_run_config() and holds the cookie. */
int run_supervise(const struct run_options *o);

/* Keeps the clients' ports closed and the log quiet until the application serves. A process that announces then logs
 * the URL to open. */
void run_defer_ports(const struct server_config *c, bool announces);

/* Tells whether this process is the gateway of `beamgate run`, or one of its workers. */
bool run_is_gateway(void);
/* Tells whether this process is such a one, and its supervisor knows run_tell_drained(). After an upgrade, the
 * supervisor can be of an earlier release. */
bool run_hears_of_drain(void);
/* Has the supervisor stop the application although the gateway still runs (P-7211). A worker leaves this to its parent.
 * After false the gateway must end, since the supervisor waits for that. */
bool run_tell_drained(void) MUST_CHECK;
/* Tells whether this process is such a one, and leaves the signal to the supervisor. */
bool run_ignores(int signum);

/* Has the gateway dial the child's node where that listens, since its name may lead to another container. */
void run_pin_node(struct cluster *cluster, const char *node);

#endif
