/* ctl_merge.h: how the answers of several workers to one command become one. It does no I/O. */
#ifndef BEAMGATE_CTL_MERGE_H
#define BEAMGATE_CTL_MERGE_H

#include <jansson.h>

#include "base/base.h"

enum ctl_whom {
    CTL_ASK_ONE,      /* Any worker knows the answer, and a ready one is preferred. */
    CTL_ASK_STAYING,  /* Those that answer and are not being replaced are asked. */
    CTL_ASK_RUNNING,  /* Those that answer are asked. */
    CTL_ASK_EVERYBODY /* Those that start or are silent are waited for too. */
};

struct ctl_merge {
    const char *command;
    enum ctl_whom whom;
    bool by_key;        /* Rows with the same key become one. Otherwise they are passed on as they come. */
    const char *sums;   /* The fields that are added up, with blanks between them, or NULL. */
    const char *object; /* The member of the value that has these fields, or NULL for the value itself. */
};

/* Returns the rule for a command; there is one for every name. */
const struct ctl_merge *ctl_merge_rule(const char *command);
/* Adds a row to rows, an object from keys to rows. The row may be changed and kept. */
void ctl_merge_row(const struct ctl_merge *rule, json_t *rows, json_t *row);
/* Returns a new array of these rows. For `top` it is sorted by the order of --by. */
json_t *ctl_merge_list(const struct ctl_merge *rule, json_t *rows, struct slice by);
/* Adds a value to *all, which is NULL at first and the caller's to release. The value may be changed and kept. */
void ctl_merge_value(const struct ctl_merge *rule, json_t **all, json_t *value);
/* Adds the numbers of from to those of the same name in into; with only_counters, those whose names end in _total. */
void ctl_merge_metrics(json_t *into, json_t *from, bool only_counters);

#endif
