/* request_keyed.h: calls whose node has state for them: by a hash, a sticky value, or [node()] (E-171, E-172). */
#ifndef BEAMGATE_REQUEST_KEYED_H
#define BEAMGATE_REQUEST_KEYED_H

#include "../record/request_record.h"

/* Returns whether a node of the request's list is unknown. */
bool keyed_is_unknown(const struct request *r, struct slice node);
/* If unknown nodes may join the FunConfig's list, or bring their release's answer of its nodes function, returns a new
 * list of the request's nodes and those. Otherwise it returns NULL. */
struct node_list *keyed_with_unlisted(const struct request *r, const struct fun_config *fc) MUST_CHECK;

/* Begins the waits and dials that the request's nodes need before they are ordered by the FunConfig's mode. */
void keyed_look_for_nodes(const struct request *r, const struct fun_config *fc);
/* Does the work of keyed_look_for_lead(). */
bool keyed_look_for_lead_slowly(const struct request *r);

/* Begins the waits and dials that keyed_awaits_lead() relies on. Returns false if they leave no node unknown, so that
 * there is no need to ask it. */
static inline bool keyed_look_for_lead(const struct request *r)
{
    unknown_nodes_read_reports(&r->gw->unknown);
    return unknown_nodes_may_exist(&r->gw->unknown) && keyed_look_for_lead_slowly(r);
}

/* Returns whether the one node of [node()], or the release that keeps the keys, may be that of an unknown node. */
bool keyed_awaits_lead(const struct request *r);

/* Lets the request wait for its unknown nodes, and returns true; request.go_on follows. After its deadline, sets the
 * refusal and returns false. */
bool keyed_wait(struct request *r, struct failure *refusal) MUST_CHECK;
/* If the call that was just sent has not gone to the route's home, tells the operator and looks for that node. */
void keyed_note_sent(const struct request *r);

#endif
