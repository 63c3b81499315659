/* load_health.c: names the functions that are limited, and the nodes that they avoid (E-249). */
#include "load_health.h"

#include <stdio.h>

#include "../workers/worker.h"
#include "functions/request/request_load.h"

enum { BACKLOG_CALLS = 1000 };
#define REFUSAL_SHOWN_US UINT64_C(10000000)

static const char *option_of(const struct running_view *v)
{
    return v->is_per_node ? "max_running_per_node" : "max_running";
}

static void report_bound(struct health *h, const struct running_view *v)
{
    health_warning(h, v->name, "Calls of `%.*s` are refused, because %u of them run%s, which is their %s. %s",
                   SLICE_ARGS(v->name), v->limit, v->is_per_node ? " on a node" : "", option_of(v),
                   v->is_per_node ? "Check that no node hangs. Add nodes, or raise their pools and the bound."
                                  : "Add capacity to the service, and raise the bound with it.");
}

static void report_backlog(struct health *h, const struct running_view *v)
{
    health_warning(h, v->name,
                   "More than %d calls of `%.*s` wait, because their %s is %u. Further ones are refused when "
                   "requests.async_queue is full. Add capacity to the service, and raise the bound with it.",
                   BACKLOG_CALLS, SLICE_ARGS(v->name), option_of(v), v->limit);
}

static void report_overflow(struct health *h, const struct running_view *v)
{
    health_warning(
        h, v->name,
        "Calls of `%.*s` are refused, because the backlog of acknowledged calls is full. They wait for their "
        "bound or for requests.async_limit; the log names the limit on their number or memory. Add capacity "
        "to the service.",
        SLICE_ARGS(v->name));
}

/* Each worker has seen only its part of the calls. */
static void put_advice(const struct server *s, uint32_t proposal, struct buf *out)
{
    unsigned long long workers = s->worker ? s->worker->board->count : 1;
    buf_puts(out, " If it is overloaded, set functions[].max_running_per_node to twice a node's pool.");
    if (proposal > 0)
        buf_printf(out, " Its calls had risen: try %llu, divided by its nodes.", proposal * workers);
}

static void report_limit(const struct server *s, struct health *h, const struct running_view *v)
{
    struct buf advice = {0};
    put_advice(s, v->proposal, &advice);
    health_warning(h, v->name,
                   "Most calls of `%.*s` were lost, so it has a limit, and calls beyond that are refused. Check its "
                   "nodes.%.*s",
                   SLICE_ARGS(v->name), SLICE_ARGS(buf_slice(&advice)));
    buf_fini(&advice);
}

/* Workers share a verdict's reason only as text. */
static bool may_be_overload(const char *reason)
{
    static const char *const signs[] = {"timed out", ":timeout", "has not answered", "in_order", "DBConnection"};
    for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
        if (strstr(reason, signs[i]))
            return true;
    return false;
}

void load_put_advice(const struct server *s, const struct outcome_verdict *v, struct buf *out)
{
    uint32_t proposal;
    if (s->gateway && may_be_overload(v->reason) &&
        !gateway_has_bound(s->gateway, slice_str(v->scope), slice_str(v->name), &proposal))
        put_advice(s, proposal, out);
}

void check_overload(const struct server *s, struct health *h)
{
    struct running_view v;
    for (struct load_walk walk = {0}; s->gateway && gateway_next_running(s->gateway, &walk, &v);) {
        bool has_just_refused = v.refused > 0 && s->timers.now_us - v.refused_us < REFUSAL_SHOWN_US;
        if (v.is_bound && has_just_refused)
            report_bound(h, &v);
        else if (v.is_bound && v.waiting > BACKLOG_CALLS)
            report_backlog(h, &v);
        else if (!v.is_bound && v.limit > 0 && has_just_refused)
            report_limit(s, h, &v);
        else if (v.overflowed_us > 0 && s->timers.now_us - v.overflowed_us < REFUSAL_SHOWN_US)
            report_overflow(h, &v);
    }
}

void check_avoided_by_functions(const struct server *s, struct health *h)
{
    struct avoided_view v;
    for (struct load_walk walk = {0}; s->gateway && gateway_next_avoided(s->gateway, &walk, &v);) {
        char subject[FINDING_TEXT_BYTES];
        snprintf(subject, sizeof(subject), "%.*s %.*s", SLICE_ARGS(v.node), SLICE_ARGS(v.function));
        health_warning(h, slice_str(subject),
                       "Calls of `%.*s` avoid the node %.*s, because %u %% of them failed there, far more than on the "
                       "others. It gets a trickle until it recovers. Check its log.",
                       SLICE_ARGS(v.function), SLICE_ARGS(v.node), v.percent);
    }
}
