/*
 * nodes_cache.h: caches the answers of nodes functions. A nodes function is an {M, F, A} that a FunConfig has in place
 * of a list of nodes (E-160). PhoenixGenApi evaluates it for each request. Here it is called on a node, and all
 * requests share the answer; while several releases run, it is called once for each. Such a call is a "question". The
 * cache knows nothing about requests.
 */
#ifndef BEAMGATE_NODES_CACHE_H
#define BEAMGATE_NODES_CACHE_H

#include "functions/offers/offer_store.h"
#include "functions/routes/node_list.h"

#define ANY_RELEASE 0

/* The owner fills in the fields up to `ctx`, and leaves the rest zero. */
struct nodes_cache {
    const struct call_ops *call;
    struct timers *timers;
    const struct offer_store *offers;  /* the nodes' offers, to find a node to ask; may be NULL */
    const struct node_set *code_nodes; /* the nodes of requests.code_nodes; may be NULL */
    uint64_t lifetime_us;              /* how long an answer is used before the function is called again */
    bool sorts_answers;                /* whether the nodes in an answer are sorted by name */
    /* Returns a code node that has the function, or an empty slice. */
    struct slice (*code_node)(void *ctx, const struct mfa *function);
    /* Sets *node to the i-th node that is known to serve the service. Returns false if there are no more. */
    bool (*service_node)(void *ctx, struct slice service, uint32_t i, struct slice *node);
    /* Is called for each entry of nodes_state.waiters when the call that it waits for has ended. */
    void (*wake)(struct list *waiter);
    void *ctx;

    uint64_t tick; /* a logical clock, which advances whenever a call of a nodes function begins or ends */
    struct map entries;
    struct buf key;
};

enum nodes_question {
    QUESTION_NONE,
    QUESTION_PENDING,
    QUESTION_OVERDUE /* The call has timed out on one node, and is now running on the next. */
};

enum nodes_failure { NODES_NO_FAILURE, NODES_NO_LIST, NODES_NO_ANSWER };

/* What the cache knows about one nodes function in one release. The pointers are valid until the cache changes. */
struct nodes_state {
    struct node_list *list; /* the last answer, however old; NULL: none */
    bool is_fresh;
    bool is_own;          /* whether the gateway makes the list itself, without calling a node */
    bool has_failed_keys; /* whether a call has ever timed out while a hash or sticky function needed its answer */
    /* The last call of the nodes function that has ended: */
    uint64_t asked_tick;
    uint64_t ended_tick;
    enum nodes_failure failure;
    struct slice reason; /* the failure's reason as a term; may be empty */
    /* The call that is running now, if `question` is not QUESTION_NONE: */
    enum nodes_question question;
    uint64_t question_tick;
    uint64_t question_us;
    struct list *waiters;
};

/* Cancels the running calls and frees the cache. No request may still be waiting for an answer. */
void nodes_cache_fini(struct nodes_cache *c);
/* Returns the cached answer for ANY_RELEASE if it is fresh, and otherwise NULL. The list is valid until the cache
 * changes. */
struct node_list *nodes_cache_fresh(struct nodes_cache *c, const struct fun_config *fc);
/* Returns the state of the FunConfig's nodes function in one release. */
struct nodes_state nodes_cache_state(struct nodes_cache *c, const struct fun_config *fc, uint64_t release);
/* Calls the nodes function, unless a call is already running. An old answer counts as fresh for another second, so that
 * other requests need not wait meanwhile. Sets *is_connecting if a node that could answer is still being connected.
 * Each release of the service has a cached answer of its own. */
void nodes_cache_ask(struct nodes_cache *c, struct fun_config *fc, uint64_t release, bool *is_connecting);
/* Marks the service's cached answers as outdated, and also the answers of calls that are still running. */
void nodes_cache_expire(struct nodes_cache *c, struct slice service);
/* Call this when a node connects or disconnects. Expires the cached lists of connected nodes, and the answers in which
 * no node is usable. */
void nodes_cache_links_changed(struct nodes_cache *c);

/* A nodes function that has timed out and not answered since, or that has been running for several seconds. The slices
 * are valid until the cache changes. */
struct hanging_function {
    struct slice service;
    struct slice module;
    struct slice function;
};

/* Walks the hanging functions: start with *pos = 0. Returns false at the end. */
bool nodes_cache_next_hanging(const struct nodes_cache *c, size_t *pos, struct hanging_function *out);

/* Returns whether the gateway makes the FunConfig's list of nodes itself, from its code nodes (:local) or from the
 * connected nodes ({Node, :list, []}). */
static inline bool nodes_are_listed_here(const struct fun_config *fc)
{
    return fc->nodes_kind == NODES_LOCAL || fun_config_names_connected(fc);
}

/* Returns whether the function picks its node by a hash or sticky key, so that a node may hold state for that key. */
static inline bool nodes_are_chosen_by_key(const struct fun_config *fc)
{
    return fc->choose_node_mode == CHOOSE_HASH_KEY || fc->choose_node_mode == CHOOSE_STICKY;
}

#endif
