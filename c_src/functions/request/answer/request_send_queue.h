/* request_send_queue.h: keeps the kernel's queue for a client short while it gets an export (E-7602). */
#ifndef BEAMGATE_REQUEST_SEND_QUEUE_H
#define BEAMGATE_REQUEST_SEND_QUEUE_H

#include "../record/request_record.h"

/* Notes that a stream's request for credit has had its turn. Without memory, the client keeps its usual queue. */
void send_queue_note_credit(struct request *r);
/* Gives the stream's client its usual queue again, if this stream has shortened it. */
void send_queue_restore(struct request *r);
/* Frees what the gateway has for this. */
void send_queues_fini(struct gateway *gw);

#endif
