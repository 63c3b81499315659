/*
 * request_state.c: the states of a request, and the ways between them.
 *
 *   FREE --> CHECKING --> QUEUED --> CALLING --> STREAMING --> ANSWERING --> FREE
 *             |  ^ ^                   |
 *             v  | +----- restart -----+
 *           IN_LINE
 *
 * A request passes over the states that it does not need. Any of them may fail, which leads to ANSWERING, or end at
 * once, as when the client leaves.
 */
#include "request_state.h"

#include "request_choice.h"
#include "request_hook.h"

enum { RESTARTS_MAX = 3 };

#define ENDS [REQUEST_ANSWERING] = true, [REQUEST_FREE] = true

const bool request_transitions[REQUEST_STATES][REQUEST_STATES] = {
    [REQUEST_CHECKING] = {[REQUEST_IN_LINE] = true, [REQUEST_QUEUED] = true, [REQUEST_CALLING] = true, ENDS},
    [REQUEST_IN_LINE] = {[REQUEST_CHECKING] = true, ENDS},
    [REQUEST_QUEUED] = {[REQUEST_CALLING] = true, ENDS},
    [REQUEST_CALLING] = {[REQUEST_CHECKING] = true, [REQUEST_STREAMING] = true, ENDS},
    [REQUEST_STREAMING] = {ENDS},
    [REQUEST_ANSWERING] = {ENDS}, /* An after hook or an encoder may replace the answer. */
};

void request_suspend(struct request *r, enum step step)
{
    if (step == STEP_AGAIN)
        r->progress.stage--;
    else if (step == STEP_ANEW)
        r->progress.stage = STAGE_CONFIG;
}

bool request_may_restart(const struct request *r)
{
    bool has_payload = r->payload.len > 0 && buf_ok(&r->text);
    return has_payload && r->progress.restarts < RESTARTS_MAX;
}

void request_restart(struct request *r)
{
    request_enter(r, REQUEST_CHECKING);
    r->progress.stage = STAGE_CONFIG;
    r->progress.left_digest = r->fc->digest;
    r->progress.restarts++;
    choice_forget(r);
    hook_forget(r);
    buf_reset(&r->args);
    r->go_on = r->gw->resume;
}
