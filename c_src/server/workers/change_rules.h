/* change_rules.h: which rpc functions change a gateway, and how long the workers' journal keeps a call of each (W-054).
 */
#ifndef BEAMGATE_CHANGE_RULES_H
#define BEAMGATE_CHANGE_RULES_H

#include "base/shared_journal.h"
#include "cluster/otp/rpc_server.h"
#include "fleet/change_set.h"

enum change_kind {
    CHANGE_NONE,
    CHANGE_PASSING,    /* only for the workers that run now */
    CHANGE_COUNTING,   /* the same, with the sum of their answers */
    CHANGE_PERSISTENT, /* kept until the same call comes again */
    CHANGE_SETTING,    /* kept until the same function is called again */
    CHANGE_DISABLE,    /* kept until its function is enabled; waits for a function that is not pulled yet */
    CHANGE_ENABLE,
    CHANGE_CORDON,  /* kept until the next one for the same node, also from `beamgate ctl` */
    CHANGE_LIMITS,  /* kept until a reload */
    CHANGE_HANDLER, /* in need of a connection to the caller's node */
    CHANGE_PUSH,
    CHANGE_UNPUSH,
};

/* What kind of change a function of the rpc table is. */
enum change_kind change_kind_of(const struct rpc_entry *e);
/* All workers have applied the entry `number`, with this answer. Removes it, or the entries that it supersedes. */
void change_settle(struct shared_journal *j, const struct shared_memory *m, enum change_kind kind, uint64_t number,
                   const struct rpc_call *call, struct slice answer);
/* Removes the changes of rate limits. */
void change_forget_limits(struct shared_journal *j);
/* Returns whether calls of this kind are only for those that run now. */
bool change_passes(enum change_kind kind);
/* Returns what a call that does not pass is about, for a fleet (W-2601). is_skipped: a push of a known version. */
struct change_topic change_topic_of(enum change_kind kind, const struct rpc_call *call, bool is_skipped);
/* Returns the subject that the pushes of this service have there. */
uint64_t change_subject_of_service(struct slice service);
/* Returns whether the snapshot keeps such a change: an accepted or skipped push, or the deletion of a pushed service.
 */
bool change_is_saved(const struct change_topic *t);
/* Whether an answer is {error, _}. */
bool change_is_refusal(struct slice answer);
/* Returns whether the answer to a push says that its version was known. */
bool change_is_skip(struct slice answer);

#endif
