/* offer_query.h: by which FunConfig a node is called (S-204..S-207). Nothing here changes an offer. */
#ifndef BEAMGATE_OFFER_QUERY_H
#define BEAMGATE_OFFER_QUERY_H

#include "functions/offers/offer_store.h"

struct offer_query {
    struct slice type;
    struct slice version;
    bool is_latest; /* each node's highest enabled version, in place of that one */
};

/* What a node's list says of a function. */
enum offer_verdict { OFFER_HAS_IT, OFFER_REFUSES_IT, OFFER_LACKS_IT, OFFER_NO_LIST };

/* Returns the node's offer or loan that goes first, or NULL if none serves. */
const struct offer *offer_of(const struct offer_service *s, const struct offer_node *n);
/* Looks into the node's lists that serve. With OFFER_HAS_IT, *out is filled. */
enum offer_verdict offer_find(const struct offer_service *s, const struct offer_node *n, const struct offer_query *q,
                              struct offer_candidate *out);
/* The same for the lists that count. n may be NULL. A node whose push was refused refuses all. */
enum offer_verdict offer_find_counting(const struct offer_service *s, const struct offer_node *n,
                                       const struct offer_query *q, struct offer_candidate *out);
/* Puts all nodes' offers of a function into s->candidates, and returns how many. */
uint32_t offer_find_all(const struct offer_service *s, const struct offer_query *q);
/* Returns the node that an item names, if that is only its sender. */
struct slice offer_item_sender(const struct offer_node *n, enum config_source source, const struct offer_item *item);

/* One request's question. The caller fills the first part, and leaves the rest zero. */
struct offer_lookup {
    const struct offer_service *service;
    struct offer_query query;
    struct fun_config *fc;     /* the request's present FunConfig, which stands for all with its digest */
    const struct slice *nodes; /* the request's nodes */
    uint32_t nodes_count;
    /* private */
    enum { LENDERS_UNKNOWN, LENDERS_FOR_NODES_WITHOUT_LIST, LENDERS_FOR_ALL } lenders;
    uint32_t candidates_count;
};

/* Returns the FunConfig by which the node is called, or NULL if it gets no call. It may use service->candidates. */
struct fun_config *offer_config_for(struct offer_lookup *l, struct slice node);
/* Returns whether one of the lookup's nodes has the function in a list that counts, and a rank below this one. */
bool offer_is_among_nodes(const struct offer_lookup *l, enum node_rank below);

/* Puts the distinct FunConfigs by which nodes are called for fc's function into out, and returns how many. It finds
 * none while all nodes are called by one. With is_latest, each node's highest version counts. */
uint32_t offer_distinct_configs(const struct offer_store *store, const struct fun_config *fc, bool is_latest,
                                const struct fun_config **out, uint32_t max);

/* Returns whether {Node, :list, []} means the service's own nodes. is_code_node tells the nodes that never are. */
bool offer_has_own_nodes(const struct offer_service *s, bool (*is_code_node)(const void *ctx, struct slice node),
                         const void *ctx);

/* Returns whether the last node of this function has gone so recently that callers should try again (S-201). A
 * version ptr of NULL stands for any. */
bool offer_store_misses(const struct offer_store *store, struct slice service, struct slice type, struct slice version);
/* Returns whether fits() says yes to any such function. */
bool offer_store_misses_any(const struct offer_store *store,
                            bool (*fits)(const void *ctx, struct slice service, struct slice type), const void *ctx);

#endif
