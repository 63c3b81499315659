/* connected_node.h: the registry's record of a node that is up, for node_set.c and unlisted_nodes.c. */
#ifndef BEAMGATE_CONNECTED_NODE_H
#define BEAMGATE_CONNECTED_NODE_H

#include "cluster/discovery/node_set.h"

/* What a set makes of a node that DNS does not list (N-7600). Of the verdicts of all its sets, the greatest counts. */
enum listing_verdict {
    VERDICT_NONE,          /* No set gives the node work. It is unlisted, since a FunConfig may still name it. */
    VERDICT_NO_RIVAL,      /* DNS lists no node of the set, so there is none to prefer. */
    VERDICT_SECOND_CHOICE, /* DNS lists at least half of the set. */
    VERDICT_NEEDED         /* The few nodes that DNS lists may be unable to carry the load. */
};

struct connected_node {
    struct list item;
    struct dist_link *link;
    bool is_gateway;
    bool came_uninvited; /* whether it may be a visitor */
    /* The rest belongs to unlisted_nodes.c. */
    bool awaits_dns; /* whether only a pattern names the node, and DNS does not list it */
    enum listing_verdict verdict;
    char name[];
};

/* Returns the record of the node, or NULL if it is not connected. */
static inline struct connected_node *find_connected(const struct node_registry *r, struct slice node)
{
    return map_get(&r->connected_by_name, node);
}

#endif
