/*
 * request_room.h: the nodes on which a request may take a place of a bound for each node (E-3101). Most of them are
 * full while calls wait, so a node's state is looked up only once it has room.
 */
#ifndef BEAMGATE_REQUEST_ROOM_H
#define BEAMGATE_REQUEST_ROOM_H

#include "../record/request_record.h"

/* A walk over the nodes that suit a request, in the order of its route. Nodes are given by places_node_id(). */
struct room_walk {
    uint64_t node;   /* the present node; 0 for a request without candidates */
    uint64_t lane;   /* what the request waits for if none has room, as in struct place_need */
    uint64_t probed; /* an avoided node that this call is to test if it has room at once; 0: none */

    const uint64_t *ids; /* of the request's list; NULL: they are not cached */
    uint32_t next;       /* position of the next candidate to look at */
    uint32_t best;       /* position of the first candidate with the best rank */
    enum node_rank rank; /* that rank */
};

/* Begins the walk at the first node that suits the request, full or not. request.admission.function must be set. */
struct room_walk room_begin(const struct request *r);
/* Moves on to the next such node that this worker has not filled. Returns false at the end. */
bool room_next(const struct request *r, struct room_walk *walk, bool yields_to_sync_calls);
/* Makes the node on which a free call has its place its first candidate, unless another is in a better state. */
void room_prefer_node(struct request *r, uint64_t id);

#endif
