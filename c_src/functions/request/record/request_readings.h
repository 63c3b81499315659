/*
 * request_readings.h: a call by HTTP or MCP is translated into a payload according to its FunConfig. While the nodes
 * offer different FunConfigs, the request carries one such payload, a "reading", for each of them (S-206).
 */
#ifndef BEAMGATE_REQUEST_READINGS_H
#define BEAMGATE_REQUEST_READINGS_H

#include "request_record.h"

/* Sets *args to the request's arguments as this FunConfig reads them. Returns false if the request could not be
 * translated for this FunConfig. */
bool reading_args(const struct request *r, const struct asked *a, const struct fun_config *fc, struct slice *args);
/* Replaces the request's payload with the reading for its current FunConfig, if there is one. Returns false without
 * memory. */
bool reading_take(struct request *r, struct asked *a) MUST_CHECK;

#endif
