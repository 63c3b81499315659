/* request_result.h: turns the value that a function has returned into the answer for the client. */
#ifndef BEAMGATE_REQUEST_RESULT_H
#define BEAMGATE_REQUEST_RESULT_H

#include "../record/request_record.h"

enum value_kind {
    VALUE_DATA,
    VALUE_STATUS /* A bare atom, such as :ok, which has nothing to hide. */
};

/* Answers the request with the value, and ends it. For a stream, the value is the first chunk instead. If the function
 * has a result_encoder, data goes through that first (E-0441). */
void finish_value(struct request *r, struct slice value, enum value_kind kind);
/* Returns whether the value is the marker by which an @expose wrapper reports that it could not apply `fields` to the
 * result (F-212). If so, sets *why to the wrapper's explanation. */
bool result_is_unsendable(struct slice value, struct slice *why);
/* Ends a request for which result_is_unsendable() was true. The failure is reported like a crash, and is never
 * retried. */
void finish_unsendable(struct request *r, struct slice why);

#endif
