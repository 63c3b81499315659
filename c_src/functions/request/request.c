/*
 * request.c: one request of one client from its frame to its call: the record's life and the stages in their
 * order (E-037). See request.h for the whole way and request_internal.h for the other files.
 *
 * Invariants: a request that was taken (request_take) leaves through request_finish(), once; whatever ends it,
 * the client gets exactly one terminal answer, or none when its channel has gone. An answer of the cluster
 * finds its request by handle, so a late one finds nothing.
 *
 * What it does not do: it neither reads sockets nor knows links; calls and frames go through the operations
 * given to gateway_new().
 */
#include "functions/request/request.h"

#include <stdlib.h>

#include "codec/transcode.h"
#include "functions/rules/args.h"
#include "functions/rules/breaker.h"
#include "functions/rules/permission.h"
#include "functions/rules/starting_node.h"
#include "request_internal.h"

enum { POOL_MAX = 1024 /* pooled requests */ };

void gateway_options_default(struct gateway_options *o)
{
    *o = (struct gateway_options){
        .json = json_limits_default,
        .max_in_flight = 100000,
        .max_kept_bytes = 256 * 1024 * 1024,
        .max_payload_bytes = 1000000,
        .max_result_bytes = 64 * 1024 * 1024,
        .breaker_threshold = 5,
        .breaker_cooldown_ms = 5000,
        .nodes_cache_ms = 7000,
        .async_limit = 1000,
        .async_queue = 10000,
        .queue_timeout_ms = 10000,
        .max_sticky = NODE_STICKY_MAX,
        .string_max_bytes = 3000,
        .list_max_items = 1000,
        .map_max_items = 1000,
    };
}

static struct breakers *breakers_of(struct gateway *gw)
{
    const struct breaker_options o = {
        .threshold = gw->o.breaker_threshold,
        .cooldown_us = (uint64_t)gw->o.breaker_cooldown_ms * 1000,
        .timers = gw->o.timers,
        .call = &gw->o.call,
        .changed = call_breaker_changed,
        .ctx = gw,
    };
    return breakers_new(&o);
}

static void on_start_changed(void *ctx)
{
    gateway_links_changed(ctx);
}

static struct starting_nodes *starting_of(struct gateway *gw)
{
    const struct starting_options o = {.timers = gw->o.timers, .call = &gw->o.call, .changed = on_start_changed, .ctx = gw};
    return starting_nodes_new(&o);
}

struct gateway *gateway_new(const struct gateway_options *o)
{
    struct gateway *gw = calloc(1, sizeof(*gw));
    if (!gw)
        return NULL;
    gw->o = *o;
    if (!o->stream_call.begin)
        gw->o.stream_call = o->call;
    if (!o->max_stream_backlog_bytes)
        gw->o.max_stream_backlog_bytes = o->max_result_bytes;
    gw->selector = node_selector_new();
    gw->breakers = breakers_of(gw);
    gw->starting = starting_of(gw);
    gw->times = function_times_new();
    gw->spans = o->span.ended ? open_spans_new() : NULL;
    if (!gw->selector || !gw->breakers || !gw->starting || !gw->times || (o->span.ended && !gw->spans)) {
        free(gw->spans);
        function_times_free(gw->times);
        node_selector_free(gw->selector);
        breakers_free(gw->breakers);
        starting_nodes_free(gw->starting);
        free(gw);
        return NULL;
    }
    node_selector_set_sticky_max(gw->selector, o->max_sticky, &o->metrics->value[METRIC_STICKY_FORGOTTEN]);
    gw->telemetry = o->telemetry ? o->telemetry : &gw->nobody;
    list_init(&gw->after_hooks);
    lasting_init(&gw->after_alone, o->max_in_flight);
    slots_init(&gw->requests, GATEWAY_IN_FLIGHT_MAX);
    gw->in_flight = (struct common){COMMON_REQUESTS, o->max_in_flight, 0};
    gw->kept = (struct common){COMMON_REQUEST_BYTES, o->max_kept_bytes, 0};
    gw->places = (struct common){COMMON_PLACES, o->async_limit, 0};
    gw->queue = (struct common){COMMON_QUEUE, o->async_queue, 0};
    asker_init(&gw->others, 0, false);
    list_init(&gw->turns);
    list_init(&gw->spare.in_channel);
    list_init(&gw->spare.in_queue);
    list_init(&gw->spare.waits);
    list_init(&gw->lines);
    list_init(&gw->for_link);
    gw->link_timer.fn = on_link_late;
    backlogs_init(gw);
    gw->spare.gw = gw;
    return gw;
}

static void request_fini(struct request *r)
{
    timer_disarm(r->gw->o.timers, &r->timer);
    fun_config_unref(r->fc);
    r->fc = NULL;
    node_list_unref(r->nodes);
    r->nodes = NULL;
    buf_fini(&r->text);
    buf_fini(&r->args);
    backlog_forget(r);
    result_forget(r);
}

void gateway_free(struct gateway *gw)
{
    if (!gw)
        return;
    struct request *r;
    (void)gateway_lines_end(gw);
    share_queue_hold(gw);
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL; free(r)) {
        share_place_free(r);
        list_remove(&r->in_channel);
        request_fini(r);
    }
    while ((r = gw->pool) != NULL) {
        gw->pool = r->next_free;
        request_fini(r);
        free(r);
    }
    after_hooks_forget(gw);
    lasting_fini(&gw->after_alone);
    request_fini(&gw->spare);
    timer_disarm(gw->o.timers, &gw->link_timer);
    timer_disarm(gw->o.timers, &gw->backlog_timer);
    node_questions_forget(gw);
    node_lists_forget(gw);
    slots_fini(&gw->requests);
    node_selector_free(gw->selector);
    breakers_free(gw->breakers);
    starting_nodes_free(gw->starting);
    function_times_free(gw->times);
    free(gw->spans);
    struct buf *const texts[] = {&gw->service, &gw->type, &gw->version, &gw->user, &gw->message, &gw->structs.found};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        buf_fini(texts[i]);
    free(gw);
}

const struct breakers *gateway_breakers(const struct gateway *gw)
{
    return gw->breakers;
}

struct node_selector *gateway_node_selector(const struct gateway *gw)
{
    return gw->selector;
}

const struct function_times *gateway_times(const struct gateway *gw)
{
    return gw->times;
}

uint32_t gateway_in_flight(const struct gateway *gw)
{
    return gw->requests.count;
}

/* -- the life of a request record ------------------------------------------------------------- */

static struct request *pool_take(struct gateway *gw)
{
    struct request *r = gw->pool;
    if (!r) {
        r = calloc(1, sizeof(*r));
        if (!r)
            return NULL;
        list_init(&r->in_channel);
        list_init(&r->in_queue);
        list_init(&r->waits);
        r->gw = gw;
        return r;
    }
    gw->pool = r->next_free;
    gw->pooled--;
    return r;
}

static void pool_give(struct gateway *gw, struct request *r)
{
    if (gw->pooled >= POOL_MAX) {
        request_fini(r);
        free(r);
        return;
    }
    r->next_free = gw->pool;
    gw->pool = r;
    gw->pooled++;
}

/* A record for a new request with a payload of so many bytes; the spare, which has no handle, when a bound is reached. */
static struct request *request_take(struct gateway *gw, handle_t channel, struct request_list *waiting,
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
    r->call = r->stream = HANDLE_NONE;
    r->stage = 0;
    r->traced = 0;
    r->told = false;
    r->dispatched = r->hooked = r->roles_given = r->failed = false;
    r->sent = r->ran = r->stopped = false;
    r->stream_pid = (struct span){0, 0};
    r->after = NULL;
    r->after_asked = false;
    r->json = (struct structs_state){0};
    r->since_us = gw->o.timers->now_us;
    r->result = RESULT_DROPPED;
    r->span = 0;
    r->round = r->chunks = 0;
    r->args_count = 0;
    r->link_until_us = 0;
    r->payload = (struct span){0, 0};
    r->candidate_count = r->candidate_next = 0;
    r->lacking = 0;
    buf_reset(&r->text);
    buf_reset(&r->args);
    return r;
}

struct request *request_find(const struct gateway *gw, uint64_t tag)
{
    return slots_get(&gw->requests, tag);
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
    if (took_us >= log_requests_from_us)
        request_log_ended(r);
}

void request_finish(struct request *r)
{
    struct gateway *gw = r->gw;
    struct line *line = line_of(r);
    count_end(r);
    if (r->span)
        span_end(r);
    if (r->traced)
        trace_end(r);
    timer_disarm(gw->o.timers, &r->timer);
    /* A stream may end, and a client leave, while a call is on its way. */
    call_cancel(r);
    link_release(r);
    if (r->order != ORDER_NONE)
        order_leave(r);
    share_leave(r);
    if (r->stream != HANDLE_NONE)
        stream_release(r);
    if (r->held.cap > 0)
        result_forget(r);
    if (r->place != PLACE_NONE || r->runs)
        share_release(r); /* the last to tell of it: what it bears is needed until here */
    fun_config_unref(r->fc);
    r->fc = NULL;
    node_list_unref(r->nodes);
    r->nodes = NULL;
    buf_shrink(&r->text, REQUEST_KEEP_BYTES);
    buf_shrink(&r->args, REQUEST_KEEP_BYTES);
    if (r->self == HANDLE_NONE)
        return;
    slots_remove(&gw->requests, r->self);
    r->self = HANDLE_NONE;
    pool_give(gw, r);
    if (line)
        line_release(gw, line);
    if (!list_empty(&gw->turns))
        share_queue_run(gw); /* may start other requests: the record is out of the way by now */
}

struct span request_keep(struct request *r, struct slice raw)
{
    struct span s = {(uint32_t)r->text.len, (uint32_t)raw.len};
    buf_add_slice(&r->text, raw);
    return s;
}

struct slice request_text(const struct request *r, struct span s)
{
    bool found_room = (size_t)s.at + s.len <= r->text.len; /* what was kept before the memory ran out is there */
    return found_room ? slice_make(r->text.data + s.at, s.len) : SLICE_LIT("null");
}

/* -- stages: true to go on, false when the request waits or has been answered ------------------- */

/* Text of a raw string, escapes resolved into room; anything else gives its raw text. */
static struct slice raw_text(struct slice raw, struct buf *room)
{
    return json_kind(raw) == JSON_STRING ? json_string_in(raw, room) : raw;
}

struct slice request_user(struct gateway *gw, const struct asked *a)
{
    if (a->overridden)
        return a->who->user_id;
    if (!a->f.user_id.ptr || json_kind(a->f.user_id) != JSON_STRING)
        return SLICE_NONE;
    return raw_text(a->f.user_id, &gw->user);
}

/* E-034. */
static void finish_no_function(struct request *r, enum failure_kind why, struct slice type, struct slice version)
{
    const struct failure f = {.kind = why};
    struct buf text;
    buf_init(&text, 0);
    buf_add_slice(&text, type);
    buf_puts(&text, " version ");
    buf_add_slice(&text, version.ptr ? version : SLICE_LIT("latest"));
    finish_with_more(r, &f, buf_slice(&text));
    buf_fini(&text);
}

static bool names_function(const struct request_fields *f)
{
    return json_kind(f->service) == JSON_STRING && (!f->version.ptr || json_kind(f->version) == JSON_STRING);
}

bool request_names_stream(const struct request *r)
{
    struct gateway *gw = r->gw;
    struct request_fields f;
    struct fun_config *fc = NULL;
    request_fields_read(request_text(r, r->payload), &f);
    return names_function(&f) &&
           config_db_find(gw->o.db, raw_text(f.service, &gw->service), raw_text(f.request_type, &gw->type),
                          raw_text(f.version, &gw->version), &fc) == CONFIG_FOUND &&
           fc->response_type == RESPONSE_STREAM;
}

/* E-030..E-034. */
static bool stage_config(struct request *r, struct asked *a)
{
    struct gateway *gw = r->gw;
    struct slice service = raw_text(a->f.service, &gw->service);
    struct slice type = raw_text(a->f.request_type, &gw->type);
    struct slice version = raw_text(a->f.version, &gw->version);
    struct fun_config *fc = NULL;
    bool named = names_function(&a->f);
    enum config_lookup found = named ? config_db_find(gw->o.db, service, type, version, &fc) : CONFIG_NOT_FOUND;
    if (found == CONFIG_NOT_FOUND && named && (fc = native_find(gw, service, type)) != NULL)
        found = CONFIG_FOUND;
    if (found == CONFIG_FOUND)
        r->fc = fun_config_ref(fc);
    if (gw->traces_on && r->fc)
        trace_found(r, a);
    if (found == CONFIG_NOT_FOUND && gw->o.awaits && gw->o.awaits(gw->o.awaits_ctx, service)) {
        finish_refused(r, NULL);
        return false;
    }
    if (found != CONFIG_FOUND) {
        finish_no_function(r, found == CONFIG_DISABLED ? FAILURE_DISABLED : FAILURE_UNSUPPORTED, type, version);
        return false;
    }
    if (fc->after_execute.present && r->payload.len == 0)
        r->payload = request_keep(r, a->payload);
    return true;
}

static bool node_up(void *ctx, struct slice node)
{
    const struct gateway *gw = ctx;
    return gw->o.call.node_up(gw->o.call.ctx, node);
}

static uint8_t choose_nodes(struct request *r, const struct asked *a)
{
    struct gateway *gw = r->gw;
    uint32_t count;
    const struct slice *nodes = request_nodes(r, &count);
    if (count == 1) { /* nothing to choose, and no turn of anybody's (E-166) */
        r->candidate[0] = 0;
        return 1;
    }
    const struct node_choice choice = {
        .request_id = a->f.request_id,
        .user_id = a->f.user_id,
        .device_id = a->f.device_id,
        .service = a->f.service,
        .request_type = a->f.request_type,
        .version = a->f.version,
        .args = a->f.args,
        .session_user = a->overridden ? a->who->user_id : SLICE_NONE,
        .nodes = r->nodes ? nodes : NULL,
        .nodes_count = r->nodes ? count : 0,
        .now_us = gw->o.timers->now_us,
        .asker = r->asker->id,
        .node_up = node_up,
        .ctx = gw,
    };
    return (uint8_t)node_selector_choose(gw->selector, r->fc, &choice, r->candidate, CANDIDATES_MAX);
}

/* E-160..E-169. Before the hooks, which run on the node of the call (E-057 want). */
static bool stage_nodes(struct request *r, struct asked *a)
{
    if (r->fc->is_native && !native_asks(r->fc))
        return true;
    if (r->fc->nodes_kind == NODES_MFA && !nodes_resolve(r, a))
        return false;
    if (r->candidate_count == 0)
        r->candidate_count = choose_nodes(r, a);
    return true;
}

static bool stage_before_hook(struct request *r, struct asked *a)
{
    return !r->fc->before_execute.present || hook_before(r, a);
}

static bool stage_permission(struct request *r, struct asked *a)
{
    static const struct failure denied = {.kind = FAILURE_DENIED};
    if (permission_is_free(r->fc))
        return true;
    switch (permission_check(r->fc, request_user(r->gw, a), a->who->roles, a->who->roles_count, a->f.args)) {
    case PERMISSION_ALLOWED:
        return true;
    case PERMISSION_ASK:
        return permission_ask(r, a);
    default:
        finish_denied(r, &denied);
        return false;
    }
}

static bool stage_rate_limit(struct request *r, struct asked *a)
{
    const struct rate_limiter *limiter = r->gw->o.limiter;
    return !limiter || (!r->told && rate_limiter_is_idle(limiter)) || limit_rate(r, a);
}

/* E-138: no place for another request that runs beside the channel, and none to wait for one. */
static bool stage_room(struct request *r, struct asked *a)
{
    (void)a;
    if (r->fc->response_type == RESPONSE_SYNC || share_reserve(r))
        return true;
    finish_refused(r, NULL);
    return false;
}

/* The request is accepted and waits from now on. async, stream and none are answered before the work is done
 * (E-136, E-137, E-145). */
static bool stage_dispatch(struct request *r, struct asked *a)
{
    static const struct response async = {.async = true};
    static const struct response stream = {.async = true, .has_more = true, .result_json = {"\"init\"", 6}};
    enum response_type type = r->fc->response_type;
    const struct response *ack = type == RESPONSE_ASYNC ? &async : type == RESPONSE_STREAM ? &stream : NULL;
    if (type == RESPONSE_STREAM && !stream_open(r))
        return false;
    if (!list_linked(&r->in_channel))
        share_enter(r); /* before the after hook, which is one more in flight; weighed when the call begins */
    if (ack) {
        request_push(r, ack, NULL);
        after_ask(r, ack, false);
    }
    if (type != RESPONSE_SYNC) {
        request_reply_ok(r);
        r->dispatched = true;
        order_leave(r);
    }
    (void)a;
    if (type != RESPONSE_STREAM || !(r->stopped || line_of(r)))
        return true;
    stream_stop(r);
    return false;
}

/* E-132. */
static void put_request_info(struct request *r, const struct asked *a)
{
    const struct gateway *gw = r->gw;
    struct buf *out = &r->args;
    term_put_map(out, 3 + (r->stream != HANDLE_NONE) + (r->span != 0));
    term_put_atom(out, "request_id");
    put_raw_or_nil(out, a->f.request_id, &gw->o.json);
    term_put_atom(out, "user_id");
    if (a->overridden)
        term_put_binary(out, a->who->user_id);
    else
        put_raw_or_nil(out, a->f.user_id, &gw->o.json);
    term_put_atom(out, "device_id");
    put_raw_or_nil(out, a->f.device_id, &gw->o.json);
    if (r->span) {
        term_put_atom(out, "traceparent");
        span_put_parent(r, out);
    }
    if (r->stream == HANDLE_NONE)
        return;
    term_put_atom(out, "stream_pid");
    size_t at = out->len;
    gw->o.stream.put_pid(gw->o.stream.ctx, r->stream, out);
    r->stream_pid = (struct span){(uint32_t)at, (uint32_t)(out->len - at)};
}

/* E-131: the MFA's own arguments, the client's, request_info. On BG_EINVAL the text for the client is in gw->message. */
static int build_args(struct request *r, const struct asked *a)
{
    struct gateway *gw = r->gw;
    const struct fun_config *fc = r->fc;
    const struct args_limits lim = {gw->o.string_max_bytes, gw->o.list_max_items, gw->o.map_max_items, gw->o.json};
    uint32_t count = 0;
    buf_add_slice(&r->args, fc->mfa.args);
    buf_reset(&gw->message);
    int rc = args_build(fc, a->f.args, &lim, &r->args, &count, &gw->message);
    if (rc != BG_OK)
        return rc;
    if (fc->request_info)
        put_request_info(r, a);
    r->args_count = (uint16_t)(fc->mfa.args_count + count + (fc->request_info ? 1 : 0));
    return buf_ok(&r->args) ? BG_OK : BG_ENOMEM;
}

/* Bad arguments: sync tells in the reply (E-008), the others in a push after the acknowledgement (E-140 want). */
static bool stage_arguments(struct request *r, struct asked *a)
{
    static const struct failure f = {.kind = FAILURE_ARGUMENTS};
    int rc = build_args(r, a);
    if (rc == BG_OK)
        return true;
    struct slice text = rc == BG_EINVAL ? buf_slice(&r->gw->message) : SLICE_LIT("the arguments are too large");
    if (r->fc->response_type == RESPONSE_SYNC)
        finish_not_run(r, FAILURE_ARGUMENTS, text);
    else
        finish_failure(r, &f, text);
    return false;
}

/* A large payload that was kept for a hook or a permission callback is not kept for the call, unless the after hook is to see
 * it. */
static void forget_payload(struct request *r)
{
    struct span *const others[] = {&r->ref, &r->request_id, &r->request_type, &r->roles, &r->facts};
    struct span gone = r->payload;
    struct buf rest;
    if (r->fc->after_execute.present || !buf_ok(&r->text))
        return;
    buf_init(&rest, 0);
    buf_add(&rest, r->text.data, gone.at);
    buf_add(&rest, r->text.data + gone.at + gone.len, r->text.len - gone.at - gone.len);
    if (!buf_ok(&rest)) {
        buf_fini(&rest);
        return;
    }
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        if (others[i]->at > gone.at)
            others[i]->at -= gone.len;
    buf_fini(&r->text);
    r->text = rest;
    r->payload.len = 0;
}

static bool stage_call(struct request *r, struct asked *a)
{
    if (r->fc->is_native) {
        native_run(r, a);
        return false;
    }
    if (r->payload.len > REQUEST_KEEP_BYTES)
        forget_payload(r);
    share_weigh(r);
    if (r->fc->response_type == RESPONSE_SYNC)
        call_begin(r);
    else
        share_start(r);
    return false;
}

static bool (*const stages[])(struct request *r, struct asked *a) = {
    stage_config, stage_nodes, stage_before_hook, stage_nodes /* again, if the hook gave other nodes */,
    stage_permission, stage_rate_limit, stage_room, stage_dispatch, stage_arguments, stage_call,
};

/* Every way out has answered or waits. */
static void advance(struct request *r, struct asked *a)
{
    while (stages[r->stage++](r, a))
        assert_always(r->stage < ARRAY_SIZE(stages));
}

void request_wait(struct request *r, const struct asked *a)
{
    if (a && r->payload.len == 0)
        r->payload = request_keep(r, a->payload);
    if (!list_linked(&r->in_channel))
        share_enter(r);
    share_weigh(r);
}

/* What a hook put in the place of the payload keeps the hook's user; else E-002 holds as before. */
static bool overrides(const struct request *r, const struct session *who)
{
    return r->override && !r->hooked && who->user_id.len > 0;
}

/* What the session knows stands in for what the payload says: the user, also when it knows of none (E-002), and the
 * device where it knows one. */
static void take_session(const struct request *r, struct asked *a)
{
    a->overridden = overrides(r, a->who);
    if (r->override && !r->hooked && !a->overridden)
        a->f.user_id = SLICE_NONE;
    if (r->override && !r->hooked && a->who->device_id.len > 0)
        a->f.device_id = a->who->device_id;
}

/* The client has left: nobody is there to be answered. */
static void request_drop(struct request *r)
{
    r->result = RESULT_DROPPED;
    request_finish(r);
}

/* Its request_id found no memory: nobody could tell whose answer it is, so the client is closed. A node that asked waits for
 * this one answer. */
static void finish_unnamed(struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    struct buf *out = client->push_begin(client->ctx, r->channel);
    if (!out) {
        finish_error(r, FAILURE_INTERNAL);
        return;
    }
    out->failed = true;
    client->push_end(client->ctx, r->channel, true);
    request_drop(r);
}

/* Roles of a hook's Request: as of a payload in the library, only non-empty strings count (E-024). */
static uint32_t read_roles(struct slice term, struct slice *roles)
{
    struct term_reader t = term_reader(term);
    struct slice item;
    uint32_t n, count = 0;
    if (term_peek(&t) != TERM_LIST || term_read_list(&t, &n) != BG_OK)
        return 0;
    for (; n > 0 && count < HOOK_ROLES_MAX && term_skip(&t, &item) == BG_OK; n--) {
        struct term_reader role = term_reader(item);
        if (term_peek(&role) == TERM_BINARY && term_text(item, &roles[count]) && roles[count].len > 0)
            count++;
    }
    return count;
}

const struct session *request_session(const struct request *r)
{
    struct gateway *gw = r->gw;
    const struct line *line = line_of(r);
    const struct session *who = line ? &line->who : gw->o.client.session(gw->o.client.ctx, r->channel);
    if (!who || !r->roles_given)
        return who;
    gw->hook_session = *who;
    gw->hook_session.roles = gw->hook_roles;
    gw->hook_session.roles_count = buf_ok(&r->text) ? read_roles(request_text(r, r->roles), gw->hook_roles) : 0;
    return &gw->hook_session;
}

void request_recall(const struct request *r, const struct session *who, struct asked *a)
{
    *a = (struct asked){.payload = request_text(r, r->payload), .who = who};
    request_fields_read(a->payload, &a->f);
    take_session(r, a);
}

void request_resume(struct request *r)
{
    struct asked a;
    const struct session *who = request_session(r);
    if (!who) {
        request_drop(r);
        return;
    }
    if (!buf_ok(&r->text)) {
        finish_error(r, FAILURE_INTERNAL);
        return;
    }
    request_recall(r, who, &a);
    advance(r, &a);
}

/* -- entry --------------------------------------------------------------------------------------- */

/* E-003, E-007, E-009, E-020..E-022: what is refused before a config is looked up. True when it was. */
static bool refuse_undecodable(struct request *r, const struct asked *a, const struct channel_rules *rules)
{
    struct gateway *gw = r->gw;
    struct slice user = a->overridden ? a->who->user_id : SLICE_NONE;
    if (rules->require_verified_user_id && a->who->user_id.len == 0) {
        finish_not_run(r, FAILURE_NO_USER, slice_str(failure_rows[FAILURE_NO_USER].text));
        return true;
    }
    if (a->payload.ptr ? json_kind(a->payload) != JSON_OBJECT : a->payload.len == 0) {
        finish_not_run(r, FAILURE_UNDECODED, SLICE_LIT("the payload must be a JSON object"));
        return true;
    }
    if (request_size_check(a->payload, &a->f, user, gw->o.max_payload_bytes, &gw->o.json, &gw->message) == BG_OK &&
        (rules->decoded || request_fields_check(&a->f, &gw->message) == BG_OK))
        return false;
    finish_not_run(r, FAILURE_UNDECODED, buf_slice(&gw->message));
    return true;
}

void gateway_request(struct gateway *gw, handle_t channel, struct request_list *waiting, const struct session *who,
                     const struct channel_rules *rules, struct slice ref, struct slice payload,
                     const struct json_members *members)
{
    struct asked a; /* all of it is set below, and once: it is long */
    struct request *r = request_take(gw, channel, waiting, who, payload.ptr ? payload.len : 0);
    metric_inc(gw->o.metrics, METRIC_REQUESTS);
    a.who = who;
    a.payload = payload;
    if (members && members->whole)
        request_fields_take(members, &a.f);
    else if (payload.ptr && json_kind(payload) == JSON_OBJECT)
        request_fields_read(payload, &a.f);
    else
        a.f = (struct request_fields){0};
    r->override = rules->override_user_id;
    take_session(r, &a);
    r->ref = request_keep(r, ref);
    struct slice no_id = rules->decoded ? SLICE_LIT("null") : SLICE_LIT("\"unknown\"");
    r->request_id = request_keep(r, a.f.request_id.ptr ? a.f.request_id : no_id);
    r->request_type = request_keep(r, a.f.request_type.ptr ? a.f.request_type : SLICE_LIT("null"));
    if (!buf_ok(&r->text)) {
        finish_unnamed(r);
        return;
    }
    if (gw->traces_on)
        trace_match(r, &a);
    if (gw->spans && r->self != HANDLE_NONE)
        span_begin(r, &a);
    if (refuse_undecodable(r, &a, rules))
        return;
    if (gw->telemetry->wanted)
        tell_start(r, &a);
    if (r->self == HANDLE_NONE)
        finish_refused(r, NULL);
    else if (!rules->in_order || order_enter(r, &a))
        advance(r, &a);
}

void gateway_channel_closed(struct gateway *gw, struct request_list *waiting)
{
    struct list *first;
    /* Each that ends gives its place to another, which may be of the same client: nothing is begun for who has left. */
    share_queue_hold(gw);
    while ((first = waiting->head.next) != &waiting->head) {
        struct request *r = container_of(first, struct request, in_channel);
        request_drop(r);
        assert_always(waiting->head.next != first); /* it has left the list */
    }
    share_queue_go(gw);
}
