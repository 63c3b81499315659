/* api_code.h: the one table of the codes of errors, which are those of the Connect protocol. */
#ifndef BEAMGATE_API_CODE_H
#define BEAMGATE_API_CODE_H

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
    X(DEADLINE, 504, "deadline_exceeded")                                                                              \
    X(EXISTS, 409, "already_exists")                                                                                   \
    X(PRECONDITION, 400, "failed_precondition")                                                                        \
    X(UNPROCESSABLE, 422, "invalid_argument")                                                                          \
    X(RESULT_SIZE, 500, "resource_exhausted")

enum api_code {
#define X(id, status, code) API_##id,
    API_CODES(X)
#undef X
};

/* The message and the details of a typed error may have so many bytes (E-207). */
enum { ERROR_MESSAGE_MAX = 1024, ERROR_DETAILS_MAX = 64 * 1024 };

/* The status of an error that only a function's @spec names (E-3201). */
enum { DECLARED_ERROR_STATUS = 422 };

/* The errors of a function's @spec. */
struct spec_errors {
    struct slice json;  /* checked array of {"reason": atom}, perhaps with "details"; or empty */
    bool are_all_named; /* whether clients are also told the atoms that are no codes */
    bool demands_user;  /* as for api_code_of_reason() */
};

/* Tells whether a @spec may declare this atom as a code of its own. */
bool api_code_is_free(struct slice atom);
/* Returns the HTTP status of a code. */
unsigned api_status(enum api_code code);
/* Returns the name by which clients know a code. */
const char *api_code_name(enum api_code code);
/* Returns the code for a failure of the pipeline. */
enum api_code api_code_of(enum failure_kind kind);
/* Returns the code that a function means by this reason (E-205), or API_OK if it is none. demands_user: the
 * function is exposed to users only, so that by `unauthorized` it cannot mean a missing login. */
enum api_code api_code_of_reason(struct slice reason, bool demands_user);
/* Returns the code for a status from 400 to 499. */
enum api_code api_code_of_status(unsigned status);

#endif
