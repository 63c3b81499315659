/*
 * request_releases.h: decides which releases of a service may get a request, and on which nodes (S-205, S-206). A
 * release is a group of nodes that offer the same FunConfigs; several run side by side during a deploy.
 */
#ifndef BEAMGATE_REQUEST_RELEASES_H
#define BEAMGATE_REQUEST_RELEASES_H

#include "functions/offers/offer_query.h"
#include "request_nodes.h"

/* Checks FunConfigs against the arguments of one request, and caches the last results. The caller sets r and a, and
 * leaves the rest zero. */
struct fitting {
    const struct request *r;
    const struct asked *a;
    const struct fun_config *last_fit;
    const struct fun_config *last_misfit;
};

/* Returns whether the names of the request's arguments fit the FunConfig: none is unknown, and no required one is
 * missing. */
bool fitting_takes_arguments(struct fitting *f, const struct fun_config *fc);
/* Returns whether the request may switch from its own FunConfig to this one. */
bool request_may_take(const struct request *r, const struct fun_config *fc);
/* Returns the query that finds the request's function in the nodes' offers. */
struct offer_query request_query(const struct request *r);

/* The releases that may get a request. The pointers are valid only until the request next waits. */
struct releases {
    struct fun_config *senior; /* the FunConfig of the release that has run longest; its mode picks the node */
    uint64_t senior_release;
    /* For a `nodes: [node()]` function, the one node that takes all calls; `senior` is its FunConfig. Otherwise ptr is
     * NULL. */
    struct slice single_node;
    bool keeps_requests; /* whether releases that pick their nodes in another way than the senior one are excluded */
    uint32_t count; /* how many offers these releases have; they are the first entries of offer_service.candidates */
    struct nodes_sources sources;
};

/* Fills in *out from the service's offers of the request's function. */
void releases_find(struct releases *out, const struct offer_service *s, struct fitting *f);
/* Gives the request the union of the nodes of these releases. Call it right after releases_find(). Returns the same
 * steps as nodes_ask(). */
enum step releases_join_nodes(const struct releases *all, const struct offer_service *s, struct request *r,
                              struct failure *f);
/* Returns whether the node's FunConfig belongs to one of the releases that releases_find() has selected. */
bool releases_include(const struct releases *all, const struct offer_service *s, const struct request *r,
                      struct slice node);

#endif
