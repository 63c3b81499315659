/* request_nodeless.h: which calls wait while their nodes are away or boot, and for how long (E-175, E-216). */
#ifndef BEAMGATE_REQUEST_NODELESS_H
#define BEAMGATE_REQUEST_NODELESS_H

#include "request_node_timer.h"

enum clearance {
    CLEARANCE_GIVEN,
    CLEARANCE_WAITS,  /* request.go_on follows. */
    CLEARANCE_REFUSED /* The call ends with nodeless_backlog_first. */
};

extern const struct failure nodeless_backlog_first;

/* Does the work of nodeless_clear(). */
enum clearance nodeless_clear_slowly(struct request *r, struct slice node);

/* Decides whether the call is sent to this node now, and lets it wait otherwise. */
static inline enum clearance nodeless_clear(struct request *r, struct slice node)
{
    bool may_wait = r->progress.is_acknowledged || node_timer_runs(r->gw);
    return may_wait ? nodeless_clear_slowly(r, node) : CLEARANCE_GIVEN;
}

/* Lets an acknowledged call wait that no node has taken, and returns whether it does. request.go_on follows. */
bool nodeless_wait(struct request *r) MUST_CHECK;
/* Notes that a call has begun to wait for a link or an offer, since no node has taken it. */
void nodeless_note_link_wait(struct request *r);
/* Notes that a call waits on for a node that is about to come, although its time for a link is over. */
void nodeless_note_late_link(struct request *r);
/* Returns whether a call that is not acknowledged yet would have to wait for a boot, and finds no room for that. */
bool nodeless_lacks_room(const struct request *r);
/* Returns whether such a call would wait for a node, for its boot, or for its client's earlier calls. */
bool nodeless_would_wait(const struct request *r);
/* Returns whether the function of an acknowledged call is a stream by now, which cannot take it. */
bool nodeless_has_become_stream(const struct request *r);

#endif
