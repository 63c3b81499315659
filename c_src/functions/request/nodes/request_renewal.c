/* request_renewal.c: see request_renewal.h. */
#include "request_renewal.h"

#include <stdlib.h>

#include "../checks/request_hook.h"
#include "../record/request_state.h"
#include "request_nodes.h"

/* What the call had before the renewal, so that it can be restored. */
struct renewal {
    struct fun_config *fc;
    struct request_hook hook;
    struct route route;
};

bool renewal_begin(struct request *r, bool has_failed)
{
    struct renewal *old = r->payload.len > 0 && !r->has_dropped_args && buf_ok(&r->text) ? malloc(sizeof(*old)) : NULL;
    if (!old)
        return false;
    *old = (struct renewal){.fc = fun_config_ref(r->fc), .hook = r->hook};
    route_move(&old->route, &r->route);
    route_set_epoch(&r->route, old->route.epoch);
    r->renewal = old;
    hook_forget(r);
    request_go_back(r, has_failed);
    return true;
}

void renewal_forget(struct request *r)
{
    if (!r->renewal)
        return;
    fun_config_unref(r->renewal->fc);
    route_clear(&r->renewal->route);
    free(r->renewal);
    r->renewal = NULL;
}

static void go_to_call(struct request *r)
{
    renewal_forget(r);
    request_skip_to(r, STAGE_CALL);
}

static void take_old_config(struct request *r)
{
    fun_config_unref(r->fc);
    r->fc = fun_config_ref(r->renewal->fc);
}

void renewal_undo(struct request *r)
{
    struct renewal *old = r->renewal;
    take_old_config(r);
    hook_restore(r, &old->hook);
    route_move(&r->route, &old->route);
    route_rewind(&r->route);
    go_to_call(r);
}

void renewal_finish(struct request *r)
{
    if (r->route.count > 0)
        go_to_call(r);
    else
        renewal_undo(r);
}

static bool has_same_config(const struct request *r)
{
    const struct renewal *old = r->renewal;
    uint64_t checked = old->fc->given_digest ? old->fc->given_digest : hook_config_digest(old->fc);
    return r->fc == old->fc || hook_config_digest(r->fc) == checked;
}

/* Applies the before hook's saved answer to the renewed call, without running the hook again. Returns false without
 * memory. */
static bool repeat_answer(struct request *r)
{
    const struct renewal *old = r->renewal;
    hook_restore(r, &old->hook);
    if (r->fc == old->fc && old->route.is_mixed)
        route_set_mixed(&r->route);
    if (r->fc == old->fc || !old->fc->given_digest)
        return true;
    if (!route_keep_nodes(&r->route, r->fc))
        return false;
    /* The FunConfig that the hook returned belongs to this call alone, so it can be changed. Give it the digest of the
     * FunConfig that the new nodes offer. */
    old->fc->digest = old->fc->digest ? r->fc->digest : 0;
    old->fc->hooked_digest = old->fc->hooked_digest ? r->fc->digest : 0;
    take_old_config(r);
    if (old->hook.chooses_nodes)
        route_set_nodes(&r->route, NULL);
    return true;
}

static bool has_node_in_sight(const struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    struct slice first = call_node_now(r);
    return first.len > 0 && (call->node_up(call->ctx, first) || call_node_state(call, first).is_dialled);
}

void renewal_decide(struct request *r, struct asked *a)
{
    bool is_same = has_same_config(r);
    if (!is_same && has_node_in_sight(r)) {
        renewal_forget(r);
        request_forget_checks(r);
        request_skip_to(r, STAGE_BEFORE_HOOK);
        return;
    }
    const struct session *who = is_same && repeat_answer(r) ? request_session(r) : NULL;
    if (who)
        request_recall(r, who, a);
    else
        renewal_undo(r);
}
