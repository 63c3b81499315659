/*
 * log_json.h: a line of the log as JSON, for log_set_form(). Its fields keep their names; what was quoted is a string,
 * a number a number. Where the journal adds the time, there is none.
 */
#ifndef BEAMGATE_LOG_JSON_H
#define BEAMGATE_LOG_JSON_H

#include "base/base.h"

/* line: n bytes as log.h has them, without the line end. Writes at most size bytes; returns how many, 0: it does not fit. */
size_t log_json(const char *line, size_t n, char *out, size_t size);

#endif
