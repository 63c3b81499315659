/*
 * call_record.c: see remote_call_internal.h. A call in flight, from its record to its end, and the node that it goes
 * to.
 */
#include "remote_call_internal.h"

#include <stdlib.h>

#include "cluster/dist/dist_send.h"
#include "codec/term/exit_reason.h"

/* ---- the node ---- */

struct callee *callee_get(struct remote_calls *rc, handle_t link)
{
    bool made;
    struct callee *callee = peer_need(&rc->callees, link, sizeof(*callee), &made);
    if (made) {
        callee->link = link;
        callee->since_us = rc->timers->now_us;
        list_init(&callee->calls);
        callee->code.calls = rc;
        buf_init(&callee->code.modules, 0);
        list_init(&callee->code.waiting);
        buf_init(&callee->batch.calls, 0);
        buf_init(&callee->drain.abandoned, 0);
    }
    return callee;
}

static void callee_free(struct remote_calls *rc, struct callee *callee)
{
    rc->closed -= callee->drain.phase >= DRAIN_CLOSE;
    timer_disarm(rc->timers, &callee->status_timer);
    timer_disarm(rc->timers, &callee->silence_timer);
    timer_disarm(rc->timers, &callee->batch.turn_end);
    buf_fini(&callee->batch.calls);
    buf_fini(&callee->drain.abandoned);
    buf_fini(&callee->code.modules);
    free(callee->user);
    free(callee);
}

/* ---- the record ---- */

/* Records come in chunks and go back to a list; chunks are freed at the end only. */
static struct call *pool_take(struct remote_calls *rc)
{
    if (!rc->free) {
        struct pool_chunk *chunk = calloc(1, sizeof(*chunk));
        if (!chunk)
            return NULL;
        chunk->next = rc->chunks;
        rc->chunks = chunk;
        for (unsigned i = 0; i < POOL_CHUNK; i++) {
            chunk->call[i].next_free = rc->free;
            rc->free = &chunk->call[i];
        }
    }
    struct call *call = rc->free;
    rc->free = call->next_free;
    return call;
}

static void pool_give(struct remote_calls *rc, struct call *call)
{
    call->next_free = rc->free;
    rc->free = call;
}

static void on_timeout(struct timer *t);

struct call *call_new(struct remote_calls *rc, struct callee *callee, bool spawned)
{
    struct call *call = pool_take(rc);
    if (!call)
        return NULL;
    *call = (struct call){.timeout.timer.fn = on_timeout, .calls = rc, .callee = callee, .spawned = spawned};
    list_init(&call->by_link);
    call->self = slots_add(&rc->slots, call);
    if (call->self != HANDLE_NONE)
        return call;
    pool_give(rc, call);
    return NULL;
}

/* Undoes call_new() at any stage: an unarmed timer and an unlinked node are left alone. */
void call_drop(struct remote_calls *rc, struct call *call)
{
    timer_disarm(rc->timers, &call->timeout.timer);
    if (list_linked(&call->by_link)) {
        call->callee->in_flight -= !call->uncounted;
        rc->uncounted -= call->uncounted;
    }
    list_remove(&call->by_link);
    slots_remove(&rc->slots, call->self);
    pool_give(rc, call);
}

/* The last bytes of a text, up to eight: two halves that may lie over each other. */
static inline uint64_t last_word(struct slice s)
{
    uint64_t word = 0;
    uint32_t low, high;
    if (s.len >= 8) {
        memcpy(&word, s.ptr + s.len - 8, 8);
    } else if (s.len >= 4) {
        memcpy(&low, s.ptr, 4);
        memcpy(&high, s.ptr + s.len - 4, 4);
        word = (uint64_t)high << 32 | low;
    } else {
        for (size_t i = 0; i < s.len; i++)
            word = word << 8 | (uint8_t)s.ptr[i];
    }
    return word;
}

static inline uint64_t mix_in(uint64_t hash, struct slice name)
{
    static const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t word;
    hash += name.len;
    for (size_t i = 0; i + 8 < name.len; i += 8) {
        memcpy(&word, name.ptr + i, 8);
        hash = (hash ^ word) * odd;
        hash ^= hash >> 32;
    }
    hash = (hash ^ last_word(name)) * odd;
    return hash ^ hash >> 32;
}

/* A quick one, since it is made for each call of a node's first minute. Nobody gains by names that collide: what a node
 * is said to lack is its own. */
static uint64_t function_hash(struct slice module, struct slice function, uint32_t arity)
{
    return mix_in(mix_in((uint64_t)arity << 32, module), function) | 1;
}

/* Only this is a fact about the node. Any other failure may be the fault of one client's arguments. */
static bool lacks_function(const struct call *call, struct slice reason)
{
    struct undefined_function lacked;
    return exit_reason_undefined(reason, &lacked) &&
           function_hash(lacked.module, lacked.function, lacked.arity) == call->function;
}

/* A question fails so while the code or the process that would answer it is not there yet. */
static bool may_be_starting(struct slice reason)
{
    struct slice rest;
    return term_as_pair(reason, "undef", &rest) || term_as_pair(reason, "noproc", &rest);
}

static void note_absent(struct remote_calls *rc, struct callee *callee, uint64_t function)
{
    callee->absent[function / 2 % ABSENT_MAX] =
        (struct absent){.function = function, .until_us = rc->timers->now_us + ABSENT_US};
}

bool callee_lacks(const struct remote_calls *rc, const struct callee *callee, uint64_t function)
{
    const struct absent *a = &callee->absent[function / 2 % ABSENT_MAX];
    return function != 0 && a->function == function && a->until_us > rc->timers->now_us;
}

uint64_t callee_function_key(const struct remote_calls *rc, const struct callee *callee, struct slice module,
                             struct slice function, uint32_t arity)
{
    if (rc->timers->now_us - callee->since_us >= STARTING_US)
        return 0;
    return function_hash(module, function, arity);
}

void call_finish(struct remote_calls *rc, struct call *call, enum call_outcome outcome, struct slice value)
{
    static const int counters[] = {[CALL_TIMEOUT] = METRIC_CALLS_TIMEOUT,
                                   [CALL_NODEDOWN] = METRIC_CALLS_NODEDOWN,
                                   [CALL_EXIT] = METRIC_CALLS_EXIT,
                                   [CALL_KILLED] = METRIC_CALLS_EXIT,
                                   [CALL_ABSENT] = METRIC_CALLS_EXIT,
                                   [CALL_RETURN] = -1,
                                   [CALL_BADRPC] = -1,
                                   [CALL_UNREAD] = -1,
                                   [CALL_BUSY] = -1};
    call_done_fn *fn = call->fn;
    void *owner = call->owner;
    uint64_t tag = call->tag;
    if (call->function && outcome == CALL_EXIT) {
        if (lacks_function(call, value))
            note_absent(rc, call->callee, call->function);
        if (call->question && may_be_starting(value))
            outcome = CALL_ABSENT;
    }
    if (counters[outcome] >= 0 && !call->uncounted)
        metric_inc(rc->metrics, (enum metric)counters[outcome]);
    handle_t outer = rc->following_up;
    rc->following_up = call->awaited ? call->callee->link : HANDLE_NONE;
    call_drop(rc, call);
    fn(owner, tag, outcome, value);
    rc->following_up = outer;
}

void call_count_stale(struct remote_calls *rc, const struct dist_link *l, int64_t tag)
{
    struct callee *callee = peer_get(&rc->callees, dist_link_handle(l));
    metric_inc(rc->metrics, METRIC_CALLS_STALE);
    if (callee)
        call_drain_on_stale(callee, tag);
}

/* ---- tags ---- */

int64_t call_tag(handle_t h)
{
    return (int64_t)(h & INT64_MAX);
}

struct call *call_by_tag(const struct remote_calls *rc, int64_t tag)
{
    uint32_t index = handle_index((handle_t)tag);
    if (tag < 0 || index >= rc->slots.cap)
        return NULL;
    struct call *call = rc->slots.slot[index].object;
    return call && call_tag(call->self) == tag ? call : NULL;
}

/* ---- stopping the work behind a call ---- */

/* {20, Me, Worker, Ref} and {8, Me, Worker, kill}. */
void call_kill_worker(struct remote_calls *rc, struct dist_link *l, struct slice worker, handle_t call)
{
    static const char kill[] = "w\4kill";
    struct buf ref;
    buf_init(&ref, 0);
    node_put_ref(rc->self, &ref, call);
    if (buf_ok(&ref)) {
        const struct slice demonitor[] = {buf_slice(&rc->pid), worker, buf_slice(&ref)};
        const struct slice exit2[] = {buf_slice(&rc->pid), worker, slice_make(kill, sizeof(kill) - 1)};
        dist_send_control(l, LINK_PROTOCOL, DIST_DEMONITOR_P, demonitor, ARRAY_SIZE(demonitor));
        dist_send_control(l, LINK_PROTOCOL, DIST_EXIT2, exit2, ARRAY_SIZE(exit2));
    }
    buf_fini(&ref);
}

/* Before the worker is known there is nothing to do: its SPAWN_REPLY will find no call, and that stops it. */
static void stop_work(struct remote_calls *rc, const struct call *call)
{
    struct dist_link *l = cluster_link_by_handle(rc->cluster, call->callee->link);
    if (!call->has_worker || !l)
        return;
    struct term_pid worker = call->worker;
    struct buf pid;
    worker.node = dist_link_node(l);
    buf_init(&pid, 0);
    term_put_pid(&pid, &worker);
    if (buf_ok(&pid))
        call_kill_worker(rc, l, buf_slice(&pid), call->self);
    buf_fini(&pid);
}

/* The work is stopped before the callback, which may well call the same node again. */
static void on_timeout(struct timer *t)
{
    struct call *call = container_of(t, struct call, timeout.timer);
    stop_work(call->calls, call);
    call_finish(call->calls, call, CALL_TIMEOUT, SLICE_NONE);
}

/* Over rex there is no way to stop the work, and erpc leaves it to run; its answer will be counted as stale. */
void remote_call_cancel(struct remote_calls *rc, handle_t h)
{
    struct call *call = slots_get(&rc->slots, h);
    if (!call || call == rc->open)
        return;
    call_drain_abandon(call);
    stop_work(rc, call);
    call_drop(rc, call);
}

void remote_calls_forget(struct remote_calls *rc, const void *owner)
{
    const struct call *c;
    handle_t h;
    for (uint32_t pos = 0; (c = slots_next(&rc->slots, &pos, &h));)
        if (c->owner == owner)
            remote_call_cancel(rc, h);
}

/* ---- the end of many ---- */

/* Only this link's list is walked; what a callback starts elsewhere is not touched. */
uint32_t remote_calls_on(const struct remote_calls *rc, handle_t link)
{
    const struct callee *callee = peer_get(&rc->callees, link);
    return callee ? callee->in_flight : 0;
}

void remote_call_on_link_down(struct remote_calls *rc, struct dist_link *l)
{
    struct callee *callee = peer_get(&rc->callees, dist_link_handle(l));
    if (!callee)
        return;
    callee->down = true; /* a callback that calls again must not come back here */
    while (!list_empty(&callee->calls)) {
        struct call *call = container_of(callee->calls.next, struct call, by_link);
        call_finish(rc, call, dist_link_keeps(l, call->at) ? CALL_BUSY : CALL_NODEDOWN, SLICE_NONE);
    }
    peer_take(&rc->callees, dist_link_handle(l));
    callee_free(rc, callee);
}

void calls_fini(struct remote_calls *rc)
{
    uint32_t pos = 0;
    struct call *call;
    while ((call = slots_next(&rc->slots, &pos, NULL)))
        timer_disarm(rc->timers, &call->timeout.timer);
    struct callee *callee;
    for (pos = 0; (callee = peer_next(&rc->callees, &pos));)
        callee_free(rc, callee);
    while (rc->chunks) {
        struct pool_chunk *chunk = rc->chunks;
        rc->chunks = chunk->next;
        free(chunk);
    }
    peer_table_fini(&rc->callees);
    slots_fini(&rc->slots);
}
