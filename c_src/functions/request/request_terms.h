/* request_terms.h: what a service node is shown about a request. */
#ifndef BEAMGATE_REQUEST_TERMS_H
#define BEAMGATE_REQUEST_TERMS_H

#include "record/request_record.h"

/* The value as a term, or nil when there is none. If it cannot be converted, out fails. */
void put_raw_or_nil(struct buf *out, struct slice raw, const struct json_limits *lim);
/* The pair user_id, with the session's user where that overrides the payload's (E-002). */
void put_user(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* A pair of a map, whose value is as of put_raw_or_nil(). */
void put_field(struct buf *out, const char *key, struct slice raw, const struct json_limits *lim);
/* The same for a field of the request. If a hook has replaced the request, the value is the hook's term (E-042). */
void put_asked(struct buf *out, const struct asked *a, const char *key, struct slice raw,
               const struct json_limits *lim);
/* Returns a field of the Request that a hook gave, or the atom nil if it has none. */
struct slice hooked_field(const struct asked *a, const char *key);
/* The request's args, a map where there are none (E-023). */
void put_args(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* %Request{} (F-100), with the user and the roles of the session (E-024 want), or as a hook gave it. */
void put_request(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* %Response{} (F-110). */
void put_response(struct buf *out, const struct request *r, const struct response *resp);

#endif
