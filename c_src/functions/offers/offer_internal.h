/*
 * offer_internal.h: declarations that the files of functions/offers share. offer_store.h explains the terms.
 *   offer_store.c       services, and the records of their nodes
 *   offer_list.c        lists of FunConfigs
 *   offer_events.c      a node has pushed, answered a pull, or been refused
 *   offer_review.c      a node has come, restarted or gone: which offers are valid, and which release is used
 *   offer_departed.c    what is remembered of nodes that have gone
 *   offer_query.c       finds the FunConfig for a node
 *   offer_choice.c      ranks offers
 *   offer_apply.c       updates the config_db
 *   offer_reach.c       which nodes a push has not reached, and which depend on borrowing
 *   offer_report.c, offer_troubles.c   what operators are told
 * These are used only if nodes may borrow FunConfigs:
 *   offer_loans.c       another node has pushed FunConfigs for a node
 *   offer_borrowing.c   picks the FunConfig for a node that has not offered the function
 */
#ifndef BEAMGATE_OFFER_INTERNAL_H
#define BEAMGATE_OFFER_INTERNAL_H

#include "functions/offers/offer_loans.h"
#include "functions/offers/offer_query.h"

/* ---- offer_store.c ---- */

/* Returns the node's record, and adds one if the node is new. Returns NULL if the service has too many nodes, or memory
 * runs out. */
struct offer_node *offer_node_get(struct offer_service *s, struct slice name);
void offer_node_free(struct offer_service *s, struct offer_node *n);
/* Replaces *o with the new offer. It adds references to the new offer's lists, and takes ownership of the string
 * with.lender. */
void offer_replace(struct offer *o, struct offer with);
void offer_refusal_clear(struct offer_node *n);
/* Removes both the node's own offer and its loan. */
void offer_pair_clear(struct offer_pair *pair);

static inline struct offer *offer_pair_current(struct offer_pair *pair)
{
    return pair->loan.lender ? &pair->loan : &pair->own;
}

/* ---- offer_events.c ---- */

/* Returns whether the node has a pushed offer or a loan whose timestamp is `stamp` or later. */
bool offer_has_push_since(const struct offer_node *n, uint64_t stamp);
/* Stores a push for the node: as its loan if with.lender is set, and otherwise as its own offer. */
void offer_put_push(struct offer_service *s, struct offer_node *n, struct offer with, const struct push_event *e);
/* Like offer_put_push(), for a saved record. Does nothing if the node already has a later offer or loan of that kind.
 * Returns whether it was stored, and takes ownership of `lender` in either case. */
bool offer_put_record(struct offer_service *s, struct offer_list *list, const struct offer_record *record,
                      char *lender);

/* ---- offer_departed.c ---- */

/* Call this when an offer stops being valid because its node has gone. Its functions are remembered for a while, so
 * that callers are told to retry. */
void offer_departed(struct offer_service *s, enum config_source source, struct offer_list *list);
/* Forgets the functions that offer_departed() has remembered for this source (pull or push). */
void offer_departed_clear(struct offer_service *s, enum config_source source);
/* Call this when a new config_version has been accepted. The gateway then stops reconnecting to nodes that have
 * stopped, or have been lost for a long time. */
void offer_outlive_gone(struct offer_service *s);
/* Frees the remembered functions whose time is up, and the oldest offers of lost nodes if there are too many. */
void offer_drop_surplus(struct offer_service *s);
/* Returns when offer_drop_surplus() next has work to do, or UINT64_MAX. */
uint64_t offer_surplus_due_us(const struct offer_service *s);

/* ---- offer_query.c ---- */

/* Returns whether the node's offer from this source is older than a push of the node that was refused for invalid
 * FunConfigs. */
bool offer_precedes_refusal(const struct offer_service *s, const struct offer_node *n, enum config_source source);
/* Returns a candidate for ranking the node's current offer from this source as a whole. The fields that describe one
 * function are left empty. */
struct offer_candidate offer_candidate_of(const struct offer_service *s, const struct offer_node *n,
                                          enum config_source source);
/* Returns whether the node is connected, but has no valid offer because its push was refused. */
bool offer_node_is_barred(const struct offer_node *n);

/* ---- offer_borrowing.c ---- */

/* The part of offer_config_for() that handles a node which has no offer, or whose offer lacks the function. */
struct fun_config *offer_borrow_config(struct offer_lookup *l, struct slice node, enum offer_verdict verdict);

/* ---- offer_apply.c ---- */

/* Writes the next batch of functions to the config_db, or all of them with at_once. Returns whether the config_db is
 * now up to date. */
bool offer_apply_step(struct offer_service *s, bool at_once);

/* ---- offer_reach.c ---- */

/* Returns whether any FunConfig in the list, which this node has offered, may run on the node itself. */
bool offer_may_run_on(const struct offer_list *list, struct slice node);
/* Returns whether the node, which has no offer, is known to be named by a FunConfig in use, either in its list or by
 * its nodes function. */
bool offer_would_call(const struct offer_service *s, const struct offer_node *n);

/* ---- offer_troubles.c, offer_report.c ---- */

/* Logs each node's problem (enum offer_trouble) once, when it first appears. */
void offer_log_troubles(struct offer_service *s);
/* Logs it if the calls of the service's `nodes: [node()]` functions have moved to another node. */
void offer_log_takeover(struct offer_service *s);

#endif
