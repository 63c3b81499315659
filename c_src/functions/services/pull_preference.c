/*
 * pull_preference.c: which node a pushed service is pulled from while its links come up (W-2654).
 *
 * A node that comes up is usually asked first, since it may bring a new release. But a member that has got a push from
 * another one dials all nodes of the service, and their links come in any order. For some seconds such a link is
 * therefore no news, and the nodes that are known to run the release which serves go first. The return of a node
 * whose link was lost stays news, unless that node is outdated.
 */
#include "config_pull.h"

#include "base/text.h"
#include "pull_nodes.h"

enum { PREFERS_US = 10000000, PREFERRED_MAX = 32 /* bits of a mask */, POLL_US = 100000 };

static bool has(const struct node_set *set, struct slice node)
{
    return node_set_find(set, node) < set->count;
}

static bool is_on(const struct pulled_service *s)
{
    return s->o->timers->now_us < s->preference.until_us;
}

void pull_preference_end(struct pulled_service *s)
{
    timer_disarm(s->o->timers, &s->preference_timer);
    node_set_free(s->preference.nodes);
    s->preference = (struct pull_preference){0};
}

/* Without memory the usual order holds. */
static bool begin(struct pulled_service *s)
{
    struct pull_preference *p = &s->preference;
    pull_preference_end(s);
    p->nodes = node_set_new(s->config.service);
    p->until_us = p->nodes ? s->o->timers->now_us + PREFERS_US : 0;
    return is_on(s);
}

void pull_preference_begin(struct pulled_service *s, struct slice node, struct slice away, uint64_t wait_us)
{
    struct pull_preference *p = &s->preference;
    pull_note_loss(s, node, false);
    if (begin(s) && node_set_add(p->nodes, node) == BG_OK)
        p->wait_until_us = s->o->timers->now_us + wait_us;
    else
        pull_preference_end(s);
    while (away.len > 0) {
        struct slice lost = slice_split(&away, ' ');
        pull_note_loss(s, lost, !slice_eq(lost, node));
        if (pull_is_lost(s, lost) && offer_store_node_serves(s->o->store, lost))
            pulled_service_node_comes(s, lost);
    }
}

void pull_preference_add(struct pulled_service *s, struct slice node, bool is_dialled)
{
    struct pull_preference *p = &s->preference;
    if (is_dialled && !is_on(s) &&
        (!begin(s) || s->nodes->count == 0 || node_set_add(p->nodes, s->nodes->nodes[0]) != BG_OK))
        pull_preference_end(s);
    if (is_on(s) && p->nodes->count < PREFERRED_MAX && node_set_add(p->nodes, node) != BG_OK)
        pull_preference_end(s);
}

void pull_preference_promote(struct pulled_service *s, struct slice node)
{
    struct pull_preference *p = &s->preference;
    pull_preference_add(s, node, false);
    if (is_on(s) && has(p->nodes, node))
        p->best = node_set_find(p->nodes, node);
    else
        pull_preference_end(s);
}

void pull_preference_inherit(struct pulled_service *s, struct pulled_service *old)
{
    s->preference = old->preference;
    old->preference = (struct pull_preference){0};
    pull_seen_inherit(s, old);
}

/* The first link of the preferred node is no news, so an outdated node must not get ahead of it. */
bool pull_preference_ignores(const struct pulled_service *s, struct slice node)
{
    if (is_on(s) && !pull_is_lost(s, node))
        return true;
    bool has_preferred = is_on(s) && !pull_is_lost(s, s->preference.nodes->nodes[0]);
    return pull_is_outdated(s, node) && (has_preferred || pull_source_is_current(s));
}

uint64_t pull_preference_wait_us(const struct pulled_service *s)
{
    const struct pull_preference *p = &s->preference;
    uint64_t now_us = s->o->timers->now_us;
    if (now_us >= p->wait_until_us)
        return 0;
    struct slice node = p->nodes->nodes[0];
    bool may_come = has(s->nodes, node) && !pull_is_lost(s, node) && pull_allows(s->o, node);
    return may_come && !offer_store_node_serves(s->o->store, node) ? p->wait_until_us - now_us : 0;
}

static uint32_t starting_mask(const struct pulled_service *s)
{
    const struct node_set *nodes = s->preference.nodes;
    uint32_t mask = 0;
    for (uint32_t i = 0; is_on(s) && i < nodes->count; i++)
        if (offer_store_node_serves(s->o->store, nodes->nodes[i]) &&
            !call_node_ready(&s->o->store->call, nodes->nodes[i]))
            mask |= UINT32_C(1) << i;
    return mask;
}

/* No event tells that a node has started, and one whose link is new has not even said so yet (N-0491). */
static void on_poll(struct timer *t)
{
    struct pulled_service *s = container_of(t, struct pulled_service, preference_timer);
    if (is_on(s) && (s->preference.starting & ~starting_mask(s)))
        pulled_service_pull(s, false);
    else if (is_on(s))
        timer_arm_in(s->o->timers, t, POLL_US);
}

bool pull_preference_put(struct pulled_service *s, struct node_set *order)
{
    const struct node_set *nodes = s->preference.nodes;
    s->preference.starting = starting_mask(s);
    s->preference_timer.fn = on_poll;
    if (s->preference.starting && nodes->count > 1)
        timer_arm_in(s->o->timers, &s->preference_timer, POLL_US);
    for (uint32_t i = 0; is_on(s) && i < 2 * nodes->count; i++) {
        struct slice node = nodes->nodes[(s->preference.best + i) % nodes->count];
        bool its_turn =
            i < nodes->count ? call_node_ready(&s->o->store->call, node) : offer_store_node_serves(s->o->store, node);
        if (its_turn && has(s->nodes, node) && pull_allows(s->o, node) && node_set_add(order, node) != BG_OK)
            return false;
    }
    return true;
}
