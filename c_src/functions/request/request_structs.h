/* request_structs.h: the structs in a result, which its node encodes. */
#ifndef BEAMGATE_REQUEST_STRUCTS_H
#define BEAMGATE_REQUEST_STRUCTS_H

#include "request_record.h"

/* Must be called before a result of r is written with gateway.structs. */
void structs_ready(struct request *r);
/* Writing gave BG_EMORE: asks the node, and calls go_on when it has answered. False: the structs cannot be
 * encoded, and *e says why. */
bool structs_ask(struct request *r, go_on_fn *go_on, struct err *e) MUST_CHECK;
/* The node may come back with other code. */
void structs_node_down(struct gateway *gw, struct slice node);
/* Whether its node has just failed to encode them, which structs_ask() will say. */
bool structs_have_failed(const struct request *r);

#endif
