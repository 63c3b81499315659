/*
 * request_live.h: the requests behind live results, which a client fetches again whenever they change. There are two
 * kinds: the "twin", a stream that notifies the client of changes, and the background call that fetches the new result.
 * Clients repeat both automatically. So both give way to the user's own calls, and a graceful shutdown does not wait
 * for a twin.
 */
#ifndef BEAMGATE_REQUEST_LIVE_H
#define BEAMGATE_REQUEST_LIVE_H

#include "record/request_record.h"

/* Decides whether a twin or background call may go on, right after its function has been looked up. Returns NULL if it
 * may, and for any other request. Returns a refusal if the request would use the part of the client's in-flight limit
 * that is reserved for the user's own calls (F-7412), or would delay a graceful shutdown (F-7413). The first case
 * counts as a refusal by that limit. */
const struct failure *live_admit(const struct request *r, const struct session *who);

#endif
