/*
 * pull_loans.c: with requests.borrow_configs, if a node's pulls fail while another node of its release changes its
 * FunConfigs, the failing node borrows the new ones (S-202).
 *
 * Each gateway pulls in its own order, so one may make that loan and another not, until the node answers again.
 */
#include "config_pull.h"

#include "functions/offers/offer_loans.h"

static const struct node_pull *find_lender(const struct pulled_service *s, uint64_t release)
{
    list_each (p, struct node_pull, link, &s->pulls) {
        const struct offer *its = p->has_answered ? pull_offer(p) : NULL;
        if (its && !its->lender && its->list->count > 0 && p->left_release == release)
            return p;
    }
    return NULL;
}

void pull_lend_answers(struct pulled_service *s)
{
    list_each (p, struct node_pull, link, &s->pulls) {
        bool has_failed = !p->has_answered && p->state == PULL_IDLE;
        const struct offer *last = has_failed ? pull_offer(p) : NULL;
        const struct node_pull *lender = last ? find_lender(s, last->list->release) : NULL;
        if (!lender)
            continue;
        offer_answer_lent(s->offers, p->node, lender->node);
        p->list_hash = p->left_release = 0;
        p->is_settled = false;
        offer_service_review(s->offers);
    }
}
