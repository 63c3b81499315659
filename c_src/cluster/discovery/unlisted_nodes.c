/*
 * unlisted_nodes.c: see unlisted_nodes.h. If DNS lists fewer than half of a set, it is more likely to be late, cut
 * short or meant for something else than to be right. Following it would then overload the listed nodes.
 */
#include "cluster/discovery/unlisted_nodes.h"

#include "connected_node.h"

static bool is_second_choice(const struct connected_node *n)
{
    return n->awaits_dns && (n->verdict == VERDICT_NONE || n->verdict == VERDICT_SECOND_CHOICE);
}

/* The operator has decided about a node that the configuration names, whatever DNS says. */
static void exempt_named_members(const struct node_registry *r, const struct node_set *set)
{
    for (uint32_t i = 0; !set->is_pushed && i < set->count; i++) {
        struct connected_node *n = node_set_by_pattern(set, i) ? NULL : find_connected(r, set->nodes[i]);
        if (n)
            n->awaits_dns = false;
    }
}

/* Returns whether any node is left that awaits DNS. */
static bool mark_nodes_outside_dns(struct node_registry *r, const struct listing_facts *facts)
{
    list_each (n, struct connected_node, item, &r->connected) {
        const struct slice node = slice_str(n->name);
        n->awaits_dns = !n->is_gateway && !facts->is_in_dns(facts->ctx, node) && node_registry_fits(r, node);
    }
    list_each (set, const struct node_set, link, &r->sets)
        exempt_named_members(r, set);
    list_each (n, const struct connected_node, item, &r->connected)
        if (n->awaits_dns)
            return true;
    return false;
}

/* Every node that has pushed to a set serves it. */
static bool next_serving(const struct node_set *set, uint32_t *pos, struct slice *node)
{
    if (set->next_serving)
        return set->next_serving(set->owner, pos, node);
    if (*pos >= set->count)
        return false;
    *node = set->nodes[(*pos)++];
    return true;
}

static struct dns_coverage count_usable(const struct node_set *set, const struct listing_facts *facts)
{
    struct dns_coverage coverage = {0};
    struct slice node;
    for (uint32_t pos = 0; next_serving(set, &pos, &node);) {
        const struct connected_node *n = find_connected(set->registry, node);
        if (!n || !facts->is_usable(facts->ctx, node))
            continue;
        if (n->awaits_dns)
            coverage.unlisted++;
        else
            coverage.listed++;
    }
    return coverage;
}

static enum listing_verdict verdict_of(const struct node_set *set)
{
    if (set->coverage.listed == 0)
        return VERDICT_NO_RIVAL;
    return node_set_is_mostly_unlisted(set) ? VERDICT_NEEDED : VERDICT_SECOND_CHOICE;
}

static void raise_verdict(struct connected_node *n, enum listing_verdict verdict)
{
    if (n && n->verdict < verdict)
        n->verdict = verdict;
}

/* A member that does not serve the set yet may begin to do so before the next review, so it is held back too. But a
 * set needs only the nodes that serve it. */
static void judge_members(const struct node_set *set)
{
    const enum listing_verdict verdict = verdict_of(set);
    struct slice node;
    for (uint32_t i = 0; verdict == VERDICT_SECOND_CHOICE && i < set->count; i++)
        raise_verdict(find_connected(set->registry, set->nodes[i]), verdict);
    for (uint32_t pos = 0; next_serving(set, &pos, &node);)
        raise_verdict(find_connected(set->registry, node), verdict);
}

void unlisted_nodes_clear(struct node_registry *r)
{
    r->has_unlisted = false;
    list_each (n, struct connected_node, item, &r->connected)
        n->verdict = VERDICT_NONE;
    list_each (set, struct node_set, link, &r->sets)
        set->coverage = (struct dns_coverage){0};
}

void unlisted_nodes_review(struct node_registry *r, const struct listing_facts *facts)
{
    unlisted_nodes_clear(r);
    if (!mark_nodes_outside_dns(r, facts))
        return;
    list_each (set, struct node_set, link, &r->sets) {
        if (!node_set_gives_work(set))
            continue;
        set->coverage = count_usable(set, facts);
        judge_members(set);
    }
    list_each (n, const struct connected_node, item, &r->connected)
        r->has_unlisted = r->has_unlisted || is_second_choice(n);
}

bool node_is_unlisted(const struct node_registry *r, struct slice node)
{
    const struct connected_node *n = r->has_unlisted ? find_connected(r, node) : NULL;
    return n && is_second_choice(n);
}

bool node_set_is_mostly_unlisted(const struct node_set *set)
{
    return set->coverage.unlisted > set->coverage.listed;
}
