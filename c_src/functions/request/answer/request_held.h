/*
 * request_held.h: a request may have to keep its result or error for a while before it can answer: while a node is
 * asked about the value, or while another thread converts it to JSON. A request holds one value at a time.
 */
#ifndef BEAMGATE_REQUEST_HELD_H
#define BEAMGATE_REQUEST_HELD_H

#include "../record/request_record.h"

/* Keeps a large value (see large_is()), so that request_push() converts it on another thread. Returns false, and keeps
 * nothing, if the value exceeds the client's memory quota or memory runs out. The request must not hold a value yet. */
bool held_keep_large(struct request *r, enum held_kind kind, struct slice bytes) MUST_CHECK;
/* Like held_keep_large(), but for a value of any size. */
bool held_keep(struct request *r, enum held_kind kind, struct slice bytes) MUST_CHECK;
/* Like held_keep(), for the result or the error of the request's final Response. */
bool held_keep_response(struct request *r, const struct response *resp) MUST_CHECK;
/* Returns the value that the request holds. */
struct slice held_value(const struct request *r);
/* Rebuilds the Response that held_keep_response() has kept. The Response points into the held value. */
struct response held_response(const struct request *r);
/* Frees the held value, if there is one. */
void held_forget(struct request *r);

#endif
