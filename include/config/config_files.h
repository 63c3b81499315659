/*
 * config_files.h: whether the files that a configuration names can be used.
 */
#ifndef BEAMGATE_CONFIG_FILES_H
#define BEAMGATE_CONFIG_FILES_H

#include "config/config.h"

/* Reads every file that a start would read, as it would, but for the cookie and the push token, and reports each that is no
 * good. What a start can do without is a warning. BG_OK or BG_EINVAL. */
int config_check_files(const struct server_config *c, struct config_report *report) MUST_CHECK;

/* Puts a copy of text, or NULL, in place of a text of the configuration. */
void config_replace_text(char **where, const char *text);

#endif
