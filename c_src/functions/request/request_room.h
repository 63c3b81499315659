/* request_room.h: the nodes on which a request may take a place of a bound for each node (E-3101). */
#ifndef BEAMGATE_REQUEST_ROOM_H
#define BEAMGATE_REQUEST_ROOM_H

#include "request_record.h"

/* Nodes are given by places_node_id(). */
struct room_nodes {
    uint64_t id[CANDIDATES_MAX]; /* in the order of the route */
    uint32_t count;              /* at least 1; a request without candidates has the id 0 */
    uint64_t set;                /* their sum, as in struct place_need */
    uint64_t probed;             /* an avoided node that this call is to test if it has room at once; 0: none */
};

/* Fills *out for the present states of the request's candidates. request.admission.function must be set. */
void room_find_nodes(const struct request *r, struct room_nodes *out);
/* Makes the node on which a free call has its place its first candidate, unless another is in a better state. */
void room_prefer_node(struct request *r, uint64_t id);

#endif
