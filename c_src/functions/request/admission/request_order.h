/*
 * request_order.h: makes each request of an in_order channel wait for the earlier ones, even after the channel has
 * closed.
 */
#ifndef BEAMGATE_REQUEST_ORDER_H
#define BEAMGATE_REQUEST_ORDER_H

#include "../record/request_record.h"

/* Queues the request behind the unanswered requests of its channel (E-012). Returns STEP_NEXT if there are none. */
enum step order_enter(struct request *r, const struct session *who, struct failure *f);
/* Lets the channel's next request begin, because r has had its reply or is ending. r must still be in its channel's
 * list. */
void order_leave(struct request *r);
/* Call this when one of the requests of a closed channel (a line) has finished. The last call frees the line, and
 * releases its hold on the client's quota record. */
void line_request_ended(struct gateway *gw, struct line *line);
/* Decrements line.unfinished, and frees the line when it reaches zero. */
void line_release(struct gateway *gw, struct line *line);
/* Registers a line that has taken over the in_order requests of a closed channel. If the same socket joins the topic
 * again, the new channel's requests wait for those of the line. */
void order_line_begins(struct gateway *gw, struct line *line, struct slice topic);

#endif
