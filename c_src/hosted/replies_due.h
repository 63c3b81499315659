/*
 * replies_due.h: counts the unanswered messages of each long-polling session, so that a stop waits for their replies
 * (P-4240). A session's POST and its poll may reach different workers, so the counts are in shared memory.
 */
#ifndef BEAMGATE_HOSTED_REPLIES_DUE_H
#define BEAMGATE_HOSTED_REPLIES_DUE_H

#include "base/shared_table.h"

struct replies_due {
    struct shared_memory memory;
    struct shared_table *table;
};

/* workers is NULL for a single process. d must not move afterwards. */
int replies_due_init(struct replies_due *d, const struct shared_memory *workers, struct metrics *metrics,
                     struct err *e) MUST_CHECK;
/* Also takes a d that is all zeros. */
void replies_due_fini(struct replies_due *d);
/* Returns the key of the session with that token, which is never 0. */
uint64_t replies_due_key(const struct replies_due *d, struct slice token);
/* Counts the messages in a request's body. If the table is full, older sessions are forgotten. */
void replies_due_add(struct replies_due *d, uint64_t key, struct slice body, uint64_t now_us);
/* Subtracts the replies among the messages of a poll's response. */
void replies_due_subtract(struct replies_due *d, uint64_t key, struct slice messages);
/* Tells whether the session lacks a reply, and has sent something within phoenix.js's timeout for a push. */
bool replies_are_due(const struct replies_due *d, uint64_t key, uint64_t now_us);

#endif
