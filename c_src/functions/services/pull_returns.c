/*
 * pull_returns.c: whether a node of a pushed service may bring a new release when its link comes up (W-2654, W-2655).
 *
 * A node is outdated from another node's push of a new version until it restarts or pushes that version itself. The
 * nodes of a pushed service never change, since each change replaces the service.
 */
#include "config_pull.h"

#include <stdlib.h>

#include "cluster/dist/dist_link.h"

/* NULL for what is no node of a pushed service. */
static struct seen_node *find(const struct pulled_service *s, struct slice node)
{
    uint32_t i = node_set_find(s->nodes, node);
    return s->seen && i < s->nodes->count ? &s->seen[i] : NULL;
}

bool pull_seen_init(struct pulled_service *s)
{
    if (s->config.start != PULL_PUSHED || s->nodes_function)
        return true;
    s->pushed_at_us = s->o->timers->now_us;
    s->seen = calloc(s->nodes->count + 1, sizeof(*s->seen));
    for (uint32_t i = 0; i < s->nodes->count; i++)
        pull_note_link(s, s->nodes->nodes[i]);
    return s->seen != NULL;
}

void pull_seen_inherit(struct pulled_service *s, const struct pulled_service *old)
{
    for (uint32_t i = 0; s->seen && i < s->nodes->count; i++) {
        const struct seen_node *n = find(old, s->nodes->nodes[i]);
        if (n)
            s->seen[i] = *n;
    }
}

void pull_note_link(struct pulled_service *s, struct slice node)
{
    struct seen_node *n = find(s, node);
    const struct dist_link *link = n ? node_registry_link(s->o->nodes, node) : NULL;
    if (!link)
        return;
    n->is_outdated = n->is_outdated && n->creation == dist_link_creation(link);
    n->creation = dist_link_creation(link);
}

void pull_note_loss(struct pulled_service *s, struct slice node, bool is_lost)
{
    struct seen_node *n = find(s, node);
    if (n)
        n->is_lost = is_lost;
}

void pull_note_push(struct pulled_service *s, struct slice node, bool is_new_version)
{
    for (uint32_t i = 0; s->seen && i < s->nodes->count; i++) {
        struct seen_node *n = &s->seen[i];
        n->is_outdated = (n->is_outdated || is_new_version) && n->creation && !slice_eq(node, s->nodes->nodes[i]);
    }
}

bool pull_is_lost(const struct pulled_service *s, struct slice node)
{
    const struct seen_node *n = find(s, node);
    return n && n->is_lost;
}

bool pull_is_outdated(const struct pulled_service *s, struct slice node)
{
    const struct seen_node *n = find(s, node);
    return n && n->is_outdated;
}

/* Until the first pull, the functions are those of the push, whose node is the first. A node that hangs in its start
 * must not keep the service from those that have started (N-0491). */
bool pull_source_is_current(const struct pulled_service *s)
{
    if (!s->seen || s->nodes->count == 0)
        return false;
    struct slice source = s->source[0] ? slice_str(s->source) : s->nodes->nodes[0];
    bool may_be_starting = s->o->timers->now_us < s->pushed_at_us + (uint64_t)s->o->pull_interval_ms * 1000;
    return !pull_is_outdated(s, source) && offer_store_node_serves(s->o->store, source) &&
           (may_be_starting || call_node_ready(&s->o->store->call, source));
}
