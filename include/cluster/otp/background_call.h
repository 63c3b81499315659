/*
 * background_call.h: the calls that serve no request, such as pulls. They may stay open for minutes, so neither a node
 * nor the gateway waits for them when it stops (S-8100).
 */
#ifndef BEAMGATE_BACKGROUND_CALL_H
#define BEAMGATE_BACKGROUND_CALL_H

#include "cluster/otp/remote_call.h"

/* Returns remote_calls_ops() for such calls. */
struct call_ops background_call_ops(struct remote_calls *rc, enum call_way way);

#endif
