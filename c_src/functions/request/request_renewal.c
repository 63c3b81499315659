/* request_renewal.c: see request_renewal.h. */
#include "request_renewal.h"

#include <stdlib.h>

#include "request_choice.h"
#include "request_hook.h"
#include "request_nodes.h"
#include "request_state.h"

/* What the call had before. */
struct renewal {
    struct fun_config *fc;
    struct request_hook hook;
    struct node_list *nodes;
    uint16_t candidate[CANDIDATES_MAX];
    uint8_t candidate_count;
    uint32_t epoch;
    bool is_mixed;
};

bool renewal_begin(struct request *r, bool has_failed)
{
    struct renewal *old = r->payload.len > 0 && !r->has_dropped_args && buf_ok(&r->text) ? malloc(sizeof(*old)) : NULL;
    if (!old)
        return false;
    *old = (struct renewal){.fc = fun_config_ref(r->fc),
                            .hook = r->hook,
                            .nodes = r->nodes,
                            .candidate_count = r->candidate_count,
                            .epoch = r->epoch,
                            .is_mixed = r->is_mixed};
    memcpy(old->candidate, r->candidate, sizeof(old->candidate));
    r->renewal = old;
    r->nodes = NULL;
    nodes_forget_asking(r);
    hook_forget(r);
    request_go_back(r, has_failed);
    return true;
}

void renewal_forget(struct request *r)
{
    if (!r->renewal)
        return;
    fun_config_unref(r->renewal->fc);
    node_list_unref(r->renewal->nodes);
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
    choice_forget(r);
    take_old_config(r);
    r->hook = old->hook;
    r->nodes = old->nodes;
    old->nodes = NULL;
    memcpy(r->candidate, old->candidate, sizeof(r->candidate));
    r->candidate_count = old->candidate_count;
    r->epoch = old->epoch;
    r->is_mixed = old->is_mixed;
    go_to_call(r);
}

void renewal_finish(struct request *r)
{
    if (r->candidate_count > 0)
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

/* Acts as if the hook had given its answer again. Returns false without memory. */
static bool repeat_answer(struct request *r)
{
    const struct renewal *old = r->renewal;
    r->hook = old->hook;
    if (r->fc == old->fc)
        r->is_mixed = r->is_mixed || old->is_mixed;
    if (r->fc == old->fc || !old->fc->given_digest)
        return true;
    if (!nodes_keep(r))
        return false;
    /* That FunConfig is this call's alone, and now stands for the one that the new nodes offer. */
    old->fc->digest = old->fc->digest ? r->fc->digest : 0;
    old->fc->hooked_digest = old->fc->hooked_digest ? r->fc->digest : 0;
    take_old_config(r);
    if (old->hook.chooses_nodes)
        hook_drop_nodes(r);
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
