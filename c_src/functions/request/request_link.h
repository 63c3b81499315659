/* request_link.h: waiting for a node that is being connected. */
#ifndef BEAMGATE_REQUEST_LINK_H
#define BEAMGATE_REQUEST_LINK_H

#include "request_record.h"

/* Calls request.go_on when there is news of any connection, or the time is over. False: it has waited long enough. */
bool link_wait(struct request *r);
/* Ends that wait, and the wait for a list of nodes or for the client. */
void link_release(struct request *r);
/* Is the function of gateway.link_timer. */
void on_link_late(struct timer *t);

#endif
