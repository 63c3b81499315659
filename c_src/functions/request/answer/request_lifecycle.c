/*
 * request_lifecycle.c: the pool of reusable request records. Each record from request_take() must be passed to
 * request_finish() exactly once.
 */
#include "request_lifecycle.h"

#include <stdlib.h>

#include "../checks/request_admit.h"
#include "../load/request_balance.h"
#include "../nodes/node_wait.h"
#include "../nodes/request_releases.h"
#include "../quotas/channel_order.h"
#include "../quotas/request_share.h"
#include "../record/request_state.h"
#include "../report/request_report.h"
#include "request_after.h"
#include "request_backlog.h"
#include "request_held.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(at, size) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(at, size) ((void)0)
#endif

enum { POOL_MAX = 1024 /* the most free records that are kept for reuse */ };

/* The records that hold no request in flight. */
struct records {
    struct request *pool[POOL_MAX]; /* free records, kept for reuse */
    uint32_t pooled;
    struct request refused; /* the record that sends a refusal when a limit allows no new record */
    const char *why_refused;
    uint64_t arrivals; /* how many requests have arrived so far */
};

static void request_fini(struct request *r)
{
    wait_end(r);
    timer_disarm(r->gw->o.timers, &r->stream.timeout);
    fun_config_unref(r->fc);
    r->fc = NULL;
    route_clear(&r->route);
    renewal_forget(r);
    buf_fini(&r->text);
    buf_fini(&r->args);
    backlog_forget(r);
    buf_fini(&r->held.bytes);
    large_forget(r);
}

static struct request *pool_take(struct gateway *gw)
{
    struct request *r = gw->records->pooled > 0 ? gw->records->pool[--gw->records->pooled] : calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    ASAN_UNPOISON_MEMORY_REGION(r, sizeof(*r));
    r->gw = gw;
    return r;
}

static void pool_give(struct gateway *gw, struct request *r)
{
    if (gw->records->pooled >= POOL_MAX) {
        request_fini(r);
        free(r);
        return;
    }
    gw->records->pool[gw->records->pooled++] = r;
    ASAN_POISON_MEMORY_REGION(r, sizeof(*r));
}

/* Resets a pooled record for a new request. Only the allocations of its two buffers are reused. */
static void clear_record(struct gateway *gw, struct request *r)
{
    static const struct request blank;
    const struct buf text = r->text;
    const struct buf args = r->args;
    assert_always(request_is(r, REQUEST_FREE));
    *r = blank;
    r->gw = gw;
    r->text = text;
    r->args = args;
    buf_reset(&r->text);
    buf_reset(&r->args);
    list_init(&r->in_channel);
    list_init(&r->in_queue);
    list_init(&r->wait.link);
}

struct request *request_take(struct gateway *gw, handle_t channel, struct request_list *waiting,
                             const struct session *who, size_t bytes)
{
    const char *refusal = share_why_no_record(gw, waiting, who, bytes);
    struct request *r = refusal ? NULL : pool_take(gw);
    handle_t self = r ? slots_add(&gw->requests, r) : HANDLE_NONE;
    if (r && self == HANDLE_NONE)
        pool_give(gw, r);
    if (self == HANDLE_NONE) {
        r = &gw->records->refused;
        gw->records->why_refused = refusal ? refusal : "no memory";
    }
    clear_record(gw, r);
    r->self = self;
    r->waiting = waiting;
    r->asker = waiting->asker ? waiting->asker : share_asker_of_rpc(gw);
    r->channel = channel;
    request_begin(r);
    r->since_us = gw->o.timers->now_us;
    r->arrival = ++gw->records->arrivals;
    r->result = RESULT_DROPPED;
    return r;
}

const char *request_why_refused(const struct gateway *gw)
{
    return gw->records->why_refused;
}

/* Counts the finished request in the metrics, by its result. No other function counts requests this way. */
static void count_end(const struct request *r)
{
    static const enum metric counters[REQUEST_RESULT_COUNT] = {
        [RESULT_OK] = METRIC_REQUESTS_OK,
        [RESULT_DROPPED] = METRIC_REQUESTS_DROPPED,
        [RESULT_INVALID] = METRIC_REQUESTS_INVALID,
        [RESULT_DENIED] = METRIC_REQUESTS_DENIED,
        [RESULT_RATE_LIMITED] = METRIC_REQUESTS_RATE_LIMITED,
        [RESULT_UNAVAILABLE] = METRIC_REQUESTS_UNAVAILABLE,
        [RESULT_TIMEOUT] = METRIC_REQUESTS_TIMEOUT,
        [RESULT_INTERNAL] = METRIC_REQUESTS_INTERNAL,
    };
    const struct gateway *gw = r->gw;
    metric_inc(gw->o.metrics, counters[r->result]);
    if (r->result != RESULT_OK && r->result != RESULT_DROPPED)
        metric_inc(gw->o.metrics, METRIC_REQUESTS_ERROR);
    uint64_t took_us = gw->o.timers->now_us - r->since_us;
    function_times_request(gw->times, r->fc, r->result, took_us);
    request_count_end(r);
    if (took_us >= log_requests_from_us)
        request_log_ended(r);
}

void request_cancel_call(struct request *r)
{
    if (r->call == HANDLE_NONE)
        return;
    balance_note_answered(r, QUESTION_CANCELLED);
    if (!after_leave(r))
        r->gw->o.call.cancel(r->gw->o.call.ctx, r->call);
    r->call = HANDLE_NONE;
    wait_end_if(r, AWAITS_ANSWER);
}

/* Ends the part of the request that concerns its client: reports the end, leaves the queues, closes the stream and
 * frees the held result. The function may still be running on its node. */
static void end_for_client(struct request *r)
{
    struct gateway *gw = r->gw;
    count_end(r);
    if (r->span)
        span_end(r);
    if (r->traced)
        trace_end(r);
    wait_end(r);
    if (r->wait.times.total_us > 0)
        function_times_wait(gw->times, r->fc, r->wait.times.total_us);
    if (r->node_wait.queue || r->node_wait.races_in)
        node_wait_note_end(r);
    if (r->order != ORDER_NONE)
        channel_order_leave(r);
    if (request_has_stream(r)) {
        gw->o.stream.close(gw->o.stream.ctx, r->stream.process);
        timer_disarm(gw->o.timers, &r->stream.timeout);
        send_queue_restore(r);
        r->stream = (struct request_stream){0};
        backlog_forget(r);
    }
    if (answer_is_held(r))
        held_forget(r);
}

/* Releases the request's slots in all limits, and returns its record to the pool. */
static void release(struct request *r)
{
    struct gateway *gw = r->gw;
    if (r->balancing.is_counted)
        balance_note_stopped(r);
    admit_forget(r);
    share_leave(r);
    if (r->share.place != PLACE_NONE || r->share.has_started)
        /* This sends the request's last telemetry event, which still needs the FunConfig that is released below. */
        share_release(r);
    fun_config_unref(r->fc);
    r->fc = NULL;
    route_clear(&r->route);
    if (r->renewal)
        renewal_forget(r);
    buf_shrink(&r->text, REQUEST_KEEP_BYTES);
    buf_shrink(&r->args, REQUEST_KEEP_BYTES);
    request_enter(r, REQUEST_FREE);
    if (r->self == HANDLE_NONE)
        return;
    slots_remove(&gw->requests, r->self);
    r->self = HANDLE_NONE;
    pool_give(gw, r);
}

static void on_abandoned_done(struct request *r, const struct failure *f)
{
    (void)f;
    request_end_abandoned(r);
}

/* Keeps a request whose client no longer waits, but whose function still runs. The limits protect the nodes, so they
 * must count the call until it returns (E-217). */
static void abandon(struct request *r)
{
    request_enter(r, REQUEST_ABANDONED);
    r->go_on = on_abandoned_done;
    wait_begin(r, AWAITS_ANSWER, NULL);
    asker_hold(r->gw, r->asker);
    buf_shrink(&r->args, REQUEST_KEEP_BYTES);
    share_abandon(r);
}

/* Returns whether the request's before hook or permission callback is running while the request holds a slot of a
 * concurrency limit (E-3104). */
static bool runs_bounded_callback(const struct request *r)
{
    return request_is(r, REQUEST_CHECKING) && r->call != HANDLE_NONE && admit_holds_bound(r);
}

void request_finish(struct request *r)
{
    struct gateway *gw = r->gw;
    struct line *line = line_of(r);
    end_for_client(r);
    if ((r->tries.is_running || runs_bounded_callback(r)) && gw->o.calls_run_on && !gw->is_ending) {
        abandon(r);
    } else {
        request_cancel_call(r);
        release(r);
    }
    if (line)
        channel_order_request_ended(gw, line);
    share_queue_run(gw); /* This may start other requests, so it comes after this one has been cleaned up. */
}

void request_end_abandoned(struct request *r)
{
    struct gateway *gw = r->gw;
    struct asker *asker = r->asker;
    release(r);
    asker_let_go(gw, asker);
    share_queue_run(gw);
}

void gateway_cancel_abandoned(struct gateway *gw)
{
    const struct list *abandoned = &share_abandoned(gw)->head;
    while (!list_empty(abandoned)) {
        struct request *r = container_of(abandoned->next, struct request, in_channel);
        request_cancel_call(r);
        request_end_abandoned(r);
    }
}

/* ---- payload and arguments ---- */

/* A call up to this size always keeps its payload. That is cheap: with the default limits, all acknowledged calls of
 * this size together use at most 1/32 of max_kept_bytes. */
enum { SMALL_CALL_BYTES = 8192 };

static void fit(struct buf *b)
{
    uint8_t *data = b->cap > REQUEST_KEEP_BYTES && b->len > 0 ? realloc(b->data, b->len) : NULL;
    if (!data)
        return;
    b->data = data;
    b->cap = b->len;
}

void kept_fit(struct request *r)
{
    fit(&r->text);
    fit(&r->args);
}

void kept_forget_payload(struct request *r)
{
    struct buf rest;
    if (!buf_ok(&r->text))
        return;
    buf_init(&rest, 0);
    buf_add(&rest, r->text.data, r->payload.at);
    if (!buf_ok(&rest)) {
        buf_fini(&rest);
        return;
    }
    buf_fini(&r->text);
    r->text = rest;
    r->payload.len = 0;
    hook_forget(r);
}

/* Returns whether an acknowledged call keeps its payload after it has been sent. The node may turn out not to accept
 * the call, and the payload is then needed to choose another node (E-9515). It is dropped only when memory is short. */
static bool should_keep_payload(const struct request *r)
{
    bool is_small = r->text.len + r->args.len <= SMALL_CALL_BYTES;
    /* The threshold is a quarter, because one client may use only half of the memory, and still needs room for its next
     * call or result. */
    bool is_memory_ample = share_memory(r->gw)->used < r->gw->o.set.max_kept_bytes / 4;
    return is_small || is_memory_ample || choice_is_in_doubt(r);
}

void kept_note_last_round(struct request *r)
{
    bool may_renew = r->progress.is_acknowledged && !request_has_stream(r) && r->payload.len > 0;
    if (may_renew ? should_keep_payload(r) : r->args.cap <= REQUEST_KEEP_BYTES)
        return;
    if (may_renew)
        kept_forget_payload(r);
    if (r->route.next == r->route.count) {
        buf_shrink(&r->args, REQUEST_KEEP_BYTES);
        r->has_dropped_args = true;
    }
    share_weigh(r);
}

bool records_init(struct gateway *gw)
{
    struct records *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    all->refused.gw = gw;
    slots_init(&gw->requests, GATEWAY_IN_FLIGHT_MAX);
    gw->records = all;
    return true;
}

void records_fini(struct gateway *gw)
{
    struct request *r;
    share_hold_queue(gw, true);
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL; free(r)) {
        admit_forget(r);
        share_place_free(r);
        list_remove(&r->in_channel);
        request_fini(r);
    }
    while (gw->records->pooled > 0) {
        r = pool_take(gw);
        request_fini(r);
        free(r);
    }
    request_fini(&gw->records->refused);
    slots_fini(&gw->requests);
    free(gw->records);
}
