/* request_fate.h: what the gateway knows about the run of a request that has failed (E-3200). */
#ifndef BEAMGATE_REQUEST_FATE_H
#define BEAMGATE_REQUEST_FATE_H

#include "../record/request_record.h"

/* Tells whether a call that has ended so was ended by its function, which has returned or raised. */
bool fate_is_own_end(enum call_outcome outcome, struct slice value);
/* Fills in `has_not_run` of the request's error, and for a client that has asked `outcome` and `is_interrupted`. */
void fate_tell(const struct request *r, struct response *error);

#endif
