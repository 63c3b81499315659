/* offer_choice.h: which of several nodes' offers of a function goes first. offer_choice.c has the rankings. */
#ifndef BEAMGATE_OFFER_CHOICE_H
#define BEAMGATE_OFFER_CHOICE_H

#include "base/call.h"
#include "functions/rules/config_failed.h"

/* One node's offer of one function, and that node's present state. */
struct offer_candidate {
    struct slice node;
    enum node_rank rank;
    enum config_source source;
    uint64_t started_us; /* time of day at which the node started; 0: not known */
    uint64_t pushed_us;  /* time of day of the last push of its version; 0: none */
    uint64_t accepted;   /* time of day at which its content was last accepted; 0: never */
    uint64_t changed_us; /* time of day of its own push at run time; 0: none */
    uint64_t release;
    uint32_t position; /* its place in the service's list of nodes */
    bool counts;
    bool is_pulled; /* whether it is ranked by its node's start, as answers are */
    bool is_starting;
    bool is_disabled; /* for this node alone */
    bool is_misfit;   /* whether it cannot take the request's arguments */
    bool names_itself;
    struct definition *definition;
    struct slice nodes;  /* the FunConfig's list; empty for a function; ptr NULL for a list of just the sender */
    struct slice sender; /* the node that such a list names */
};

struct offer_choice {
    const struct offer_candidate *serving; /* NULL if there are no candidates */
    const struct offer_candidate *origin;  /* the best node with the same FunConfig */
    bool is_single;                        /* whether that node takes all calls */
};

/* Chooses among the candidates, whose order does not matter. per_node is requests.per_node_configs. */
struct offer_choice offer_choose(const struct offer_candidate *all, uint32_t count, bool per_node);
/* Returns whether a's node is sound where b's is not, or else has run longer. No two nodes are equal in that. */
bool offer_is_senior(const struct offer_candidate *a, const struct offer_candidate *b);

#endif
