/* request_reach.c: see request_reach.h. The cache of exports answers, so only a module's first call asks a node. */
#include "request_reach.h"

#include "../nodes/node_wait.h"
#include "../nodes/request_nodes.h"
#include "../record/request_state.h"
#include "cluster/discovery/node_exports.h"
#include "request_hook.h"

/* From worst to best. */
enum reach {
    REACH_AWAY, /* The node is not connected. */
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

static enum reach reach_of(const struct request *r, const struct mfa *mfa, uint32_t own)
{
    const enum reach reach = code_node_for(r->gw, mfa, own).len ? REACH_POSSIBLE : reach_on_route(r, mfa, own);
    if (reach == REACH_AWAY) /* A call without nodes is refused anyway, and with the better reason. */
        return node_wait_has_coming_node(r) ? REACH_PENDING : REACH_POSSIBLE;
    return reach == REACH_LACKS && has_code_nodes(r->gw) && code_nodes_pending(r->gw, r->fc) ? REACH_PENDING : reach;
}

static enum step decide(struct request *r, enum reach reach, struct failure *f, struct failure refusal)
{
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
    const struct slice home = r->gw->o.hook_node;
    if (!hook->present || r->fc->response_type != RESPONSE_SYNC || r->progress.is_acknowledged)
        return STEP_NEXT;
    return decide(r, home.len ? reach_on(r, home, hook, 3) : reach_of(r, hook, 3), f,
                  (struct failure){.what = "a call is refused, since its after_execute cannot run", .hook = hook});
}

enum step reach_encoder(struct request *r, struct failure *f)
{
    const struct mfa *encoder = &r->fc->result_encoder;
    if (!encoder->present || r->fc->response_type == RESPONSE_NONE || r->progress.is_acknowledged)
        return STEP_NEXT;
    return decide(r, reach_of(r, encoder, 1), f,
                  (struct failure){.what = "a call is refused, since its result_encoder cannot run", .hook = encoder});
}
