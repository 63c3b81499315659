/* request_state.h: moves a request between its states and stages. No other module writes request.progress. */
#ifndef BEAMGATE_REQUEST_STATE_H
#define BEAMGATE_REQUEST_STATE_H

#include "request_record.h"

enum { RESTARTS_MAX = 3 };

/* request_transitions[from][to] says whether a request may go from one state to the other. */
extern const bool request_transitions[REQUEST_STATES][REQUEST_STATES];

/* Moves the request to the state. A transition that request_transitions does not allow is a bug, and aborts the
 * program. */
static inline void request_enter(struct request *r, enum request_state state)
{
    assert_always(request_transitions[r->progress.state][state]);
    r->progress.state = state;
}

/* Starts a new request in a free record, at the first stage. */
static inline void request_begin(struct request *r)
{
    r->progress = (struct request_progress){.state = REQUEST_CHECKING, .stage = STAGE_CLIENT};
}

/* Returns the stage to run now, and advances the request to the stage after it. */
static inline enum stage request_next_stage(struct request *r)
{
    return r->progress.stage++;
}

/* Records that an async, stream or none request has been confirmed to its client. A restart does not undo this. */
static inline void request_acknowledge(struct request *r)
{
    r->progress.is_acknowledged = true;
    r->progress.answered_as = (uint8_t)r->fc->response_type;
}

/* Sets the stage at which the request will resume, after a stage has returned STEP_WAITS, STEP_AGAIN or STEP_ANEW. */
void request_suspend(struct request *r, enum step step);
/* Returns whether request_restart() is possible: the payload is still stored, and the request has restarted fewer than
 * RESTARTS_MAX times. */
bool request_may_restart(const struct request *r);
/* Makes the before hook the next stage again. This is needed when the hook has chosen a node that runs another release,
 * which has its own hook (S-206). Returns false if the hook has been repeated too often. */
bool request_repeat_hook(struct request *r) MUST_CHECK;
/* Takes a request in REQUEST_CALLING back to STAGE_CONFIG, and clears its nodes. The request stays acknowledged, and
 * keeps its slot and its count of retries. has_failed says that the call has failed on those nodes. The caller then
 * calls request.go_on. */
void request_go_back(struct request *r, bool has_failed);
/* Discards the before hook's answer and the built arguments, because the request has switched to another FunConfig
 * (S-206). */
void request_forget_checks(struct request *r);
/* Sends the request back to the lookup of its FunConfig, and discards the results of its checks, so that they run
 * again. has_failed says that the call has failed on its nodes. */
void request_restart(struct request *r, bool has_failed);

static inline void request_skip_to(struct request *r, enum stage stage)
{
    r->progress.stage = stage;
}

/* Returns whether the request has restarted because its call failed on the nodes that have this FunConfig. */
static inline bool request_was_failed_by(const struct request *r, const struct fun_config *fc)
{
    return r->progress.has_failed_left && fc->digest == r->progress.left_digest;
}

/* Returns whether an acknowledged call that is choosing its nodes again should rather keep its own FunConfig than
 * switch to fc. A switch would repeat all checks, which is pointless unless the call has failed with its own
 * (E-216). */
static inline bool request_prefers_own_to(const struct request *r, const struct fun_config *fc)
{
    return r->renewal && !r->progress.has_failed_left && fc->digest != r->progress.left_digest;
}

#endif
