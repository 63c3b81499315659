/*
 * pushed_offers.c: stores a push as the offer of the node that sent it (S-201). pushed_loans.c decides whether it
 * applies to other nodes too.
 */
#include "config_receiver_internal.h"

#include "base/log.h"
#include "base/log_hint.h"

uint32_t pushed_position(const struct config_receiver *r, const struct push_config *pc, struct slice node)
{
    struct node_walk w = {.left = 0};
    struct slice name;
    for (uint32_t i = 0; pushed_next_node(r, pc, &w, &name); i++)
        if (slice_eq(name, node))
            return i;
    return UINT32_MAX;
}

/* If memory runs out, the gateway does not connect to the node, and the node's offer expires after its grace period. */
void pushed_dial(struct pushed *p, struct slice node)
{
    if (node_set_add(p->nodes, node) != BG_OK)
        log_limited(LOG_WARNING, "config", "no memory to connect to a node of a push", "node=%s hint=\"%s\"",
                    log_text(node), LOG_HINT_NO_MEMORY);
}

bool pushed_start_has_offered(const struct offer_node *n, const struct push_event *e)
{
    const struct offer *own = n ? &n->sources[CONFIG_PUSH].own : NULL;
    return own && own->list && own->start == START_TOLD && own->creation == e->creation;
}

bool pushed_take_own(struct pushed *p, const struct taken_push *push, bool is_change)
{
    const struct push_event *e = push->event;
    if (!offer_pushed(p->offers, push->list, e, pushed_position(p->r, push->config, e->node), is_change))
        return false;
    if (e->grace_us)
        pushed_dial(p, e->node);
    return true;
}

void pushed_take(struct pushed *p, const struct taken_push *push)
{
    const struct push_event *e = push->event;
    bool was_taken = false;
    offer_push_begins(p->offers, push->list, e);
    if (offers_may_be_lent(p->offers->store)) {
        was_taken = pushed_take_with_loans(p, push);
    } else {
        bool is_change = pushed_start_has_offered(offer_node_find(p->offers, e->node), e);
        was_taken = pushed_take_own(p, push, is_change);
    }
    offer_push_ends(p->offers, push->list, e, was_taken);
}
