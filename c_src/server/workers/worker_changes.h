/*
 * worker_changes.h: a push, a disconnect or another change by rpc that reaches one worker holds for all (W-054). The
 * worker writes the call into the journal. Every worker applies the journal in order, and the caller gets its answer
 * when all have. All functions but the first take NULL, for a gateway without workers.
 */
#ifndef BEAMGATE_WORKER_CHANGES_H
#define BEAMGATE_WORKER_CHANGES_H

#include "base/base.h"

struct server;
struct worker_changes;

/* Sends the changing functions of s->rpc through the journal. s->worker must be set. Returns NULL and sets e on
 * failure. */
struct worker_changes *worker_changes_new(struct server *s, struct err *e) MUST_CHECK;
/* Callers that still wait get no answer. */
void worker_changes_free(struct worker_changes *c);
/* Applies new entries, and answers the callers whose entries all workers have applied. It is called in each turn of the
 * loop, and costs next to nothing without work. */
void worker_changes_turn(struct worker_changes *c);
/* Whether this worker has applied all entries. */
bool worker_changes_caught_up(const struct worker_changes *c);
/* Returns the number of the last entry that this worker has applied. c must not be NULL. */
uint64_t worker_changes_applied(const struct worker_changes *c);
/* A reload has put the configured rate limits in place of those that were set by rpc. */
void worker_changes_limits_reloaded(struct worker_changes *c);

#endif
