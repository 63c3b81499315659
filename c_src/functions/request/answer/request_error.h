/* request_error.h: typed errors, by which a function says what went wrong (E-205..E-207, E-3201). */
#ifndef BEAMGATE_REQUEST_ERROR_H
#define BEAMGATE_REQUEST_ERROR_H

#include "../record/request_record.h"

/* An error is the value that a function has returned or a stream has sent, or the reason with which a call has ended.
 */
enum error_origin { ERROR_RETURNED, ERROR_RAISED };

enum error_form {
    ERROR_UNTYPED,
    ERROR_TYPED,
    ERROR_WAITS /* a question to the node; the caller holds the value, and reads it again at go_on */
};

/* The slices are parts of the value, or constants. */
struct typed_error {
    struct error_type type;
    struct slice message;
    struct slice declared; /* the atom that takes the place of the code's name, or empty */
    struct slice reason;   /* the term behind `error`, if the error is a declared one */
    bool is_of_multi;      /* whether it is a declared one from an Ecto.Multi */
    bool blames_node;      /* whether it counts towards the avoidance of its node */
    bool may_be_retried;   /* whether retry_on_error applies */
};

/* Reads an error. Without typed_errors every error is untyped. *error is filled for ERROR_TYPED. */
enum error_form error_read(struct request *r, enum error_origin origin, struct slice value, go_on_fn *go_on,
                           struct typed_error *error) MUST_CHECK;
/* Tells what an untyped {:error, Reason} would mean as a typed one. */
enum answer error_answer(struct slice value);
/* Returns what the log and health are told of an error that was read from this value. */
struct failure error_failure(const struct typed_error *error, struct slice value);
/* Ends the request with an error that was read from this value. */
void error_finish(struct request *r, const struct typed_error *error, struct slice value);
/* Tells whether a wrapper of @expose says by this result that it has not called its function (F-202). */
bool error_says_not_run(const struct request *r, struct slice value);
/* If a permission callback has returned {'$invalid_argument', Message, Details}, lets its denial name the wrong
 * argument (F-207). The denial keeps its ending, so no hook can change it. Any other value changes nothing. */
void error_take_invalid_argument(struct request *r, struct slice value, struct failure *denial);

#endif
