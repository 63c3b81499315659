/*
 * request_trace.c: see request_trace.h. A request is matched when it comes in, and by traces of a function once its
 * config is found; the numbers of the traces that want it are a word in its record, and each place that has something
 * to tell tests that word.
 */
#include "request_report.h"

#include <stdlib.h>

#include "../record/request_state.h"

/* The traces that operators have started. */
struct traces {
    uint32_t on; /* one bit for each filter that is active */
    struct trace_filter filters[TRACES_MAX];
};

static bool holds(struct slice wanted, struct slice got)
{
    return !wanted.ptr || slice_eq(wanted, got);
}

static bool of_function(const struct trace_filter *f)
{
    return f->module.ptr != NULL;
}

static struct slice user_of(const struct asked *a)
{
    return a->who->user_id.len ? a->who->user_id : json_unquoted(a->f.user_id);
}

static bool matches(const struct trace_filter *f, const struct request *r, const struct asked *a)
{
    return (f->channel == HANDLE_NONE || f->channel == r->channel) &&
           holds(f->request_id, json_unquoted(request_text(r, r->request_id))) && holds(f->user_id, user_of(a)) &&
           holds(f->topic, json_unquoted(a->who->topic)) && holds(f->service, json_unquoted(a->f.service)) &&
           holds(f->request_type, json_unquoted(a->f.request_type));
}

static uint32_t arity_of(const struct request *r)
{
    return r->args_count ? r->args_count : r->fc->mfa.args_count + r->fc->args_count + r->fc->request_info;
}

static bool calls(const struct trace_filter *f, const struct request *r)
{
    const struct mfa *m = &r->fc->mfa;
    return slice_eq(f->module, m->module) && holds(f->function, m->function) &&
           (f->arity < 0 || (uint32_t)f->arity == arity_of(r));
}

static void tell(const struct request *r, uint32_t traces, const struct trace_event *e)
{
    const struct trace_ops *ops = &r->gw->o.trace;
    for (unsigned i = 0; ops->event && traces >> i; i++)
        if (traces >> i & 1)
            ops->event(ops->ctx, i, e);
}

static struct trace_event event_of(const struct request *r, enum trace_kind kind)
{
    struct trace_event e = {
        .kind = kind,
        .channel = r->channel,
        .request_id = request_text(r, r->request_id),
        .request_type = request_text(r, r->request_type),
    };
    if (r->fc) {
        e.service = r->fc->service;
        e.module = r->fc->mfa.module;
        e.function = r->fc->mfa.function;
        e.arity = arity_of(r);
    }
    return e;
}

static void tell_receive(const struct request *r, const struct asked *a, uint32_t traces)
{
    struct trace_event e = event_of(r, TRACE_RECEIVE);
    e.service = json_unquoted(a->f.service);
    e.user_id = user_of(a);
    e.topic = json_unquoted(a->who->topic);
    e.bytes = a->payload.len + a->unread_bytes;
    tell(r, traces, &e);
}

uint32_t trace_match(const struct request *r, const struct asked *a)
{
    const struct gateway *gw = r->gw;
    bool of_functions = r->fc != NULL;
    uint32_t traces = 0;
    for (unsigned i = 0; i < TRACES_MAX; i++) {
        const struct trace_filter *f = &gw->traces->filters[i];
        if ((gw->traces->on >> i & 1) && of_function(f) == of_functions && matches(f, r, a) &&
            (!of_functions || calls(f, r)))
            traces |= UINT32_C(1) << i;
    }
    tell_receive(r, a, traces & ~r->traced); /* A request that has waited may look its FunConfig up again. */
    return traces;
}

void trace_call(const struct request *r, struct slice node)
{
    struct trace_event e = event_of(r, TRACE_CALL);
    e.node = node;
    e.bytes = r->args.len;
    e.waited = request_waited(r);
    tell(r, r->traced, &e);
}

/* What went wrong is told by its shape, as in the log. */
void trace_result(const struct request *r, struct slice node, enum call_outcome outcome, struct slice value)
{
    struct trace_event e = event_of(r, outcome == CALL_RETURN ? TRACE_RETURN : TRACE_EXCEPTION);
    struct term_reader t = term_reader(value);
    struct buf reason;
    uint32_t arity;
    buf_init(&reason, 0);
    if (value.len > 0 && (outcome != CALL_RETURN || term_read_tagged(&t, "error", &arity) == BG_OK))
        term_inspect_as(TERM_SHOWN_SHAPE, value, &reason, INSPECT_MAX);
    e.node = node;
    e.outcome = outcome;
    e.bytes = value.len;
    e.reason = buf_slice(&reason);
    tell(r, r->traced, &e);
    buf_fini(&reason);
}

void trace_send(const struct request *r, const struct response *resp, size_t bytes)
{
    struct trace_event e = event_of(r, TRACE_SEND);
    e.error = resp->error;
    e.bytes = bytes;
    e.more = resp->has_more || (resp->async && !r->progress.is_acknowledged);
    tell(r, r->traced, &e);
}

void trace_end(const struct request *r)
{
    struct trace_event e = event_of(r, TRACE_END);
    e.waited = request_waited(r);
    tell(r, r->traced, &e);
}

/* -- on and off ------------------------------------------------------------------------------------ */

int gateway_trace_start(struct gateway *gw, const struct trace_filter *f)
{
    for (unsigned i = 0; i < TRACES_MAX; i++) {
        if (gw->traces->on >> i & 1)
            continue;
        gw->traces->filters[i] = *f;
        gw->traces->on |= UINT32_C(1) << i;
        return (int)i;
    }
    return BG_ELIMIT;
}

void gateway_trace_stop(struct gateway *gw, unsigned trace)
{
    uint32_t others = ~(UINT32_C(1) << trace);
    struct request *r;
    assert_always(trace < TRACES_MAX);
    gw->traces->on &= others;
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL;)
        r->traced &= others;
}

bool trace_is_on(const struct gateway *gw)
{
    return gw->traces->on != 0;
}

bool traces_init(struct gateway *gw)
{
    gw->traces = calloc(1, sizeof(*gw->traces));
    return gw->traces != NULL;
}

void traces_fini(struct gateway *gw)
{
    free(gw->traces);
}
