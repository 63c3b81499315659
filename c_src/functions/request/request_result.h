/* request_result.h: what a function returned, on its way to the answer. */
#ifndef BEAMGATE_REQUEST_RESULT_H
#define BEAMGATE_REQUEST_RESULT_H

#include "request_record.h"

/* Ends the request with the value, as result_encoder changes it if there is one. */
void finish_value(struct request *r, struct slice value);

#endif
