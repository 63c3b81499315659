/* parent.h: the process that holds the listening sockets and supervises the workers, where `workers` is set. */
#ifndef BEAMGATE_PARENT_H
#define BEAMGATE_PARENT_H

#include "base/file.h"
#include "config/config.h"

/* Starts the workers with the same command line, and supervises them until the gateway has stopped. Returns the exit
 * code. The signals of server_signals and SIGUSR2 must be blocked. files are those from which c was made; they are
 * wiped. */
int parent_run(const struct server_config *c, struct file_set *files, char **argv);

#endif
