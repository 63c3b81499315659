/* request_held.h: the one value that a request keeps while a node is asked about it, or a thread converts it. */
#ifndef BEAMGATE_REQUEST_HELD_H
#define BEAMGATE_REQUEST_HELD_H

#include "request_record.h"

/* Keeps a value of which large_is() is true, so that request_push() converts it on another thread. Returns false, and
 * nothing is held, if the asker's share or the memory has no room for it. Nothing else may be held. */
bool held_keep_large(struct request *r, enum held_kind kind, struct slice bytes) MUST_CHECK;
/* The same for a value of any size. */
bool held_keep(struct request *r, enum held_kind kind, struct slice bytes) MUST_CHECK;
/* The same for the result or the error of a last answer. */
bool held_keep_response(struct request *r, const struct response *resp) MUST_CHECK;
/* Returns the value that is held. */
struct slice held_value(const struct request *r);
/* Returns the Response that is held, which refers to that value. */
struct response held_response(const struct request *r);
/* Frees the value, if there is one. */
void held_forget(struct request *r);

#endif
