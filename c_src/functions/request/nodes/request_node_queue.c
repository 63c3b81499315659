/*
 * request_node_queue.c: see request_node_queue.h. Waking a long queue takes several iterations of the event loop.
 * Meanwhile the service's new calls join the end of the queue, so that they do not overtake calls whose wait is over.
 *
 * Invariant: both lists of a queue are in the order of arrival, and all calls in `looked` arrived before all calls in
 * `due`.
 */
#include "request_node_queue.h"

#include <stdlib.h>

#include "../record/request_wait.h"
#include "request_client_queue.h"
#include "request_node_timer.h"

enum { STOP_US = 2000000 /* how long a shutdown lets calls without a node go on waiting */ };

struct service_queue {
    struct list all; /* entry in node_queues.services */
    struct slice service;
    struct list looked; /* requests that have looked for their node since the nodes last changed, linked by wait.link */
    struct list due;    /* requests that have yet to look again */
    uint32_t newcomers; /* requests that have joined `due` since the queue was last served */
    struct node_list *awaited; /* the unknown nodes that the requests in `looked` wait for; NULL: none */
    bool awaits_records;       /* whether they also wait for another worker to unlock the table of sticky values */
};

/* ---- the queue of one service ---- */

static struct service_queue *find(const struct request *r)
{
    list_each (q, struct service_queue, all, &r->gw->node_queues.services)
        if (slice_eq(q->service, r->fc->service))
            return q;
    return NULL;
}

static struct service_queue *add(const struct request *r)
{
    struct service_queue *q = node_timer_start(r->gw) ? calloc(1, sizeof(*q) + r->fc->service.len) : NULL;
    if (!q)
        return NULL;
    char *text = (char *)(q + 1);
    q->service = slice_keep(&text, r->fc->service);
    list_init(&q->looked);
    list_init(&q->due);
    list_append(&r->gw->node_queues.services, &q->all);
    return q;
}

static void queue_free(struct service_queue *q)
{
    list_remove(&q->all);
    node_list_unref(q->awaited);
    free(q);
}

static bool has_earlier(const struct list *requests, const struct request *r)
{
    return !list_empty(requests) && waiter_of_link(requests->next)->ticket.arrival < r->ticket.arrival;
}

static void insert(struct service_queue *q, struct request *r)
{
    bool is_due = has_earlier(&q->due, r);
    struct list *requests = is_due ? &q->due : &q->looked;
    struct list *next = requests;
    while (next->prev != requests && waiter_of_link(next->prev)->ticket.arrival > r->ticket.arrival)
        next = next->prev;
    list_append(next, &r->wait.link);
    q->newcomers += is_due;
}

static void make_all_due(struct service_queue *q)
{
    list_append_all(&q->looked, &q->due);
    list_append_all(&q->due, &q->looked);
    node_list_unref(q->awaited);
    q->awaited = NULL;
    q->awaits_records = false;
}

/* ---- the nodes that a queue waits for ---- */

static void add_awaited(struct service_queue *q, const struct node_list *unknown)
{
    struct node_join join = {0};
    const struct node_list *const lists[] = {q->awaited, unknown};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (uint32_t k = 0; lists[i] && k < lists[i]->count; k++)
            node_join_add(&join, lists[i]->name[k]);
    struct node_list *all = node_join_end(&join);
    node_list_unref(q->awaited);
    q->awaited = all;
}

static bool has_ended_wait(const struct gateway *gw, const struct service_queue *q)
{
    const struct offer_service *s = gw->o.offers ? map_get(&gw->o.offers->services, q->service) : NULL;
    for (uint32_t i = 0; q->awaited && i < q->awaited->count; i++)
        if (!unknown_nodes_has(&gw->unknown, s, q->awaited->name[i]))
            return true;
    return q->awaits_records && !sticky_records_are_locked(gw->sticky);
}

/* ---- waiting ---- */

/* Resumes a waiting call. It first joins its client's queue, because it may have to wait again for the new node's first
 * answers, and the client's later calls must not overtake it meanwhile. */
static void wake(struct request *r)
{
    wait_end(r);
    (void)client_queue_join(r);
    r->go_on(r, NULL);
}

static void on_deadline(struct timer *t)
{
    wake(waiter_of_timer(t));
}

bool node_queue_wait_for_key(struct request *r, const struct node_list *unknown, uint64_t until_us)
{
    if (r->ticket.found_no_node)
        return client_queue_park(r, AWAITS_UNKNOWN_NODE, until_us);
    struct service_queue *q = find(r);
    q = q ? q : add(r);
    if (!q || !wait_until(r, AWAITS_UNKNOWN_NODE, NULL, until_us, on_deadline))
        return false;
    client_queue_leave(r); /* The client's calls for other nodes need not wait for this one. */
    insert(q, r);
    add_awaited(q, unknown);
    q->awaits_records = q->awaits_records || sticky_records_are_locked(r->gw->sticky);
    return true;
}

/* No event signals that the waiting period for an unknown node has run out. So a later call checks for that here, and
 * wakes the earlier calls before it goes on. */
bool node_queue_wait_for_earlier(struct request *r)
{
    struct service_queue *q = find(r);
    if (q && has_earlier(&q->looked, r) && has_ended_wait(r->gw, q))
        make_all_due(q);
    if (!q || !has_earlier(&q->due, r))
        return client_queue_wait_for_earlier(r);
    wait_begin(r, AWAITS_EARLIER_CALLS, NULL);
    insert(q, r);
    node_timer_hasten(r->gw);
    return true;
}

/* ---- serving ---- */

/* Wakes a batch of keyed calls, and returns whether more are due. The batch grows by the number of newly arrived calls,
 * so that the queue shrinks however fast calls arrive. */
static bool serve_keyed(struct gateway *gw)
{
    uint32_t left = NODE_QUEUE_TURN_CALLS;
    bool has_more = false;
    list_each (q, struct service_queue, all, &gw->node_queues.services) {
        left += q->newcomers;
        q->newcomers = 0;
        for (; left > 0 && !list_empty(&q->due); left--)
            wake(waiter_of_link(q->due.next));
    }
    list_each (q, const struct service_queue, all, &gw->node_queues.services)
        has_more = has_more || !list_empty(&q->due);
    return has_more;
}

static void forget_empty(struct gateway *gw)
{
    struct list *it, *next;
    list_each_safe (it, next, &gw->node_queues.services) {
        struct service_queue *q = container_of(it, struct service_queue, all);
        if (list_empty(&q->looked) && list_empty(&q->due))
            queue_free(q);
    }
}

static void serve(struct gateway *gw)
{
    struct node_queues *all = &gw->node_queues;
    (void)timer_arm(gw->o.timers, &all->timer, all->next_look_us);
    if (gw->is_ending)
        return;
    all->is_being_served = true;
    bool has_more = serve_keyed(gw);
    has_more = client_queues_serve(gw) || has_more;
    all->is_being_served = false;
    forget_empty(gw);
    if (has_more)
        node_timer_hasten(gw);
    else if (list_empty(&all->services) && all->clients.count == 0)
        timer_disarm(gw->o.timers, &all->timer);
}

/* Marks the waiting calls as due to look for a node again. Unless the nodes have changed (is_event), a queue that is
 * still working through its due calls is not restarted. */
static void look_again(struct gateway *gw, bool is_event)
{
    list_each (q, struct service_queue, all, &gw->node_queues.services)
        if (is_event || list_empty(&q->due))
            make_all_due(q);
    client_queues_look_again(gw, is_event);
}

/* The waiting calls also look again periodically, because a nodes function can change its answer without any event. */
static void on_timer(struct timer *t)
{
    struct gateway *gw = container_of(t, struct gateway, node_queues.timer);
    if (gw->is_ending)
        return;
    if (gw->o.timers->now_us >= gw->node_queues.next_look_us) {
        gw->node_queues.next_look_us = gw->o.timers->now_us + REQUEST_LOOK_AGAIN_US;
        look_again(gw, false);
    }
    serve(gw);
}

void node_queues_note_event(struct gateway *gw)
{
    if (!node_timer_runs(gw))
        return;
    look_again(gw, true);
    if (gw->node_queues.is_being_served)
        node_timer_hasten(gw);
    else
        serve(gw);
}

void gateway_begin_stop(struct gateway *gw, uint64_t boot_us)
{
    struct node_queues *all = &gw->node_queues;
    all->stop_us = gw->o.timers->now_us + STOP_US;
    all->boot_stop_us = gw->o.timers->now_us + boot_us;
    all->lost_at_stop = gw->o.metrics->value[METRIC_REQUESTS_ACKNOWLEDGED_LOST];
    client_queues_limit_waits(gw, all->stop_us);
    node_queues_note_event(gw);
}

void node_queues_report_stop(const struct gateway *gw)
{
    const struct node_queues *all = &gw->node_queues;
    uint64_t lost = gw->o.metrics->value[METRIC_REQUESTS_ACKNOWLEDGED_LOST] - all->lost_at_stop;
    if (all->stop_us && lost > 0)
        log_warning("request", "acknowledged calls have found no node before the stop",
                    "lost=%llu service=%s hint=\"%s\"", (unsigned long long)lost,
                    log_text(slice_str(gw->last_lost.service)),
                    "they have not run; but with retry, an earlier try may have run; "
                    "stop the gateway only while the service has a node");
}

void node_queues_init(struct gateway *gw)
{
    gw->node_queues.timer.fn = on_timer;
    list_init(&gw->node_queues.services);
    list_init(&gw->node_queues.due_clients);
}

void node_queues_fini(struct gateway *gw)
{
    timer_disarm(gw->o.timers, &gw->node_queues.timer);
    for (struct list *it; (it = list_pop(&gw->node_queues.services)) != NULL;)
        queue_free(container_of(it, struct service_queue, all));
    client_queues_fini(gw);
}
