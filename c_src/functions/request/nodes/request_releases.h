/* request_releases.h: which releases of a service may get a request, and on which nodes (S-205, S-206). */
#ifndef BEAMGATE_REQUEST_RELEASES_H
#define BEAMGATE_REQUEST_RELEASES_H

#include "functions/offers/offer_query.h"
#include "request_nodes.h"

/* Judges FunConfigs by one request. The caller sets r and a. */
struct fitting {
    const struct request *r;
    const struct asked *a;
    const struct fun_config *last_fit;
    const struct fun_config *last_misfit;
};

/* Returns whether the FunConfig has the names of the request's arguments. */
bool fitting_takes_arguments(struct fitting *f, const struct fun_config *fc);
/* Returns whether the request may go on with the FunConfig in place of its own. */
bool request_may_take(const struct request *r, const struct fun_config *fc);
/* Returns the request's question about its function. */
struct offer_query request_query(const struct request *r);

/* The releases that may get a request. Its pointers last until the request waits. */
struct releases {
    struct fun_config *senior; /* the FunConfig of the one that has run longest, whose mode draws the node */
    uint64_t senior_release;
    struct slice single_node; /* the one node of [node()], whose FunConfig senior is; ptr NULL: there are several */
    bool keeps_requests;      /* whether another way of choosing nodes must not mix with the senior's */
    uint32_t count;           /* of their offers, at the head of the service's candidates */
    struct nodes_sources sources;
};

/* Looks at the service's offers of the request's function. */
void releases_find(struct releases *out, const struct offer_service *s, struct fitting *f);
/* Right after that, gives the request their joined nodes. Returns as nodes_ask() does. */
enum step releases_join_nodes(const struct releases *all, const struct offer_service *s, struct request *r,
                              struct failure *f);
/* Returns whether the node's FunConfig belongs to those releases. */
bool releases_include(const struct releases *all, const struct offer_service *s, const struct request *r,
                      struct slice node);

#endif
