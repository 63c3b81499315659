/* offer_loans.c: see offer_loans.h. A loan is stored beside the node's own offer, and never modifies that offer. */
#include "offer_internal.h"

#include "base/log.h"

/* ---- pushes ---- */

static void log_replaced(const struct offer_service *s, const struct offer_node *n, const struct offer_list *list,
                         const struct push_event *e)
{
    const struct offer *current = offer_current(n, CONFIG_PUSH);
    bool has_own_in_use = offer_counts(current) && (!current->lender || current->is_change);
    if (has_own_in_use && current->list->release != list->release && !e->is_late)
        log_limited(
            LOG_WARNING, "config", "a push for other nodes replaces their own functions",
            "service=%s from=%s node=%s hint=\"a canary must be among the nodes of its push and its functions\"",
            log_text(s->name), log_text(e->node), log_text(n->name));
}

static enum offer_start start_of(const struct borrower *to)
{
    if (to->is_for_any_start)
        return START_ANY;
    return to->creation ? START_TOLD : START_UNKNOWN;
}

/* The borrower may have no list here yet, because a process can hear of the loan before it hears of the borrower's own
 * push. */
bool offer_lent(struct offer_service *s, struct offer_list *list, const struct push_event *e, const struct borrower *to,
                bool is_change)
{
    struct offer_node *n = offer_node_get(s, to->node);
    const struct offer *before = n ? offer_current(n, CONFIG_PUSH) : NULL;
    if (!n || before->list == list || offer_has_push_since(n, e->stamp))
        return false;
    const struct offer loan = {.list = list,
                               .lender = slice_dup(e->node),
                               .until_us = before->list ? before->until_us : s->store->timers->now_us,
                               .creation = to->creation,
                               .position = before->list ? before->position : UINT32_MAX,
                               .start = start_of(to),
                               .is_change = is_change};
    if (!loan.lender)
        return false;
    if (!is_change)
        log_replaced(s, n, list, e);
    offer_put_push(s, n, loan, &(struct push_event){e->node, .stamp = e->stamp, .is_late = e->is_late});
    return true;
}

bool offer_lent_by_script(struct offer_service *s, struct offer_list *list, const struct push_event *e,
                          struct slice node, uint32_t position)
{
    struct offer_node *n = offer_node_get(s, node);
    if (!n || offer_has_push_since(n, e->stamp))
        return false;
    const struct offer loan = {.list = list,
                               .lender = slice_dup(e->node),
                               .until_us = s->store->timers->now_us + e->grace_us,
                               .position = position,
                               .start = START_ANY};
    if (!loan.lender)
        return false;
    log_replaced(s, n, list, e);
    offer_put_push(s, n, loan, e);
    n->is_outlived = false;
    return true;
}

static bool is_of_script(const struct offer *loan)
{
    return loan->list && loan->start == START_ANY;
}

bool offer_has_later_script(const struct offer_service *s, uint64_t stamp)
{
    list_each (n, struct offer_node, link, &s->nodes) {
        const struct offer *loan = &n->sources[CONFIG_PUSH].loan;
        if (is_of_script(loan) && loan->list->accepted > stamp)
            return true;
    }
    return false;
}

/* An ended loan stays as a marker without a list, which hides the node's own older offer. If there is no memory for the
 * marker, that offer is removed too. */
void offer_scripts_ended(struct offer_service *s, const struct push_event *e)
{
    list_each (n, struct offer_node, link, &s->nodes) {
        struct offer_pair *pair = &n->sources[CONFIG_PUSH];
        if (!is_of_script(&pair->loan) || pair->loan.stamp >= e->stamp)
            continue;
        char *lender = pair->own.list ? slice_dup(e->node) : NULL;
        if (lender)
            offer_replace(&pair->loan, (struct offer){.lender = lender, .stamp = e->stamp});
        else
            offer_pair_clear(pair);
    }
}

bool offer_restored_loan(struct offer_service *s, struct offer_list *list, const struct offer_record *record)
{
    const struct offer_node *n = offer_node_find(s, record->node);
    const struct offer *own = n ? &n->sources[CONFIG_PUSH].own : NULL;
    if (own && own->list && own->stamp >= record->stamp)
        return false;
    char *lender = slice_dup(record->lender);
    return lender && offer_put_record(s, list, record, lender);
}

/* ---- pulls ---- */

void offer_answer_lent(struct offer_service *s, struct slice node, struct slice lender)
{
    struct offer_node *n = map_get(&s->node_by_name, node);
    const struct offer_node *from = offer_node_find(s, lender);
    if (!n || !from)
        return;
    const struct offer *before = offer_current(n, CONFIG_PULL);
    const struct offer loan = {.list = from->sources[CONFIG_PULL].own.list,
                               .lender = slice_dup(lender),
                               .stamp = before->stamp,
                               .until_us = before->until_us,
                               .creation = before->creation,
                               .start = before->start,
                               .is_change = true};
    if (loan.lender)
        offer_replace(&n->sources[CONFIG_PULL].loan, loan);
}

/* ---- what [node()] means in a loan ---- */

/* Returns whether the node has offered the function itself, and always with `nodes: [node()]`. */
static bool runs_its_own(const struct offer_pair *pair, struct slice type)
{
    uint32_t count = 0;
    const struct offer_item *items = offer_list_find(pair->own.list, type, &count);
    for (uint32_t i = 0; i < count; i++)
        if (items[i].nodes_at != OFFER_NAMES_SENDER)
            return false;
    return count > 0;
}

struct slice offer_loan_meaning(const struct offer_node *n, enum config_source source, const struct offer_item *item)
{
    const struct offer_pair *pair = &n->sources[source];
    return runs_its_own(pair, item->definition->type) ? n->name : slice_str(pair->loan.lender);
}

struct slice offer_loan_sender(const struct offer_node *n)
{
    const struct offer_pair *pair = &n->sources[CONFIG_PUSH];
    const struct offer_list *list = pair->loan.list;
    bool moves = list->names_sender && !offer_list_names(list, n->name);
    for (uint32_t i = 0; moves && i < list->count; i++)
        moves = list->items[i].nodes_at != OFFER_NAMES_SENDER || runs_its_own(pair, list->items[i].definition->type);
    return moves ? n->name : slice_str(pair->loan.lender);
}
