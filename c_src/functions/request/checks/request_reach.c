/* request_reach.c: see request_reach.h. The cache of exports answers, so only a module's first call asks a node. */
#include "request_reach.h"

#include "../nodes/node_wait.h"
#include "../nodes/request_nodes.h"
#include "../record/request_state.h"
#include "cluster/discovery/node_exports.h"
#include "request_hook.h"

/* From worst to best. */
enum reach {
    REACH_AWAY, /* The node is not connected, or it stops. */
    REACH_LACKS,
    REACH_PENDING,
    REACH_POSSIBLE /* The node has the function, or does not tell. */
};

static enum reach reach_on(const struct request *r, struct slice node, const struct mfa *mfa, uint32_t own)
{
    struct export_query q = {
        .node = node, .module = mfa->module, .function = mfa->function, .arity = (int)(own + mfa->args_count)};
    const enum export_state state = node_exports_find(r->gw->exports, &q);
    if (state == EXPORT_NO_MODULE || state == EXPORT_NO_FUNCTION)
        return REACH_LACKS;
    const bool is_unasked = state == EXPORT_UNKNOWN && !q.was_sent;
    if (state == EXPORT_PENDING || (is_unasked && q.outcome == CALL_CONNECTING))
        return REACH_PENDING;
    return is_unasked && q.outcome == CALL_NODEDOWN ? REACH_AWAY : REACH_POSSIBLE;
}

/* Returns the best answer of the call's connected nodes. */
static enum reach reach_on_route(const struct request *r, const struct mfa *mfa, uint32_t own)
{
    enum reach best = REACH_AWAY;
    for (uint32_t i = 0; i < r->route.count && best < REACH_PENDING; i++) {
        const struct slice node = call_node_name(r, i);
        const bool is_connected = call_node_state(&r->gw->o.call, node).is_connected;
        const enum reach its = is_connected ? reach_on(r, node, mfa, own) : REACH_AWAY;
        best = its > best ? its : best;
    }
    return best;
}

/* `home` is the node that runs the function in place of the call's node, or empty. */
static enum reach reach_of(const struct request *r, struct slice home, const struct mfa *mfa, uint32_t own)
{
    const struct call_ops *call = &r->gw->o.call;
    if (home.len)
        return call->node_closed && call->node_closed(call->ctx, home) ? REACH_AWAY : reach_on(r, home, mfa, own);
    const enum reach reach = reach_on_route(r, mfa, own);
    if (reach == REACH_AWAY) /* A call without nodes is refused anyway, and with the better reason. */
        return node_wait_has_coming_node(r) ? REACH_PENDING : REACH_POSSIBLE;
    return reach == REACH_LACKS && has_code_nodes(r->gw) && code_nodes_pending(r->gw, r->fc) ? REACH_PENDING : reach;
}

enum step reach_await_boot(struct request *r, struct slice node, struct failure *f)
{
    const enum clearance clearance = node.len ? node_wait_for_short_boot(r, node) : CLEARANCE_GIVEN;
    if (clearance == CLEARANCE_REFUSED)
        return step_failed(f, node_wait_backlog_first);
    return clearance == CLEARANCE_WAITS ? STEP_AGAIN : STEP_NEXT;
}

static enum step decide(struct request *r, struct slice home, uint32_t own, struct failure *f, struct failure refusal)
{
    const enum step step = reach_await_boot(r, home, f);
    if (step != STEP_NEXT)
        return step;
    const enum reach reach = reach_of(r, home, refusal.hook, own);
    if (reach == REACH_PENDING)
        return node_wait_for_news(r, AWAITS_LINK) ? STEP_AGAIN : STEP_NEXT;
    refusal.ending = ENDING_REFUSED;
    refusal.words = hook_words(r->gw, reach == REACH_AWAY ? CALL_NODEDOWN : CALL_ABSENT);
    return reach == REACH_POSSIBLE ? STEP_NEXT : step_failed(f, refusal);
}

/* Only the answer of a sync call waits for its hook. */
enum step reach_after_hook(struct request *r, struct failure *f)
{
    const struct mfa *hook = &r->fc->after_execute;
    if (!hook->present || r->fc->response_type != RESPONSE_SYNC || r->progress.is_acknowledged)
        return STEP_NEXT;
    return decide(r, hook_home(r, hook, 3), 3, f,
                  (struct failure){.what = "a call is refused, since its after_execute cannot run", .hook = hook});
}

enum step reach_encoder(struct request *r, struct failure *f)
{
    const struct mfa *encoder = &r->fc->result_encoder;
    if (!encoder->present || r->fc->response_type == RESPONSE_NONE || r->progress.is_acknowledged)
        return STEP_NEXT;
    return decide(r, code_node_for(r->gw, encoder, 1), 1, f,
                  (struct failure){.what = "a call is refused, since its result_encoder cannot run", .hook = encoder});
}
