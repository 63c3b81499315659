/*
 * offer_loans.h: what one node's FunConfigs mean for another (S-202, S-203). None of this is called unless
 * offers_may_be_lent(). offer_service_review() is due after each change.
 */
#ifndef BEAMGATE_OFFER_LOANS_H
#define BEAMGATE_OFFER_LOANS_H

#include "functions/offers/offer_events.h"

/* A node that a push reaches. */
struct borrower {
    struct slice node;
    uint32_t creation; /* the start that gets the loan; 0: not known */
    bool is_for_any_start;
};

/* Lays the list beside the offer of a node that has a list already, unless that is later. Returns whether it did. */
bool offer_lent(struct offer_service *s, struct offer_list *list, const struct push_event *e, const struct borrower *to,
                bool is_change);
/* Does so for any start of a node that a push for others has at this position. */
bool offer_lent_by_script(struct offer_service *s, struct offer_list *list, const struct push_event *e,
                          struct slice node, uint32_t position);
/* Returns whether a push for others was accepted after that time. */
bool offer_has_later_script(const struct offer_service *s, uint64_t stamp);
/* Ends the loans of the pushes for others before this one. The offers beside them do not return. */
void offer_scripts_ended(struct offer_service *s, const struct push_event *e);
/* Lays the lender's answer beside the last one of a node whose pulls fail. */
void offer_answer_lent(struct offer_service *s, struct slice node, struct slice lender);
/* Takes over the record of a loan, as offer_restored() does. The list is NULL if the loan has ended. */
bool offer_restored_loan(struct offer_service *s, struct offer_list *list, const struct offer_record *record);

/* Returns the node that `[node()]` means in the item of the node's loan from that source. */
struct slice offer_loan_meaning(const struct offer_node *n, enum config_source source, const struct offer_item *item);
/* Returns the node whose offer the pushed loan would equal: the borrower if all of it moves, and else the lender. */
struct slice offer_loan_sender(const struct offer_node *n);

#endif
