/*
 * request_link.h: lets a request wait for news of its nodes: a new connection ("link"), a node's FunConfigs, or a
 * node's answer about the code that it has.
 */
#ifndef BEAMGATE_REQUEST_LINK_H
#define BEAMGATE_REQUEST_LINK_H

#include "../record/request_record.h"

/* Makes the request wait. request.go_on is called when there is news of any node, or at the deadline. Returns false,
 * without waiting, if the request has already used up its time for these waits. */
bool link_wait(struct request *r, enum awaited what);
/* Returns whether the request should wait for another node that is almost ready, rather than use this node now
 * (E-2215). */
bool link_wait_is_better_than(const struct request *r, struct slice node);
/* The callback of gateway.link_timer. It wakes all requests that are in link_wait(). */
void on_link_late(struct timer *t);

#endif
