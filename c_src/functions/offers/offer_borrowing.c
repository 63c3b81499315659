/* offer_borrowing.c: the FunConfig of a node that has none for the function, with requests.borrow_configs (S-209). */
#include "offer_internal.h"

static bool is_the_requests(const struct offer_lookup *l, const struct offer_candidate *c)
{
    return c->definition->digest == l->fc->digest;
}

/* A node whose list lacks the function is called only by a FunConfig that was meant for it: one whose list leaves out
 * those who offer it, or that of a script which has ended. */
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

/* A nodes function may name any node. */
static bool may_name(const struct offer_candidate *c, struct slice node)
{
    return c->nodes.ptr && (c->nodes.len == 0 || nodes_term_has(c->nodes, node));
}

/* Of the FunConfigs that name the node, the request's own goes first, and then that of the first node. */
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
