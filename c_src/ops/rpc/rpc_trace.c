/*
 * rpc_trace.c: trace_processes, trace_functions, stop_trace and stop_trace_functions of PhoenixGenApi.Diagnostics
 * (O-095..O-097) over rpc. There is no code to trace here; what is traced are requests: all, those of one channel (its
 * pid), or those that call certain functions on service nodes, narrowed by options of our own.
 *
 * Every way in asks the admin actions first (S-080), and answers in the library's terms.
 */
#include "ops/rpc/tracer.h"

#include <stddef.h>

#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"

enum { FLAGS_MAX = 32, INSPECTED_MAX = 16384 };

#define ALL SLICE_LIT("w\3all")
#define NOBODY UINT64_MAX /* no channel's handle */

/* ---- options ------------------------------------------------------------------------------------------- */

/* Texts of a filter: those that an option of the same name gives, and two that the functions to trace give. */
static const struct {
    const char *name;
    size_t at;
    bool is_option;
} texts[] = {
    {"service", offsetof(struct trace_filter, service), true},
    {"request_type", offsetof(struct trace_filter, request_type), true},
    {"user_id", offsetof(struct trace_filter, user_id), true},
    {"topic", offsetof(struct trace_filter, topic), true},
    {"request_id", offsetof(struct trace_filter, request_id), true},
    {"module", offsetof(struct trace_filter, module), false},
    {"function", offsetof(struct trace_filter, function), false},
};

static const struct {
    const char *name;
    size_t at;
} numbers[] = {
    {"max_messages", offsetof(struct trace_wanted, max_messages)},
    {"max_per_second", offsetof(struct trace_wanted, max_per_second)},
    {"expires_ms", offsetof(struct trace_wanted, expires_ms)},
};

/* O-095: all that the library knows, and what each means here. */
enum { CALLS = 1, FRAMES = 2, TIMESTAMPS = 4, SILENT = 8 };
static const struct {
    const char *name;
    unsigned means;
} flags[] = {
    {"call", CALLS}, {"return_to", 0},          {"return_trace", 0},           {"procs", FRAMES},  {"ports", 0},
    {"arity", 0},    {"timestamp", TIMESTAMPS}, {"cpu_timestamp", TIMESTAMPS}, {"silent", SILENT},
};

/* What the caller wants, and what the answer repeats of it. */
struct asked_trace {
    struct trace_wanted wanted;
    struct slice flags;
    struct slice tracer;
};

static bool read_flag(struct slice term, unsigned *mean)
{
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++) {
        if (!term_is_atom(term, flags[i].name))
            continue;
        *mean |= flags[i].means;
        return true;
    }
    return false;
}

static bool read_flags(struct asked_trace *a, struct slice options)
{
    static const char usual[] = "l\0\0\0\3w\4callw\11return_tow\5procsj";
    struct slice flag;
    unsigned mean = 0;
    uint32_t n;
    if (!rpc_option(options, "flags", &a->flags))
        return false;
    if (!a->flags.ptr)
        a->flags = slice_make(usual, sizeof(usual) - 1);
    struct term_reader r = term_reader(a->flags);
    if (term_read_list(&r, &n) != BG_OK || n > FLAGS_MAX)
        return false;
    for (; n > 0; n--)
        if (term_skip(&r, &flag) != BG_OK || !read_flag(flag, &mean))
            return false;
    a->wanted.calls = (mean & (CALLS | SILENT)) == CALLS;
    a->wanted.frames = mean & FRAMES;
    a->wanted.timestamps = mean & TIMESTAMPS;
    return true;
}

/* The caller itself, or another process of its node. */
static bool read_tracer(struct asked_trace *a, const struct rpc_call *call, struct slice options)
{
    struct term_pid pid;
    if (!rpc_option(options, "tracer", &a->tracer))
        return false;
    if (!a->tracer.ptr)
        a->tracer = call->caller;
    struct term_reader r = term_reader(a->tracer);
    if (!call->link || !a->tracer.ptr || term_read_pid(&r, &pid) != BG_OK ||
        !slice_eq(pid.node, dist_link_node(call->link)))
        return false;
    a->wanted.receiver = a->tracer;
    a->wanted.link = call->link;
    return true;
}

static bool read_number(struct slice term, uint32_t *n)
{
    int64_t v;
    if (!term_as_int(term, &v) || v < 1 || v > UINT32_MAX)
        return false;
    *n = (uint32_t)v;
    return true;
}

/* Ours: which requests, how many messages, for how long. */
static bool read_narrowing(struct trace_wanted *w, struct slice options)
{
    struct slice value;
    w->to_log = !rpc_option(options, "log", &value) || !value.ptr || !term_is_atom(value, "false");
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        if (texts[i].is_option && rpc_option(options, texts[i].name, &value) && value.ptr && !term_is_nil(value) &&
            !term_text(value, (struct slice *)((char *)&w->filter + texts[i].at)))
            return false;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        if (rpc_option(options, numbers[i].name, &value) && value.ptr &&
            !read_number(value, (uint32_t *)((char *)w + numbers[i].at)))
            return false;
    return true;
}

/* Match specifications are programs for the emulator: true, which matches all, is the only one that is known. */
static bool is_match_spec(struct slice options)
{
    struct slice spec;
    return rpc_option(options, "match_spec", &spec) && (!spec.ptr || term_is_atom(spec, "true"));
}

/* ---- targets ------------------------------------------------------------------------------------------- */

struct target {
    struct trace_filter filter;
    bool known;      /* there is such a one */
    uint64_t result; /* how many there are, or traces that were ended */
    size_t end;      /* of its term */
};

struct targets {
    bool functions;   /* else processes, which are channels here */
    struct buf terms; /* one after another, each as the library names it; none twice, since they become keys of a map */
    uint32_t count;
    struct target at[TRACES_MAX];
};

static const char *invalid(const struct targets *t)
{
    return t->functions ? "invalid_mfa" : "invalid_trace_target";
}

static struct slice term_of(const struct targets *t, uint32_t i)
{
    size_t begin = i ? t->at[i - 1].end : 0;
    return slice_make(t->terms.data + begin, t->at[i].end - begin);
}

static bool is_channel(const struct facts *f, handle_t h)
{
    const struct process_ops *ops = process_ops(f->processes, h);
    return ops && strcmp(ops->kind, "channel") == 0;
}

/* Of the library's targets only `all` and channels' pids are known here. */
static bool read_process(const struct facts *f, struct slice item, struct target *t, struct buf *term)
{
    static const char *const names[] = {"processes",      "ports", "existing",      "existing_processes",
                                        "existing_ports", "new",   "new_processes", "new_ports"};
    struct term_reader r = term_reader(item);
    struct term_pid pid;
    term_put_raw(term, item);
    if (term_is_atom(item, "all")) {
        t->known = true;
        t->result = f->metrics->value[METRIC_CHANNEL_JOINED];
        return true;
    }
    t->filter.channel = NOBODY;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (term_is_atom(item, names[i]))
            return true;
    if (term_read_pid(&r, &pid) != BG_OK)
        return term_kind(item) == TERM_PORT;
    handle_t h = slice_is(pid.node, f->self->name) ? node_pid_handle(f->self, &pid) : HANDLE_NONE;
    if (h != HANDLE_NONE)
        t->filter.channel = h;
    t->known = is_channel(f, h);
    t->result = 1;
    return true;
}

/* '_' is any, and so is what is not given. */
static bool read_name(struct term_reader *r, struct slice *name)
{
    if (term_read_is_atom(r, "_"))
        return true;
    return term_read_atom(r, name) == BG_OK;
}

static bool read_arity(struct term_reader *r, int *arity)
{
    int64_t v;
    if (term_read_is_atom(r, "_"))
        return true;
    if (term_read_int(r, &v) != BG_OK || v < 0 || v > INT32_MAX)
        return false;
    *arity = (int)v;
    return true;
}

static void put_name(struct slice name, struct buf *out)
{
    term_put_atom_slice(out, name.ptr ? name : SLICE_LIT("_"));
}

/* {M, F}, {M, F, Arity} or `all`, shown as {M, F, A}. A module that no config calls is what to the library is one that
 * cannot be loaded. */
static bool read_function(const struct facts *f, struct slice item, struct target *t, struct buf *term)
{
    struct trace_filter *w = &t->filter;
    struct term_reader r = term_reader(item);
    const struct fun_config *fc;
    uint32_t arity;
    if (!term_is_atom(item, "all") &&
        (term_read_tuple(&r, &arity) != BG_OK || arity < 2 || arity > 3 || !read_name(&r, &w->module) ||
         !read_name(&r, &w->function) || (arity == 3 && !read_arity(&r, &w->arity))))
        return false;
    term_put_tuple(term, 3);
    put_name(w->module, term);
    put_name(w->function, term);
    if (w->arity < 0)
        put_name(SLICE_NONE, term);
    else
        term_put_int(term, w->arity);
    t->known = !w->module.ptr;
    for (size_t pos = 0; (fc = config_db_next(f->db, &pos)) != NULL;) {
        bool of_module = !w->module.ptr || slice_eq(fc->mfa.module, w->module);
        t->known = t->known || of_module;
        t->result += of_module && (!w->function.ptr || slice_eq(fc->mfa.function, w->function));
    }
    return true;
}

/* Again what is there already: left out. */
static bool add_target(const struct facts *f, const struct trace_filter *narrowed, struct slice item, struct targets *t)
{
    struct target *last = &t->at[t->count];
    size_t before = t->terms.len;
    *last = (struct target){.filter = *narrowed};
    if (!(t->functions ? read_function : read_process)(f, item, last, &t->terms) || !buf_ok(&t->terms))
        return false;
    last->end = t->terms.len;
    for (uint32_t i = 0; i < t->count; i++) {
        if (!term_equal(term_of(t, i), term_of(t, t->count)))
            continue;
        buf_truncate(&t->terms, before);
        return true;
    }
    t->count++;
    return true;
}

/* One, or a list of at most TRACES_MAX. Each gets the narrowed filter with itself in it. */
static bool read_targets(const struct facts *f, const struct trace_filter *narrowed, struct slice term,
                         struct targets *t)
{
    struct term_reader r = term_reader(term);
    struct slice item;
    uint32_t n;
    t->count = 0;
    if (term_read_list(&r, &n) != BG_OK)
        return add_target(f, narrowed, term, t);
    bool proper = n == 0;
    if (n > TRACES_MAX)
        return false;
    for (; n > 0; n--)
        if (term_skip(&r, &item) != BG_OK || !add_target(f, narrowed, item, t))
            return false;
    return proper || term_read_tail(&r) == BG_OK;
}

/* ---- answers ------------------------------------------------------------------------------------------- */

static void put_targets(const char *key, const struct targets *t, struct buf *out)
{
    pair_key(out, key);
    struct term_list_mark m = term_list_open(out);
    for (; m.count < t->count; m.count++)
        term_put_raw(out, term_of(t, m.count));
    term_list_close(out, &m);
}

/* #{inspect(Target) => Result} */
static void put_results(const char *key, const struct targets *t, struct buf *out)
{
    struct buf text;
    buf_init(&text, 0);
    pair_key(out, key);
    term_put_map(out, t->count);
    for (uint32_t i = 0; i < t->count; i++) {
        buf_reset(&text);
        term_inspect(term_of(t, i), &text, INSPECTED_MAX); /* two that differ must not be cut alike */
        term_put_binary(out, buf_slice(&text));
        term_put_uint(out, t->at[i].result);
    }
    buf_fini(&text);
}

static void put_process_trace(const struct asked_trace *a, const struct targets *t, struct buf *out)
{
    term_put_map(out, 4);
    pair_term(out, "tracer", a->tracer);
    pair_term(out, "flags", a->flags);
    put_targets("targets", t, out);
    put_results("results", t, out);
}

/* The library lets functions be traced in all processes, and tells of these too. */
static void put_function_trace(const struct facts *f, const struct asked_trace *a, const struct targets *t, struct buf *out)
{
    struct targets all = {.functions = false};
    (void)read_targets(f, &a->wanted.filter, ALL, &all);
    term_put_map(out, 6);
    pair_term(out, "tracer", a->tracer);
    pair_term(out, "flags", a->flags);
    pair_flag(out, "match_spec", true);
    put_targets("mfas", t, out);
    put_results("pattern_results", t, out);
    pair_key(out, "process_trace");
    put_process_trace(a, &all, out);
    buf_fini(&all.terms);
}

/* {error, {Why, [Target]}} for those that are not here. False when all are. */
static bool refuse_unknown(const char *why, const struct targets *t, struct buf *out)
{
    size_t before = out->len;
    term_put_tagged(out, "error", 2);
    term_put_tagged(out, why, 2);
    struct term_list_mark m = term_list_open(out);
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->at[i].known)
            continue;
        term_put_raw(out, term_of(t, i));
        m.count++;
    }
    term_list_close(out, &m);
    if (m.count == 0)
        buf_truncate(out, before);
    return m.count > 0;
}

/* ---- starting and stopping ----------------------------------------------------------------------------- */

/* One trace for each target; all or none. NULL, or the word for what went wrong. */
static const char *start_all(struct tracer *tracer, struct trace_wanted *w, const struct targets *t)
{
    uint32_t ids[TRACES_MAX];
    struct err e;
    for (uint32_t i = 0; i < t->count; i++) {
        w->filter = t->at[i].filter;
        int rc = tracer_start(tracer, w, &ids[i], &e);
        if (rc == BG_OK)
            continue;
        while (i-- > 0)
            tracer_stop(tracer, ids[i]);
        return rc == BG_EGONE ? "invalid_tracer" : "too_many_traces";
    }
    return NULL;
}

/* NULL, or the library's word for what is wrong. */
static const char *read_trace(const struct facts *f, const struct rpc_call *call, struct slice options,
                              struct asked_trace *a, struct targets *t)
{
    trace_wanted_init(&a->wanted);
    if (!read_tracer(a, call, options))
        return "invalid_tracer";
    if (!read_flags(a, options))
        return "invalid_trace_flag";
    if (!read_narrowing(&a->wanted, options))
        return "invalid_trace_option";
    if (t->functions && !is_match_spec(options))
        return "invalid_match_spec";
    return read_targets(f, &a->wanted.filter, call->argv[0], t) ? NULL : invalid(t);
}

static void start(const struct trace_api *api, const struct rpc_call *call, struct slice options, struct targets *t,
                  struct buf *out)
{
    struct asked_trace a;
    const char *why = read_trace(api->facts, call, options, &a, t);
    if (!why && refuse_unknown(invalid(t), t, out))
        return;
    if (!why)
        why = start_all(api->tracer, &a.wanted, t);
    if (why) {
        (void)rpc_put_error(out, why);
        return;
    }
    term_put_tagged(out, "ok", 2);
    if (t->functions)
        put_function_trace(api->facts, &a, t, out);
    else
        put_process_trace(&a, t, out);
}

static bool covers(const struct trace_filter *wanted, const struct trace_filter *on)
{
    return (wanted->channel == HANDLE_NONE || on->channel == wanted->channel) &&
           (!wanted->module.ptr || slice_eq(on->module, wanted->module)) &&
           (!wanted->function.ptr || slice_eq(on->function, wanted->function)) &&
           (wanted->arity < 0 || on->arity == wanted->arity);
}

/* Ends the traces that the filter covers, and returns how many. */
static uint64_t end_traces(struct tracer *tracer, const struct trace_filter *wanted)
{
    struct trace_info info;
    uint64_t n = 0;
    for (unsigned pos = 0; tracer_next(tracer, &pos, &info);)
        n += covers(wanted, info.filter) && tracer_stop(tracer, info.id);
    return n;
}

/* A target that is not here is no error: there are no traces of it. */
static void stop(const struct trace_api *api, const struct rpc_call *call, struct slice options, struct targets *t,
                 struct buf *out)
{
    static const struct trace_filter any = {.arity = -1};
    struct asked_trace a;
    bool valid = read_flags(&a, options);
    if (!valid || !read_targets(api->facts, &any, call->argc ? call->argv[0] : ALL, t)) {
        (void)rpc_put_error(out, valid ? invalid(t) : "invalid_trace_flag");
        return;
    }
    for (uint32_t i = 0; i < t->count; i++)
        t->at[i].result = end_traces(api->tracer, &t->at[i].filter);
    term_put_tagged(out, "ok", 2);
    term_put_map(out, t->functions ? 2 : 3);
    if (!t->functions)
        pair_term(out, "flags", a.flags);
    put_targets(t->functions ? "mfas" : "targets", t, out);
    put_results("results", t, out);
}

static enum rpc_outcome rpc_change(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    const struct slice options = call->argc > 1 ? call->argv[1] : SLICE_NONE;
    bool stops = slice_is(call->function, "stop_trace") || slice_is(call->function, "stop_trace_functions");
    struct targets t = {.functions = slice_is(call->function, stops ? "stop_trace_functions" : "trace_functions")};
    struct slice any;
    if (!config_allows(api->facts->config, stops ? "disable_tracing" : "enable_tracing"))
        return rpc_put_error(out, "admin_action_denied");
    if (!rpc_option(options, "", &any))
        return RPC_ERROR;
    (stops ? stop : start)(api, call, options, &t, out);
    buf_fini(&t.terms);
    return RPC_RETURN;
}

/* ---- what is on ---------------------------------------------------------------------------------------- */

static void put_trace(const struct trace_info *t, struct buf *out)
{
    term_put_map(out, ARRAY_SIZE(texts) + 7);
    pair_uint(out, "id", t->id);
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        const struct slice *text = (const struct slice *)((const char *)t->filter + texts[i].at);
        pair_key(out, texts[i].name);
        term_put_optional(out, *text);
    }
    pair_flag(out, "channel", t->filter->channel != HANDLE_NONE);
    pair_uint(out, "messages", t->messages);
    pair_uint(out, "dropped", t->dropped);
    pair_uint(out, "expires_in_ms", t->expires_in_ms);
    pair_key(out, "tracer");
    if (t->receiver.len)
        term_put_raw(out, t->receiver);
    else
        term_put_atom(out, "nil");
    pair_flag(out, "log", t->to_log);
}

static enum rpc_outcome traces(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct trace_api *api = ctx;
    struct term_list_mark m = term_list_open(out);
    struct trace_info info;
    (void)call;
    for (unsigned pos = 0; tracer_next(api->tracer, &pos, &info); m.count++)
        put_trace(&info, out);
    term_list_close(out, &m);
    return RPC_RETURN;
}

#define LIBRARY "Elixir.PhoenixGenApi"
/* PhoenixGenApi passes on to Diagnostics. */
#define BOTH(function, arity, fn) {LIBRARY ".Diagnostics", function, arity, fn}, {LIBRARY, function, arity, fn}

static const struct rpc_entry entries[] = {
    BOTH("trace_processes", 1, rpc_change),
    BOTH("trace_processes", 2, rpc_change),
    BOTH("trace_functions", 1, rpc_change),
    BOTH("trace_functions", 2, rpc_change),
    BOTH("stop_trace", 0, rpc_change),
    BOTH("stop_trace", 1, rpc_change),
    BOTH("stop_trace", 2, rpc_change),
    BOTH("stop_trace_functions", 0, rpc_change),
    BOTH("stop_trace_functions", 1, rpc_change),
    {LIBRARY ".Diagnostics", "traces", 0, traces}, /* ours */
};

struct rpc_group rpc_trace(struct trace_api *api)
{
    return (struct rpc_group){entries, ARRAY_SIZE(entries), api};
}
