/* log_json.h: writes the fields of a log line as a JSON object. What was quoted is a string, and a number is a number. */
#ifndef BEAMGATE_LOG_JSON_H
#define BEAMGATE_LOG_JSON_H

#include "base/log.h"

/* It is the form for log_set_form(). */
size_t log_json(const struct log_line *line, char *out, size_t size);

#endif
