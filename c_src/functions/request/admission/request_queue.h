/* request_queue.h: requests that wait for a place. Their askers are served in turn, one request each. */
#ifndef BEAMGATE_REQUEST_QUEUE_H
#define BEAMGATE_REQUEST_QUEUE_H

#include "../record/request_record.h"

void queue_init(struct queue *q);

static inline bool queue_is_empty(const struct queue *q)
{
    return list_empty(&q->turns);
}

/* Returns whether a request of the asker waits in the queue. */
bool queue_has_asker(const struct queue *q, const struct asker *a);
/* Returns the counts that the queue's owner keeps for the asker, or NULL while the asker has no reservation. */
struct queued_calls *queue_calls_of(const struct queue *q, const struct asker *a);
/* Sees to it that queue_add() cannot fail for the request. Returns false without memory. Otherwise queue_leave() must
 * follow, whether the request is added or not. */
bool queue_reserve(struct queue *q, const struct request *r) MUST_CHECK;
/* Puts the request behind the others of its asker. A request waits in one queue at most. */
void queue_add(struct queue *q, struct request *r);
/* Takes the request out if it was added, and ends its reservation. */
void queue_leave(struct queue *q, struct request *r);
/* Returns the oldest request of the asker whose turn it is. The queue must not be empty. */
struct request *queue_first(const struct queue *q);
/* The same, and it moves that asker to the end. The request stays in the
 * queue, which must not be empty. */
struct request *queue_next(struct queue *q);

#endif
