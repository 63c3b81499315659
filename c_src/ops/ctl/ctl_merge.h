/* ctl_merge.h: how the answers of several workers to one command become one. It does no I/O. */
#ifndef BEAMGATE_CTL_MERGE_H
#define BEAMGATE_CTL_MERGE_H

#include <jansson.h>

#include "ctl_table.h"

/* Adds a row to rows, an object from keys to rows. The row may be changed and kept. */
void ctl_merge_row(const struct ctl_command *command, json_t *rows, json_t *row);
/* Completes the rows after all of so many workers have answered. */
void ctl_merge_settle(const struct ctl_command *command, json_t *rows, uint32_t workers);
/* Returns a new array of these rows. For `top` it is sorted by the order of --by, which may be absent. Returns NULL if
 * that order is unknown, or without memory. */
json_t *ctl_merge_list(const struct ctl_command *command, json_t *rows, struct slice by);
/* Adds a value to *all, which is NULL at first and the caller's to release. The value may be changed and kept. */
void ctl_merge_value(const struct ctl_command *command, json_t **all, json_t *value);
/* Adds the numbers of from to those of the same name in into; with only_counters, those whose names end in _total. */
void ctl_merge_metrics(json_t *into, json_t *from, bool only_counters);

#endif
