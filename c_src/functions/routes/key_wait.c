/* key_wait.c: see key_wait.h. */
#include "functions/routes/key_wait.h"

static bool is_in_reach(const struct node_facts *f)
{
    return f->state.is_connected || f->state.is_dialled;
}

static enum link_action link_action_for(const struct node_facts *f)
{
    if (f->link_wait == LINK_WAIT_NOT_BEGUN)
        return LINK_ACTION_BEGIN;
    if (f->link_wait == LINK_WAIT_NEEDS_DIAL)
        return LINK_ACTION_DIAL;
    bool dial_has_failed = f->link_wait == LINK_WAIT_RUNS && !is_in_reach(f);
    return dial_has_failed ? LINK_ACTION_END : LINK_ACTION_NONE;
}

/* Returns whether the node may still connect. If a new attempt is due, an earlier failed attempt does not count,
 * because it says nothing about the node's current state. */
static bool awaits_link(const struct node_facts *f)
{
    return f->link_wait == LINK_WAIT_NEEDS_DIAL || (f->link_wait != LINK_WAIT_OVER && is_in_reach(f));
}

/* Decides whether to wait for a connected node's offer. Another worker that already has the offer may be sending keyed
 * calls to this node, so this worker must wait, and not send the same keys elsewhere. */
static enum key_wait_reason offer_reason(const struct node_facts *f)
{
    if (!f->sibling_has_offer)
        return f->lacks_offer && f->expects_first_offer ? KEY_WAIT_FIRST_OFFER : KEY_WAIT_NONE;
    if (f->lacks_offer || f->retries_first_pull)
        return KEY_WAIT_SIBLINGS_OFFER;
    return f->state.rank > f->sibling_rank ? KEY_WAIT_SIBLINGS_RANK : KEY_WAIT_NONE;
}

static enum key_wait_reason reason_for(const struct node_facts *f)
{
    if (!f->has_told_status && awaits_link(f))
        return f->state.is_connected ? KEY_WAIT_STATUS : KEY_WAIT_LINK;
    if (f->state.is_connected)
        return offer_reason(f);
    /* The offer store learns of a failed connection only at its next review, and would choose this node until then. So
     * keep waiting. */
    return f->is_chosen_by_store ? KEY_WAIT_LINK : KEY_WAIT_NONE;
}

struct key_wait key_wait_decide(const struct node_facts *f)
{
    bool is_out_of_service = f->state.is_stopping || f->state.rank == NODE_RANK_AVOIDED;
    if (is_out_of_service)
        return (struct key_wait){KEY_WAIT_NONE, LINK_ACTION_NONE};
    return (struct key_wait){reason_for(f), f->has_told_status ? LINK_ACTION_NONE : link_action_for(f)};
}

const char *key_wait_words(enum key_wait_reason reason)
{
    static const char *const words[] = {
        [KEY_WAIT_NONE] = "its link or its offer has not come within the call's timeout",
        [KEY_WAIT_LINK] = "its link has not come within the call's timeout",
        [KEY_WAIT_STATUS] = "it is connected, but has not told its status within the call's timeout",
        [KEY_WAIT_FIRST_OFFER] = "its first offer has not come within the call's timeout",
        [KEY_WAIT_SIBLINGS_OFFER] = "another worker has its offer, which has not come here within the call's timeout",
        [KEY_WAIT_SIBLINGS_RANK] = "it has started for another worker, but not for this one within the call's timeout",
    };
    return words[reason];
}
