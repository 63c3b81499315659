/*
 * failure.h: the one table of the ways in which a request fails: what its client reads, whether trying again can help,
 * and the class that the log, telemetry and metrics name (O-150). docs/clients.md has a row for each text (test_failure).
 */
#ifndef BEAMGATE_FAILURE_H
#define BEAMGATE_FAILURE_H

#include "base/base.h"

/* How a request can end: X(id, name). All but the first two are classes of failures. */
#define REQUEST_RESULTS(X) \
    X(OK, "ok") \
    X(DROPPED, "dropped") /* the client has left */ \
    X(INVALID, "invalid_request") \
    X(DENIED, "permission_denied") \
    X(RATE_LIMITED, "rate_limited") \
    X(UNAVAILABLE, "unavailable") \
    X(TIMEOUT, "timeout") \
    X(INTERNAL, "internal")

enum request_result {
#define X(id, name) RESULT_##id,
    REQUEST_RESULTS(X)
#undef X
        REQUEST_RESULT_COUNT
};
extern const char *const request_result_name[REQUEST_RESULT_COUNT];

/* X(id, class, can_retry, text). Behind the text there may be ": " and more. */
#define FAILURE_ROWS(X) \
    X(INTERNAL, INTERNAL, false, "Internal Server Error") \
    X(TIMEOUT, TIMEOUT, false, "Internal Server Error") \
    X(NODE_LOST, UNAVAILABLE, false, "Internal Server Error") /* something may have run */ \
    X(RETRIES, UNAVAILABLE, false, "all retry attempts exhausted") \
    X(RESULT, INTERNAL, false, "Unexpected execution result") \
    X(ENCODER, INTERNAL, false, "result encoding failed") \
    X(RESULT_SIZE, INTERNAL, false, "Result too large") /* or nested too deep */ \
    X(STREAM_TIMEOUT, TIMEOUT, false, "Stream timed out") \
    X(PRODUCER_GONE, INTERNAL, false, "Stream producer is gone") \
    X(UNAVAILABLE, UNAVAILABLE, true, "Service temporarily unavailable") /* nothing has run */ \
    X(LIMITED, RATE_LIMITED, true, "Rate limit exceeded") \
    X(LIMITER_FULL, UNAVAILABLE, true, "Rate limit service unavailable") \
    X(UNDECODED, INVALID, false, "Invalid request") \
    X(ARGUMENTS, INVALID, false, "Request processing failed") \
    X(MESSAGE_SIZE, INVALID, false, "Message too large") /* for a relay group */ \
    X(UNSUPPORTED, INVALID, false, "unsupported function") \
    X(DISABLED, INVALID, false, "disabled function") \
    X(NO_USER, DENIED, false, "Authentication required") \
    X(DENIED, DENIED, false, "Permission denied") \
    X(UNDECIDED, UNAVAILABLE, true, "Service temporarily unavailable") /* nobody could say */ \
    X(REJECTED, DENIED, false, "hook rejected") \
    X(HOOK_LOST, UNAVAILABLE, true, "hook rejected") /* likewise */ \
    X(CALLBACK_CRASHED, INTERNAL, false, "Permission denied") \
    X(HOOK_CRASHED, INTERNAL, false, "hook rejected")

enum failure_kind {
#define X(id, class, can_retry, text) FAILURE_##id,
    FAILURE_ROWS(X)
#undef X
        FAILURE_KINDS
};

struct failure_row {
    enum request_result class;
    bool can_retry;
    const char *text;
};
extern const struct failure_row failure_rows[FAILURE_KINDS];

/* Returns the failure of a result whose conversion for a client has ended with rc. */
static inline enum failure_kind failure_of_unsent(int rc)
{
    return rc == BG_ELIMIT ? FAILURE_RESULT_SIZE : FAILURE_INTERNAL;
}

/* The name of its class. */
static inline const char *failure_class(enum failure_kind f)
{
    return request_result_name[failure_rows[f].class];
}

#endif
