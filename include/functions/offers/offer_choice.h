/*
 * offer_choice.h: when several nodes offer the same function, decides whose offer is used. The rules are in
 * offer_choice.c.
 */
#ifndef BEAMGATE_OFFER_CHOICE_H
#define BEAMGATE_OFFER_CHOICE_H

#include "base/call.h"
#include "functions/rules/config_failed.h"

/* One node's offer of one function, together with the node's current state. */
struct offer_candidate {
    struct slice node;
    enum node_rank rank;
    enum config_source source;
    uint64_t started_us; /* wall-clock time at which the node started; 0: not known */
    uint64_t pushed_us;  /* wall-clock time of the last push of its config_version; 0: none */
    uint64_t accepted;   /* wall-clock time at which a push with this content was last accepted; 0: never */
    uint64_t changed_us; /* wall-clock time at which the running node pushed a change; 0: it has not */
    uint64_t release;
    uint32_t position; /* the node's index in the service's list of nodes */
    bool counts;
    bool is_pulled; /* whether it is ranked like a pulled offer: by when its node started */
    bool is_starting;
    bool is_disabled; /* whether this node has disabled the function, while others may not have */
    bool is_misfit;   /* whether the names of the request's arguments do not fit this FunConfig */
    bool names_itself;
    struct definition *definition;
    /* The FunConfig's list of nodes, as a term. It is empty for a nodes function, and ptr is NULL if the list has only
     * the node that sent it. */
    struct slice nodes;
    struct slice sender; /* if nodes.ptr is NULL, the one node in the list */
};

struct offer_choice {
    const struct offer_candidate *serving; /* the offer that wins; NULL if there are no candidates */
    const struct offer_candidate *origin;  /* the healthiest node that offers the winning FunConfig */
    /* Whether each offer names only its own node (`nodes: [node()]`), so that the winner takes all calls. */
    bool is_single;
};

/* Picks the winning offer. The order of the candidates does not matter. */
struct offer_choice offer_choose(const struct offer_candidate *all, uint32_t count);
/* Picks the offer whose release stands for the service, or NULL. Unlike in offer_choose(), the newest release wins also
 * among pulled `nodes: [node()]` offers. */
const struct offer_candidate *offer_choose_lead(const struct offer_candidate *all, uint32_t count);
/* Returns whether a's node ranks before b's: it is in a better state, or in the same state and has run longer. Ties are
 * broken by name, so two nodes are never equal. */
bool offer_is_senior(const struct offer_candidate *a, const struct offer_candidate *b);

#endif
