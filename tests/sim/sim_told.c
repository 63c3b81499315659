/*
 * sim_told.c: those who watch: telemetry handlers and traces, and what they may be told. Every byte they get is read, so
 * that a report made of what was freed already is caught.
 *
 *   telemetry   start, then stop or exception, before the reply; a place beside the channel taken and given back; a hook
 *               begun and ended, unless its request has gone (O-001..O-021, O-032)
 *   a trace     receive first, end last, and between them for each call one end at most (O-095)
 */
#include <stdlib.h>

#include "sim_inside.h"
#include "sim.h"

enum { TOLD_STARTED = 1, TOLD_STOPPED };

/* What one trace has seen of a request. */
enum { SEEN_RECEIVE = 1, SEEN_CALL = 2, SEEN_END = 4 };

static void read_bytes(struct slice bytes)
{
    static volatile uint8_t sink;
    for (size_t i = 0; i < bytes.len; i++)
        sink = (uint8_t)(sink + (uint8_t)bytes.ptr[i]);
}

/* ---- telemetry ---- */

static struct slice next_term(struct sim *s, struct slice *rest)
{
    size_t used = 0;
    struct err e = {0};
    if (term_check(rest->ptr, rest->len, TERM_DEPTH_MAX, &used, &e) != BG_OK)
        sim_violation(s, "a telemetry event with a malformed term: %s", e.text);
    struct slice term = slice_make(rest->ptr, used);
    *rest = slice_make(rest->ptr + used, rest->len - used);
    return term;
}

static void told_stop(struct sim *s, struct sim_request *q, enum telemetry_event event, struct slice metadata)
{
    struct slice success = SLICE_NONE;
    sim_rule(s, q->told == TOLD_STARTED, "request %u: a stop without a start, or a second one", q->number);
    q->told = TOLD_STOPPED;
    if (q->lost || event == TELEMETRY_REQUEST_EXCEPTION)
        return;
    sim_rule(s, term_map_get(metadata, "success", &success) && term_is_atom(success, q->refused ? "false" : "true"),
             "request %u: its stop does not say what its client was told", q->number);
}

static void told_of_request(struct sim *s, struct sim_request *q, enum telemetry_event event, struct slice metadata)
{
    if (event == TELEMETRY_REQUEST_START) {
        sim_rule(s, q->told == 0, "request %u: a second start", q->number);
        q->told = TOLD_STARTED;
    } else if (event == TELEMETRY_REQUEST_STOP || event == TELEMETRY_REQUEST_EXCEPTION) {
        told_stop(s, q, event, metadata);
    } else if (event == TELEMETRY_STREAM_STOP || event == TELEMETRY_STREAM_EXCEPTION) {
        sim_rule(s, !q->told_end && q->told == TOLD_STOPPED, "request %u: its stream is told to end twice, or too early", q->number);
        q->told_end = true;
    } else {
        sim_rule(s, q->told != 0, "request %u: %s before its start", q->number, telemetry_text(event));
    }
}

static void told_of_task(struct sim *s, enum telemetry_event event, struct slice metadata)
{
    struct slice pool = SLICE_NONE;
    sim_rule(s, term_map_get(metadata, "pool_name", &pool), "a task of no pool");
    uint32_t *running = &s->told_tasks[term_is_atom(pool, "stream_pool")];
    if (event == TELEMETRY_TASK_START) {
        ++*running;
        return;
    }
    sim_rule(s, *running > 0, "more tasks have ended than begun");
    --*running;
}

static void count_event(struct sim *s, enum telemetry_event event, struct slice metadata)
{
    switch (event) {
    case TELEMETRY_TASK_START:
    case TELEMETRY_TASK_STOP:
    case TELEMETRY_TASK_EXCEPTION:
        told_of_task(s, event, metadata);
        break;
    case TELEMETRY_HOOK_BEFORE_START:
    case TELEMETRY_HOOK_AFTER_START:
        s->told_hooks[event == TELEMETRY_HOOK_AFTER_START]++;
        break;
    case TELEMETRY_HOOK_BEFORE_STOP:
    case TELEMETRY_HOOK_BEFORE_EXCEPTION:
        s->told_hooks[0]--;
        break;
    case TELEMETRY_HOOK_AFTER_STOP:
    case TELEMETRY_HOOK_AFTER_EXCEPTION:
        s->told_hooks[1]--;
        break;
    default:
        break;
    }
}

static void on_telemetry(void *ctx, enum telemetry_event event, struct slice terms)
{
    struct sim *s = ctx;
    struct slice id, name = next_term(s, &terms);
    next_term(s, &terms);
    struct slice metadata = next_term(s, &terms);
    sim_rule(s, telemetry_event_of(name) == event && terms.len == 0, "an event of another name, or with more than three terms");
    sim_trace(s, "  told: %s", telemetry_text(event));
    if (!s->told_all)
        return;
    count_event(s, event, metadata);
    if (!term_map_get(metadata, "request_id", &id))
        return;
    struct sim_request *q = oracle_request_by_term(s, id);
    sim_rule(s, q, "an event of a request that nobody made");
    told_of_request(s, q, event, metadata);
}

/* Calls of hooks that are on their way. Nobody is told the end of a before hook that is cancelled. */
static void check_hooks(struct sim *s)
{
    int32_t open[2] = {0};
    for (uint32_t i = 0; i < s->calls; i++) {
        const struct sim_call *call = s->call[i];
        bool cancelled = call->state == CALL_CANCELLED && call->handle != HANDLE_NONE;
        open[0] += call->asks == ASKS_BEFORE && (call->state == CALL_OPEN || cancelled);
        open[1] += call->asks == ASKS_AFTER && call->state == CALL_OPEN;
    }
    sim_rule(s, s->told_hooks[0] == open[0], "%d before hooks were told to run, and %d do", s->told_hooks[0], open[0]);
    sim_rule(s, s->told_hooks[1] == open[1], "%d after hooks were told to run, and %d do", s->told_hooks[1], open[1]);
    int32_t kept = 0, running = 0;
    for (const struct list *it = inside_after_hooks(s->gw)->next; it != inside_after_hooks(s->gw); it = it->next)
        kept++;
    for (uint32_t i = 0; i < s->calls; i++)
        running += s->call[i]->asks == ASKS_AFTER && s->call[i]->state == CALL_OPEN;
    sim_rule(s, kept == running, "%d after hooks are remembered, and %d run", kept, running);
}

/* Only a client that leaves ends a stream of which nobody is told (O-151). */
static void check_stream_ends(struct sim *s)
{
    for (uint32_t i = 0; i < s->requests; i++) {
        const struct sim_request *q = s->request[i];
        bool ended = q->type == RESPONSE_STREAM && q->acked && q->over;
        sim_rule(s, q->lost || q->told_end == ended, "request %u: its stream has%s ended, which was%s told", q->number,
                 ended ? "" : " not", q->told_end ? "" : " not");
    }
}

/* ---- traces ---- */

static void on_trace(void *ctx, unsigned trace, const struct trace_event *e)
{
    struct sim *s = ctx;
    const struct slice all[] = {e->request_id, e->request_type, e->service, e->user_id, e->topic,
                                e->node,       e->module,       e->function, e->error};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        read_bytes(all[i]);
    struct sim_request *q = oracle_request_by_raw(s, e->request_id);
    sim_rule(s, q, "a trace tells of a request that nobody made");
    sim_rule(s, s->traces_on >> trace & 1, "request %u: told to a trace that is off", q->number);
    uint8_t *seen = &q->seen[trace];
    if (e->kind == TRACE_RECEIVE) {
        sim_rule(s, *seen == 0, "request %u: trace %u sees it come twice", q->number, trace);
        *seen = SEEN_RECEIVE;
        return;
    }
    sim_rule(s, (*seen & SEEN_RECEIVE) && !(*seen & SEEN_END), "request %u: trace %u is told of it before or after its time",
             q->number, trace);
    bool call_ended = e->kind == TRACE_RETURN || e->kind == TRACE_EXCEPTION;
    sim_rule(s, !call_ended || (*seen & SEEN_CALL), "request %u: trace %u sees the end of no call", q->number, trace);
    if (e->kind == TRACE_CALL)
        *seen |= SEEN_CALL;
    else if (call_ended)
        *seen &= (uint8_t)~SEEN_CALL;
    else if (e->kind == TRACE_END)
        *seen |= SEEN_END;
}

static void trace_begin(struct sim *s)
{
    static const struct trace_filter filters[] = {
        {.arity = -1},
        {.arity = -1, .service = {"svc", 3}},
        {.arity = -1, .request_type = {"f1", 2}},
        {.arity = -1, .user_id = {"u1", 2}},
        {.arity = -1, .module = {"Elixir.M", 8}},
        {.arity = 1, .module = {"Elixir.M", 8}, .function = {"run", 3}},
    };
    int trace = gateway_trace_start(s->gw, &filters[sim_random(s, ARRAY_SIZE(filters))]);
    sim_rule(s, trace >= 0 || s->traces_on == (UINT32_C(1) << TRACES_MAX) - 1, "a trace was refused although there is room");
    if (trace < 0)
        return;
    sim_trace(s, "trace %d begins", trace);
    s->traces_on |= UINT32_C(1) << trace;
    for (uint32_t i = 0; i < s->requests; i++)
        s->request[i]->seen[trace] = 0;
}

void sim_trace_event(struct sim *s)
{
    unsigned trace = sim_random(s, TRACES_MAX);
    if (!(s->traces_on >> trace & 1)) {
        trace_begin(s);
        return;
    }
    sim_trace(s, "trace %u ends", trace);
    gateway_trace_stop(s->gw, trace);
    s->traces_on &= ~(UINT32_C(1) << trace);
}

/* ---- all ---- */

void sim_told_init(struct sim *s)
{
    telemetry_init(&s->telemetry, &s->metrics, on_telemetry, s);
    s->told_all = sim_chance(s, 60);
    s->telemetry.wanted = s->told_all ? UINT64_MAX : sim_chance(s, 50) ? UINT64_C(0x9e3779b97f4a7c15) * sim_random(s, UINT32_MAX) : 0;
    s->o.telemetry = &s->telemetry;
    s->o.trace = (struct trace_ops){s, on_trace};
}

void oracle_told_reply(struct sim *s, const struct sim_request *q, bool run)
{
    bool must = run && s->told_all;
    sim_rule(s, !must || q->told == TOLD_STOPPED, "request %u: replied to before its stop was told", q->number);
}

void oracle_told_step(struct sim *s)
{
    for (uint32_t i = 0; i < s->requests; i++) {
        const struct sim_request *q = s->request[i];
        for (unsigned t = 0; q->stamp != s->step && t < TRACES_MAX; t++)
            sim_rule(s, !(s->traces_on >> t & 1) || !q->seen[t] || (q->seen[t] & SEEN_END),
                     "request %u: trace %u has not seen its end", q->number, t);
    }
    if (!s->told_all)
        return;
    check_stream_ends(s);
    check_hooks(s);
    for (unsigned i = 0; i < ARRAY_SIZE(s->told_tasks); i++) {
        uint32_t idle, running = gateway_pool(s->gw, i, &idle).running;
        sim_rule(s, s->told_tasks[i] == running, "%u tasks run, and %u were told", running, s->told_tasks[i]);
    }
}
