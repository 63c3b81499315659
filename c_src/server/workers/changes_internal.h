/*
 * changes_internal.h: what the files behind worker_changes.h share.
 *   worker_changes.c   writes calls into the journal, applies it, and answers the callers
 *   fleet_changes.c    turns a call that has succeeded into a change of the fleet, and runs those of other members
 *   fleet_pushes.c     gives a process that starts the pushed services as a running one has them
 */
#ifndef BEAMGATE_CHANGES_INTERNAL_H
#define BEAMGATE_CHANGES_INTERNAL_H

#include "../server_state.h"
#include "change_rules.h"
#include "worker_changes.h"

enum { ARGS_MAX = 4, RETRY_US = 100000, CONNECT_WITHIN_US = 10000000 };

/* A function of the rpc table, as it was before the journal took its place. */
struct original {
    struct worker_changes *changes;
    enum change_kind kind;
    rpc_fn *fn;
    void *ctx;
};

struct entry {
    struct rpc_call call;
    struct slice argv[ARGS_MAX];
    const struct original *original;
    uint64_t sum; /* the entry's in the journal, which entry_read() does not set */
};

struct worker_changes {
    struct server *s;
    struct shared_journal *journal;
    struct original *originals; /* one for each entry of the rpc table */
    struct list own;
    struct list retries;
    uint32_t retries_count;
    struct timer timer;
    uint64_t applied;
    uint64_t history; /* last entry that was written before this worker started */
    uint64_t retry_at_us;
    uint64_t db_generation; /* at the last retry */
    bool pushing;           /* whether a push that takes several turns is under way */
    /* of fleet_changes.c */
    uint64_t last_run;        /* entry that took effect last, or 0 if a change of the fleet has run since */
    uint64_t last_written;    /* entry of the last change of the fleet that this process has written */
    uint64_t ran_as;          /* entry of the call that is being made a change of the fleet */
    uint64_t dial_until_us;   /* end of the wait for the nodes of handlers */
    uint64_t look_at_us;      /* next try of the changes that wait for a node */
    uint64_t seen_generation; /* of the functions, when changes that wait for one were last tried */
    bool has_waiting;
};

/* ---- worker_changes.c ---- */

/* Appends the entry of a call. */
void entry_put(struct buf *out, const struct rpc_call *call);
/* Takes an entry apart. False means that this release has no such change; e->call then has what could be read. */
bool entry_read(const struct worker_changes *c, struct slice text, struct entry *e);
/* Makes the loops of the other workers turn. */
void wake_siblings(const struct worker_changes *c);

/* ---- fleet_changes.c ---- */

/* The call of this entry was made here, and has returned. Passes it on to the fleet. Returns the entry that stands for
 * it from now on, or 0 if it stays as it is. */
uint64_t fleet_changes_make(struct worker_changes *c, uint64_t number, struct slice text, struct slice answer);
/* Merges an entry if it is a change of the fleet. */
void fleet_changes_merge(struct worker_changes *c, uint64_t number, const struct rpc_call *call);
/* Runs the changes that are due, unless a push is under way. Returns false if some are left for a later turn. */
bool fleet_changes_run(struct worker_changes *c);
/* Makes the changes that wait due, if what they wait for may have come. */
void fleet_changes_retry(struct worker_changes *c);
/* Tells the fleet that the configured rate limits hold again. */
void fleet_changes_reset_limits(struct worker_changes *c);
/* Is the member `dropped` of the server's change_set. */
void fleet_changes_dropped(void *changes, const struct change *change);

#endif
