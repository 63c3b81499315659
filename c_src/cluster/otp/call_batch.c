/*
 * call_batch.c: sends many calls as one message, to a runner on the node. The calls of one turn go as a list to the
 * link's runner, beamgate_runner.erl, which has the protocol (D-1401 E).
 *
 * Every call is first written as for erpc, and is taken from there if it is small and the runner has room. So whatever
 * keeps a call from the runner leaves it a call by erpc. The runner itself is a call that lasts as long as its process.
 *
 * A link has one runner: it needs less time for a call than the gateway's loop does, and each worker has its own link.
 *
 * Invariant: a call is sent at most once, and a batched call ends no later than its runner.
 */
#include "remote_call_internal.h"

extern const struct node_module beamgate_runner, beamgate_json;

enum {
    SMALL_BYTES = 4096, /* size above which arguments go by erpc, since the runner copies what it passes on */
    BATCH_BYTES = 32 * 1024,
    UNANSWERED_MAX = 4096, /* bound of the runner's mailbox */
    START_PAUSE_US = 60 * 1000 * 1000
};

/* Returns the runner's call, or NULL while its pid is not known. */
static const struct call *runner_of(const struct callee *callee)
{
    const struct call *runner = slots_get(&callee->code.calls->slots, callee->batch.runner);
    return runner && runner->has_worker ? runner : NULL;
}

/* ---- calls that cannot go on ---- */

/* A callback may add calls for the next batch. */
static void refuse_unsent(struct callee *callee)
{
    struct remote_calls *rc = callee->code.calls;
    struct call_batch *batch = &callee->batch;
    struct buf unsent = batch->calls;
    struct term_reader all = term_reader(buf_slice(&unsent));
    struct slice one;
    buf_init(&batch->calls, 0);
    batch->unanswered -= batch->count;
    batch->count = 0;
    while (!term_at_end(&all) && term_skip(&all, &one) == BG_OK) {
        struct term_reader r = term_reader(one);
        uint32_t arity;
        int64_t tag;
        bool read = term_read_tuple(&r, &arity) == BG_OK && term_read_int(&r, &tag) == BG_OK;
        struct call *call = read ? call_by_tag(rc, tag) : NULL;
        if (call)
            call_finish(rc, call, CALL_BUSY, SLICE_NONE);
    }
    buf_fini(&unsent);
}

static void fail_sent(struct callee *callee, const struct dist_link *l)
{
    struct list lost, *it, *next;
    list_init(&lost);
    list_each_safe (it, next, &callee->calls) {
        if (container_of(it, struct call, by_link)->batched) {
            list_remove(it);
            list_append(&lost, it);
        }
    }
    while (!list_empty(&lost)) {
        struct call *call = container_of(lost.next, struct call, by_link);
        if (dist_link_keeps(l, call->at))
            call_finish(callee->code.calls, call, CALL_BUSY, SLICE_NONE);
        else
            call_finish(callee->code.calls, call, CALL_BADRPC, SLICE_LIT("w\21call_runner_ended"));
    }
}

/* ---- the runner ---- */

static void give_up_start(struct callee *callee, struct slice reason)
{
    const struct remote_calls *rc = callee->code.calls;
    const struct dist_link *l = cluster_link_by_handle(rc->cluster, callee->link);
    callee->batch.start_after_us = rc->timers->now_us + START_PAUSE_US;
    if (l && !callee->down)
        node_code_warn(l, "a node cannot run calls in batches", reason, "calls go by erpc, which costs more CPU");
}

/* The end of a link ends its calls by itself. */
static void on_runner_ended(void *owner, uint64_t tag, enum call_outcome outcome, struct slice reason)
{
    struct callee *callee = owner;
    const struct dist_link *l = cluster_link_by_handle(callee->code.calls->cluster, callee->link);
    (void)tag;
    if (!l || callee->down)
        return;
    if (outcome == CALL_BUSY) {
        give_up_start(callee, reason);
        return;
    }
    node_code_warn(l, "the process that runs calls on a node has ended", reason,
                   "its calls fail, and the next call starts another");
    callee->code.runs[NODE_CALL_RUNNER] = false;
    refuse_unsent(callee);
    fail_sent(callee, l);
    callee->batch.unanswered = 0;
    callee->batch.start_after_us = 0;
}

static void on_loaded(void *owner, uint64_t tag, enum call_outcome outcome, struct slice reason)
{
    struct callee *callee = owner;
    struct remote_calls *rc = callee->code.calls;
    (void)tag;
    struct buf *args = outcome == CALL_RETURN
                           ? remote_spawn_begin(rc, callee->link, SLICE_NONE, beamgate_runner.name, "run", 2)
                           : NULL;
    if (!args) {
        give_up_start(callee, outcome == CALL_RETURN ? SLICE_NONE : reason);
        return;
    }
    struct call *runner = rc->open;
    runner->uncounted = runner->sends_result = runner->is_runner = true;
    term_put_list(args, 2);
    term_put_raw(args, buf_slice(&rc->pid));
    term_put_int(args, call_tag(runner->self));
    term_put_nil(args);
    callee->batch.runner = remote_call_commit(rc, NODE_CODE_PATIENCE_US, on_runner_ended, callee, 0);
    if (callee->batch.runner == HANDLE_NONE)
        give_up_start(callee, SLICE_NONE);
    else
        timer_disarm(rc->timers, &runner->timeout.timer); /* The runner ends with its process or its link. */
}

static bool may_start(const struct callee *callee)
{
    return callee->code.calls->timers->now_us >= callee->batch.start_after_us;
}

static void start_runner(struct callee *callee, const struct dist_link *l)
{
    callee->batch.start_after_us = UINT64_MAX;
    if (!dist_link_is_gateway(l) && node_load(callee->code.calls, dist_link_node(l), &beamgate_runner,
                                              NODE_CODE_PATIENCE_US, on_loaded, callee, 0) == HANDLE_NONE)
        give_up_start(callee, SLICE_NONE);
}

/* ---- calls out ---- */

/* Returns false if the link refuses the batch, which then stays. */
static bool send_batch(struct callee *callee, struct dist_link *l)
{
    struct call_batch *batch = &callee->batch;
    const struct call *runner = runner_of(callee);
    struct buf *b = l && runner ? dist_link_begin(l, LINK_DATA) : NULL;
    if (!b)
        return false;
    struct term_pid pid = runner->worker;
    pid.node = dist_link_node(l);
    dist_put_head(b, DIST_SEND, 2);
    term_put_atom(b, "");
    term_put_pid(b, &pid);
    term_put_version(b);
    term_put_tuple(b, 2);
    term_put_int(b, call_tag(runner->self));
    term_put_list(b, batch->count);
    term_put_raw(b, buf_slice(&batch->calls));
    term_put_nil(b);
    if (dist_link_commit(l) != BG_OK)
        return false;
    buf_reset(&batch->calls);
    batch->count = 0;
    return true;
}

/* Due timers run just before the links are written, so this adds no wait. */
static void on_turn_end(struct timer *t)
{
    struct callee *callee = container_of(t, struct callee, batch.turn_end);
    struct dist_link *l = cluster_link_by_handle(callee->code.calls->cluster, callee->link);
    if (callee->batch.count > 0 && !send_batch(callee, l))
        refuse_unsent(callee);
    if (l && may_start(callee))
        start_runner(callee, l);
}

void remote_calls_flush(struct remote_calls *rc)
{
    struct callee *callee;
    for (uint32_t pos = 0; (callee = peer_next(&rc->callees, &pos));)
        if (callee->batch.count > 0)
            (void)send_batch(callee, cluster_link_by_handle(rc->cluster, callee->link));
}

static bool await_turn_end(struct callee *callee)
{
    struct timer *t = &callee->batch.turn_end;
    t->fn = on_turn_end;
    return timer_armed(t) || timer_arm_in(callee->code.calls->timers, t, 0) == BG_OK;
}

/* Appends a call() of beamgate_runner.erl. */
static void put_call(struct buf *out, const struct call *call, struct slice elements, struct slice label)
{
    size_t growth_limit = call->calls->open_growth_limit;
    if (growth_limit) {
        term_put_tuple(out, 3);
        term_put_int(out, call_tag(call->self));
        term_put_tagged(out, beamgate_json.name, 2);
        term_put_uint(out, growth_limit);
    }
    term_put_tuple(out, label.len ? 5 : 4);
    term_put_raw(out, elements);
    if (label.len)
        term_put_binary(out, label);
}

bool call_batch_take(struct call *call, struct dist_link *l, struct slice elements, struct slice label)
{
    struct callee *callee = call->callee;
    struct call_batch *batch = &callee->batch;
    if (!runner_of(callee)) {
        if (may_start(callee))
            (void)await_turn_end(callee);
        return false;
    }
    if (elements.len > SMALL_BYTES || batch->unanswered >= UNANSWERED_MAX || batch->calls.len >= BATCH_BYTES ||
        !await_turn_end(callee))
        return false;
    size_t before = batch->calls.len;
    put_call(&batch->calls, call, elements, label);
    if (!buf_ok(&batch->calls)) {
        buf_truncate(&batch->calls, before);
        return false;
    }
    dist_link_abort(l);
    call->spawned = false;
    call->batched = true;
    call->may_encode = call->calls->open_growth_limit > 0;
    callee->code.runs[NODE_CALL_RUNNER] = true;
    metric_inc(callee->code.calls->metrics, METRIC_CALLS_BATCHED);
    batch->count++;
    batch->unanswered++;
    if (batch->calls.len >= BATCH_BYTES)
        (void)send_batch(callee, l);
    return true;
}
