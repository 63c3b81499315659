/*
 * diagnostics.c: PhoenixGenApi.Diagnostics (O-040..O-090): the table of its functions, and what they share.
 */
#include "diagnostics_internal.h"

#include <stdlib.h>

struct diagnostics *diagnostics_new(const struct facts *f, const struct rpc_table *table, struct remote_calls *calls,
                                    struct rpc_later *later)
{
    struct diagnostics *d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->facts = f;
    d->table = table;
    d->calls = calls;
    d->later = later;
    list_init(&d->views);
    return d;
}

/* ---- options ------------------------------------------------------------------------------------------- */

bool diag_read_option(const struct rpc_call *call, const char *key, struct slice *value)
{
    *value = SLICE_NONE;
    return call->argc == 0 || rpc_option(call->argv[0], key, value);
}

bool diag_read_flag(const struct rpc_call *call, const char *key, bool *on)
{
    struct slice value;
    bool read = diag_read_option(call, key, &value);
    *on = value.ptr && !term_is_nil(value) && !term_is_atom(value, "false");
    return read;
}

bool diag_read_count(const struct rpc_call *call, const char *key, uint64_t *n)
{
    struct slice value;
    int64_t v;
    if (!diag_read_option(call, key, &value))
        return false;
    if (value.ptr && (!term_as_int(value, &v) || v < 0))
        return false;
    if (value.ptr)
        *n = (uint64_t)v;
    return true;
}

/* ---- what several answers have ------------------------------------------------------------------------- */

void diag_put_nodes(const struct facts *f, struct buf *out)
{
    struct term_list_mark m = term_list_open(out);
    struct dist_link *l;
    for (uint32_t pos = 0; f->cluster && (l = cluster_next_link(f->cluster, &pos)) != NULL; m.count++)
        term_put_atom_slice(out, dist_link_node(l));
    term_list_close(out, &m);
}

void diag_put_name(const char *name, struct buf *out)
{
    static const char elixir[] = "Elixir.";
    char text[128];
    bool module = strncmp(name, elixir, sizeof(elixir) - 1) == 0;
    snprintf(text, sizeof(text), "%s%s", module ? "" : ":", module ? name + sizeof(elixir) - 1 : name);
    term_put_text(out, text);
}

void diag_put_process(const struct facts *f, handle_t p, bool stacktrace, struct buf *out)
{
    const struct process_usage u = usage_process(f, p);
    term_put_map(out, stacktrace ? 10 : 9);
    pair_key(out, "pid");
    node_put_pid(f->self, out, p);
    pair_key(out, "registered_name");
    if (u.info.name.len)
        term_put_atom_slice(out, u.info.name);
    else
        term_put_nil(out);
    pair_atom(out, "node", f->self->name);
    pair_atom(out, "status", "waiting"); /* the one that runs is the loop's, which is none of them */
    pair_uint(out, "memory", u.bytes);
    pair_uint(out, "message_queue_len", u.row.waiting);
    pair_uint(out, "reductions", u.work);
    pair_uint(out, "total_heap_size", 0);
    pair_key(out, "current_function");
    term_put_tagged(out, "beamgate", 3);
    term_put_atom(out, u.info.kind ? u.info.kind : "undefined");
    term_put_uint(out, 1);
    if (stacktrace) {
        pair_key(out, "current_stacktrace");
        term_put_nil(out);
    }
}

void diag_put_since(struct buf *out, const char *key, uint64_t total, uint64_t last)
{
    pair_key(out, key);
    term_put_tuple(out, 2);
    term_put_uint(out, total);
    term_put_uint(out, total - last);
}

void diag_put_vm_pairs(struct diagnostics *d, struct buf *out)
{
    const struct facts *f = d->facts;
    const struct memory_usage memory = usage_memory(f);
    uint64_t uptime_ms = facts_uptime_us(f) / 1000;
    pair_uint(out, "process_count", process_count(f->processes));
    pair_uint(out, "process_limit", f->config->limits.max_processes);
    pair_uint(out, "schedulers", 1);
    pair_uint(out, "schedulers_online", 1);
    pair_key(out, "memory");
    term_put_map(out, MEMORY_KINDS);
    for (unsigned i = 0; i < MEMORY_KINDS; i++)
        pair_uint(out, memory_kind_name[i], memory.bytes[i]);
    diag_put_since(out, "uptime", uptime_ms, d->last_uptime_ms);
    d->last_uptime_ms = uptime_ms;
}

void diag_put_loop(const struct facts *f, struct buf *out)
{
    static const struct {
        const char *key;
        unsigned seconds;
    } spans[] = {{"last_1s", 1}, {"last_10s", 10}, {"last_60s", 60}};
    term_put_map(out, ARRAY_SIZE(spans) + 4);
    for (size_t i = 0; i < ARRAY_SIZE(spans); i++) {
        struct loop_load l = loop_meter_load(f->loop_meter, clock_now_us(), spans[i].seconds);
        pair_key(out, spans[i].key);
        term_put_map(out, 5);
        pair_uint(out, "elapsed_us", l.elapsed_us);
        pair_uint(out, "busy_us", l.busy_us);
        pair_uint(out, "turns", l.turns);
        pair_uint(out, "longest_turn_us", l.longest_turn_us);
        pair_uint(out, "timer_lag_us", l.latest_timer_us);
    }
    pair_uint(out, "busy_us", f->loop_meter->busy_us);
    pair_uint(out, "turns", f->loop_meter->turns);
    pair_uint(out, "longest_turn_us", f->loop_meter->longest_turn_us);
    pair_uint(out, "cpu_us", usage_cpu(f).busy_us);
}

/* ---- the table ----------------------------------------------------------------------------------------- */

/* What Tracer.trace_control_word is belongs to the emulator, which is not here. */
void diag_put_trace_status(const struct facts *f, struct buf *out)
{
    term_put_map(out, 2);
    pair_atom(out, "node", f->self->name);
    pair_uint(out, "trace_control_word", 0);
}

static enum rpc_outcome trace_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct diagnostics *d = ctx;
    (void)call;
    diag_put_trace_status(d->facts, out);
    return RPC_RETURN;
}

#define LIBRARY "Elixir.PhoenixGenApi"
/* PhoenixGenApi passes on to Diagnostics. */
#define BOTH(function, arity, fn) {LIBRARY ".Diagnostics", function, arity, fn}, {LIBRARY, function, arity, fn}

static const struct rpc_entry entries[] = {
    BOTH("health_check", 0, diag_health_check),
    BOTH("health_check", 1, diag_health_check),
    BOTH("statistics", 0, diag_statistics),
    BOTH("statistics", 1, diag_statistics),
    BOTH("debug_report", 0, diag_debug_report),
    BOTH("debug_report", 1, diag_debug_report),
    BOTH("call_flow", 2, diag_call_flow),
    BOTH("call_flow", 3, diag_call_flow),
    BOTH("inspect_request", 1, diag_inspect_request),
    BOTH("list_call_flows", 0, diag_list_call_flows),
    BOTH("list_call_flows", 1, diag_list_call_flows),
    BOTH("cluster_view", 0, diag_cluster_view),
    BOTH("trace_status", 0, trace_status),
    {LIBRARY ".WorkerPool", "status", 1, diag_pool_status},
};

struct rpc_group rpc_diagnostics(struct diagnostics *d)
{
    return (struct rpc_group){entries, ARRAY_SIZE(entries), d};
}
