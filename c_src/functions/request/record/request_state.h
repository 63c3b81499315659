/* request_state.h: the transitions of a request. Nothing else writes request.progress. */
#ifndef BEAMGATE_REQUEST_STATE_H
#define BEAMGATE_REQUEST_STATE_H

#include "request_record.h"

enum { RESTARTS_MAX = 3 };

/* Whether a request may go from the first state to the second. */
extern const bool request_transitions[REQUEST_STATES][REQUEST_STATES];

/* Moves the request to that state. Any other transition than those of the table ends the program. */
static inline void request_enter(struct request *r, enum request_state state)
{
    assert_always(request_transitions[r->progress.state][state]);
    r->progress.state = state;
}

/* Makes a free record that of a request before its first stage. */
static inline void request_begin(struct request *r)
{
    r->progress = (struct request_progress){.state = REQUEST_CHECKING, .stage = STAGE_CLIENT};
}

/* Returns the stage to run, and takes it for passed. */
static inline enum stage request_next_stage(struct request *r)
{
    return r->progress.stage++;
}

/* Notes that an async, stream or none request has had its reply. That also holds after a restart. */
static inline void request_acknowledge(struct request *r)
{
    r->progress.is_acknowledged = true;
    r->progress.answered_as = (uint8_t)r->fc->response_type;
}

/* Sets the stage at which the request goes on, after the last one has returned STEP_WAITS, STEP_AGAIN or STEP_ANEW. */
void request_suspend(struct request *r, enum step step);
/* Returns whether request_restart() is possible: the payload is kept, and it has not begun again too often. */
bool request_may_restart(const struct request *r);
/* Makes the before hook the next stage again, since it has named a node of another release (S-206). Returns false if
 * that has happened too often. */
bool request_repeat_hook(struct request *r) MUST_CHECK;
/* Takes a request that is being called back to STAGE_CONFIG, without its nodes. It keeps its acknowledgement, its place
 * and its retries. has_failed tells that its nodes have failed it. The caller then calls request.go_on. */
void request_go_back(struct request *r, bool has_failed);
/* Drops its hook's answer and its arguments, since it has another FunConfig now (S-206). */
void request_forget_checks(struct request *r);
/* Does both. */
void request_restart(struct request *r, bool has_failed);

static inline void request_skip_to(struct request *r, enum stage stage)
{
    r->progress.stage = stage;
}

/* Returns whether the request has gone back, because nodes with this FunConfig have failed it. */
static inline bool request_was_failed_by(const struct request *r, const struct fun_config *fc)
{
    return r->progress.has_failed_left && fc->digest == r->progress.left_digest;
}

/* E-216: returns whether this FunConfig would check an acknowledged call again, which has no reason to leave its own.
 */
static inline bool request_prefers_own_to(const struct request *r, const struct fun_config *fc)
{
    return r->renewal && !r->progress.has_failed_left && fc->digest != r->progress.left_digest;
}

#endif
