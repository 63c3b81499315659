/* request_admit.h: lets a call begin when its function's limits on running calls have room for it (E-240 to E-246). */
#ifndef BEAMGATE_REQUEST_ADMIT_H
#define BEAMGATE_REQUEST_ADMIT_H

#include "request_function.h"

/* The end of a call that may have run, and finds no place for another try. */
extern const struct failure admit_no_room_for_retry;

void admit_init(struct gateway *gw);
/* Returns whether a bound of the operator's fits the request's function. */
bool admit_is_bounded(struct request *r);
/* Returns whether a bound would keep the request waiting now, as far as this worker knows. */
bool admit_would_wait(struct request *r);
/* Calls go_on when the request has its places, which may be at once, or with a failure if it is refused. */
void admit_start(struct request *r, go_on_fn *go_on);
/* Takes the places from within a stage, after admit_is_bounded() has said yes.
 * Returns STEP_NEXT, STEP_AGAIN or STEP_FAILED. */
enum step admit_step(struct request *r, struct failure *f);

/* These do the work of the next two functions, for a request with a bound. */
void admit_prefer_held_node_slowly(struct request *r);
bool admit_on_node_slowly(struct request *r, struct slice node);

/* Makes the node on which a free call has its places its first candidate. */
static inline void admit_prefer_held_node(struct request *r)
{
    if (r->admission.need.nodes != 0)
        admit_prefer_held_node_slowly(r);
}

/* Returns whether the call may be sent to this node, after an exchange of its places if need be. Otherwise the call
 * holds no places afterwards, and admit_start() waits for them. */
static inline bool admit_on_node(struct request *r, struct slice node)
{
    return r->admission.held == 1 || admit_on_node_slowly(r, node);
}

/* Returns whether a retry would take room from first tries: they wait, or the function loses all calls. */
bool admit_is_crowded(const struct request *r);
/* Returns whether the request has a place of a bound, which all workers share. */
bool admit_holds_bound(const struct request *r);
/* Takes the places for a retry. Returns false unless they are free and no first try waits for them. With a bound for
 * each node it takes nothing, since admit_on_node() does. */
bool admit_retry(struct request *r) MUST_CHECK;
/* E-241: returns whether a sync retry may wait for its full node, because no call has been refused lately. */
bool admit_retry_may_wait(const struct request *r);
/* Gives back the request's places, if it has any. Nothing of the request may run. */
void admit_release(struct request *r);
/* E-3104: gives back the places of bounds while the request waits for a node. */
void admit_pause(struct request *r);
/* Ends the request's wait, gives back its places and forgets its function. Harmless if it has none of these. */
void admit_forget(struct request *r);

/* Tells health that the request has found no room in the queue of its pool. */
void admit_note_overflow(struct request *r);
/* Tell health and the automatic limit that the call has been sent, and how it has ended. */
void admit_note_sent(struct request *r);
void admit_note_end(struct request *r, enum overload_end end);

#endif
