/* import.h: `beamgate --import`, which asks a running PhoenixGenApi gateway for a configuration file (N-075). */
#ifndef BEAMGATE_IMPORT_H
#define BEAMGATE_IMPORT_H

#include "config/flag_config.h"

/* Everything is borrowed. */
struct import_request {
    const char *node; /* name@host or name@host:port */
    const struct flags *flags;
    const struct config_overrides *with;
    const char *file; /* configuration with the cookie and the TLS between nodes, or NULL */
};

/* Prints the file on standard output, and notes or errors on standard error. Returns the exit code. */
int import_run(const struct import_request *request);

#endif
