/*
 * request_exposed.h: tells how a request differs if @expose has generated its FunConfig: in its checks (F-261 to
 * F-263), and as a part of a live result.
 */
#ifndef BEAMGATE_REQUEST_EXPOSED_H
#define BEAMGATE_REQUEST_EXPOSED_H

#include "base/text.h"
#include "functions/rules/twin.h"
#include "request_record.h"

/* Returns whether the request must be refused because it comes from a guest on a channel that requires a user, and its
 * current FunConfig is not open to anyone. */
static inline bool exposed_bars_guest(const struct request *r)
{
    return r->is_only_for_anyone && r->fc->exposure != EXPOSED_TO_ANYONE;
}

/* Returns whether the request's function requires a logged-in user, even if its permission check would let a guest
 * through. */
static inline bool exposed_needs_user(const struct request *r)
{
    return r->fc->exposure == EXPOSED_RESTRICTED;
}

/* Returns whether the function takes no arguments and refuses a request that has some, instead of ignoring them. */
static inline bool exposed_refuses_arguments(const struct fun_config *fc)
{
    return fc->args_count == 0 && fc->exposure != NOT_EXPOSED;
}

/* Returns whether the FunConfig still calls a wrapper of @expose. A hook may have put another function in its place. */
static inline bool exposed_calls_wrapper(const struct fun_config *fc)
{
    return fc->exposure != NOT_EXPOSED && slice_begins(fc->mfa.function, SLICE_LIT("exposed_"));
}

/* Returns whether the acknowledgement is all that the client will hear. */
static inline bool exposed_is_only_acknowledged(const struct request *r)
{
    return r->fc->response_type == RESPONSE_NONE || (r->fc->response_type == RESPONSE_ASYNC && r->may_detach);
}

/* Returns whether a request with wrong arguments is still sent to the node, so that the @expose wrapper there can name
 * every wrong field, including nested ones. That is of use only if the client waits for the answer (F-221). */
static inline bool exposed_leaves_refusal_to_node(const struct request *r)
{
    const bool sends_paths = is_on(r->gw->o.set.typed_errors);
    return exposed_calls_wrapper(r->fc) && sends_paths && !exposed_is_only_acknowledged(r);
}

/* Returns whether the arguments are built with args_build_for_wrapper(), which passes wrong ones on to the wrapper.
 * That is not done if an argument selects the node, because a wrong value cannot select one. */
static inline bool exposed_marks_wrong_arguments(const struct request *r)
{
    return exposed_leaves_refusal_to_node(r) && r->fc->choose_key.len == 0;
}

/* ---- live results ---- */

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

#endif
