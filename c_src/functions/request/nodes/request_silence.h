/*
 * request_silence.h: keeps work away from a node that has sent nothing for five seconds (F-7414). The link to a frozen
 * node lasts until the tick timeout, and a twin has no timeout of its own.
 */
#ifndef BEAMGATE_REQUEST_SILENCE_H
#define BEAMGATE_REQUEST_SILENCE_H

#include "../record/request_record.h"

/* Notes that some node is silent now. */
void silence_note(struct gateway *gw);
/* Returns whether the request serves a live result on that silent node, and another node can take it. */
bool silence_evicts(const struct request *r, struct slice silent);
/* Returns whether the node is silent, and the request is one that prefers other nodes then. No call may be open. */
bool silence_deters(const struct request *r, struct slice node);

/* Returns the node's place in this request's choice. Like call_node_rank(), it dials a node that is not connected. */
static inline enum node_rank silence_node_rank(const struct request *r, struct slice node)
{
    const enum node_rank rank = call_node_rank(&r->gw->o.call, node);
    const bool may_be_silent = rank < NODE_RANK_AVOIDED && r->gw->o.timers->now_us < r->gw->silence_until_us;
    if (may_be_silent && silence_deters(r, node))
        return NODE_RANK_AVOIDED;
    return route_rank(&r->route, &r->gw->o.call, node, rank);
}

#endif
