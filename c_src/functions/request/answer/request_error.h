/*
 * request_error.h: typed errors, with which a function gives its client a code, a message and details (E-205..E-207,
 * E-3201).
 */
#ifndef BEAMGATE_REQUEST_ERROR_H
#define BEAMGATE_REQUEST_ERROR_H

#include "../record/request_record.h"

/* Where an error comes from: a function has returned it or a stream has sent it, or it is the exit reason of a call
 * that has raised. */
enum error_origin { ERROR_RETURNED, ERROR_RAISED };

enum error_form {
    ERROR_UNTYPED,
    ERROR_TYPED,
    ERROR_WAITS /* A node is being asked. The caller keeps the value, and calls error_read() again from go_on. */
};

/* A typed error that error_read() has parsed. The slices point into the parsed value, or to constants. */
struct typed_error {
    struct error_type type;
    struct slice message;
    /* The error atom from the function's @spec, which the client gets instead of the code's name; or empty. */
    struct slice declared;
    struct slice reason; /* for an error that the @spec declares, the Reason of {:error, Reason} */
    bool is_of_multi;    /* whether it is a declared error that a failed Ecto.Multi has returned */
    bool blames_node;    /* whether it counts as a failure of its node for load balancing */
    bool may_be_retried; /* whether the call is retried if requests.retry_on_error is on */
};

/* Parses an error value, and fills in *error if the result is ERROR_TYPED. Without requests.typed_errors the result is
 * always ERROR_UNTYPED. */
enum error_form error_read(struct request *r, enum error_origin origin, struct slice value, go_on_fn *go_on,
                           struct typed_error *error) MUST_CHECK;
/* Classifies an untyped {:error, Reason} for the health checks, as if it had been read as a typed error. */
enum answer error_answer(struct slice value);
/* Returns the struct failure that describes a typed error to the log and the health checks. `value` is the term that
 * the error was parsed from. */
struct failure error_failure(const struct typed_error *error, struct slice value);
/* Answers the request with a typed error, and ends it. `value` is the term that the error was parsed from. */
void error_finish(struct request *r, const struct typed_error *error, struct slice value);
/* Returns whether this result means that the wrapper which @expose generates has refused the call, without running the
 * function itself (F-202). */
bool error_says_not_run(const struct request *r, struct slice value);

#endif
