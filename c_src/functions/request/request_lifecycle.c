/* request_lifecycle.c: the pool of records. A record that request_take() gave leaves through request_finish(), once. */
#include "request_lifecycle.h"

#include <stdlib.h>

#include "request_admit.h"
#include "request_after.h"
#include "request_backlog.h"
#include "request_balance.h"
#include "request_held.h"
#include "request_large.h"
#include "request_link.h"
#include "request_order.h"
#include "request_renewal.h"
#include "request_report.h"
#include "request_share.h"
#include "request_state.h"

static void request_fini(struct request *r)
{
    timer_disarm(r->gw->o.timers, &r->timer);
    fun_config_unref(r->fc);
    r->fc = NULL;
    node_list_unref(r->nodes);
    r->nodes = NULL;
    renewal_forget(r);
    buf_fini(&r->text);
    buf_fini(&r->args);
    backlog_forget(r);
    buf_fini(&r->held.bytes);
    large_forget(r);
}

static struct request *pool_take(struct gateway *gw)
{
    if (gw->pooled > 0)
        return gw->pool[--gw->pooled];
    struct request *r = calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    list_init(&r->in_channel);
    list_init(&r->in_queue);
    list_init(&r->waits);
    r->gw = gw;
    return r;
}

static void pool_give(struct gateway *gw, struct request *r)
{
    if (gw->pooled >= POOL_MAX) {
        request_fini(r);
        free(r);
        return;
    }
    gw->pool[gw->pooled++] = r;
}

/* The other parts are left clear by request_finish(). */
static void clear_parts(struct request *r)
{
    r->tries = (struct request_tries){0};
    r->balancing = (struct request_balancing){0};
    r->stream = (struct request_stream){0};
    r->hook = (struct request_hook){0};
    r->raised = (struct request_raised){0};
    r->after = (struct request_after){0};
    r->structs = (struct request_structs){0};
    r->telemetry = (struct request_telemetry){0};
}

struct request *request_take(struct gateway *gw, handle_t channel, struct request_list *waiting,
                             const struct session *who, size_t bytes)
{
    struct request *r = share_has_room(gw, waiting, who, bytes) ? pool_take(gw) : NULL;
    handle_t self = r ? slots_add(&gw->requests, r) : HANDLE_NONE;
    if (r && self == HANDLE_NONE)
        pool_give(gw, r);
    if (self == HANDLE_NONE)
        r = &gw->spare;
    r->self = self;
    r->waiting = waiting;
    r->asker = waiting->asker ? waiting->asker : &gw->others;
    r->channel = channel;
    request_begin(r);
    clear_parts(r);
    r->since_us = gw->o.timers->now_us;
    r->payload = (struct span){0, 0};
    r->args_count = 0;
    r->has_dropped_args = false;
    r->is_mixed = false;
    r->asking = (struct request_asking){0};
    r->readings = (struct span){0, 0};
    r->candidate_count = r->candidate_next = 0;
    r->call = HANDLE_NONE;
    r->link_until_us = 0;
    r->result = RESULT_DROPPED;
    r->failed = false;
    r->verdict = VERDICT_NONE;
    r->span = 0;
    r->traced = 0;
    r->error = (struct error_type){0};
    buf_reset(&r->text);
    buf_reset(&r->args);
    return r;
}

/* The one place where requests are counted by how they end. */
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
    if (!after_leave(r))
        r->gw->o.call.cancel(r->gw->o.call.ctx, r->call);
    r->call = HANDLE_NONE;
}

/* Ends all that is there for the client. */
static void end_for_client(struct request *r)
{
    struct gateway *gw = r->gw;
    count_end(r);
    if (r->span)
        span_end(r);
    if (r->traced)
        trace_end(r);
    timer_disarm(gw->o.timers, &r->timer);
    link_release(r);
    if (r->order != ORDER_NONE)
        order_leave(r);
    if (request_has_stream(r)) {
        gw->o.stream.close(gw->o.stream.ctx, r->stream.process);
        r->stream = (struct request_stream){0};
        backlog_forget(r);
    }
    if (answer_is_held(r))
        held_forget(r);
}

/* Gives back its places and its record. */
static void release(struct request *r)
{
    struct gateway *gw = r->gw;
    if (r->balancing.is_counted)
        balance_note_stopped(r);
    admit_forget(r);
    share_leave(r);
    if (r->share.place != PLACE_NONE || r->share.has_started)
        share_release(r); /* the last to tell of it: what it bears is needed until here */
    fun_config_unref(r->fc);
    r->fc = NULL;
    node_list_unref(r->nodes);
    r->nodes = NULL;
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

/* E-217: limits count what runs on the nodes, whether somebody waits for it or not. */
static void abandon(struct request *r)
{
    request_enter(r, REQUEST_ABANDONED);
    asker_hold(r->gw, r->asker);
    buf_shrink(&r->args, REQUEST_KEEP_BYTES);
    share_abandon(r);
}

void request_finish(struct request *r)
{
    struct gateway *gw = r->gw;
    struct line *line = line_of(r);
    end_for_client(r);
    if (r->tries.is_running && gw->o.calls_run_on && !gw->is_ending) {
        abandon(r);
    } else {
        request_cancel_call(r);
        release(r);
    }
    if (line)
        line_request_ended(gw, line);
    if (share_has_queued(gw))
        share_queue_run(gw); /* may start other requests: the record is out of the way by now */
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
    while (!list_empty(&gw->abandoned.head)) {
        struct request *r = container_of(gw->abandoned.head.next, struct request, in_channel);
        request_cancel_call(r);
        request_end_abandoned(r);
    }
}

void requests_free(struct gateway *gw)
{
    struct request *r;
    gw->queue_held = true;
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL; free(r)) {
        admit_forget(r);
        share_place_free(r);
        list_remove(&r->in_channel);
        request_fini(r);
    }
    while (gw->pooled > 0) {
        r = gw->pool[--gw->pooled];
        request_fini(r);
        free(r);
    }
    request_fini(&gw->spare);
}
