/*
 * kept_answer.h: the answer to a poll that its session may have to send again. It counts against its client's share of
 * the memory for messages, and against the budget for unsent output (L-095).
 */
#ifndef BEAMGATE_KEPT_ANSWER_H
#define BEAMGATE_KEPT_ANSWER_H

#include "base/blob.h"
#include "net/transport.h"

struct kept_answer {
    struct unsent_reader reader;
    struct transport *of;
    struct blob *body;
    bool is_missed; /* whether it is known not to have arrived */
};

/* Keeps the body for the session t, with a reference of its own. ops.close is called with its reader when the budget
 * wants the memory back. Returns NULL if body is NULL, or without memory. */
struct kept_answer *kept_answer_new(struct transport *t, struct blob *body, const struct unsent_ops *ops) MUST_CHECK;
/* Frees the answer at *slot, and sets *slot to NULL. It may be NULL already. */
void kept_answer_drop(struct kept_answer **slot);

#endif
