/*
 * request_credit.h: flow control for the streams of @expose functions. The producer on the node must ask for credit
 * before it sends more, so it runs no faster than its client reads (E-5500).
 */
#ifndef BEAMGATE_REQUEST_CREDIT_H
#define BEAMGATE_REQUEST_CREDIT_H

#include "../record/request_record.h"

enum { CREDIT_KEY_COUNT = 2 };

/* Returns whether the request is a stream with flow control, whose producer asks for credit. */
bool credit_applies(const struct request *r);
/* Appends CREDIT_KEY_COUNT map entries for request_info. They tell the producer its initial credit, and that it may
 * send items in batches. */
void credit_put_pairs(const struct request *r, struct buf *out);
/* Call this for a stream message whose turn has come. Grants the credit if the message asks for some, and ignores any
 * other message. Returns BG_OK, or BG_ENOMEM if the grant could not be sent, so that the producer would wait
 * forever. */
int credit_answer(struct request *r, struct slice msg) MUST_CHECK;
/* Call this for a message that has just been added to the backlog. If it asks for credit, that may be granted early,
 * before its turn (E-7600). Returns the same as credit_answer(). */
int credit_note_queued(const struct request *r, struct slice msg) MUST_CHECK;

#endif
