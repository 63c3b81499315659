/*
 * diagnostics.h: what PhoenixGenApi.Diagnostics answers to other nodes and to the command line; docs/reference/diagnostics.md
 * explains every key. And what the log is told of the gateway: the start line, and the state on SIGUSR1.
 *
 * All of it only reads, and holds no secret.
 */
#ifndef BEAMGATE_DIAGNOSTICS_H
#define BEAMGATE_DIAGNOSTICS_H

#include "cluster/otp/rpc_later.h"
#include "ops/facts/facts.h"

enum {
    DIAG_PROCESSES_DEFAULT = 20,  /* of a debug report (O-060) */
    DIAG_PROCESSES_MAX = 1000,    /* the most it shows */
    DIAG_PROCESSES_READ = 100000, /* the most among which it looks for the largest */
    DIAG_FLOWS_MAX = 500          /* call flows in one list */
};

struct diagnostics;

/* All is borrowed, and need not be filled yet. What other parts say of themselves is asked in the table, which has
 * rpc_diagnostics() too. calls and later: to ask the connected nodes for a view of the cluster. NULL without memory. */
struct diagnostics *diagnostics_new(const struct facts *f, const struct rpc_table *table, struct remote_calls *calls,
                                    struct rpc_later *later) MUST_CHECK;
/* Before the calls go. NULL is fine. */
void diagnostics_free(struct diagnostics *d);

/* Its functions for the rpc table. */
struct rpc_group rpc_diagnostics(struct diagnostics *d);

/* cluster_view (O-085) with the answers of the connected nodes, for those who wait for them without the rpc table. */
struct cluster_view;
/* view: a term, valid during the call; empty without memory. Afterwards v is gone. */
typedef void cluster_view_fn(void *owner, struct cluster_view *v, struct slice view);
/* One who will wait. NULL: there is nobody to ask, or too many wait; then the table's cluster_view answers at once. */
struct cluster_view *cluster_view_new(struct diagnostics *d, cluster_view_fn *done) MUST_CHECK;
/* Asks. done is called once, with owner, in two seconds at most, perhaps from within. */
void cluster_view_ask(struct cluster_view *v, void *owner);
/* Instead of done: nobody waits any more. */
void cluster_view_cancel(struct cluster_view *v);

void diagnostics_log_start(const struct facts *f);
void diagnostics_log_state(const struct facts *f);

#endif
