/*
 * ctl_print.h: answers of the gateway for people: tables fitted to the terminal, trees of keys and values. No terminal
 * is ever sent a byte that it would obey: control characters are shown, not sent.
 */
#ifndef BEAMGATE_CTL_PRINT_H
#define BEAMGATE_CTL_PRINT_H

#include <jansson.h>

#include "base/buf.h"
#include "ops/facts/fact_tables.h"

/* Columns that text takes on a terminal. text: as ctl_put_safe() wrote it. */
size_t ctl_width(struct slice text);
/* Appends text with everything that is not a printable character escaped: control characters, what changes the
 * direction of writing, invalid UTF-8. */
void ctl_put_safe(struct slice text, struct buf *out);
/* The same cut to at most width columns, with an ellipsis when something is missing. */
void ctl_put_cut(struct slice text, size_t width, struct buf *out);

/* Rows of a table, an array of objects, in columns. width: of the terminal, 0: no bound. by_key: they are sorted. */
void ctl_print_table(const struct fact_table *t, json_t *rows, bool by_key, size_t width, struct buf *out);
/* One value, indented: objects as keys and values, lists with a dash. */
void ctl_print_tree(const json_t *value, struct buf *out);
/* Returns the findings in what health_check/0 gives, borrowed, or NULL for a gateway without the checks. */
json_t *ctl_findings(const json_t *health);
/* What health_check/0 gives: the status, the findings, and one line a check, or with all everything. Beside findings,
 * the status in value is reworded, and only checks that are not well get a line. */
void ctl_print_health(json_t *value, bool all, struct buf *out);
/* One row in one line: key=value. */
void ctl_print_line(const json_t *row, struct buf *out);

#endif
