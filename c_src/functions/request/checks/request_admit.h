/*
 * request_admit.h: lets a call begin only when the limits on its function's running calls allow it (E-240 to E-246). A
 * "bound" is a limit that the operator has configured, and a "place" is one slot of a limit.
 */
#ifndef BEAMGATE_REQUEST_ADMIT_H
#define BEAMGATE_REQUEST_ADMIT_H

#include "../load/request_function.h"
#include "functions/rules/overload.h"

/* The failure of a call that may already have run, and finds no free slot for its retry. */
extern const struct failure admit_no_room_for_retry;

/* Returns whether one of the operator's limits would make the request wait now. Calls in other workers count only
 * towards the asker's share. */
bool admit_would_wait(struct request *r);
/* Calls go_on when the request has a slot in each of its limits, which may be at once. If the request is refused, go_on
 * gets the failure. */
void admit_start(struct request *r, go_on_fn *go_on);

/* The slow paths of the next two inline functions, for a request to which one of the operator's limits applies. */
void admit_prefer_held_node_slowly(struct request *r);
bool admit_on_node_slowly(struct request *r, struct slice node);

/* If the request holds its slots on one particular node and may run on any, makes that node its first candidate. */
static inline void admit_prefer_held_node(struct request *r)
{
    if (r->admission.need.nodes != 0)
        admit_prefer_held_node_slowly(r);
}

/* Returns whether the call may be sent to this node. If the call holds its slots on another node, it exchanges them
 * first. After false the call holds no slots, and must wait for them with admit_start(). */
static inline bool admit_on_node(struct request *r, struct slice node)
{
    return r->admission.held == 1 || admit_on_node_slowly(r, node);
}

/* Returns whether a retry would add to an overload: first attempts are waiting for a slot, a limit is exceeded, or all
 * calls of the function are being lost. */
bool admit_is_crowded(const struct request *r);
/* Returns whether the request holds a slot of one of the operator's limits, which all workers share. */
bool admit_holds_bound(const struct request *r);
/* Takes the slots for a retry. Returns false unless they are free and no first attempt waits for them. With
 * max_running_per_node it takes nothing and returns true, because admit_on_node() takes the slots later. */
bool admit_retry(struct request *r) MUST_CHECK;
/* Returns whether the retry of a sync call may wait for a slot on its node. It may if the function's limits have not
 * refused any call lately (E-241). */
bool admit_retry_may_wait(const struct request *r);
/* Releases the request's slots, if it holds any. No call of the request may be running on a node. */
void admit_release(struct request *r);
/* Releases the request's slots in the operator's limits while it waits for a node, so that other calls can use them
 * (E-3104). */
void admit_pause(struct request *r);
/* Ends the request's wait for a slot, releases its slots, and detaches it from its function's record. It is safe to
 * call in any state. */
void admit_forget(struct request *r);

/* Records for the health checks that the request was refused because the queue of its pool was full. */
void admit_note_overflow(struct request *r);
/* These tell the health checks and the automatic overload limit that the call has been sent, and how it has ended. */
void admit_note_sent(struct request *r);
void admit_note_end(struct request *r, enum overload_end end);

/* ---- early admission ---- */

/*
 * A sync call takes its slots in the operator's limits early: before a hook or callback runs on its node, and before it
 * counts against its client's rate limit. A call that is refused for overload then costs neither (E-3104). Each
 * function runs just before the stage in its name, and that stage runs if the function returns STEP_NEXT.
 */

/* Returns whether the early_ functions below need to be called at all. */
static inline bool early_applies(const struct gateway *gw)
{
    return functions_have_bounds(gw);
}

/* Call this only if the request's function has a before hook. */
enum step early_before_hook(struct request *r, struct failure *f);
enum step early_permission(struct request *r, struct asked *a, struct failure *f);
enum step early_rate_limit(struct request *r, const struct asked *a, struct failure *f);

#endif
