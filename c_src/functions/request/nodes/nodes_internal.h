/* nodes_internal.h: what the files of this folder share. */
#ifndef BEAMGATE_NODES_INTERNAL_H
#define BEAMGATE_NODES_INTERNAL_H

#include "functions/routes/unknown_nodes.h"
#include "request_releases.h"

/* What the gateway knows about the way to its nodes (see functions/routes). request_nodes.c keeps it up to date. */
struct routing {
    struct nodes_cache nodes;     /* the answers of nodes functions */
    struct unknown_nodes unknown; /* the nodes that have not been heard from */
    struct sticky_records *sticky;
    struct node_selector *selector;
};

/* Returns the offers from which unknown nodes may be expected, or NULL if the request's FunConfig came from no offer.
 */
static inline const struct offer_service *keyed_service(const struct request *r)
{
    return r->fc->digest ? request_service(r) : NULL;
}

/* Returns whether this node is unknown: the gateway has not heard from it yet, but it may well be running, so keyed
 * calls wait for it. */
static inline bool keyed_is_unknown(const struct request *r, struct slice node)
{
    const struct gateway *gw = r->gw;
    if (!unknown_nodes_may_exist(&gw->routing->unknown) && call_node_ready(&gw->o.call, node))
        return false;
    return unknown_nodes_has(&gw->routing->unknown, keyed_service(r), node);
}

#endif
