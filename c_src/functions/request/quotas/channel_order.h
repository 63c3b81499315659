/*
 * channel_order.h: makes a request wait, as REQUEST_IN_LINE, for the earlier ones of its channel. By default it waits
 * only for calls that may write. The waiting requests are the tail of the channel's struct request_list. When the
 * channel closes, a struct line takes them over, and they still run in their order.
 */
#ifndef BEAMGATE_CHANNEL_ORDER_H
#define BEAMGATE_CHANNEL_ORDER_H

#include "../record/request_record.h"

/* Returns the role of a call on a channel that orders only writes. fc is NULL if the call names no known function. */
enum order_role channel_order_role(const struct gateway *gw, const struct fun_config *fc);
/* Queues the request behind the unanswered requests of its channel (E-012). Returns STEP_NEXT if it need not wait. */
enum step channel_order_enter(struct request *r, enum order_role role, const struct session *who, struct failure *f);
/* Returns the entry of the channel's list before which the request belongs. */
struct list *channel_order_place(const struct request *r);
/* Lets the channel's next request begin, because r has had its reply or is ending. r must still be in its channel's
 * list. */
void channel_order_leave(struct request *r);
/* Call this when one of the requests of a closed channel (a line) has finished. The last call frees the line, and
 * releases its hold on the client's quota record. */
void channel_order_request_ended(struct gateway *gw, struct line *line);
/* Decrements line.unfinished, and frees the line when it reaches zero. */
void channel_order_release_line(struct gateway *gw, struct line *line);

/* Returns the line whose channel has closed first. gateway_has_lines() must be true. */
struct line *channel_order_oldest_line(const struct gateway *gw);

/* These create and free gateway.lines. */
bool channel_order_init(struct gateway *gw) MUST_CHECK;
void channel_order_fini(struct gateway *gw);

#endif
