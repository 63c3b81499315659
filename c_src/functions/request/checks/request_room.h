/*
 * request_room.h: finds a node on which a request can get a slot of a max_running_per_node limit (E-3101). While calls
 * are waiting, most nodes are full. So a node is first checked for a free slot, and only then for its state.
 */
#ifndef BEAMGATE_REQUEST_ROOM_H
#define BEAMGATE_REQUEST_ROOM_H

#include "../record/request_record.h"

/* An iterator over the nodes that suit a request, in the order of its candidates. Nodes are identified by
 * places_node_id(). */
struct room_walk {
    uint64_t node;   /* the present node; 0 for a request without candidates */
    uint64_t lane;   /* the id of the queue to wait in if all nodes are full; see place_need.nodes */
    uint64_t probed; /* an avoided node that this call should test, if it has a free slot right now; 0: none */

    const uint64_t *ids; /* the ids of the nodes in the request's list; NULL: they are not cached */
    uint32_t next;       /* position of the next candidate to look at */
    uint32_t best;       /* position of the first candidate with the best rank */
    enum node_rank rank; /* the rank of that candidate */
};

/* Starts the iteration at the first node that suits the request, even if that node is full. request.admission.function
 * must be set. */
struct room_walk room_begin(const struct request *r);
/* Advances to the next suitable node whose limit is not already filled by this worker's calls. Returns false at the
 * end. */
bool room_next(const struct request *r, struct room_walk *walk, bool yields_to_sync_calls);
/* Makes the node with this id, on which the call holds its slot, the first candidate. Does nothing if the call is tied
 * to a node, or if the first candidate is in a better state. */
void room_prefer_node(struct request *r, uint64_t id);

#endif
