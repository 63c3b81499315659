/*
 * rpc_tracer.c: PhoenixGenApi.Tracer by rpc (O-152): requests of a type or a user, told in this gateway's log. The library
 * writes files; here each text that is enabled is one of the traces of tracer.h, which ends by itself after an hour.
 *
 * Which traces are the Tracer's shows by whom they tell: only the log. So there is no state beside theirs.
 */
#include "ops/rpc/tracer.h"

#include "base/text.h"
#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"

/* The text by which the trace was enabled; ptr NULL when it is another's. */
static struct slice enabled_text(const struct trace_info *t, bool user)
{
    bool ours = t->to_log && !t->receiver.len;
    return !ours ? SLICE_NONE : user ? t->filter->user_id : t->filter->request_type;
}

/* The id of the trace of that text, of any with text.ptr NULL; 0 when there is none. */
static uint32_t find(const struct tracer *tracer, bool user, struct slice text)
{
    struct trace_info t;
    for (unsigned pos = 0; tracer_next(tracer, &pos, &t);) {
        struct slice own = enabled_text(&t, user);
        if (own.ptr && (!text.ptr || slice_eq(own, text)))
            return t.id;
    }
    return 0;
}

static bool enable(struct tracer *tracer, bool user, struct slice text)
{
    struct trace_wanted w;
    struct err e;
    uint32_t id;
    if (find(tracer, user, text))
        return true;
    trace_wanted_init(&w);
    *(user ? &w.filter.user_id : &w.filter.request_type) = text;
    w.expires_ms = TRACE_EXPIRES_MS_MAX;
    return tracer_start(tracer, &w, &id, &e) == BG_OK;
}

static void disable(struct tracer *tracer, bool user, struct slice text)
{
    for (uint32_t id; (id = find(tracer, user, text)) != 0;)
        (void)tracer_stop(tracer, id);
}

/* A text or a list of texts. */
static enum rpc_outcome rpc_change(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    struct slice subject = call->function;
    bool on = slice_is(slice_split(&subject, '_'), "enable");
    bool user = slice_is(subject, "user_id") || slice_is(subject, "trace_user_id");
    struct term_reader r = term_reader(call->argv[0]);
    struct slice text;
    uint32_t n = 1;
    if (term_peek(&r) != TERM_BINARY && term_read_list(&r, &n) != BG_OK)
        return RPC_ERROR;
    if (!config_allows(api->facts->config, on ? "enable_tracing" : "disable_tracing"))
        return rpc_put_error(out, "admin_action_denied");
    for (; n > 0; n--) {
        if (term_read_binary(&r, &text) != BG_OK)
            return RPC_ERROR;
        if (!on)
            disable(api->tracer, user, text);
        else if (!enable(api->tracer, user, text))
            return rpc_put_error(out, "too_many_traces");
    }
    return rpc_put_atom(out, "ok");
}

static void put_enabled(const struct tracer *tracer, bool user, struct buf *out)
{
    struct term_list_mark m = term_list_open(out);
    struct trace_info t;
    for (unsigned pos = 0; tracer_next(tracer, &pos, &t);) {
        struct slice own = enabled_text(&t, user);
        if (!own.ptr)
            continue;
        term_put_binary(out, own);
        m.count++;
    }
    term_list_close(out, &m);
}

static enum rpc_outcome rpc_enabled(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    put_enabled(api->tracer, slice_is(call->function, "enabled_user_ids"), out);
    return RPC_RETURN;
}

static const char *is_enabled(const struct tracer *tracer)
{
    return find(tracer, false, SLICE_NONE) || find(tracer, true, SLICE_NONE) ? "true" : "false";
}

static enum rpc_outcome rpc_is_enabled(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    (void)call;
    return rpc_put_atom(out, is_enabled(api->tracer));
}

static enum rpc_outcome rpc_clear(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    (void)call;
    if (!config_allows(api->facts->config, "disable_tracing"))
        return rpc_put_error(out, "admin_action_denied");
    disable(api->tracer, false, SLICE_NONE);
    disable(api->tracer, true, SLICE_NONE);
    return rpc_put_atom(out, "ok");
}

/* What is enabled is on; so true changes nothing, and false ends all. */
static enum rpc_outcome rpc_set_enabled(void *ctx, const struct rpc_call *call, struct buf *out)
{
    if (term_is_atom(call->argv[0], "true"))
        return rpc_put_atom(out, "ok");
    return term_is_atom(call->argv[0], "false") ? rpc_clear(ctx, call, out) : RPC_ERROR;
}

static enum rpc_outcome rpc_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    (void)call;
    term_put_map(out, 3);
    pair_atom(out, "enabled", is_enabled(api->tracer));
    pair_key(out, "request_types");
    put_enabled(api->tracer, false, out);
    pair_key(out, "user_ids");
    put_enabled(api->tracer, true, out);
    return RPC_RETURN;
}

#define LIBRARY "Elixir.PhoenixGenApi"
#define TRACER LIBRARY ".Tracer"

static const struct rpc_entry entries[] = {
    {TRACER, "enable_request_type", 1, rpc_change},
    {TRACER, "disable_request_type", 1, rpc_change},
    {TRACER, "enable_user_id", 1, rpc_change},
    {TRACER, "disable_user_id", 1, rpc_change},
    {TRACER, "enabled_request_types", 0, rpc_enabled},
    {TRACER, "enabled_user_ids", 0, rpc_enabled},
    {TRACER, "enabled?", 0, rpc_is_enabled},
    {TRACER, "set_enabled", 1, rpc_set_enabled},
    {TRACER, "clear", 0, rpc_clear},
    {TRACER, "status", 0, rpc_status},
    {LIBRARY, "enable_trace_request_type", 1, rpc_change},
    {LIBRARY, "disable_trace_request_type", 1, rpc_change},
    {LIBRARY, "enable_trace_user_id", 1, rpc_change},
    {LIBRARY, "disable_trace_user_id", 1, rpc_change},
    {LIBRARY, "tracer_status", 0, rpc_status},
};

struct rpc_group rpc_tracer(struct trace_api *api)
{
    return (struct rpc_group){entries, ARRAY_SIZE(entries), api};
}
