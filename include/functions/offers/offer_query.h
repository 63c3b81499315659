/*
 * offer_query.h: finds the FunConfig with which a function is called on a given node (S-204..S-207). These functions
 * change no offer.
 */
#ifndef BEAMGATE_OFFER_QUERY_H
#define BEAMGATE_OFFER_QUERY_H

#include "functions/offers/offer_store.h"

struct offer_query {
    struct slice type;
    struct slice version;
    bool is_latest; /* whether to take each node's highest enabled version, and ignore `version` */
};

/* Whether a node's offer has a function, has a refused FunConfig for it, or lacks it; or the node has no offer. */
enum offer_verdict { OFFER_HAS_IT, OFFER_REFUSES_IT, OFFER_LACKS_IT, OFFER_NO_LIST };

/* Returns the offer or loan that takes precedence for the node, of both its pulled and its pushed ones. Returns NULL if
 * none is in use. */
const struct offer *offer_of(const struct offer_service *s, const struct offer_node *n);
/* Looks up the function in the node's offers that are valid now (OFFER_COUNTS), and fills in *out if the result is
 * OFFER_HAS_IT. n may be NULL. A node that has no valid offer because its push was refused gives OFFER_REFUSES_IT for
 * every function. */
enum offer_verdict offer_find_counting(const struct offer_service *s, const struct offer_node *n,
                                       const struct offer_query *q, struct offer_candidate *out);
/* Fills s->candidates with each node's offer of the function, and returns their number. */
uint32_t offer_find_all(const struct offer_service *s, const struct offer_query *q);
/* For an item with `nodes: [node()]`, returns the node that this means. In a loan it may be the lender. */
struct slice offer_item_sender(const struct offer_node *n, enum config_source source, const struct offer_item *item);

/* The context in which offer_config_for() answers for one request. The caller fills in the fields up to nodes_count,
 * and leaves the rest zero. */
struct offer_lookup {
    const struct offer_service *service;
    struct offer_query query;
    struct fun_config *fc; /* the request's current FunConfig, which is returned for any offer with the same digest */
    const struct slice *nodes; /* the request's nodes */
    uint32_t nodes_count;
    /* The remaining fields are private. */
    enum { LENDERS_UNKNOWN, LENDERS_FOR_NODES_WITHOUT_LIST, LENDERS_FOR_ALL } lenders;
    uint32_t candidates_count;
};

/* Returns the FunConfig with which the function is called on this node, or NULL if the node must not be called. It may
 * overwrite service->candidates. */
struct fun_config *offer_config_for(struct offer_lookup *l, struct slice node);
/* Returns whether any of the lookup's nodes has a valid offer of the function, and a better rank than `below`. */
bool offer_is_among_nodes(const struct offer_lookup *l, enum node_rank below);

/* Fills `out` with the distinct FunConfigs that the nodes offer for fc's function, and returns their number. Returns 0
 * while all nodes run the same release. With is_latest, each node's highest version is taken. */
uint32_t offer_distinct_configs(const struct offer_store *store, const struct fun_config *fc, bool is_latest,
                                const struct fun_config **out, uint32_t max);

/* Returns whether `nodes: {Node, :list, []}` means only the nodes that offer this service, and not all connected nodes.
 * is_code_node identifies the code nodes, which never count as the service's own. */
bool offer_has_own_nodes(const struct offer_service *s, bool (*is_code_node)(const void *ctx, struct slice node),
                         const void *ctx);

/* Returns whether the function's last node has gone so recently that callers should be told to retry (S-201). If
 * version.ptr is NULL, any version matches. */
bool offer_store_misses(const struct offer_store *store, struct slice service, struct slice type, struct slice version);
/* Like offer_store_misses(), for any function for which fits() returns true. */
bool offer_store_misses_any(const struct offer_store *store,
                            bool (*fits)(const void *ctx, struct slice service, struct slice type), const void *ctx);

#endif
