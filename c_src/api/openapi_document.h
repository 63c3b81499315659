/* openapi_document.h: writes the text of the OpenAPI document, which is its head, its paths and its tail. */
#ifndef BEAMGATE_OPENAPI_DOCUMENT_H
#define BEAMGATE_OPENAPI_DOCUMENT_H

#include "api/openapi.h"
#include "functions/services/named_schemas.h"

/* Appends everything before the first path. */
void openapi_put_head(struct buf *out, const struct openapi_options *o);
/* Appends the member of `paths` for one function, without a comma. */
void openapi_put_path(struct buf *out, const struct openapi_options *o, const struct fun_config *fc,
                      struct named_schemas *named);
/* Ends `paths`, and appends `info`. version is the document's own, for settings that name none. */
void openapi_put_info(struct buf *out, const struct openapi_settings *s, const char *version);
/* Appends everything after that. named is the text of openapi_put_named(). */
void openapi_put_tail(struct buf *out, const struct openapi_options *o, struct slice named);

#endif
