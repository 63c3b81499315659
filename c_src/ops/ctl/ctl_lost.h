/* ctl_lost.h: the services that an upgrade has lost (S-208). */
#ifndef BEAMGATE_CTL_LOST_H
#define BEAMGATE_CTL_LOST_H

#include <jansson.h>

/* Writes a line to standard error for each. The arguments are the rows of `ctl services`. */
void ctl_tell_lost_services(const json_t *before, const json_t *after);

#endif
