/*
 * request_queue.c: see request_queue.h.
 *
 * Invariant: an asker (a user or address) is in queue.turns exactly while it has requests in that queue.
 */
#include "request_queue.h"

#include <stdlib.h>

/* The requests of one user or address in one queue. It exists from the first queue_reserve() to the last
 * queue_leave(). */
struct waiting {
    struct waiting *next; /* the same client's record for another queue */
    const struct queue *queue;
    struct list requests; /* its waiting requests, the oldest first */
    struct list turn;     /* entry in queue.turns */
    uint32_t reservations;
    struct queued_calls queued;
};

void queue_init(struct queue *q)
{
    list_init(&q->turns);
}

static struct waiting *waiting_in(const struct queue *q, const struct asker *a)
{
    struct waiting *w = a->waiting;
    while (w && w->queue != q)
        w = w->next;
    return w;
}

static void waiting_free(struct asker *a, struct waiting *w)
{
    struct waiting **at = &a->waiting;
    while (*at != w)
        at = &(*at)->next;
    *at = w->next;
    free(w);
}

bool queue_has_asker(const struct queue *q, const struct asker *a)
{
    const struct waiting *w = waiting_in(q, a);
    return w && !list_empty(&w->requests);
}

struct queued_calls *queue_calls_of(const struct queue *q, const struct asker *a)
{
    struct waiting *w = waiting_in(q, a);
    return w ? &w->queued : NULL;
}

bool queue_reserve(struct queue *q, const struct request *r)
{
    struct waiting *w = waiting_in(q, r->asker);
    if (!w) {
        w = malloc(sizeof(*w));
        if (!w)
            return false;
        *w = (struct waiting){.next = r->asker->waiting, .queue = q};
        list_init(&w->requests);
        list_init(&w->turn);
        r->asker->waiting = w;
    }
    w->reservations++;
    return true;
}

void queue_add(struct queue *q, struct request *r)
{
    struct waiting *w = waiting_in(q, r->asker);
    assert_always(w);
    list_append(&w->requests, &r->in_queue);
    if (!list_linked(&w->turn))
        list_append(&q->turns, &w->turn);
}

void queue_leave(struct queue *q, struct request *r)
{
    struct waiting *w = waiting_in(q, r->asker);
    assert_always(w);
    list_remove(&r->in_queue);
    if (list_empty(&w->requests))
        list_remove(&w->turn);
    if (--w->reservations == 0)
        waiting_free(r->asker, w);
}

struct request *queue_first(const struct queue *q)
{
    return container_of(container_of(q->turns.next, struct waiting, turn)->requests.next, struct request, in_queue);
}

struct request *queue_next(struct queue *q)
{
    struct request *r = queue_first(q);
    list_append(&q->turns, list_pop(&q->turns));
    return r;
}
