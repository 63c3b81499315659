/*
 * diag_health.c: health_check (O-040..O-044): is this node well, in the library's words. The library looks whether its
 * processes live; here the process that has a part's name answers for it, and where there is none the gateway's own.
 *
 * Beside the library's three checks there is a fourth, beamgate, with what only this program can say.
 */
#include "diagnostics_internal.h"

#include "ops/facts/health.h"

#define LIBRARY "Elixir.PhoenixGenApi."

enum runs { RUNS, RUNS_WITH_LIMITER, RUNS_WITH_RELAY };

/* O-041. */
static const struct part {
    const char *key;
    const char *name; /* as registered on an Elixir gateway */
    enum runs runs;
} parts[] = {
    {"config_db", LIBRARY "ConfigDb", RUNS},
    {"config_puller", LIBRARY "ConfigPuller", RUNS},
    {"config_receiver", LIBRARY "ConfigReceiver", RUNS},
    {"relay_registry", LIBRARY "RelayRegistry", RUNS_WITH_RELAY},
    {"relay_server", LIBRARY "RelayServer", RUNS_WITH_RELAY},
    {"worker_pool_supervisor", LIBRARY "WorkerPool.WorkerPoolSupervisor", RUNS},
    {"async_pool", "async_pool", RUNS},
    {"stream_pool", "stream_pool", RUNS},
    {"rate_limiter_supervisor", "rate_limiter_supervisor", RUNS_WITH_LIMITER},
};

/* A part that is switched off is no failure: not_available, which counts as well.
 * Returns whether it runs. */
static bool put_part(const struct facts *f, const struct part *p, struct buf *out)
{
    bool runs = p->runs == RUNS || (p->runs == RUNS_WITH_LIMITER && f->limiter) || (p->runs == RUNS_WITH_RELAY && f->relay);
    handle_t process = process_whereis(f->processes, slice_str(p->name));
    if (process == HANDLE_NONE)
        process = process_whereis(f->processes, SLICE_LIT("beamgate"));
    pair_key(out, p->key);
    term_put_map(out, 4);
    pair_atom(out, "status", runs ? "ok" : "not_available");
    pair_key(out, "registered_name");
    diag_put_name(p->name, out);
    pair_key(out, "pid");
    if (runs) {
        node_put_pid(f->self, out, process);
        pair_key(out, "process");
        diag_put_process(f, process, false, out);
    } else {
        term_put_atom(out, "nil");
        pair_atom(out, "reason", "not_registered");
    }
    return runs;
}

/* Here status is always ok: a part that fails takes the program with it. */
static void put_parts(const struct facts *f, struct buf *out)
{
    uint64_t limiters = f->limiter != NULL, children = 0;
    term_put_map(out, 3);
    pair_atom(out, "status", "ok");
    pair_atom(out, "mode", "gateway");
    pair_key(out, "checks");
    term_put_map(out, ARRAY_SIZE(parts) + 2);
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        children += put_part(f, &parts[i], out);
    pair_key(out, "rate_limiter_instances"); /* O-042 */
    term_put_map(out, 3);
    pair_atom(out, "status", "ok");
    pair_uint(out, "instance_count", limiters);
    pair_uint(out, "alive_instances", limiters);
    pair_key(out, "supervision_tree");
    term_put_map(out, 2);
    pair_atom(out, "status", "ok");
    pair_uint(out, "children_count", children);
}

/* A node whose name is not known to epmd cannot be reached by anybody new: not distributed (O-043). */
static void put_node(const struct facts *f, bool registered, struct buf *out)
{
    term_put_map(out, 4);
    pair_atom(out, "status", registered ? "ok" : "error");
    pair_atom(out, "node", f->self->name);
    pair_flag(out, "alive?", registered);
    pair_key(out, "connected_nodes");
    diag_put_nodes(f, out);
}

static void put_finding(void *out, const struct finding *f)
{
    term_put_map(out, 4);
    pair_atom(out, "severity", f->is_error ? "error" : "warning");
    pair_text(out, "check", f->check);
    pair_text(out, "text", f->text);
    pair_uint(out, "since_s", (uint64_t)health_wall_s(f->since_us));
}

/* Findings leave the status as it is, because probes rely on it. */
static void put_own(const struct facts *f, bool ready, const char *reason, struct buf *out)
{
    term_put_map(out, 8);
    pair_key(out, "findings");
    const struct term_list_mark findings = term_list_open(out);
    health_each(f->health, put_finding, out);
    term_list_end(out, findings);
    pair_uint(out, "pending_errors", health_pending_errors(f->health));
    pair_atom(out, "status", ready && !facts_lacks_nodes(f) ? "ok" : "degraded");
    pair_text(out, "version", BEAMGATE_VERSION);
    pair_flag(out, "ready", ready);
    pair_text(out, "reason", reason);
    pair_flag(out, "draining", f->draining);
    pair_key(out, "loop");
    diag_put_loop(f, out);
}

static bool is_strained(const struct facts *f, uint64_t max_memory_bytes)
{
    return process_count(f->processes) >= f->config->limits.max_processes / 10 * 9 ||
           (max_memory_bytes && usage_memory(f).bytes[MEMORY_TOTAL] > max_memory_bytes);
}

/* max_memory_bytes: what is no count is no bound (O-040). */
enum rpc_outcome diag_health_check(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct diagnostics *d = ctx;
    const struct facts *f = d->facts;
    struct slice value;
    char reason[512] = "";
    uint64_t max_memory_bytes = 0;
    if (!diag_read_option(call, "max_memory_bytes", &value))
        return RPC_ERROR;
    (void)diag_read_count(call, "max_memory_bytes", &max_memory_bytes);
    bool registered = f->cluster && cluster_registered(f->cluster);
    bool ready = f->cluster && facts_ready(f, reason, sizeof(reason));
    if (f->cluster)
        facts_add_cause(f, reason, sizeof(reason));
    bool strained = is_strained(f, max_memory_bytes);
    term_put_map(out, 4);
    pair_atom(out, "status", !registered ? "error" : strained || !ready || facts_lacks_nodes(f) ? "degraded" : "ok");
    pair_atom(out, "node", f->self->name);
    pair_key(out, "checked_at_ms");
    term_put_int(out, clock_wall_ms());
    pair_key(out, "checks");
    term_put_map(out, 4);
    pair_key(out, "vm");
    term_put_map(out, 1 + DIAG_VM_PAIRS);
    pair_atom(out, "status", strained ? "degraded" : "ok");
    diag_put_vm_pairs(d, out);
    pair_key(out, "node");
    put_node(f, registered, out);
    pair_key(out, "phoenix_gen_api");
    put_parts(f, out);
    pair_key(out, "beamgate");
    put_own(f, ready, reason, out);
    return RPC_RETURN;
}
