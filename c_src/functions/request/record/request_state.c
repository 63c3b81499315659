/*
 * request_state.c: the states of a request, and the ways between them.
 *
 *   FREE --> CHECKING --> QUEUED --> CALLING --> STREAMING --> ANSWERING --> FREE
 *             |  ^ ^                   | |                                    ^
 *             v  | +----- restart -----+ +-----------> ABANDONED -------------+
 *      IN_LINE, HELD_BACK
 *
 * A request passes over the states that it does not need. Any of them may fail, which leads to ANSWERING, or end at
 * once, as when the client leaves. One that ends while its function runs is ABANDONED until that has ended.
 * So is one that ends while its before hook or permission callback holds the place of a bound.
 */
#include "request_state.h"

#include "../request_hook.h"

#define TO(state) [REQUEST_##state] = true
#define ENDS TO(ANSWERING), TO(FREE)

const bool request_transitions[REQUEST_STATES][REQUEST_STATES] = {
    [REQUEST_CHECKING] = {TO(IN_LINE), TO(HELD_BACK), TO(QUEUED), TO(ABANDONED), ENDS},
    [REQUEST_IN_LINE] = {TO(CHECKING), ENDS},
    [REQUEST_HELD_BACK] = {TO(CHECKING), ENDS},
    [REQUEST_QUEUED] = {TO(CALLING), ENDS},
    [REQUEST_CALLING] = {TO(CHECKING), TO(QUEUED), TO(STREAMING), TO(ABANDONED), ENDS},
    [REQUEST_STREAMING] = {ENDS},
    /* An after hook or an encoder may replace the answer, and a stream may fail before its first call has returned. */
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
    if (!r->route.is_mixed) /* Among several offers it has already asked for better nodes. */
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
