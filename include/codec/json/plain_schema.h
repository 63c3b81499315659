/*
 * plain_schema.h: rewrites a JSON Schema into the forms that generators of clients understand. Those for C#, Java and
 * Go make an empty class of anyOf, and give numbers 32 bits.
 */
#ifndef BEAMGATE_PLAIN_SCHEMA_H
#define BEAMGATE_PLAIN_SCHEMA_H

#include "codec/json/json.h"

/* The schemas below #/components/schemas. */
struct schema_names {
    /* Returns the checked schema of that name, or an empty slice. */
    struct slice (*find)(const void *ctx, struct slice name);
    const void *ctx;
};

/* Appends the plain form of a checked schema, which allows all that the schema allows:
 * - An integer has the format int64, or int32 if its bounds fit that. Another number has double.
 * - A type or null is an array of the two types, or oneOf if the type is a reference.
 * - Alternatives of one kind are merged. A union of objects stays, and also lists all their properties.
 * - Alternatives of several kinds are oneOf, with the kind first that can hold most values.
 * Without memory, out fails. */
void plain_schema_put(struct buf *out, struct slice schema, const struct schema_names *names);
/* Does the same for a component. Its own union stays anyOf in place of oneOf, unless the first alternative of that
 * would be a scalar without an enum. */
void plain_schema_put_named(struct buf *out, struct slice schema, const struct schema_names *names);

#endif
