/* request_structs.h: the structs in a result, which its node encodes. */
#ifndef BEAMGATE_REQUEST_STRUCTS_H
#define BEAMGATE_REQUEST_STRUCTS_H

#include "../record/request_record.h"

/* Must be called before a result of r is written with gateway.structs. */
void structs_ready(struct request *r);
/* Writing gave BG_EMORE: asks the node, and calls go_on when it has answered. False: the structs cannot be
 * encoded, and *e says why. */
bool structs_ask(struct request *r, go_on_fn *go_on, struct err *e) MUST_CHECK;
/* Returns what a stream's message has to be encoded, which is empty if it has nothing. */
typedef struct slice piece_value_fn(struct slice msg);
/* May be called before structs_ask() for a stream's piece that is not large. The node then encodes the structs of the
 * messages in the backlog in the same call. */
void structs_look_ahead(struct request *r, piece_value_fn *value_of);
/* Must be called for each message of a stream, right before it is passed on for the first time. */
void structs_next_piece(struct request *r);
/* Must be called when a result was written without its node's overrides after all, so that they are not asked for. */
void structs_need_no_overrides(struct request *r);
/* The node may come back with other code. */
void structs_node_down(struct gateway *gw, struct slice node);
/* Whether its node has just failed to encode them, which structs_ask() will say. */
bool structs_have_failed(const struct request *r);

#endif
