/*
 * request_span.c: see request_span.h. What a sampled request needs beside its record is in a table with a bound of its own: a
 * request that finds no place there is not sampled.
 *
 * A trace goes on in the called function: the call bears its traceparent as the label of a seq_trace token, which the BEAM
 * passes on with every message that follows from it.
 */
#include "request_report.h"

#include <stdlib.h>
#include <time.h>

#include "../record/request_state.h"

enum { OPEN_MAX = 1024 };

struct open_span {
    struct trace_context context; /* of the request */
    uint8_t parent[SPAN_ID_BYTES];
    bool has_parent;
    bool calling;
    bool by_http;
    uint64_t start_us;
    struct trace_context call;
    uint64_t call_start_us;
    uint16_t next_free;
};

/* Places are numbered from 1. */
struct open_spans {
    struct open_span at[OPEN_MAX + 1];
    uint16_t used; /* places that were ever taken */
    uint16_t free;
    uint64_t second;
    uint32_t in_second;
};

bool spans_init(struct gateway *gw)
{
    gw->spans = gw->o.span.ended ? calloc(1, sizeof(*gw->spans)) : NULL;
    return gw->spans || !gw->o.span.ended;
}

void spans_fini(struct gateway *gw)
{
    free(gw->spans);
}

static uint64_t wall_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static void new_id(uint8_t *id, size_t n)
{
    for (size_t i = 0; i < n; i += sizeof(uint64_t)) {
        uint64_t r = random_u64() | 1; /* all zero is none */
        memcpy(id + i, &r, sizeof(r));
    }
}

static bool find_own_parent(struct slice payload, struct trace_context *c)
{
    struct json_iter it;
    struct slice key, value, text;
    json_iter_init(&it, payload);
    while (json_iter_next(&it, &key, &value))
        if (slice_is(key, "\"traceparent\""))
            return json_kind(value) == JSON_STRING && json_string_plain(value, &text) && traceparent_parse(text, c) == BG_OK;
    return false;
}

/* Of whom the request is a part, if it says so, or its client did when it connected. */
static bool find_parent(const struct asked *a, struct trace_context *c)
{
    return (json_kind(a->payload) == JSON_OBJECT && find_own_parent(a->payload, c)) ||
           (a->who->traceparent.len && traceparent_parse(a->who->traceparent, c) == BG_OK);
}

static bool has_room(struct open_spans *s, uint64_t now_us, uint32_t max_per_s)
{
    if (s->second != now_us / 1000000) {
        s->second = now_us / 1000000;
        s->in_second = 0;
    }
    return s->in_second < max_per_s && (s->free || s->used < OPEN_MAX);
}

static uint16_t take_place(struct open_spans *s)
{
    uint16_t place = s->free;
    if (place)
        s->free = s->at[place].next_free;
    else
        place = ++s->used;
    s->in_second++;
    return place;
}

/* The choice follows the random end of a trace's id, so that all gateways choose the same traces. */
static bool is_wanted(const struct span_ops *ops, const struct trace_context *parent)
{
    if (parent && !ops->ignores_parent)
        return parent->sampled;
    return ops->one_in && (parent ? get_be64(parent->trace_id + TRACE_ID_BYTES - 8) : random_u64()) % ops->one_in == 0;
}

uint16_t span_begin(const struct request *r, const struct asked *a)
{
    const struct gateway *gw = r->gw;
    const struct span_ops *ops = &gw->o.span;
    struct open_spans *s = gw->spans;
    struct trace_context parent;
    bool is_part = find_parent(a, &parent);
    if (!is_wanted(ops, is_part ? &parent : NULL))
        return 0;
    if (!has_room(s, gw->o.timers->now_us, ops->max_per_s)) {
        metric_inc(gw->o.metrics, METRIC_SPANS_DROPPED);
        return 0;
    }
    uint16_t place = take_place(s);
    struct open_span *o = &s->at[place];
    *o = (struct open_span){.has_parent = is_part, .start_us = wall_us(), .context.sampled = true};
    o->by_http = r->waiting->withholds_ack;
    if (is_part) {
        memcpy(o->parent, parent.span_id, SPAN_ID_BYTES);
        memcpy(o->context.trace_id, parent.trace_id, TRACE_ID_BYTES);
    } else {
        new_id(o->context.trace_id, TRACE_ID_BYTES);
    }
    new_id(o->context.span_id, SPAN_ID_BYTES);
    return place;
}

static struct open_span *span_of(const struct request *r)
{
    return &r->gw->spans->at[r->span];
}

void span_put_parent(const struct request *r, struct buf *out)
{
    char text[TRACEPARENT_LEN + 1];
    traceparent_print(&span_of(r)->context, text);
    term_put_binary(out, slice_make(text, TRACEPARENT_LEN));
}

static void tell(const struct request *r, struct trace_span *s)
{
    if (r->fc) {
        s->service = r->fc->service;
        s->request_type = r->fc->request_type;
    }
    s->end_us = wall_us();
    if (s->end_us < s->start_us)
        s->end_us = s->start_us; /* somebody has set the clock */
    r->gw->o.span.ended(r->gw->o.span.ctx, s);
}

void span_calling(const struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    struct open_span *o = span_of(r);
    char text[TRACEPARENT_LEN + 1];
    o->call = o->context;
    new_id(o->call.span_id, SPAN_ID_BYTES);
    o->call_start_us = wall_us();
    traceparent_print(&o->call, text);
    if (call->label)
        call->label(call->ctx, slice_make(text, TRACEPARENT_LEN));
}

void span_called(const struct request *r)
{
    span_of(r)->calling = true;
}

void span_returned(const struct request *r, const char *error)
{
    struct open_span *o = span_of(r);
    if (!o->calling)
        return;
    o->calling = false;
    struct trace_span s = {.context = o->call, .parent = o->context.span_id, .start_us = o->call_start_us, .is_call = true,
                     .module = r->fc->mfa.module, .function = r->fc->mfa.function, .node = call_node_now(r), .error = error};
    tell(r, &s);
}

void span_end(const struct request *r)
{
    struct open_spans *all = r->gw->spans;
    struct open_span *o = span_of(r);
    bool failed = r->result != RESULT_OK && r->result != RESULT_DROPPED;
    char declared[4 * 255 + 1];
    slice_cstr(request_text(r, r->error.declared), declared, sizeof(declared));
    const char *error = declared[0] ? declared : request_result_name[r->result];
    span_returned(r, "dropped");
    struct trace_span s = {.context = o->context,
                           .parent = o->has_parent ? o->parent : NULL,
                           .start_us = o->start_us,
                           .error = failed ? error : NULL,
                           .by_http = o->by_http,
                     .waited = request_waited(r)};
    tell(r, &s);
    o->next_free = all->free;
    all->free = r->span;
}
