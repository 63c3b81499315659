/*
 * offer_borrowing.c: with requests.borrow_configs, a node that has not offered a function may be called with another
 * node's FunConfig. This file picks that FunConfig (S-209).
 */
#include "offer_internal.h"

static bool is_the_requests(const struct offer_lookup *l, const struct offer_candidate *c)
{
    return c->definition->digest == l->fc->digest;
}

/* Decides which nodes may borrow the request's FunConfig. A node that has offered nothing always may. A node whose own
 * offer lacks the function may only if the FunConfig was evidently written for other nodes: its list has none of the
 * nodes that offer it, or it came from a deploy script that has exited. */
static void find_lenders(struct offer_lookup *l)
{
    bool is_meant_for_others = false;
    l->candidates_count = offer_find_all(l->service, &l->query);
    for (uint32_t i = 0; i < l->candidates_count; i++) {
        const struct offer_candidate *c = &l->service->candidates[i];
        if (is_the_requests(l, c) && (!c->counts || c->nodes.len > 0))
            is_meant_for_others = true;
    }
    bool is_offered = offer_is_among_nodes(l, NODE_RANK_AWAY + 1);
    l->lenders = is_meant_for_others && !is_offered ? LENDERS_FOR_ALL : LENDERS_FOR_NODES_WITHOUT_LIST;
}

/* Returns whether the offer's FunConfig may run on the node: it lists the node, or it has a nodes function, which could
 * return any node. */
static bool may_name(const struct offer_candidate *c, struct slice node)
{
    return c->nodes.ptr && (c->nodes.len == 0 || nodes_term_has(c->nodes, node));
}

/* Picks the FunConfig for a node that has offered nothing, among those that may run on it. The request's current
 * FunConfig is preferred, and otherwise the first in the order of the nodes' names. */
static struct fun_config *config_naming(const struct offer_lookup *l, struct slice node)
{
    const struct offer_candidate *first = NULL;
    for (uint32_t i = 0; i < l->candidates_count; i++) {
        const struct offer_candidate *c = &l->service->candidates[i];
        if (!c->counts || !may_name(c, node))
            continue;
        if (is_the_requests(l, c))
            return l->fc;
        if (!first)
            first = c;
    }
    if (!first)
        return l->fc;
    return first->is_disabled ? NULL : first->definition->fc;
}

struct fun_config *offer_borrow_config(struct offer_lookup *l, struct slice node, enum offer_verdict verdict)
{
    if (l->lenders == LENDERS_UNKNOWN)
        find_lenders(l);
    if (verdict == OFFER_NO_LIST)
        return config_naming(l, node);
    return l->lenders == LENDERS_FOR_ALL ? l->fc : NULL;
}
