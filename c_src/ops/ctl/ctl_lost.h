/* ctl_lost.h: the services that an upgrade has lost, and the errors that it has brought (S-208). */
#ifndef BEAMGATE_CTL_LOST_H
#define BEAMGATE_CTL_LOST_H

#include <jansson.h>

/* What a gateway says of itself before or after an upgrade. */
struct ctl_condition {
    json_t *services; /* the rows of `ctl services` */
    json_t *health;   /* the value of `ctl health`; NULL if none has come */
};

void ctl_condition_fini(struct ctl_condition *c);
/* Counts the errors that health will show if they last. */
json_int_t ctl_pending_errors(const struct ctl_condition *c);
/* Writes a line to standard error for each lost service and each new error. */
void ctl_tell_losses(const struct ctl_condition *before, const struct ctl_condition *after);

#endif
