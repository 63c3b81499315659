/*
 * request_answer.h: sends a request's answers to its client. Each finish_ function ends the request, either at once or
 * after a wait.
 */
#ifndef BEAMGATE_REQUEST_ANSWER_H
#define BEAMGATE_REQUEST_ANSWER_H

#include "../record/request_record.h"

/* Where the reason for finish_detailed() comes from, which decides whether detail_error shows it (E-204). */
enum detail {
    DETAIL_CALL, /* A call has crashed or got no answer. Its reason may hold any value, so only an operator sees it. */
    DETAIL_RETURNED, /* The function has returned {error, Reason}. */
    DETAIL_UNSHOWN,  /* It has returned an error of which the library shows nothing (E-193, O-153). */
    DETAIL_STREAM,   /* A stream's producer has sent an error (E-148). */
    DETAIL_ENCODER   /* The result_encoder has returned an error, or has not answered. */
};

/* Sends one Response to the client. Nothing has been sent unless it returns 0. PUSH_LATER means that a large result is
 * being converted on another thread; see large_push(). */
int request_push(struct request *r, const struct response *resp, struct err *e);
/* Like request_push(), but only for a Response whose result is the large value that the request holds. That may also be
 * a nested_term that has no result_json yet. BG_EGONE means that nothing was done: the caller must convert the value on
 * the event loop, and structs_of() is ready for that. */
int request_push_large(struct request *r, const struct response *resp, struct err *e);
/* Sends the Phoenix reply (phx_reply) for the request, with the status "ok". */
void request_reply_ok(const struct request *r);
/* Like held_keep(), but ends the request with an error if the value cannot be kept. */
void answer_hold(struct request *r, enum held_kind kind, struct slice bytes);
/* Sends the Response, and then the Phoenix reply unless the client has already had it (E-005). If the Response cannot
 * be sent, the client gets an error instead (E-010). */
void finish_response(struct request *r, const struct response *resp);
/* Logs the failure, and sends the client the error that f->ending selects. */
void finish_failure(struct request *r, const struct failure *f);
/* Like finish_failure(), but the client's error also has as much of `reason` as the configuration allows (E-201,
 * E-204). */
void finish_detailed(struct request *r, const struct failure *f, struct slice reason, enum detail from);
/* Answers a request that was rejected before it could run. The client gets a push with the error, and a reply with the
 * status "error" (E-003, E-007, E-008). */
void finish_not_run(struct request *r, struct failure f);

/* The only way to end a request from outside the pipeline (E-218). Ends the request at once, whatever it waits for. The
 * client is sent the failure f, or nothing more if f is NULL. If the function is still running on a node, the call
 * counts against the limits until it returns (E-217). Does nothing if the request has already ended. If the final
 * answer is already on its way, f does not replace it. */
void request_interrupt(struct gateway *gw, handle_t request, const struct failure *f);

#endif
