/* request_readings.h: the payload of a call by HTTP or MCP, as each of its function's FunConfigs reads it (S-206). */
#ifndef BEAMGATE_REQUEST_READINGS_H
#define BEAMGATE_REQUEST_READINGS_H

#include "../record/request_record.h"

/* Sets *args to the request's arguments for that FunConfig. Returns false if that cannot read them. */
bool reading_args(const struct request *r, const struct asked *a, const struct fun_config *fc, struct slice *args);
/* Makes the reading of the request's FunConfig its payload, if there is one. Returns false without memory. */
bool reading_take(struct request *r, struct asked *a) MUST_CHECK;

#endif
