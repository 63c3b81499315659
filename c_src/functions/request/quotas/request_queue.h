/*
 * request_queue.h: a fair queue of requests that wait for a slot. It serves the askers (users or client addresses)
 * round-robin, one request each.
 */
#ifndef BEAMGATE_REQUEST_QUEUE_H
#define BEAMGATE_REQUEST_QUEUE_H

#include "../record/request_record.h"

/* A queue of requests that wait for a slot, served round-robin by client. */
struct queue {
    struct list turns; /* one entry for each client with waiting requests; the first is served next */
};

/* The number and the memory of the acknowledged calls that wait for a slot (E-3103). */
struct queued_calls {
    size_t calls;
    size_t bytes;
};

void queue_init(struct queue *q);

static inline bool queue_is_empty(const struct queue *q)
{
    return list_empty(&q->turns);
}

/* Returns whether any request of this user or address waits in the queue. */
bool queue_has_asker(const struct queue *q, const struct asker *a);
/* Returns the counters that the queue's owner keeps for this user or address. Returns NULL unless one of its requests
 * has called queue_reserve(). */
struct queued_calls *queue_calls_of(const struct queue *q, const struct asker *a);
/* Allocates in advance what queue_add() needs for the request, so that queue_add() cannot fail. Returns false without
 * memory. After true, queue_leave() must be called, whether or not the request is added. */
bool queue_reserve(struct queue *q, const struct request *r) MUST_CHECK;
/* Adds the request behind the other requests of its user or address. A request can be in only one queue at a time. */
void queue_add(struct queue *q, struct request *r);
/* Removes the request if it was added, and releases what queue_reserve() has allocated. */
void queue_leave(struct queue *q, struct request *r);
/* Returns the oldest request of the client whose turn it is. The queue must not be empty. */
struct request *queue_first(const struct queue *q);
/* Like queue_first(), and also moves that client to the end of the round. The request itself stays in the queue. */
struct request *queue_next(struct queue *q);

#endif
