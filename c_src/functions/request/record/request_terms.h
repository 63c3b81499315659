/* request_terms.h: encodes a request and its response as Erlang terms, for the hooks and functions on a node. */
#ifndef BEAMGATE_REQUEST_TERMS_H
#define BEAMGATE_REQUEST_TERMS_H

#include "request_record.h"

/* Appends the raw JSON value as an Erlang term, or nil if `raw` is empty. If the value cannot be converted, marks `out`
 * as failed. */
void put_raw_or_nil(struct buf *out, struct slice raw, const struct json_limits *lim);
/* Appends the map entry user_id. Its value is the session's user if that overrides the payload's (E-002). */
void put_user(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* Appends one map entry. The value is converted as by put_raw_or_nil(). */
void put_field(struct buf *out, const char *key, struct slice raw, const struct json_limits *lim);
/* Like put_field(), for a field of the request. If a before hook has replaced the request, the value comes from the
 * hook's Request instead (E-9501). */
void put_asked(struct buf *out, const struct asked *a, const char *key, struct slice raw,
               const struct json_limits *lim);
/* Returns a field of the Request that the before hook has returned, or the atom nil if the field is missing. */
struct slice hooked_field(const struct asked *a, const char *key);
/* Appends the request's args, or an empty map if it has none (E-023). */
void put_args(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* Appends the %Request{} struct (F-100), with the session's user and roles (E-024 want). If a before hook has returned
 * a Request, appends that one. */
void put_request(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* Appends the %Response{} struct (F-110). */
void put_response(struct buf *out, const struct request *r, const struct response *resp);
/* Returns the caller's session token, or an empty slice. It can be found even after the client has left. */
struct slice caller_session_token(const struct request *r);

#endif
