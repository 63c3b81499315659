/* openapi_types.h: the parts of the OpenAPI document that come from the types of functions. */
#ifndef BEAMGATE_OPENAPI_TYPES_H
#define BEAMGATE_OPENAPI_TYPES_H

#include "functions/services/named_schemas.h"

/* Appends a schema in its plain form (plain_schema.h). named has what it refers to. If the buffer with the schema has
 * failed, so does out. */
void openapi_put_schema(struct buf *out, const struct buf *schema, const struct named_schemas *named);
/* Does the same for checked JSON. An empty slice allows any value. */
void openapi_put_type(struct buf *out, struct slice schema, const struct named_schemas *named);
/* Appends the response 200 of a stream whose items are known. */
void openapi_put_items(struct buf *out, const struct function_types *types, const struct named_schemas *named);
/* Appends the responses for a function's errors (function_types.errors), each behind a comma. */
void openapi_put_errors(struct buf *out, bool typed_errors, struct spec_errors errors,
                        const struct named_schemas *named);
/* Appends the named schemas that follow `after`, or with NULL all, as members behind commas. */
void openapi_put_named(struct buf *out, const struct named_schemas *named, const struct named_schema *after);
/* Appends the member "schemas" of the components. named is the text of openapi_put_named(). */
void openapi_put_schemas(struct buf *out, bool typed_errors, struct slice named);

#endif
