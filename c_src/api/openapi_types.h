/* openapi_types.h: the parts of the OpenAPI document that come from the types of functions. */
#ifndef BEAMGATE_OPENAPI_TYPES_H
#define BEAMGATE_OPENAPI_TYPES_H

#include "functions/services/named_schemas.h"

/* Appends the response 200 of a stream whose items have this schema. */
void openapi_put_items(struct buf *out, struct slice item, struct spec_errors errors);
/* Appends the responses for a function's errors (function_types.errors), each behind a comma. */
void openapi_put_errors(struct buf *out, bool typed_errors, struct spec_errors errors);
/* Appends the member "schemas" of the components. */
void openapi_put_schemas(struct buf *out, bool typed_errors, const struct named_schemas *named);

#endif
