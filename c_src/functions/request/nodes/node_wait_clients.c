/*
 * node_wait_clients.c: keeps one client's calls to one service in order, once one of them has had to wait for a node
 * (E-174, E-175). A client is the user, or the connection if there is no user. Calls that are sent together run
 * concurrently on the node. So acknowledged calls that have waited through an outage "catch up": each is sent only when
 * the previous one has ended.
 *
 * A queue is served in passes, in which a cursor moves from the oldest call to the newest. The call at the cursor is in
 * one of three states:
 *
 *   parked  It has found no node. The pass wakes it; if it still finds none, the cursor moves on.
 *   held    It has found a node, and waits for earlier calls. The pass wakes it.
 *   active  It runs, or waits for something else. It blocks the pass, or leaves the queue: see holds_up_others().
 *
 * Invariant: every call before the cursor is parked, and has looked for a node in this pass.
 *
 * A node may appear in the middle of a pass. So when a call finds a node while earlier calls are parked, the pass
 * starts again once, and the earlier calls get the node first.
 */
#include <stdlib.h>

#include "../quotas/request_share.h"
#include "../record/request_state.h"
#include "base/log.h"
#include "node_wait.h"
#include "node_wait_internal.h"

enum {
    PERIOD_US = 5000000,       /* While a client catches up, its queue must shrink within each such period. */
    CATCH_UP_MAX_US = 30000000 /* the longest time for which catching up may block a client's other calls */
};

struct client_key {
    uint64_t service; /* hash of the service's name */
    uint64_t client;
};

struct client_queue {
    struct client_key key;
    struct gateway *gw;
    struct list calls;   /* the queued requests, linked by node_wait.link, in the order of arrival */
    struct list *cursor; /* the call that the current pass has reached; &calls between two passes */
    struct list due;     /* entry in node_waits.due_clients */
    uint32_t backlog;    /* how many of the calls have node_wait.found_no_node set */
    uint64_t until_us;   /* until when later calls wait for active ones; 0: no call has had to wait yet */
    uint64_t began_us;   /* when catching up began */
    uint32_t length; /* how many acknowledged calls were queued when the period began; 0: the period is not extended */
    uint32_t racing; /* unfinished calls that the queue stopped waiting for, so that they may race with others */
    uint64_t raced_us;     /* when the last racing call left the queue */
    bool is_catching_up;   /* whether a call that had waited for a node has been sent in this pass */
    bool has_looked_again; /* whether this pass has been restarted since the nodes last changed */
    bool wants_pass;       /* whether another pass over the queue must follow the current one */
};

static struct request *call_at(const struct list *link)
{
    return container_of(link, struct request, node_wait.link);
}

static uint64_t now_us(const struct client_queue *q)
{
    return q->gw->o.timers->now_us;
}

/* ---- the queues ---- */

/* Fills in the key of the client's queue, and returns false if the client has gone. A caller by rpc has no connection,
 * so without a user each of its calls gets its own key. */
static bool read_key(const struct request *r, struct client_key *key)
{
    const struct session *who = request_session(r);
    if (!who)
        return false;
    key->service = hash_bytes(r->fc->service.ptr, r->fc->service.len);
    if (who->user_id.len > 0)
        key->client = hash_bytes(who->user_id.ptr, who->user_id.len);
    else
        key->client = who->conn ? who->conn : hash_bytes(&r->channel, sizeof(r->channel));
    return true;
}

static struct client_queue *find(const struct request *r)
{
    const struct map *clients = &r->gw->node_waits->clients;
    struct client_key key;
    if (r->node_wait.queue || clients->count == 0)
        return r->node_wait.queue;
    return read_key(r, &key) ? map_get(clients, slice_make(&key, sizeof(key))) : NULL;
}

static struct client_queue *add(const struct request *r)
{
    struct client_queue *q = calloc(1, sizeof(*q));
    if (!q)
        return NULL;
    q->gw = r->gw;
    list_init(&q->calls);
    list_init(&q->due);
    q->cursor = &q->calls;
    if (read_key(r, &q->key) && node_timer_start(r->gw) &&
        map_put(&r->gw->node_waits->clients, slice_make(&q->key, sizeof(q->key)), q) == BG_OK)
        return q;
    free(q);
    return NULL;
}

static void make_due(struct client_queue *q)
{
    if (!list_linked(&q->due))
        list_append(&q->gw->node_waits->due_clients, &q->due);
    node_timer_hasten(q->gw);
}

void client_queues_fini(struct gateway *gw)
{
    struct client_queue *q;
    for (size_t pos = 0; (q = map_next(&gw->node_waits->clients, &pos, NULL)) != NULL;)
        free(q);
    map_fini(&gw->node_waits->clients);
}

/* ---- joining and leaving a queue ---- */

/* Moves the cursor back to r if the pass has already gone beyond it, because only parked calls may be in front of the
 * cursor. */
static void rewind_to(struct client_queue *q, struct request *r)
{
    if (q->cursor == &q->calls || r->arrival < call_at(q->cursor)->arrival)
        q->cursor = &r->node_wait.link;
}

static void move_cursor_past(struct client_queue *q, const struct request *r)
{
    if (q->cursor != &r->node_wait.link)
        return;
    q->cursor = q->cursor->next;
    make_due(q);
}

static void enter(struct client_queue *q, struct request *r)
{
    if (!r->node_wait.queue) {
        struct list *next = &q->calls;
        while (next->prev != &q->calls && call_at(next->prev)->arrival > r->arrival)
            next = next->prev;
        list_append(next, &r->node_wait.link);
    }
    r->node_wait.queue = q;
    r->node_wait.has_had_turn = false;
    rewind_to(q, r);
}

bool client_queue_join(struct request *r)
{
    struct client_queue *q = find(r);
    q = q ? q : add(r);
    if (q)
        enter(q, r);
    return q != NULL;
}

void client_queue_set_catches_up(struct request *r, bool must_catch_up)
{
    r->node_wait.queue->backlog -= r->node_wait.found_no_node;
    r->node_wait.queue->backlog += must_catch_up;
    r->node_wait.found_no_node = must_catch_up;
}

bool client_queue_join_to_catch_up(struct request *r)
{
    if (!client_queue_join(r))
        return false;
    client_queue_set_catches_up(r, true);
    return true;
}

void client_queue_leave(struct request *r)
{
    struct client_queue *q = r->node_wait.queue;
    if (!q)
        return;
    move_cursor_past(q, r);
    list_remove(&r->node_wait.link);
    q->backlog -= r->node_wait.found_no_node;
    r->node_wait.found_no_node = false;
    r->node_wait.queue = NULL;
}

void node_wait_note_end(struct request *r)
{
    client_queue_leave(r);
    if (r->node_wait.races_in)
        r->node_wait.races_in->racing--;
    r->node_wait.races_in = NULL;
}

static void on_deadline(struct timer *t)
{
    struct request *r = waiter_of_timer(t);
    rewind_to(r->node_wait.queue, r);
    wait_resume(r);
}

bool client_queue_park(struct request *r, enum awaited what, uint64_t until_us)
{
    if (!client_queue_join_to_catch_up(r) || !wait_until(r, what, NULL, until_us, on_deadline))
        return false;
    move_cursor_past(r->node_wait.queue, r);
    return true;
}

/* ---- the states of a call ---- */

static bool is_parked(const struct request *r)
{
    return node_wait_state(r) == NODE_WAIT_OUTAGE || node_wait_state(r) == NODE_WAIT_KEY;
}

/* Returns whether the call waits for earlier calls of its client. A call with the same kind of wait that is in a list
 * waits in its service's queue instead (node_wait.c), and is woken from there. */
static bool is_held(const struct request *r)
{
    return node_wait_state(r) == NODE_WAIT_BEHIND && !list_linked(&r->wait.link);
}

static bool is_about_to_be_sent(const struct request *r)
{
    bool is_checked = request_is(r, REQUEST_CHECKING) && request_awaits(r, AWAITS_ANSWER);
    return is_checked || node_wait_state(r) == NODE_WAIT_NEWS || node_wait_state(r) == NODE_WAIT_BEHIND;
}

static bool is_time_over(const struct client_queue *q)
{
    const struct node_waits *all = q->gw->node_waits;
    return (q->until_us && now_us(q) >= q->until_us) || (all->stop_us && now_us(q) >= all->boot_stop_us);
}

/* Returns whether later calls must wait for this call's end. That holds for an acknowledged call that found no node. It
 * also holds for one that was queued behind such calls: the delay has removed the gap to the client's next call, so the
 * two would race. */
static bool catches_up(const struct client_queue *q, const struct request *r)
{
    return request_is_promised(r) && (r->node_wait.found_no_node || q->is_catching_up);
}

/* Returns whether the call runs while the client's later calls wait, because calls that start together race on the
 * node. A client that is near its in-flight limit cannot afford that wait. */
static bool runs_alone(const struct client_queue *q, const struct request *r)
{
    return catches_up(q, r) && !share_uses_half_its_limit(r);
}

static bool holds_up_others(const struct client_queue *q, const struct request *r)
{
    return !is_time_over(q) && (is_about_to_be_sent(r) || runs_alone(q, r));
}

static void note_race(struct client_queue *q, struct request *r)
{
    if (q->racing++ == 0)
        log_limited(LOG_WARNING, "request", "a client's calls cannot catch up one at a time, and may run in any order",
                    "service=%s hint=\"%s\"", log_text(r->fc->service),
                    "where the last write must win, put a version in the arguments");
    q->raced_us = now_us(q);
    r->node_wait.races_in = q;
}

/* Takes the call out of the queue, so that later calls stop waiting for it. It then counts as racing with them, unless
 * it has already been running for a whole period. */
static void end_turn(struct client_queue *q, struct request *r)
{
    bool has_run_for_long = r->tries.is_running && now_us(q) >= r->tries.called_us + PERIOD_US;
    if (catches_up(q, r) && !has_run_for_long && !r->node_wait.races_in)
        note_race(q, r);
    client_queue_leave(r);
    r->node_wait.has_had_turn = true;
}

/* ---- the time for catching up ---- */

static uint32_t count_acknowledged(const struct client_queue *q)
{
    uint32_t count = 0;
    list_each (r, const struct request, node_wait.link, &q->calls)
        count += request_is_promised(r);
    return count;
}

static void begin_period(struct client_queue *q)
{
    q->until_us = now_us(q) + PERIOD_US;
    q->length = count_acknowledged(q);
}

/* At the end of a period, begins another only if the queue has shrunk. A client whose calls arrive faster than they
 * end, or whose call hangs, would otherwise never catch up. */
static void check_progress(struct client_queue *q)
{
    if (q->length == 0 || now_us(q) < q->until_us)
        return;
    if (count_acknowledged(q) < q->length && now_us(q) < q->began_us + CATCH_UP_MAX_US)
        begin_period(q);
    else
        q->length = 0;
}

/* A call whose client is waiting for the answer is held for one period at most. If the queue is then still catching up,
 * the call is woken in order to be refused. Otherwise the next pass sends it. */
static void on_held_too_long(struct timer *t)
{
    struct request *r = waiter_of_timer(t);
    struct client_queue *q = r->node_wait.queue;
    check_progress(q);
    make_due(q);
    if (!q->is_catching_up || is_time_over(q) || request_is_promised(r))
        return;
    r->node_wait.has_waited_in_vain = true;
    wait_resume(r);
}

/* ---- sending ---- */

static bool has_earlier(const struct client_queue *q, const struct request *r)
{
    return q && !list_empty(&q->calls) && call_at(q->calls.next)->arrival < r->arrival;
}

bool client_queue_has_backlog(const struct request *r)
{
    const struct client_queue *q = find(r);
    return has_earlier(q, r) && q->backlog > 0;
}

static bool is_read_only(const struct request *r)
{
    const struct gateway_options *o = &r->gw->o;
    return o->is_read_only && o->is_read_only(o->service_ctx, r->fc);
}

/* Returns whether the call may overtake the calls that are catching up. Their order matters so that an old write does
 * not overwrite a newer one. A read-only call cannot cause that, so it need not wait. */
static bool passes_backlog(const struct client_queue *q, const struct request *r)
{
    bool has_backlog = q->backlog > 0 || q->is_catching_up;
    return has_backlog && !r->node_wait.found_no_node && is_read_only(r);
}

bool client_queue_would_overtake(const struct request *r)
{
    const struct client_queue *q = find(r);
    bool has_racing_calls = q && q->racing > 0 && now_us(q) < q->raced_us + CATCH_UP_MAX_US;
    return (r->node_wait.has_waited_in_vain || has_racing_calls) && !is_read_only(r);
}

bool client_queue_wait_for_earlier(struct request *r)
{
    struct client_queue *q = r->node_wait.has_had_turn ? NULL : find(r);
    if (!has_earlier(q, r) || passes_backlog(q, r) || (q->cursor == &r->node_wait.link && q->has_looked_again))
        return false;
    enter(q, r);
    if (q->cursor == &r->node_wait.link) {
        q->cursor = q->calls.next;
        q->has_looked_again = true;
    }
    if (!q->until_us)
        q->until_us = now_us(q) + PERIOD_US;
    make_due(q);
    if (request_is_promised(r) || !wait_at_most(r, AWAITS_EARLIER_CALLS, PERIOD_US, on_held_too_long))
        wait_begin(r, AWAITS_EARLIER_CALLS, NULL);
    return true;
}

void node_wait_note_sent(struct request *r)
{
    struct client_queue *q = r->node_wait.queue;
    if (!q->is_catching_up && r->node_wait.found_no_node) {
        q->is_catching_up = true;
        q->began_us = now_us(q);
        begin_period(q);
    }
    check_progress(q);
    if (!holds_up_others(q, r))
        end_turn(q, r);
}

/* ---- passes ---- */

/* Ends a pass, and returns whether another one begins. Frees the queue if it has no waiting or racing calls left. */
static bool end_pass(struct client_queue *q)
{
    if (list_empty(&q->calls) && q->racing == 0) {
        list_remove(&q->due);
        free(map_del(&q->gw->node_waits->clients, slice_make(&q->key, sizeof(q->key))));
        return false;
    }
    bool goes_on = q->wants_pass;
    q->until_us = q->length = 0;
    q->is_catching_up = q->has_looked_again = q->wants_pass = false;
    q->cursor = goes_on ? q->calls.next : q->cursor;
    return goes_on;
}

/* Handles the call at the cursor. Returns whether the queue has more to do right now. */
static bool advance(struct client_queue *q)
{
    if (q->cursor == &q->calls)
        return end_pass(q);
    struct request *r = call_at(q->cursor);
    check_progress(q);
    if (is_parked(r) || is_held(r))
        wait_resume(r);
    else if (holds_up_others(q, r))
        return false;
    else
        end_turn(q, r);
    return true;
}

/* The clients are served round-robin, one step each, so that a long queue cannot delay the others. */
bool client_queues_serve(struct gateway *gw)
{
    struct list *due = &gw->node_waits->due_clients;
    for (uint32_t steps = 0; steps < NODE_QUEUE_TURN_CALLS && !list_empty(due); steps++) {
        struct client_queue *q = container_of(list_pop(due), struct client_queue, due);
        if (advance(q))
            make_due(q);
    }
    return !list_empty(due);
}

void client_queues_look_again(struct gateway *gw, bool is_event)
{
    struct client_queue *q;
    for (size_t pos = 0; (q = map_next(&gw->node_waits->clients, &pos, NULL)) != NULL;) {
        q->has_looked_again = q->has_looked_again && !is_event;
        q->wants_pass = true;
        make_due(q);
    }
}

void client_queues_limit_waits(struct gateway *gw, uint64_t until_us)
{
    const struct client_queue *q;
    for (size_t pos = 0; (q = map_next(&gw->node_waits->clients, &pos, NULL)) != NULL;)
        list_each (r, struct request, node_wait.link, &q->calls)
            if (is_parked(r) && r->wait.timer.deadline_us > until_us)
                wait_move_timer(r, until_us - now_us(q));
}
