/* gateway.c: creates and frees the gateway with its modules, and shows it to the rest of the program. */
#include "functions/request/request.h"

#include <stdio.h>
#include <stdlib.h>

#include "answer/request_after.h"
#include "answer/request_backlog.h"
#include "answer/request_held.h"
#include "answer/request_lifecycle.h"
#include "answer/request_structs.h"
#include "checks/request_spec.h"
#include "cluster/discovery/node_exports.h"
#include "functions/request/request_work.h"
#include "functions/rules/breaker.h"
#include "load/request_function.h"
#include "nodes/node_sort.h"
#include "nodes/node_wait.h"
#include "nodes/request_nodes.h"
#include "quotas/channel_order.h"
#include "quotas/request_pace.h"
#include "quotas/request_share.h"
#include "record/request_state.h"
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

static bool breakers_init(struct gateway *gw)
{
    const struct breaker_options o = {
        .threshold = gw->o.set.breaker_threshold,
        .cooldown_us = (uint64_t)gw->o.set.breaker_cooldown_ms * 1000,
        .timers = gw->o.timers,
        .call = &gw->o.call,
        .changed = call_breaker_changed,
        .ctx = gw,
    };
    gw->breakers = breakers_new(&o);
    return gw->breakers != NULL;
}

static void breakers_fini(struct gateway *gw)
{
    breakers_free(gw->breakers);
}

static void on_exports_answer(void *ctx)
{
    gateway_links_changed(ctx);
}

static bool exports_init(struct gateway *gw)
{
    gw->exports = gw->o.exports ? gw->o.exports : node_exports_new(&gw->o.call, gw->o.timers);
    if (gw->exports)
        node_exports_watch(gw->exports, on_exports_answer, gw);
    return gw->exports != NULL;
}

static void exports_fini(struct gateway *gw)
{
    if (gw->o.exports)
        node_exports_watch(gw->exports, NULL, NULL);
    else
        node_exports_free(gw->exports);
}

static bool times_init(struct gateway *gw)
{
    gw->times = function_times_new();
    return gw->times != NULL;
}

static void times_fini(struct gateway *gw)
{
    function_times_free(gw->times);
}

/* The modules with state, each after those that it uses. They are freed in the reverse order, so the requests are gone
 * before any other module ends. An init that fails leaves nothing to free. */
static const struct {
    bool (*init)(struct gateway *gw);
    void (*fini)(struct gateway *gw);
} modules[] = {
    {times_init, times_fini},
    {exports_init, exports_fini},
    {breakers_init, breakers_fini},
    {caller_texts_init, caller_texts_fini},
    {waits_init, waits_fini},
    {request_logs_init, request_logs_fini},
    {traces_init, traces_fini},
    {spans_init, spans_fini},
    {exceptions_init, exceptions_fini},
    {losses_init, losses_fini},
    {share_init, share_fini},
    {channel_order_init, channel_order_fini},
    {pace_init, pace_fini},
    {functions_init, functions_fini},
    {nodes_init, nodes_fini},
    {node_waits_init, node_waits_fini},
    {node_sort_init, node_sort_fini},
    {specs_init, specs_fini},
    {after_hooks_init, after_hooks_fini},
    {backlogs_init, backlogs_fini},
    {structs_init, structs_fini},
    {conversions_init, conversions_fini},
    {stages_init, stages_fini},
    {records_init, records_fini},
};

static void free_with_modules(struct gateway *gw, size_t count)
{
    while (count > 0)
        modules[--count].fini(gw);
    buf_fini(&gw->message);
    free(gw);
}

struct gateway *gateway_new(const struct gateway_options *o)
{
    static struct telemetry nobody; /* It wants no event, and so never changes. */
    struct gateway *gw = calloc(1, sizeof(*gw));
    if (!gw)
        return NULL;
    gw->o = *o;
    if (!o->stream_call.begin)
        gw->o.stream_call = o->call;
    if (!o->set.max_stream_backlog_bytes)
        gw->o.set.max_stream_backlog_bytes = o->set.max_result_bytes;
    gw->telemetry = o->telemetry ? o->telemetry : &nobody;
    gw->resume = request_resume;
    for (size_t i = 0; i < ARRAY_SIZE(modules); i++) {
        if (!modules[i].init(gw)) {
            free_with_modules(gw, i);
            return NULL;
        }
    }
    return gw;
}

void gateway_free(struct gateway *gw)
{
    if (!gw)
        return;
    (void)gateway_lines_end(gw);
    free_with_modules(gw, ARRAY_SIZE(modules));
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
    return gw->requests.count - share_abandoned(gw)->count;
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
