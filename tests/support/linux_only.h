/* linux_only.h: skips a test of what the portable forms lack (docs/reference/systems.md). */
#ifndef BEAMGATE_LINUX_ONLY_H
#define BEAMGATE_LINUX_ONLY_H

#include "system/system.h"
#include "unit.h"

/* The summary of a test run lists the test with this reason. */
static inline void skip_unless_linux(const char *reason)
{
    if (this_system.has_workers)
        return;
    print_message("skip: %s\n", reason);
    skip();
}

#endif
