/* api_error.h: the one table of the errors of the HTTP API and MCP, with the codes of the Connect protocol. */
#ifndef BEAMGATE_API_ERROR_H
#define BEAMGATE_API_ERROR_H

#include "base/buf.h"
#include "functions/rules/failure.h"

/* X(id, status, code). The first two are no errors. */
#define API_CODES(X)                                                                                                   \
    X(OK, 200, "ok")                                                                                                   \
    X(ACCEPTED, 202, "accepted")                                                                                       \
    X(INVALID, 400, "invalid_argument")                                                                                \
    X(UNAUTHENTICATED, 401, "unauthenticated")                                                                         \
    X(DENIED, 403, "permission_denied")                                                                                \
    X(NOT_FOUND, 404, "not_found")                                                                                     \
    X(METHOD, 405, "unimplemented")                                                                                    \
    X(CONFLICT, 409, "aborted")                                                                                        \
    X(MEDIA_TYPE, 415, "invalid_argument")                                                                             \
    X(KEY_REUSED, 422, "invalid_argument")                                                                             \
    X(EXHAUSTED, 429, "resource_exhausted")                                                                            \
    X(INTERNAL, 500, "internal")                                                                                       \
    X(UNAVAILABLE, 503, "unavailable")                                                                                 \
    X(DEADLINE, 504, "deadline_exceeded")

enum api_code {
#define X(id, status, code) API_##id,
    API_CODES(X)
#undef X
};

/* How a request has ended. */
struct api_outcome {
    enum api_code code;
    bool can_retry;
    struct slice json; /* This is the result, or the message of an error as a JSON string. */
};

static inline bool api_is_error(enum api_code code)
{
    return code > API_ACCEPTED;
}

/* Returns the HTTP status of a code. */
unsigned api_status(enum api_code code);
/* Returns the code for a failure of the pipeline. */
enum api_code api_code_of(enum failure_kind kind);
/* Appends {"code", "message", "request_id", "can_retry"}. An empty request_id is left out. */
void api_put_error(struct buf *out, const struct api_outcome *error, struct slice request_id);
/* Returns the seconds for Retry-After: those that the message of a rate limit names (E-076), or 1. */
unsigned api_retry_after(const struct api_outcome *error);

#endif
