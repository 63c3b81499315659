/*
 * request_keyed.h: "keyed" calls, which must reach the one node that holds their state. That node is determined by a
 * hash, by a sticky value, or by `nodes: [node()]`. If the node may be one that the gateway has not heard from yet (an
 * "unknown" node), the call waits for it (E-171, E-172).
 */
#ifndef BEAMGATE_REQUEST_KEYED_H
#define BEAMGATE_REQUEST_KEYED_H

#include "../record/request_record.h"

/* Returns whether this node is unknown: the gateway has not heard from it yet, but it may well be running, so keyed
 * calls wait for it. */
bool keyed_is_unknown(const struct request *r, struct slice node);
/* Returns a new list of the request's nodes together with the unknown nodes that may still be added to them, either
 * directly or through their release's nodes function. Returns NULL if no unknown node can change the list. */
struct node_list *keyed_with_unlisted(const struct request *r, const struct fun_config *fc) MUST_CHECK;

/* Starts to connect to those of the request's nodes that have not been heard from, and starts their waiting periods.
 * Call it before the nodes are sorted by a key. */
void keyed_look_for_nodes(const struct request *r, const struct fun_config *fc);
/* The slow path of keyed_look_for_lead(). */
bool keyed_look_for_lead_slowly(const struct request *r);

/* Starts to connect to the service's nodes that have not been heard from, which keyed_awaits_lead() relies on. Returns
 * false if no node is unknown, so that keyed_awaits_lead() need not be called. */
static inline bool keyed_look_for_lead(const struct request *r)
{
    unknown_nodes_read_reports(&r->gw->unknown);
    return unknown_nodes_may_exist(&r->gw->unknown) && keyed_look_for_lead_slowly(r);
}

/* Returns whether the call must wait because an unknown node may turn out to be the right one: the single node of a
 * `nodes: [node()]` function, or a node of the release that holds the keys' state. */
bool keyed_awaits_lead(const struct request *r);

/* Makes the request wait for its unknown nodes, and returns true; request.go_on resumes it. If the request's deadline
 * has passed, fills in *refusal and returns false. */
bool keyed_wait(struct request *r, struct failure *refusal) MUST_CHECK;
/* Call this after a keyed call was sent. If it went to a substitute and not to the key's own node (route.home), logs
 * that and tries sooner to reconnect to that node. */
void keyed_note_sent(const struct request *r);

#endif
