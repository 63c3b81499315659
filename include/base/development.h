/* development.h: whether `mix beamgate.dev` has started this gateway (F-241, F-243). */
#ifndef BEAMGATE_DEVELOPMENT_H
#define BEAMGATE_DEVELOPMENT_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* Returns whether the task's variable is set. */
static inline bool is_development(void)
{
    const char *value = getenv("BEAMGATE_DEVELOPMENT");
    return value && strcmp(value, "1") == 0;
}

/* Returns whether this is the path of the console's socket in development, which only the admin port serves. */
static inline bool is_development_socket(const char *path)
{
    return strcmp(path, "/beamgate_dev") == 0 && is_development();
}

#endif
