/*
 * request_live.h: the requests behind live results, which a client fetches again whenever they change. There are two
 * kinds: the "twin", a stream that notifies the client of changes, and the background call that fetches the new result.
 * Clients repeat both automatically. So both give way to the user's own calls, and a graceful shutdown does not wait
 * for a twin.
 */
#ifndef BEAMGATE_REQUEST_LIVE_H
#define BEAMGATE_REQUEST_LIVE_H

#include "functions/rules/twin.h"
#include "record/request_record.h"

/* Returns whether the request is a twin: the stream of change notifications for a live result. The result is false
 * until the request's function has been looked up. */
static inline bool live_is_twin(const struct request *r)
{
    return r->fc && r->fc->response_type == RESPONSE_STREAM && twin_is(r->fc);
}

/* Returns whether the request is a stream of change notifications (a twin) that has started. */
static inline bool live_is_running_twin(const struct request *r)
{
    return r->stream.has_begun && live_is_twin(r);
}

/* Returns whether the request is a sync call that its client has marked as a background call (F-7410). The request's
 * function must have been looked up. */
static inline bool live_is_background_call(const struct request *r)
{
    return r->is_background && request_response_type(r) == RESPONSE_SYNC;
}

/* Decides whether a twin or background call may go on, right after its function has been looked up. Returns NULL if it
 * may, and for any other request. Returns a refusal if the request would use the part of the client's in-flight limit
 * that is reserved for the user's own calls (F-7412), or would delay a graceful shutdown (F-7413). The first case
 * counts as a refusal by that limit. */
const struct failure *live_admit(const struct request *r, const struct session *who);

#endif
