/* request_hook.h: the stages that ask the service node whether a request may go on. */
#ifndef BEAMGATE_REQUEST_HOOK_H
#define BEAMGATE_REQUEST_HOOK_H

#include "record/request_record.h"

/* Asks before_execute, if there is one, which may replace the payload and the config (E-040..E-046). */
enum step stage_before_hook(struct request *r, struct asked *a, struct failure *f);
/* Checks the permission, and asks permission_callback where that decides (E-055..E-060). */
enum step stage_permission(struct request *r, struct asked *a, struct failure *f);
/* Opens a call of a hook with own arguments before its own. NULL: nobody takes it. Then *why is CALL_CONNECTING if
 * a node is being connected, CALL_ABSENT if all nodes lack the hook, and something else otherwise. */
struct buf *hook_begin(struct request *r, const struct mfa *hook, uint32_t own, enum call_outcome *why);
/* Forgets the Request that the before hook gave, so that the client's payload counts again. */
static inline void hook_forget(struct request *r)
{
    r->hook = (struct request_hook){0};
}

/* Gives it back what it had before that. */
static inline void hook_restore(struct request *r, const struct request_hook *kept)
{
    r->hook = *kept;
}

/* Returns a digest of all of a FunConfig but its nodes, which is never 0. */
uint64_t hook_config_digest(const struct fun_config *fc);
/* Says for the log why a hook has failed that gave no reason. */
const char *hook_words(const struct gateway *gw, enum call_outcome outcome);

#endif
