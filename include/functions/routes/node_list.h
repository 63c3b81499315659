/* node_list.h: lists of nodes' names, which the cache of nodes functions and routes share. */
#ifndef BEAMGATE_NODE_LIST_H
#define BEAMGATE_NODE_LIST_H

#include "base/map.h"
#include "functions/rules/fun_config.h"

enum { NODE_LIST_MAX = 1024 };

struct node_list {
    uint32_t refs;
    uint32_t count;
    struct slice *name;
    struct fun_config *fc;  /* the owner of the names, if the list is that FunConfig's own; else NULL */
    uint64_t *ids;          /* the nodes' ids for bounds, from malloc(); NULL until a bound has needed them */
    uint64_t asked_us;      /* when a nodes function was asked for it, or for its newest part; 0: none was */
    uint32_t checked_epoch; /* the epoch of the offers in which its nodes were found to offer the function */
};

/* The next three functions return a list with one reference, or NULL without memory. This one copies the names. */
struct node_list *node_list_new(const struct slice *names, uint32_t count) MUST_CHECK;
struct node_list *node_list_of_config(struct fun_config *fc) MUST_CHECK;
/* Reads a checked term (E-161). Also returns NULL if the term is no list, or too long. */
struct node_list *node_list_of_term(struct slice term) MUST_CHECK;
/* Add a reference to the list, and drop one. l may be NULL. */
struct node_list *node_list_ref(struct node_list *l);
void node_list_unref(struct node_list *l);
/* Sorts the names of a list that nobody else holds yet, and that is no FunConfig's own. */
void node_list_sort(struct node_list *l);
/* Returns the index of the node among the names, or count. */
uint32_t node_list_index(const struct slice *names, uint32_t count, struct slice node);

/* A builder of a list that has each node once, in the order of adding. It begins all zero. */
struct node_join {
    struct map seen;
    struct buf names; /* slices, which are borrowed until the end */
};

void node_join_add(struct node_join *join, struct slice node);
/* Adds the nodes of a checked term. */
void node_join_term(struct node_join *join, struct slice term);
/* Frees the join, and returns as node_list_new() does. */
struct node_list *node_join_end(struct node_join *join) MUST_CHECK;

#endif
