/*
 * request_silence.h: keeps work away from a "silent" node, which has sent nothing for five seconds (F-7414). The
 * connection to a frozen node stays open until Erlang's tick timeout. A live result's change stream (its twin) has no
 * timeout of its own, and would hang for all that time.
 */
#ifndef BEAMGATE_REQUEST_SILENCE_H
#define BEAMGATE_REQUEST_SILENCE_H

#include "../record/request_record.h"

/* Records that some node is silent now, so that calls check their nodes for silence for the next moments. */
void silence_note(struct gateway *gw);
/* Returns whether the request should be ended so that its client repeats it elsewhere: it serves a live result on the
 * silent node, and another node could take it. */
bool silence_evicts(const struct request *r, struct slice silent);
/* Returns whether the node is silent, and this request may go to another node instead. Must not be called between
 * call_ops.begin and commit. */
bool silence_should_avoid_node(const struct request *r, struct slice node);

/* Returns the node's rank for this request, in which a silent node counts as avoided. Like call_node_rank(), it starts
 * to connect to a node that is not connected. */
static inline enum node_rank silence_node_rank(const struct request *r, struct slice node)
{
    const enum node_rank rank = call_node_rank(&r->gw->o.call, node);
    const bool may_be_silent = rank < NODE_RANK_AVOIDED && r->gw->o.timers->now_us < r->gw->silence_until_us;
    if (may_be_silent && silence_should_avoid_node(r, node))
        return NODE_RANK_AVOIDED;
    return route_rank(&r->route, &r->gw->o.call, node, rank);
}

#endif
