/*
 * seen_nodes.h: the names that discovery has seen lately, whether they fit a pattern or not (N-054). The module does no
 * I/O.
 */
#ifndef BEAMGATE_SEEN_NODES_H
#define BEAMGATE_SEEN_NODES_H

#include "base/map.h"
#include "cluster/discovery/node_set.h"

/* What the sources of a name say about it (N-055). The greatest value of all sources counts. */
enum listing {
    LISTING_UNKNOWN, /* never listed */
    LISTING_DROPPED,
    LISTING_CURRENT /* listed in the last answer that has come */
};

/* Another node that has the name of a connected one (N-7603). */
struct namesake {
    char address[64];         /* where it has last answered */
    handle_t link;            /* the link of the connected node at that time */
    uint64_t packets;         /* what that link had received by then */
    uint64_t proven_until_us; /* until when both nodes count as alive; 0: they never have */
};

struct seen_node {
    struct list item;
    const char *source;  /* "dns" or "seed"; NULL if the node is only known by its link */
    char address[64];    /* empty if a seed has listed it */
    char ip[48];         /* the same without the port */
    uint64_t listed_us;  /* when a source last led to it, or it had a link */
    uint64_t in_dns_us;  /* when DNS last gave its address; 0: never */
    uint64_t in_list_us; /* when another node last listed it; 0: never */
    uint64_t asked_us;
    struct namesake namesake;
    char refusal[120]; /* why the node at this address refuses the gateway (N-7605); empty if it does not */
    bool fits;
    bool is_asked;      /* a call of erlang:nodes/0 is under way there */
    bool is_of_sibling; /* only another worker has listed it (N-7602) */
    /* Only the part before the @, if epmd has listed a name that fits no pattern. A node that refuses the gateway does
     * not tell its name, so it has its address here. */
    char name[];
};

struct seen_nodes {
    const struct node_registry *registry;
    struct map by_name;
    struct list all;
    bool dns_fails;   /* whether the last answer for some name of discovery.dns had no address */
    bool dns_answers; /* whether the last answer for every name had one */
};

/* Makes an empty table. The registry is borrowed. */
void seen_nodes_init(struct seen_nodes *seen, const struct node_registry *registry);
/* Frees the table and all its records. */
void seen_nodes_fini(struct seen_nodes *seen);
/* Returns the record of the name, which is made if there is none. Returns NULL without memory or if the table is full.
 * Names that do not fit may only take a part of the table. */
struct seen_node *seen_nodes_need(struct seen_nodes *seen, struct slice name, bool fits);
/* Removes and frees the record. */
void seen_nodes_remove(struct seen_nodes *seen, struct seen_node *n);
/* Returns how the node was found: "list" if a set names it, "dns", "seed", or "" if in none of these ways. seen may be
 * NULL. */
const char *seen_nodes_source(const struct seen_nodes *seen, struct slice node);
/* Returns a node that refuses the gateway, or NULL. seen may be NULL. */
const struct seen_node *seen_nodes_find_refusing(const struct seen_nodes *seen);
/* Walks the names that fit no pattern, and the nodes that refuse: start with *pos = 0. Returns NULL at the end, or if
 * seen is NULL. */
const struct seen_node *seen_nodes_next_unfit(const struct seen_nodes *seen, size_t *pos);

#endif
