/* request_answer.h: frames to the client. Each finish function ends the request, perhaps after a wait. */
#ifndef BEAMGATE_REQUEST_ANSWER_H
#define BEAMGATE_REQUEST_ANSWER_H

#include "record/request_record.h"

/* Where the reason of finish_detailed() comes from: a failed call, the function's own {error, Reason}, the same from a
 * stream's producer (E-148), or result_encoder (O-153). */
enum detail { DETAIL_CALL, DETAIL_RETURNED, DETAIL_STREAM, DETAIL_ENCODER };

/* Pushes one Response. Unless it returns 0, nothing was sent. PUSH_LATER: see large_push(). */
int request_push(struct request *r, const struct response *resp, struct err *e);
/* The same for the large value that is held only, which may also be a nested_term without its result_json. BG_EGONE:
 * nothing was done, and gateway.structs is ready for a conversion on the loop. */
int request_push_large(struct request *r, const struct response *resp, struct err *e);
/* Sends the reply with status ok. */
void request_reply_ok(const struct request *r);
/* As held_keep(), but it ends the request if it cannot. */
void answer_hold(struct request *r, enum held_kind kind, struct slice bytes);
/* Sends the Response, and the reply where it is still owed (E-005). One that cannot be sent becomes an error (E-010).
 */
void finish_response(struct request *r, const struct response *resp);
/* Logs the failure and answers it as its ending says. */
void finish_failure(struct request *r, const struct failure *f);
/* The same without any wait: the after hook is shown the answer, but cannot change it. */
void finish_at_once(struct request *r, const struct failure *f);
/* As finish_failure(), with as much of the reason as the operator allows the client to know (E-201, E-204). */
void finish_detailed(struct request *r, const struct failure *f, struct slice reason, enum detail from);
/* Answers a request that was not run at all: an error push, and a reply with status error (E-003, E-007, E-008). */
void finish_not_run(struct request *r, struct failure f);

#endif
