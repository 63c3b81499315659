/*
 * request_state.c: the states of a request, and the transitions between them.
 *
 *   FREE --> CHECKING --> QUEUED --> CALLING --> STREAMING --> ANSWERING --> FREE
 *             |   ^  ^                 |  |                                   ^
 *             v   |  +---- restart ----+  +-----------> ABANDONED ------------+
 *         IN_LINE, HELD_BACK
 *
 * A request skips the states that it does not need. In any state it may fail, which leads to ANSWERING, or end at once,
 * for example when the client leaves. If a request ends while its function is running, it stays ABANDONED until the
 * function returns. The same holds while its before hook or permission callback is running, if the request holds a slot
 * of one of the operator's concurrency limits.
 */
#include "request_state.h"

#include "../checks/request_hook.h"

#define TO(state) [REQUEST_##state] = true
#define ENDS TO(ANSWERING), TO(FREE)

const bool request_transitions[REQUEST_STATES][REQUEST_STATES] = {
    [REQUEST_CHECKING] = {TO(IN_LINE), TO(HELD_BACK), TO(QUEUED), TO(ABANDONED), ENDS},
    [REQUEST_IN_LINE] = {TO(CHECKING), ENDS},
    [REQUEST_HELD_BACK] = {TO(CHECKING), ENDS},
    [REQUEST_QUEUED] = {TO(CALLING), ENDS},
    [REQUEST_CALLING] = {TO(CHECKING), TO(QUEUED), TO(STREAMING), TO(ABANDONED), ENDS},
    [REQUEST_STREAMING] = {ENDS},
    /* ANSWERING may be entered twice, because an after hook or an encoder may replace the answer. It leads to ABANDONED
     * if a stream fails before its first call has returned. */
    [REQUEST_ANSWERING] = {TO(ABANDONED), ENDS},
    [REQUEST_ABANDONED] = {TO(FREE)},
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

bool request_repeat_hook(struct request *r)
{
    if (r->progress.hook_repeats == RESTARTS_MAX)
        return false;
    r->progress.hook_repeats++;
    r->progress.stage = STAGE_BEFORE_HOOK;
    return true;
}

void request_go_back(struct request *r, bool has_failed)
{
    request_enter(r, REQUEST_CHECKING);
    r->progress.stage = STAGE_CONFIG;
    r->progress.left_digest = r->fc->digest;
    r->progress.has_failed_left = has_failed;
    /* If the nodes offer different FunConfigs, the request has already asked for a better list of nodes, so its search
     * is not reset. */
    if (!r->route.is_mixed)
        route_look_at(&r->route, 0, 0);
    route_clear(&r->route);
    r->go_on = r->gw->resume;
}

void request_forget_checks(struct request *r)
{
    if (r->progress.restarts < RESTARTS_MAX)
        r->progress.restarts++;
    hook_forget(r);
    buf_reset(&r->args);
    r->has_dropped_args = false;
}

void request_restart(struct request *r, bool has_failed)
{
    request_go_back(r, has_failed);
    request_forget_checks(r);
}
