/*
 * request_send_queue.h: keeps the kernel's send queue for a client short while the client receives a bulk stream, such
 * as an export (E-7602).
 */
#ifndef BEAMGATE_REQUEST_SEND_QUEUE_H
#define BEAMGATE_REQUEST_SEND_QUEUE_H

#include "../record/request_record.h"

/* Call this when a stream's request for credit is handled, which is the sign of a bulk stream. If memory runs out, the
 * client simply keeps its usual send queue. */
void send_queue_note_credit(struct request *r);
/* Restores the usual length of the client's send queue, if this stream has shortened it. */
void send_queue_restore(struct request *r);
/* Frees the list of busy streams, and stops its timer. */
void send_queues_fini(struct gateway *gw);

#endif
