/*
 * fact_json.h: rows of tables of facts as JSON objects, for programs: the command line and the console page.
 */
#ifndef BEAMGATE_FACT_JSON_H
#define BEAMGATE_FACT_JSON_H

#include "base/buf.h"
#include "ops/facts/fact_tables.h"

/* Appends {"column": value, ...}; what is not known is null, and terms are left out. */
void fact_put_object(const struct fact_table *t, const struct fact_cell *row, struct buf *out);

#endif
