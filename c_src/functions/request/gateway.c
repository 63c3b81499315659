/* gateway.c: creates and frees the gateway with its modules, and shows it to the rest of the program. */
#include "functions/request/request.h"

#include <stdio.h>
#include <stdlib.h>

#include "answer/request_after.h"
#include "answer/request_backlog.h"
#include "answer/request_held.h"
#include "answer/request_lifecycle.h"
#include "checks/request_spec.h"
#include "cluster/discovery/node_exports.h"
#include "functions/request/request_work.h"
#include "functions/rules/breaker.h"
#include "load/request_function.h"
#include "nodes/node_wait.h"
#include "nodes/request_nodes.h"
#include "quotas/request_pace.h"
#include "quotas/request_share.h"
#include "report/request_report.h"
#include "request_call.h"
#include "request_stages.h"

/* ---- the defaults of request_options.def, for a gateway without a configuration file ---- */

enum { MiB = 1024 * 1024 };

#define ROWS(type) static const struct type defaults = {
#define END_ROWS(type)                                                                                                 \
    }                                                                                                                  \
    ;
#define ROW(kind, type, ...) DEFAULT_##kind(__VA_ARGS__, )
#define DEFAULT_NUMBER(name, min, max, value, ...) .name = (value),
#define DEFAULT_SWITCH(name, value, ...) .name = (value),
#define DEFAULT_TEXT(name, max, value, ...) .name = (value),
#define DEFAULT_TEXTS(...)
#define DEFAULT_WORD(...)
#include "functions/request/request_options.def"

void gateway_options_default(struct gateway_options *o)
{
    *o = (struct gateway_options){.set = defaults, .json = json_limits_default};
}

/* ---- start and end ---- */

static struct breakers *breakers_of(struct gateway *gw)
{
    const struct breaker_options o = {
        .threshold = gw->o.set.breaker_threshold,
        .cooldown_us = (uint64_t)gw->o.set.breaker_cooldown_ms * 1000,
        .timers = gw->o.timers,
        .call = &gw->o.call,
        .changed = call_breaker_changed,
        .ctx = gw,
    };
    return breakers_new(&o);
}

static void on_exports_answer(void *ctx)
{
    gateway_links_changed(ctx);
}

static void release_exports(const struct gateway *gw)
{
    if (gw->o.exports)
        node_exports_watch(gw->exports, NULL, NULL);
    else
        node_exports_free(gw->exports);
}

struct gateway *gateway_new(const struct gateway_options *o)
{
    struct gateway *gw = calloc(1, sizeof(*gw));
    if (!gw)
        return NULL;
    gw->o = *o;
    if (!o->stream_call.begin)
        gw->o.stream_call = o->call;
    if (!o->set.max_stream_backlog_bytes)
        gw->o.set.max_stream_backlog_bytes = o->set.max_result_bytes;
    bool has_routes = nodes_init(gw);
    gw->breakers = breakers_of(gw);
    gw->exports = o->exports ? o->exports : node_exports_new(&o->call, o->timers);
    gw->times = function_times_new();
    gw->spans = o->span.ended ? open_spans_new() : NULL;
    if (!has_routes || !gw->breakers || !gw->exports || !gw->times || (o->span.ended && !gw->spans)) {
        free(gw->spans);
        function_times_free(gw->times);
        nodes_fini(gw);
        breakers_free(gw->breakers);
        release_exports(gw);
        free(gw);
        return NULL;
    }
    node_exports_watch(gw->exports, on_exports_answer, gw);
    gw->telemetry = o->telemetry ? o->telemetry : &gw->nobody;
    list_init(&gw->after_hooks);
    lasting_init(&gw->after_alone, o->set.max_in_flight);
    slots_init(&gw->requests, GATEWAY_IN_FLIGHT_MAX);
    gw->in_flight = (struct common){COMMON_REQUESTS, o->set.max_in_flight, 0};
    gw->kept = (struct common){COMMON_REQUEST_BYTES, o->set.max_kept_bytes, 0};
    share_init(gw);
    asker_init(&gw->others, 0, false);
    list_init(&gw->lines);
    request_list_init(&gw->abandoned);
    pace_init(gw);
    functions_init(gw);
    list_init(&gw->for_link);
    gw->link_timer.fn = on_link_late;
    node_queues_init(gw);
    backlogs_init(gw);
    list_init(&gw->conversions);
    gw->resume = request_resume;
    gw->spare.gw = gw;
    return gw;
}

void gateway_free(struct gateway *gw)
{
    if (!gw)
        return;
    (void)gateway_lines_end(gw);
    requests_free(gw);
    node_queues_fini(gw);
    large_fini(gw);
    pace_fini(gw);
    functions_fini(gw);
    after_hooks_forget(gw);
    lasting_fini(&gw->after_alone);
    timer_disarm(gw->o.timers, &gw->link_timer);
    timer_disarm(gw->o.timers, &gw->backlog_timer);
    send_queues_fini(gw);
    specs_forget(gw, SLICE_NONE);
    map_fini(&gw->specs);
    map_fini(&gw->newest_lines);
    slots_fini(&gw->requests);
    nodes_fini(gw);
    breakers_free(gw->breakers);
    release_exports(gw);
    function_times_free(gw->times);
    free(gw->spans);
    buf_fini(&gw->cause);
    struct buf *const texts[] = {&gw->service, &gw->type, &gw->version, &gw->user, &gw->message, &gw->structs.found};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        buf_fini(texts[i]);
    free(gw);
}

/* ---- views ---- */

const struct breakers *gateway_breakers(const struct gateway *gw)
{
    return gw->breakers;
}

void gateway_keep_nodes(struct gateway *gw, bool (*keep)(void *ctx, struct slice node), void *ctx)
{
    function_times_keep_nodes(gw->times, keep, ctx);
}

const struct function_times *gateway_times(const struct gateway *gw)
{
    return gw->times;
}

uint32_t gateway_in_flight(const struct gateway *gw)
{
    return gw->requests.count - gw->abandoned.count;
}

void gateway_each_work(const struct gateway *gw, uint32_t max, work_fn *fn, void *ctx)
{
    const struct request *r;
    for (uint32_t pos = 0; gw && max && (r = slots_next(&gw->requests, &pos, NULL)) != NULL; max--) {
        char name[128];
        if (!r->fc || request_is(r, REQUEST_STREAMING))
            continue;
        const struct session *who = request_session(r);
        (void)snprintf(name, sizeof(name), "%.*s/%.*s", (int)r->fc->service.len, r->fc->service.ptr,
                       (int)r->fc->request_type.len, r->fc->request_type.ptr);
        fn(ctx, &(struct work){.kind = WORK_CALL,
                               .id = r->self,
                               .begun_us = r->since_us,
                               .name = slice_str(name),
                               .peer = who ? who->ip_address : SLICE_NONE,
                               .node = r->tries.was_sent ? call_node_now(r) : SLICE_NONE});
    }
}
