/* config_json.h: a configuration file as JSON, unchecked. */
#ifndef BEAMGATE_CONFIG_JSON_H
#define BEAMGATE_CONFIG_JSON_H

#include "config/config.h"

/* Appends the file to out, with its aliases resolved and its variables as they stand. Each scalar becomes a string or
 * null. Returns false, with the reason in the report, if the file cannot be read or is no YAML. */
bool config_json_read(const char *path, struct buf *out, struct config_report *report) MUST_CHECK;

#endif
