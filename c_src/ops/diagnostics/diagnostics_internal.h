/*
 * diagnostics_internal.h: what the files behind Diagnostics share. Each has functions of the rpc table, which get a
 * struct diagnostics and append one checked term, bounded as docs/reference/diagnostics.md says.
 *
 * Rule: a number is measured, or it is 0 because there is nothing of its kind; it is never made up to look like a
 * BEAM's.
 */
#ifndef BEAMGATE_DIAGNOSTICS_INTERNAL_H
#define BEAMGATE_DIAGNOSTICS_INTERNAL_H

#include "base/list.h"
#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "ops/diagnostics/diagnostics.h"
#include "ops/facts/usage.h"

struct diagnostics {
    const struct facts *facts;
    const struct rpc_table *table;
    struct remote_calls *calls;
    struct rpc_later *later;
    /* Totals as somebody last asked for them: the second number of a BEAM's pairs is what came since (O-044). */
    uint64_t last_uptime_ms;
    uint64_t last_runtime_ms;
    uint64_t last_work;
    struct list views; /* diag_cluster.c: views that wait for other nodes */
    uint32_t views_count;
};

/* The options of a call that may come without them are its first argument. The value of one is SLICE_NONE when it is
 * not there. False when they are no keyword list. */
bool diag_read_option(const struct rpc_call *call, const char *key, struct slice *value);
/* The same for one that is on unless it is false or nil, or not there. */
bool diag_read_flag(const struct rpc_call *call, const char *key, bool *on);
/* The same for a count, which stays as it is without the option. False also when it is none. */
bool diag_read_count(const struct rpc_call *call, const char *key, uint64_t *n);

/* The names of the connected nodes. */
void diag_put_nodes(const struct facts *f, struct buf *out);
/* {Total, Total - last} under key. */
void diag_put_since(struct buf *out, const char *key, uint64_t total, uint64_t last);
/* The 9 keys of a process, and current_stacktrace when asked for (O-041, O-060). */
void diag_put_process(const struct facts *f, handle_t p, bool stacktrace, struct buf *out);
/* A registered name or a table's as inspect/1 shows it, as a binary. */
void diag_put_name(const char *name, struct buf *out);
/* The loop, which only this program has. */
void diag_put_loop(const struct facts *f, struct buf *out);
/* The DIAG_VM_PAIRS pairs that two reports have of the vm. */
enum { DIAG_VM_PAIRS = 6 };
void diag_put_vm_pairs(struct diagnostics *d, struct buf *out);

/* diag_health.c, diag_statistics.c, diag_flow.c, diag_cluster.c */
rpc_fn diag_health_check, diag_statistics, diag_pool_status, diag_debug_report, diag_call_flow, diag_inspect_request,
    diag_list_call_flows, diag_cluster_view;
void diag_put_trace_status(const struct facts *f, struct buf *out);

#endif
