/* health_checks.h: the table of health checks, for the test of the manual. server_run_checks() runs them. */
#ifndef BEAMGATE_HEALTH_CHECKS_H
#define BEAMGATE_HEALTH_CHECKS_H

#include <stddef.h>

/* Returns the name of the check in that row, or NULL behind the last. */
const char *health_check_name(size_t row);

#endif
