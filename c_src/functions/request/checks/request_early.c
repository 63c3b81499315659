/*
 * request_early.c: see request_early.h. A request that the gateway can refuse without asking a node is refused at once,
 * and does not wait for a slot first.
 */
#include "request_early.h"

#include "../quotas/request_limit.h"
#include "../record/request_exposed.h"
#include "functions/rules/args.h"
#include "functions/rules/permission.h"
#include "request_admit.h"

static bool needs_place(struct request *r)
{
    return request_response_type(r) == RESPONSE_SYNC && !r->fc->is_native && admit_is_bounded(r);
}

/* The before hook may change the user and the arguments, so no check can refuse the request earlier. It always takes
 * its slots first. */
enum step early_before_hook(struct request *r, struct failure *f)
{
    return needs_place(r) ? admit_step(r, f) : STEP_NEXT;
}

/* Takes the slots if a permission callback must run on a node. Wrong arguments are no reason to refuse early here,
 * because only a caller with permission may learn about them. */
enum step early_permission(struct request *r, struct asked *a, struct failure *f)
{
    if (!needs_place(r))
        return STEP_NEXT;
    if (permission_check(r->fc, request_user(r->gw, a), a->who->roles, a->who->roles_count, a->f.args) !=
        PERMISSION_ASK)
        return STEP_NEXT;
    if (rate_limit_would_refuse(r, a) && stage_rate_limit(r, a, f) == STEP_FAILED)
        return STEP_FAILED;
    return admit_step(r, f);
}

static bool has_wrong_arguments(const struct request *r, const struct asked *a)
{
    const struct gateway_options *o = &r->gw->o;
    const struct args_limits limits = {o->set.string_max_bytes, o->set.list_max_items, o->set.map_max_items, o->json};
    struct buf args = {0}, message = {0};
    uint32_t count = 0;
    int rc = exposed_marks_wrong_arguments(r)
                 ? args_build_for_wrapper(r->fc, a->f.args, false, &limits, &args, &count, &message)
                 : args_build(r->fc, a->f.args, &limits, &args, &count, &message);
    buf_fini(&args);
    buf_fini(&message);
    return rc == BG_EINVAL;
}

enum step early_rate_limit(struct request *r, const struct asked *a, struct failure *f)
{
    if (!rate_limit_applies(r) || !needs_place(r))
        return STEP_NEXT;
    bool is_refused_anyway = admit_would_wait(r) && (rate_limit_would_refuse(r, a) || has_wrong_arguments(r, a));
    return is_refused_anyway ? STEP_NEXT : admit_step(r, f);
}
