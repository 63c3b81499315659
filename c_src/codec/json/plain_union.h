/* plain_union.h: the part of plain_schema.h that rewrites one union. */
#ifndef BEAMGATE_PLAIN_UNION_H
#define BEAMGATE_PLAIN_UNION_H

#include "codec/json/plain_schema.h"

/* Returns the value of a keyword in a checked schema, or an empty slice. */
static inline struct slice schema_keyword(struct slice schema, const char *name)
{
    return json_kind(schema) == JSON_OBJECT ? json_member(schema, slice_str(name)) : SLICE_NONE;
}

/* Tells whether a checked value is this JSON text, or an array that has it. */
bool schema_lists(struct slice values, struct slice value);

/* Fills out with a schema whose top is plain, and returns true, if this one is a union that has one. The parts below
 * the top stay as they are. A summary is a property of merged objects, whose exact type stands elsewhere: it allows any
 * value in place of a union that has no single type. */
bool plain_union_put(struct buf *out, struct slice schema, const struct schema_names *names, bool is_summary);

#endif
