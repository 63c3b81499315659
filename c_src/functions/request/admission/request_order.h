/* request_order.h: requests that wait for the earlier ones of their channel, also after it has ended. */
#ifndef BEAMGATE_REQUEST_ORDER_H
#define BEAMGATE_REQUEST_ORDER_H

#include "../record/request_record.h"

/* E-012: the request takes its place behind the others of its channel. */
enum step order_enter(struct request *r, const struct session *who, struct failure *f);
/* Lets the next request go on, since r has had its reply or ends. r must still be in its channel's list. */
void order_leave(struct request *r);
/* A request of the line has finished, and needs its asker no more. The last one frees the line. */
void line_request_ended(struct gateway *gw, struct line *line);
/* Gives back one count of line.unfinished, and frees the line with the last. */
void line_release(struct gateway *gw, struct line *line);
/* The line has taken over requests in order. A channel with the same socket and topic will wait for them. */
void order_line_begins(struct gateway *gw, struct line *line, struct slice topic);

#endif
