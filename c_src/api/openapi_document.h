/* openapi_document.h: writes the text of the OpenAPI document, which is its head, its paths and its tail. */
#ifndef BEAMGATE_OPENAPI_DOCUMENT_H
#define BEAMGATE_OPENAPI_DOCUMENT_H

#include "api/openapi.h"

/* Appends everything before the first path. */
void openapi_put_head(struct buf *out);
/* Appends the member of `paths` for one function, without a comma. */
void openapi_put_path(struct buf *out, const struct openapi_options *o, const struct fun_config *fc);
/* Appends everything after the last path. version is the document's own, and needs no escapes. */
void openapi_put_tail(struct buf *out, const char *version);

#endif
