/* request_call.h: the call of the function, with fall-over and retries. */
#ifndef BEAMGATE_REQUEST_CALL_H
#define BEAMGATE_REQUEST_CALL_H

#include "record/request_record.h"

/* Takes the request over, lets it wait for its places, and sees to its end. It may have ended when this returns. */
void call_begin(struct request *r);
/* Returns whether its `retry` allows another round. */
bool call_has_round_left(const struct request *r);
/* Counts an acknowledged call that will not run, and tells health why. That text is a constant, or NULL. */
void call_note_lost(const struct request *r, const char *why);
/* Implements breaker_options.changed, with the gateway as ctx. */
void call_breaker_changed(void *ctx, struct slice node, bool open);

#endif
