/* request_call.h: calls the function on a node, falls back on other nodes, and retries. */
#ifndef BEAMGATE_REQUEST_CALL_H
#define BEAMGATE_REQUEST_CALL_H

#include "record/request_record.h"

/* Takes over a request that has passed its checks: waits for free slots, calls the function, and answers. The request
 * may have ended by the time this returns. */
void call_begin(struct request *r);
/* Is called when a node's circuit breaker opens or closes. Implements breaker_options.changed; ctx is the gateway. */
void call_breaker_changed(void *ctx, struct slice node, bool open);

#endif
