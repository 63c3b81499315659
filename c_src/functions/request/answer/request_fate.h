/* request_fate.h: tells the client of a failed request whether its function has run (E-3200). */
#ifndef BEAMGATE_REQUEST_FATE_H
#define BEAMGATE_REQUEST_FATE_H

#include "../record/request_record.h"

/* Returns whether the function itself has ended the call, by returning or raising. After any other end it is unknown
 * how far the function got. */
bool fate_is_own_end(enum call_outcome outcome, struct slice value);
/* Sets error->has_not_run. If the client has asked for them, also sets error->outcome and error->is_interrupted. */
void fate_tell(const struct request *r, struct response *error);

#endif
