/* request_link.h: waiting for news of nodes: a connection, an offer, or what a node says of its code. */
#ifndef BEAMGATE_REQUEST_LINK_H
#define BEAMGATE_REQUEST_LINK_H

#include "record/request_record.h"

/* Calls request.go_on when there is such news, or the time is over. Returns false if it has waited long enough. */
bool link_wait(struct request *r, enum awaited what);
/* E-2215: returns whether the request should wait for a node that is almost ready, rather than use this one. */
bool link_wait_is_better_than(const struct request *r, struct slice node);
/* Is the function of gateway.link_timer. */
void on_link_late(struct timer *t);

#endif
