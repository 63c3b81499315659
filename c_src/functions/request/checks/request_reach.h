/*
 * request_reach.h: refuses a call whose answer could not be sent, because its after hook or its encoder is on no node
 * that the gateway reaches (E-8653). So a write does not run only to be answered with an error.
 */
#ifndef BEAMGATE_REQUEST_REACH_H
#define BEAMGATE_REQUEST_REACH_H

#include "../record/request_record.h"

/* Each returns STEP_FAILED with the refusal in *f, STEP_AGAIN while a node boots or is asked for its exports, or
 * STEP_NEXT. What no node tells in time counts as reachable. */
enum step reach_after_hook(struct request *r, struct failure *f);
enum step reach_encoder(struct request *r, struct failure *f);
/* Returns STEP_AGAIN while the call waits for the boot of this node, which may be empty (E-9510). A hook, a callback
 * or an encoder needs its node's processes as much as the function does. */
enum step reach_await_boot(struct request *r, struct slice node, struct failure *f);

#endif
