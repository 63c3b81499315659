/*
 * request_releases.h: decides which releases of a service may get a request, and whether a chosen node still offers its
 * FunConfig (S-205, S-206). A release is a group of nodes that offer the same FunConfigs; several run side by side
 * during a deploy.
 */
#ifndef BEAMGATE_REQUEST_RELEASES_H
#define BEAMGATE_REQUEST_RELEASES_H

#include "../record/request_record.h"
#include "functions/offers/offer_query.h"
#include "functions/offers/offer_store.h"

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
/* Returns the offers of the request's service, or NULL if it has none. */
struct offer_service *request_service(const struct request *r);
/* Returns what offer_config_for() needs to find the request's FunConfig on each of its nodes. */
struct offer_lookup request_lookup(const struct request *r, const struct offer_service *s, bool is_latest);

/* The nodes function of one release. */
struct nodes_source {
    struct fun_config *fc;
    uint64_t release;
    uint64_t started_us; /* when the release's longest running node was started */
    bool has_sound_node;
};

/* The nodes functions, one for each release, from which a request gets its nodes. */
struct nodes_sources {
    struct nodes_source each[ROUTE_RELEASES_MAX]; /* sorted so that the release that has run longest comes first */
    uint32_t count;
    bool has_lists; /* whether some other release lists its nodes, and has no nodes function */
};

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
/* Returns whether the node's FunConfig belongs to one of the releases that releases_find() has selected. */
bool releases_include(const struct releases *all, const struct offer_service *s, const struct request *r,
                      struct slice node);

/* ---- checking the chosen nodes against the offers ---- */

/* The offers may change while a request waits, so each node is checked again just before it is called. */

/* Returns whether some candidate node may by now offer another FunConfig than the one that the request uses. Each node
 * must then be checked before it is called. */
static inline bool choice_is_in_doubt(const struct request *r)
{
    const struct offer_store *offers = r->gw->o.offers;
    bool may_differ = offers && (r->route.is_mixed || r->route.epoch != offers->epoch);
    return may_differ && (r->fc->digest || r->fc->hooked_digest);
}

/* Returns whether the node may be called with the request's FunConfig. Use it when choice_is_in_doubt() is true. Sets
 * *coming if the node is about to offer its FunConfigs, so that waiting makes sense. */
bool choice_allows(const struct request *r, struct slice node, bool *coming);
/* Returns whether the request should choose its nodes again, because none of its own is left and another node offers
 * the function. `tried` is the number of its nodes on which the call has failed. Use it when choice_is_in_doubt() is
 * true. */
bool choice_is_outdated(const struct request *r, uint32_t tried);
/* Returns the node's own FunConfig if it differs from the one that the before hook was given, and otherwise NULL. Sets
 * *is_barred, and returns NULL, if the request must not go to this node at all. */
struct fun_config *choice_other_config(const struct request *r, struct slice node, bool *is_barred);
/* Explains why no node has taken the request, if the reason is that a connected node has no valid FunConfig for it.
 * Otherwise returns NULL. */
const struct failure *choice_why_no_node(const struct request *r);
/* Returns whether no running node has offered the request's service. CHOICE_DESERTED_WORDS is the log text for that
 * case. */
bool choice_is_deserted(const struct request *r);
#define CHOICE_DESERTED_WORDS "no running node has offered the service: start one, and let it push or be pulled"

#endif
