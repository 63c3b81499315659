/* request_code.c: finds the code node that has a hook, callback, encoder or nodes function. */
#include "request_code.h"

#include "cluster/discovery/node_exports.h"

static enum export_state find(const struct gateway *gw, const struct mfa *mfa, uint32_t own, struct slice *node)
{
    struct export_query q = {.module = mfa->module, .function = mfa->function, .arity = (int)(own + mfa->args_count)};
    enum export_state state = node_exports_find_among(gw->exports, gw->o.code_nodes, &q);
    *node = state == EXPORT_PRESENT ? q.node : SLICE_NONE;
    return state == EXPORT_UNKNOWN && q.outcome == CALL_CONNECTING ? EXPORT_PENDING : state;
}

bool code_nodes_are_away(const struct gateway *gw)
{
    const struct node_set *set = gw->o.code_nodes;
    if (!set || set->count + set->patterns_count == 0)
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        if (call_node_state(&gw->o.call, set->nodes[i]).is_connected)
            return false;
    return true;
}

struct slice code_node_for(const struct gateway *gw, const struct mfa *mfa, uint32_t own)
{
    struct slice node = SLICE_NONE;
    if (has_code_nodes(gw))
        (void)find(gw, mfa, own, &node);
    return node;
}

bool code_nodes_pending(const struct gateway *gw, const struct fun_config *fc)
{
    const struct {
        const struct mfa *mfa;
        uint32_t own;
    } named[] = {{&fc->before_execute, 2},
                 {&fc->after_execute, 3},
                 {&fc->permission_callback, fc->callback_of_args ? 2 : 1},
                 {&fc->result_encoder, 1},
                 {&fc->nodes_mfa, 0}};
    struct slice node;
    bool pending = false;
    for (size_t i = 0; i < ARRAY_SIZE(named); i++)
        if (named[i].mfa->present && find(gw, named[i].mfa, named[i].own, &node) == EXPORT_PENDING)
            pending = true;
    return pending;
}
