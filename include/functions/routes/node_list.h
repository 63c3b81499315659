/*
 * node_list.h: reference-counted lists of node names, which the cache of nodes functions shares with the requests'
 * routes.
 */
#ifndef BEAMGATE_NODE_LIST_H
#define BEAMGATE_NODE_LIST_H

#include "base/map.h"
#include "functions/rules/fun_config.h"

enum { NODE_LIST_MAX = 1024 };

struct node_list {
    uint32_t refs;
    uint32_t count;
    struct slice *name;
    struct fun_config *fc; /* if the names are a FunConfig's own list, that FunConfig, which owns them; else NULL */
    uint64_t *ids;         /* the nodes' ids for max_running_per_node, from malloc(); NULL until they are needed */
    uint64_t asked_us; /* when the nodes function was called that returned the list, or its newest part; 0: none was */
    uint64_t serial;   /* tells it from every other list of the process; 0 for a FunConfig's own list */
};

/* The next three functions return a list with one reference, or NULL without memory. This one copies the names. */
struct node_list *node_list_new(const struct slice *names, uint32_t count) MUST_CHECK;
struct node_list *node_list_of_config(struct fun_config *fc) MUST_CHECK;
/* Makes a list from a validated Erlang term (E-161). It also returns NULL if the term is not a list, or has more than
 * NODE_LIST_MAX elements. */
struct node_list *node_list_of_term(struct slice term) MUST_CHECK;
/* node_list_ref() adds a reference and returns the list, and node_list_unref() drops one. Both accept NULL. */
struct node_list *node_list_ref(struct node_list *l);
void node_list_unref(struct node_list *l);
/* Sorts the names in place. The caller must hold the only reference, and the list must not come from
 * node_list_of_config(). */
void node_list_sort(struct node_list *l);
/* Returns the index of the node in `names`, or `count` if it is not there. */
uint32_t node_list_index(const struct slice *names, uint32_t count, struct slice node);

/* Builds a list of nodes without duplicates, in the order in which they are added. Start with all fields zero. */
struct node_join {
    struct map seen;
    struct buf names; /* an array of struct slice; the names must stay valid until node_join_end() */
};

void node_join_add(struct node_join *join, struct slice node);
/* Adds the nodes in a validated Erlang list. */
void node_join_term(struct node_join *join, struct slice term);
/* Frees the builder, and returns the finished list with one reference, or NULL without memory. */
struct node_list *node_join_end(struct node_join *join) MUST_CHECK;

#endif
