/* request_result.h: what a function returned, on its way to the answer. */
#ifndef BEAMGATE_REQUEST_RESULT_H
#define BEAMGATE_REQUEST_RESULT_H

#include "record/request_record.h"

/* Ends the request with the value, as result_encoder changes it if there is one. */
void finish_value(struct request *r, struct slice value);
/* Returns whether a wrapper of @expose says by this value that `fields` has failed (F-212), and gives its text. */
bool result_is_unsendable(struct slice value, struct slice *why);
/* Ends the request with that failure, which is reported like a crash and never retried. */
void finish_unsendable(struct request *r, struct slice why);

#endif
