/* request_credit.h: lets the producer of an exposed stream go at its reader's pace (E-5500). */
#ifndef BEAMGATE_REQUEST_CREDIT_H
#define BEAMGATE_REQUEST_CREDIT_H

#include "../record/request_record.h"

enum { CREDIT_KEY_COUNT = 2 };

/* Returns whether the request is a stream whose producer is given credit. */
bool credit_applies(const struct request *r);
/* Writes the CREDIT_KEY_COUNT keys and values of its request_info that offer the producer credit and batches. */
void credit_put_pairs(const struct request *r, struct buf *out);
/* Takes a message of the stream whose turn has come. Answers it if it asks for credit, and ignores any other. Returns
 * BG_OK, or BG_ENOMEM if the producer would wait in vain. */
int credit_answer(struct request *r, struct slice msg) MUST_CHECK;
/* Takes a message that has just joined the backlog. If it asks for credit, it may get that before its turn (E-7600).
 * Returns as credit_answer(). */
int credit_note_queued(const struct request *r, struct slice msg) MUST_CHECK;

#endif
