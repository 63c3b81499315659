/*
 * diag_statistics.c: statistics (O-050..O-052) and debug_report (O-060). What a part says of itself is asked in the rpc
 * table, so that the two cannot differ.
 */
#include "diagnostics_internal.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "base/side_heap.h"
#include "functions/rules/breaker.h"
#include "functions/rules/telemetry.h"
#include "system/heap.h"

#define LIBRARY "Elixir.PhoenixGenApi."

/* Appends what module:function answers, with one atom as argument or without. False, and nothing is appended, when the
 * table has no such function or it does not return. */
static bool ask(const struct diagnostics *d, const char *module, const char *function, const char *arg, struct buf *out)
{
    struct rpc_call call = {.module = slice_str(module), .function = slice_str(function)};
    size_t before = out->len;
    struct buf args;
    bool known;
    buf_init(&args, 0);
    term_put_list(&args, arg != NULL);
    if (arg) {
        term_put_atom(&args, arg);
        term_put_nil(&args);
    }
    bool answered = buf_ok(&args) && rpc_run(d->table, &call, buf_slice(&args), out, &known) == RPC_RETURN;
    buf_fini(&args);
    if (!answered)
        buf_truncate(out, before);
    return answered;
}

/* ets:info/1 of a table as a map, with exists: true; or %{exists: false}. */
static void put_table(const struct diagnostics *d, const char *name, struct buf *out)
{
    struct slice key, value;
    struct buf info;
    uint32_t n = 0, arity;
    buf_init(&info, 0);
    (void)ask(d, "ets", "info", name, &info);
    struct term_reader r = term_reader(buf_slice(&info));
    if (term_read_list(&r, &n) != BG_OK)
        n = 0;
    term_put_map(out, n + 1);
    pair_flag(out, "exists", n > 0);
    for (; n > 0 && term_read_tuple(&r, &arity) == BG_OK && term_skip(&r, &key) == BG_OK &&
           term_skip(&r, &value) == BG_OK; n--) {
        term_put_raw(out, key);
        term_put_raw(out, value);
    }
    buf_fini(&info);
}

/* ---- statistics ---------------------------------------------------------------------------------------- */

/* Of the whole process: the loop's thread and libuv's. */
static uint64_t context_switches(void)
{
    struct rusage u = {0};
    getrusage(RUSAGE_SELF, &u);
    return (uint64_t)u.ru_nvcsw + (uint64_t)u.ru_nivcsw;
}

static void put_vm(struct diagnostics *d, struct buf *out)
{
    const struct cpu_usage cpu = usage_cpu(d->facts);
    uint64_t work = usage_work(d->facts), runtime_ms = cpu.busy_us / 1000;
    term_put_map(out, DIAG_VM_PAIRS + 8);
    diag_put_vm_pairs(d, out);
    pair_uint(out, "port_count", usage_sockets(d->facts));
    pair_key(out, "ets_count");
    if (!ask(d, "erlang", "system_info", "ets_count", out))
        term_put_uint(out, 0);
    diag_put_since(out, "context_switches", context_switches(), context_switches());
    diag_put_since(out, "reductions", work, d->last_work);
    diag_put_since(out, "exact_reductions", work, d->last_work);
    diag_put_since(out, "runtime", runtime_ms, d->last_runtime_ms);
    pair_key(out, "garbage_collection"); /* there is no collector */
    term_put_tuple(out, 3);
    for (unsigned i = 0; i < 3; i++)
        term_put_uint(out, 0);
    pair_key(out, "scheduler_wall_time");
    usage_put_scheduler(d->facts, out);
    d->last_work = work;
    d->last_runtime_ms = runtime_ms;
}

/* WorkerPool.status(Name) */
enum rpc_outcome diag_pool_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct facts *f = ((const struct diagnostics *)ctx)->facts;
    bool stream = term_is_atom(call->argv[0], "stream_pool");
    uint32_t idle;
    if (!stream && !term_is_atom(call->argv[0], "async_pool"))
        return RPC_ERROR;
    const struct gateway_pool p = gateway_pool(f->gateway, stream, &idle);
    term_put_map(out, 6);
    pair_uint(out, "idle_workers", idle);
    pair_uint(out, "busy_workers", p.running);
    pair_uint(out, "queued_tasks", p.queued);
    pair_flag(out, "circuit_open", breakers_open(gateway_breakers(f->gateway)) > 0);
    pair_uint(out, "total_tasks_executed", p.executed);
    pair_uint(out, "total_tasks_failed", p.failed);
    return RPC_RETURN;
}

/* {status: ok, data: What}, or as the library says it of a part that does not run (O-051). */
static void put_part(const struct diagnostics *d, const char *key, const char *module, const char *name,
                     struct buf *out)
{
    struct buf status;
    buf_init(&status, 0);
    bool runs = ask(d, module, "status", name, &status);
    pair_key(out, key);
    term_put_map(out, 2);
    pair_atom(out, "status", runs ? "ok" : "error");
    if (runs) {
        pair_term(out, "data", buf_slice(&status));
    } else {
        pair_atom(out, "reason", "not_started");
    }
    buf_fini(&status);
}

static void put_library(const struct diagnostics *d, struct buf *out)
{
    term_put_map(out, 8);
    pair_flag(out, "client_mode", false);
    pair_uint(out, "telemetry_events", TELEMETRY_EVENTS);
    pair_key(out, "config_db");
    term_put_map(out, 4);
    pair_atom(out, "status", "ok");
    pair_uint(out, "count", config_db_count(d->facts->db));
    pair_key(out, "services");
    if (!ask(d, LIBRARY "ConfigDb", "get_all_services", NULL, out))
        term_put_nil(out);
    pair_key(out, "ets");
    put_table(d, LIBRARY "ConfigDb", out);
    put_part(d, "config_puller", LIBRARY "ConfigPuller", NULL, out);
    put_part(d, "config_receiver", LIBRARY "ConfigReceiver", NULL, out);
    put_part(d, "rate_limiter", LIBRARY "RateLimiter", NULL, out);
    put_part(d, "relay", LIBRARY "RelayServer", NULL, out);
    pair_key(out, "worker_pool");
    term_put_map(out, 2);
    put_part(d, "async_pool", LIBRARY "WorkerPool", "async_pool", out);
    put_part(d, "stream_pool", LIBRARY "WorkerPool", "stream_pool", out);
}

static void put_malloc(struct buf *out)
{
    const struct heap_usage m = heap_usage();
    const uint64_t used_bytes = m.used_bytes + side_heap_used_bytes();
    term_put_map(out, 6);
    pair_uint(out, "heap_bytes", used_bytes + m.free_bytes);
    pair_uint(out, "heap_used_bytes", used_bytes);
    pair_uint(out, "heap_free_bytes", m.free_bytes);
    pair_uint(out, "heap_free_blocks", m.free_blocks);
    pair_uint(out, "mapped_bytes", m.mapped_bytes);
    pair_uint(out, "mapped_blocks", m.mapped_blocks);
}

/* Those that are not 0. */
static void put_metrics(const struct metrics *m, struct buf *out)
{
    uint32_t n = 0;
    for (unsigned i = 0; i < METRIC_COUNT; i++)
        n += m->value[i] != 0;
    term_put_map(out, n);
    for (unsigned i = 0; i < METRIC_COUNT; i++)
        if (m->value[i])
            pair_uint(out, metric_name[i], m->value[i]);
}

enum rpc_outcome diag_statistics(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct diagnostics *d = ctx;
    const struct facts *f = d->facts;
    (void)call;
    term_put_map(out, 5);
    pair_atom(out, "node", f->self->name);
    pair_key(out, "collected_at_ms");
    term_put_int(out, clock_wall_ms());
    pair_key(out, "vm");
    put_vm(d, out);
    pair_key(out, "phoenix_gen_api");
    put_library(d, out);
    pair_key(out, "beamgate");
    term_put_map(out, 7);
    pair_text(out, "version", BEAMGATE_VERSION);
    pair_uint(out, "connections", f->edge ? edge_connections(f->edge) : 0);
    pair_uint(out, "requests_in_flight", gateway_in_flight(f->gateway));
    pair_uint(out, "calls_in_flight", remote_calls_in_flight(d->calls));
    pair_key(out, "loop");
    diag_put_loop(f, out);
    pair_key(out, "malloc");
    put_malloc(out);
    pair_key(out, "metrics");
    put_metrics(f->metrics, out);
    return RPC_RETURN;
}

/* ---- debug_report -------------------------------------------------------------------------------------- */

struct sized {
    handle_t process;
    uint64_t bytes;
};

/* Puts one among the *n that are kept, largest first; of limit + 1 the smallest goes. */
static void keep(struct sized *kept, uint32_t *n, uint32_t limit, struct sized one)
{
    uint32_t at = *n < limit ? (*n)++ : limit;
    for (; at > 0 && kept[at - 1].bytes < one.bytes; at--)
        kept[at] = kept[at - 1];
    kept[at] = one;
}

/* The largest of the first DIAG_PROCESSES_READ. */
static void put_processes(const struct facts *f, uint32_t limit, bool stacktraces, struct buf *out)
{
    struct sized *kept = calloc(limit + 1u, sizeof(*kept));
    uint32_t n = 0, pos = 0;
    handle_t p;
    for (uint32_t left = kept ? DIAG_PROCESSES_READ : 0;
         left > 0 && (p = process_next(f->processes, &pos)) != HANDLE_NONE; left--)
        keep(kept, &n, limit, (struct sized){p, usage_process(f, p).bytes});
    struct term_list_mark m = term_list_open(out);
    for (; kept && m.count < n; m.count++)
        diag_put_process(f, kept[m.count].process, stacktraces, out);
    term_list_close(out, &m);
    free(kept);
}

enum rpc_outcome diag_debug_report(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const tables[] = {LIBRARY "ConfigDb", "rate_limiter_global", "rate_limiter_api",
                                         LIBRARY "RelayRegistry", "phoenix_gen_api_relay_groups"};
    const struct diagnostics *d = ctx;
    uint64_t limit = DIAG_PROCESSES_DEFAULT;
    bool stacktraces;
    if (!diag_read_count(call, "process_limit", &limit) ||
        !diag_read_flag(call, "include_current_stacktrace", &stacktraces))
        return RPC_ERROR;
    if (limit > DIAG_PROCESSES_MAX)
        limit = DIAG_PROCESSES_MAX;
    term_put_map(out, 5);
    pair_atom(out, "node", d->facts->self->name);
    pair_key(out, "collected_at_ms");
    term_put_int(out, clock_wall_ms());
    pair_key(out, "processes");
    put_processes(d->facts, (uint32_t)limit, stacktraces, out);
    pair_key(out, "ets_tables");
    term_put_map(out, ARRAY_SIZE(tables));
    for (size_t i = 0; i < ARRAY_SIZE(tables); i++) {
        diag_put_name(tables[i], out);
        put_table(d, tables[i], out);
    }
    pair_key(out, "trace");
    diag_put_trace_status(d->facts, out);
    return RPC_RETURN;
}
