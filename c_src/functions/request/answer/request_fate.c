/*
 * request_fate.c: tells a client whether its failed request has run. can_retry cannot tell that: a permanent refusal
 * has not run but lacks the flag, and an after hook may set the flag freely. So the answer is derived from the calls
 * that were sent, and from how they ended.
 */
#include "request_fate.h"

#include "../nodes/request_nodes.h"

/* An exception arrives as the exit reason {Reason, Stacktrace}. After any other exit, such as a kill or the timeout of
 * a GenServer.call, the work may not have begun, or may still go on in another process. */
bool fate_is_own_end(enum call_outcome outcome, struct slice value)
{
    struct term_reader t = term_reader(value);
    struct slice reason;
    uint32_t frames;
    if (outcome != CALL_EXIT)
        return outcome == CALL_RETURN;
    return term_read_tuple_of(&t, 2) && term_skip(&t, &reason) == BG_OK && term_read_list(&t, &frames) == BG_OK;
}

static enum run_outcome outcome_of(const struct request *r, enum failure_kind kind)
{
    const bool has_run_here = r->fc && r->fc->is_native && r->progress.stage > STAGE_CALL;
    const bool is_cut_off = kind == FAILURE_PRODUCER_GONE || kind == FAILURE_STREAM_TIMEOUT || kind == FAILURE_NO_USER;
    if (r->tries.undecided > 0)
        return RUN_UNKNOWN;
    if (!r->tries.may_have_run)
        return has_run_here ? RUN_ANSWERED : RUN_NEVER;
    return request_has_stream(r) && is_cut_off ? RUN_UNKNOWN : RUN_ANSWERED;
}

static bool is_interrupted(const struct request *r, const struct response *error)
{
    if (!request_has_stream(r) || error->outcome == RUN_ANSWERED)
        return false;
    const bool has_token_expired = error->failure == FAILURE_NO_USER;
    /* The producer of an @expose stream was stopped from outside (F-267). */
    const bool was_stopped = error->failure == FAILURE_PRODUCER_GONE && r->fc->exposure != NOT_EXPOSED;
    if (has_token_expired || was_stopped || r->waiting->is_moving || r->gw->has_ended_streams)
        return true;
    if (error->outcome == RUN_NEVER || error->failure == FAILURE_STREAM_TIMEOUT)
        return false;
    const struct node_state node = call_node_state(&r->gw->o.call, call_node_now(r));
    return error->failure == FAILURE_NODE_LOST || !node.is_connected || node.is_stopping;
}

void fate_tell(const struct request *r, struct response *error)
{
    const enum run_outcome outcome = outcome_of(r, error->failure);
    error->has_not_run = outcome == RUN_NEVER;
    if (!r->wants_outcome)
        return;
    error->outcome = outcome;
    error->is_interrupted = is_interrupted(r, error);
}
