/*
 * offer_loans.h: with borrowing, one node may supply the FunConfigs for another. What a node gets that way is a "loan"
 * (S-202, S-203). These functions are called only if offers_may_be_lent() is true. Call offer_service_review() after
 * each change.
 */
#ifndef BEAMGATE_OFFER_LOANS_H
#define BEAMGATE_OFFER_LOANS_H

#include "functions/offers/offer_events.h"

/* A node for which another node has pushed FunConfigs. */
struct borrower {
    struct slice node;
    uint32_t creation; /* the start of the node for which the loan is valid; 0: not known */
    bool is_for_any_start;
};

/* Stores the list as the borrower's loan, beside its own offer. Does nothing if the borrower already has this list or a
 * later push. Returns whether it was stored. */
bool offer_lent(struct offer_service *s, struct offer_list *list, const struct push_event *e, const struct borrower *to,
                bool is_change);
/* Like offer_lent(), for a push by a deploy script, whose loan stays valid over the node's restarts. `position` is the
 * node's index in the PushConfig's nodes. */
bool offer_lent_by_script(struct offer_service *s, struct offer_list *list, const struct push_event *e,
                          struct slice node, uint32_t position);
/* Returns whether a deploy script's push was accepted after the time `stamp`. */
bool offer_has_later_script(const struct offer_service *s, uint64_t stamp);
/* Ends the loans of all deploy scripts that pushed before this one. The nodes' own earlier offers do not become valid
 * again. */
void offer_scripts_ended(struct offer_service *s, const struct push_event *e);
/* Lends the list that was pulled from `lender` to a node whose own pulls fail. The node's last answer is kept beside
 * it. */
void offer_answer_lent(struct offer_service *s, struct slice node, struct slice lender);
/* Like offer_restored(), for the record of a loan. The list is NULL if the loan has ended. */
bool offer_restored_loan(struct offer_service *s, struct offer_list *list, const struct offer_record *record);

/* Returns which node `nodes: [node()]` means in this item of the node's loan: the borrower if its own FunConfigs of the
 * function also have `[node()]`, and otherwise the lender. */
struct slice offer_loan_meaning(const struct offer_node *n, enum config_source source, const struct offer_item *item);
/* Returns the node that counts as the sender of the node's pushed loan. That is the borrower if the loan names the
 * borrower only through `[node()]`, and every `[node()]` in it means the borrower. Otherwise it is the lender. */
struct slice offer_loan_sender(const struct offer_node *n);

#endif
