/* load_health.c: names the functions that are limited, and the nodes that they avoid (E-249). */
#include "load_health.h"

#include <stdio.h>

#include "../workers/worker.h"
#include "functions/request/request_load.h"

enum { BACKLOG_CALLS = 1000 };
#define REFUSAL_SHOWN_US UINT64_C(10000000)

static void report_bound(struct health *h, const struct running_view *v)
{
    health_warning(
        h, v->name,
        "Calls of `%.*s` are refused, because %u of them run, which is their max_running. Add capacity to the "
        "service, and raise the bound with it.",
        SLICE_ARGS(v->name), v->limit);
}

static void report_backlog(struct health *h, const struct running_view *v)
{
    health_warning(h, v->name,
                   "More than %d calls of `%.*s` wait, because their max_running is %u. Further ones are refused when "
                   "requests.async_queue is full. Add capacity to the service, and raise the bound with it.",
                   BACKLOG_CALLS, SLICE_ARGS(v->name), v->limit);
}

/* Each worker has seen only its part of the calls. */
static void report_limit(const struct server *s, struct health *h, const struct running_view *v)
{
    char number[32] = "";
    unsigned long long workers = s->worker ? s->worker->board->count : 1;
    if (v->proposal > 0)
        snprintf(number, sizeof(number), ", such as %llu", v->proposal * workers);
    health_warning(h, v->name,
                   "Most calls of `%.*s` were lost, so it has a limit, and calls beyond that are refused. Check its "
                   "nodes. If it was overloaded, add capacity, and protect it from the start with "
                   "functions[].max_running%s.",
                   SLICE_ARGS(v->name), number);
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
