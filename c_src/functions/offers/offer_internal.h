/*
 * offer_internal.h: what the files of functions/offers share.
 *   offer_store.c      services, and the records of their nodes
 *   offer_list.c       lists of FunConfigs
 *   offer_events.c     a node has pushed, answered, or been refused
 *   offer_review.c     a node has come, restarted or gone: which lists count, and which release serves
 *   offer_departed.c   what is kept of nodes that have gone
 *   offer_query.c      a node's FunConfig
 *   offer_choice.c     the rankings
 *   offer_apply.c      the config_db
 *   offer_reach.c      which nodes a push has not reached, and which depend on borrowing
 *   offer_report.c, offer_troubles.c   what operators are told
 * and, only with borrowing:
 *   offer_loans.c      a node has got a loan
 *   offer_borrowing.c  the FunConfig of a node that has none
 */
#ifndef BEAMGATE_OFFER_INTERNAL_H
#define BEAMGATE_OFFER_INTERNAL_H

#include "functions/offers/offer_loans.h"
#include "functions/offers/offer_query.h"

/* ---- offer_store.c ---- */

/* Returns the node's record, which is added if it is new, or NULL without room. */
struct offer_node *offer_node_get(struct offer_service *s, struct slice name);
void offer_node_free(struct offer_service *s, struct offer_node *n);
/* Puts the new offer, with references of its own to its lists, in place of all that *o had. It takes the lender. */
void offer_replace(struct offer *o, struct offer with);
void offer_refusal_clear(struct offer_node *n);
/* Ends the offer and the loan. */
void offer_pair_clear(struct offer_pair *pair);

static inline struct offer *offer_pair_current(struct offer_pair *pair)
{
    return pair->loan.lender ? &pair->loan : &pair->own;
}

/* ---- offer_events.c ---- */

/* Returns whether the node has a pushed offer or loan of that time or later. */
bool offer_has_push_since(const struct offer_node *n, uint64_t stamp);
/* Puts the push, with its lender if it is a loan, into one of the node's two. */
void offer_put_push(struct offer_service *s, struct offer_node *n, struct offer with, const struct push_event *e);
/* Does so for a record, unless that one of the two is later. It takes the lender. Returns whether it did. */
bool offer_put_record(struct offer_service *s, struct offer_list *list, const struct offer_record *record,
                      char *lender);

/* ---- offer_departed.c ---- */

/* Remembers for a while the functions of a list that has stopped counting, since its node has gone. */
void offer_departed(struct offer_service *s, enum config_source source, struct offer_list *list);
/* Forgets those of a source. */
void offer_departed_clear(struct offer_service *s, enum config_source source);
/* Another version was accepted, so nodes that have gone for good are let go. */
void offer_outlive_gone(struct offer_service *s);
/* Drops what has been kept for long enough, and the offers of lost nodes beyond their number. */
void offer_drop_surplus(struct offer_service *s);
/* Returns when that is due next, or UINT64_MAX. */
uint64_t offer_surplus_due_us(const struct offer_service *s);

/* ---- offer_query.c ---- */

/* Returns whether the node's last push was refused for its FunConfigs after its list from that source had come. */
bool offer_precedes_refusal(const struct offer_service *s, const struct offer_node *n, enum config_source source);
/* Returns what the rankings need of the node's present list from that source, without any function. */
struct offer_candidate offer_candidate_of(const struct offer_service *s, const struct offer_node *n,
                                          enum config_source source);
/* Returns whether the node is connected, and has no list that counts since its push was refused. */
bool offer_node_is_barred(const struct offer_node *n);

/* ---- offer_borrowing.c ---- */

/* Is offer_config_for() for a node that has no list, or whose list lacks the function. */
struct fun_config *offer_borrow_config(struct offer_lookup *l, struct slice node, enum offer_verdict verdict);

/* ---- offer_apply.c ---- */

/* Stores the next functions that serve, or with at_once all. Returns whether the config_db has caught up. */
bool offer_apply_step(struct offer_service *s, bool at_once);

/* ---- offer_reach.c ---- */

/* Returns whether a FunConfig of the node's own list may name that node. */
bool offer_may_run_on(const struct offer_list *list, struct slice node);
/* Returns whether a FunConfig that serves is known to name the node, which has no list. */
bool offer_would_call(const struct offer_service *s, const struct offer_node *n);

/* ---- offer_troubles.c, offer_report.c ---- */

/* Logs each trouble of a node when it begins. */
void offer_log_troubles(struct offer_service *s);
/* Logs that another node takes the calls of [node()], if one does. */
void offer_log_takeover(struct offer_service *s);

#endif
