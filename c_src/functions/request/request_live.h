/*
 * request_live.h: the requests of live results, which are twins and the background calls that fetch a result again.
 * Their clients repeat both by themselves, so they give way to a user's own calls, and no drain waits for a twin.
 */
#ifndef BEAMGATE_REQUEST_LIVE_H
#define BEAMGATE_REQUEST_LIVE_H

#include "functions/rules/twin.h"
#include "record/request_record.h"

/* Returns whether the request's function has been found, and is a twin. */
static inline bool live_is_twin(const struct request *r)
{
    return r->fc && r->fc->response_type == RESPONSE_STREAM && twin_is(r->fc);
}

/* Returns whether the request is a twin that has had its place. */
static inline bool live_is_running_twin(const struct request *r)
{
    return r->stream.has_begun && live_is_twin(r);
}

/* Returns whether the request, whose function has been found, is a sync call with the mark of F-7410. */
static inline bool live_is_background_call(const struct request *r)
{
    return r->is_background && request_response_type(r) == RESPONSE_SYNC;
}

/* Takes a request whose function has just been found. Returns NULL, or its refusal if it would take one of its client's
 * last places (F-7412) or hold up a drain (F-7413). The former is counted as a refusal by that limit. */
const struct failure *live_admit(const struct request *r, const struct session *who);

#endif
