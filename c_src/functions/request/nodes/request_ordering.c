/* request_ordering.c: see request_ordering.h. */
#include "request_ordering.h"

#include "../load/request_balance.h"
#include "request_keyed.h"
#include "request_nodes.h"
#include "request_silence.h"

/* The state of one call of ordering_apply(). */
struct sorter {
    struct request *r;
    const struct ordering *o;
    unsigned lowest; /* the lowest cost among the nodes; a first choice must not exceed it */
    /* Whether the call has a key, and a node that has not been heard from may be better than the known ones. */
    bool has_unknown;
};

void ordering_read_key(struct request *r, const struct asked *a, struct fun_config *fc, struct slice args)
{
    struct node_key key = {.mode = fc->choose_node_mode};
    if (key.mode != CHOOSE_RANDOM && key.mode != CHOOSE_ROUND_ROBIN) {
        const struct node_key_source source = {.request_id = a->f.request_id,
                                               .user_id = a->f.user_id,
                                               .device_id = a->f.device_id,
                                               .service = a->f.service,
                                               .request_type = a->f.request_type,
                                               .version = a->f.version,
                                               .args = args,
                                               .session_user = a->overridden ? a->who->user_id : SLICE_NONE,
                                               .is_hooks_list = r->hook.chooses_nodes};
        key = node_selector_key(r->gw->selector, fc, &source);
    }
    route_set_key(&r->route, &key, r->wait.count);
}

static unsigned cost_of(const struct sorter *s, struct slice node)
{
    return s->o->cost ? s->o->cost(s->o->ctx, node) : silence_node_rank(s->r, node);
}

/* Returns whether the node is among the best. While an unknown node may still turn up, a node that is down never is,
 * because a sticky value that is assigned to it would stay there. */
static bool is_first_choice(void *sorter, struct slice node)
{
    const struct sorter *s = sorter;
    if (s->has_unknown && call_node_rank(&s->r->gw->o.call, node) == NODE_RANK_AWAY)
        return false;
    return cost_of(s, node) <= s->lowest;
}

static bool is_unknown(void *sorter, struct slice node)
{
    return keyed_is_unknown(((const struct sorter *)sorter)->r, node);
}

static struct node_order sort(struct sorter *s, const struct slice *nodes, uint32_t count, uint16_t *order)
{
    struct request *r = s->r;
    struct gateway *gw = r->gw;
    struct node_key key = r->route.key;
    s->lowest = s->o->highest;
    for (uint32_t i = 0; i < count && s->lowest > 0; i++) {
        unsigned cost = cost_of(s, nodes[i]);
        s->lowest = cost < s->lowest ? cost : s->lowest;
    }
    s->has_unknown = false;
    for (uint32_t i = 0; key.keeps_state && s->lowest > 0 && i < count; i++)
        s->has_unknown = s->has_unknown || is_unknown(s, nodes[i]);
    const struct node_choice choice = {.key = &key,
                                       .nodes = nodes,
                                       .nodes_count = count,
                                       .listed_us = r->route.nodes ? r->route.nodes->asked_us : 0,
                                       .is_partial = s->o->is_partial,
                                       .now_us = gw->o.timers->now_us,
                                       .loop_turn = gw->o.timers->runs,
                                       .asker = r->asker->id,
                                       .node_up = is_first_choice,
                                       .node_unknown = key.keeps_state ? is_unknown : NULL,
                                       .ctx = s};
    struct node_order result = node_selector_choose(gw->selector, s->o->fc, &choice, order, CANDIDATES_MAX);
    route_set_key(&r->route, &key, r->wait.count);
    return result;
}

/* Returns whether the call must wait, because its key might map to another node once the unknown nodes are added to the
 * list (E-171). For a hash that is always so, because one more node changes the mapping of all keys. */
static bool awaits_unlisted_node(struct sorter *s)
{
    uint16_t order[CANDIDATES_MAX];
    struct node_list *all = keyed_with_unlisted(s->r, s->o->fc);
    bool awaits = all && all->count > 1;
    if (awaits && s->r->route.key.mode == CHOOSE_STICKY)
        awaits = sort(s, all->name, all->count, order).doubt == CHOICE_AWAITS_NODE;
    node_list_unref(all);
    return awaits;
}

enum choice_doubt ordering_apply(struct request *r, const struct ordering *o)
{
    struct sorter s = {.r = r, .o = o};
    uint16_t order[CANDIDATES_MAX] = {0};
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    if (r->route.key.keeps_state)
        unknown_nodes_read_reports(&r->gw->unknown);
    if (r->route.key.keeps_state && unknown_nodes_may_exist(&r->gw->unknown)) {
        keyed_look_for_nodes(r, o->fc);
        if (awaits_unlisted_node(&s))
            return CHOICE_AWAITS_NODE;
    }
    if (count <= 1) { /* There is nothing to choose, and the round robin does not advance (E-166). */
        bool is_recorded = count == 1 && r->route.key.keeps_state && r->route.key.mode == CHOOSE_STICKY;
        enum choice_doubt doubt = is_recorded ? sort(&s, nodes, count, order).doubt : CHOICE_SURE;
        route_set_candidates(&r->route, order, count);
        return doubt;
    }
    const struct node_order result = sort(&s, nodes, count, order);
    if (balance_applies(o->fc))
        balance_order(r, &(const struct balance_choice){o->fc, nodes, count, order, result.count, is_first_choice, &s});
    route_set_candidates(&r->route, order, result.count);
    if (r->route.key.keeps_state)
        route_set_home(&r->route, result.home);
    /* If this is the first mention of the node, nothing has started a connection to it yet. */
    if (result.doubt == CHOICE_AWAITS_NODE)
        keyed_look_for_nodes(r, o->fc);
    return result.doubt;
}
