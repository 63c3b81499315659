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

/* ---- large values, which are converted on another thread while the loop serves other clients ---- */

/* large_push() returns this while the conversion is running. It is not an error: request.go_on is called when the
 * conversion is done. */
enum { PUSH_LATER = 1 };

/* Releases the stored value, and abandons its conversion. Does nothing if there is no value. */
void large_forget(struct request *r);
/* Returns whether the conversion of the stored value is queued or running. */
bool large_is_converting(const struct request *r);
/* Sends a Response whose result_term or nested_term lies within the stored value. It takes two calls. The first starts
 * the conversion and returns PUSH_LATER. request.go_on must then call it again with the same Response; that call
 * returns the same as request_push(), and sets *bytes to the size of the JSON. BG_EGONE means that nothing was done,
 * and the caller must send the Response in the ordinary way. */
int large_push(struct request *r, const struct response *resp, size_t *bytes, struct err *e) MUST_CHECK;

/* These create and free gateway.conversions. */
bool conversions_init(struct gateway *gw) MUST_CHECK;
void conversions_fini(struct gateway *gw);

#endif
