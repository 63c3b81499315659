/*
 * worker_changes.h: a push, a disconnect or another change by rpc that reaches one worker holds for all (W-054). The
 * worker writes the call into the journal. Every worker applies the journal in order, and the caller gets its answer
 * when all have. In a fleet the journal also has the changes of the other members, so a member of one process has one
 * too (W-2604). Any other gateway has NULL, which the functions take unless they say otherwise.
 */
#ifndef BEAMGATE_WORKER_CHANGES_H
#define BEAMGATE_WORKER_CHANGES_H

#include "base/base.h"

struct buf;
struct change;
struct server;
struct worker_changes;

/* Sends the changing functions of s->rpc through the journal. s->counters.memory must be open. Returns NULL and sets
 * e on failure. */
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
/* Has the other members of a fleet call 'Elixir.Beamgate':function(argument), for a command that each worker has got.
 */
void worker_changes_tell_call(struct worker_changes *c, const char *function, struct slice argument);

/* The rest is for a member of a fleet, so c must not be NULL. */
/* Writes a change of another member, which is merged already, into the journal. */
void worker_changes_keep(struct worker_changes *c, struct change *change);
/* Writes another member's call there, if it is one that passes. text is a checked term. */
void worker_changes_pass(struct worker_changes *c, struct slice text);
/* Makes changes of the pushes that the fleet does not know, as those from before it (W-2652). */
void worker_changes_adopt_pushes(struct worker_changes *c);
/* Appends a page of the pushed services for a peer that starts, as `page` of struct fleet_ops does (W-2653). */
uint32_t worker_changes_put_pushes(const struct worker_changes *c, uint32_t cursor, struct buf *rows);
/* Takes such a page, which may be any bytes. Only for a process that does not serve yet. */
void worker_changes_take_pushes(struct worker_changes *c, struct slice rows);

#endif
