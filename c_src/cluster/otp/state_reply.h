/*
 * state_reply.h: the reply to sys:get_state. OTP 25 expects the state alone, and later releases {ok, State}. The
 * handshake does not tell 25 from 26 or 27, so the caller's node is asked for its release first (D-21).
 */
#ifndef BEAMGATE_STATE_REPLY_H
#define BEAMGATE_STATE_REPLY_H

#include "cluster/otp/gen_call.h"
#include "cluster/otp/process_table.h"
#include "cluster/otp/remote_call.h"

/* Lets the table ask nodes through calls, which is borrowed until state_replies_stop(). */
void state_replies_start(struct process_table *pt, struct remote_calls *calls);

/* Drops the replies that wait. */
void state_replies_stop(struct process_table *pt);

/* Answers the call with state, a term, as process p; all is copied. The caller gets {error, notsup} if its node does
 * not answer, or if too much waits already. */
void state_reply(struct process_table *pt, handle_t p, struct dist_link *from, const struct gen_call *call,
                 struct slice state);

#endif
