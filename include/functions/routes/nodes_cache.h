/*
 * nodes_cache.h: the answers of nodes functions, {M, F, A} in place of a list (E-160). The library evaluates one for
 * each request. Here it is asked by rpc, once for all who need it, and while releases differ, once for each release.
 * The cache knows no request.
 */
#ifndef BEAMGATE_NODES_CACHE_H
#define BEAMGATE_NODES_CACHE_H

#include "functions/offers/offer_store.h"
#include "functions/routes/node_list.h"

#define ANY_RELEASE 0

/* The owner fills the first part, and leaves the rest zero. */
struct nodes_cache {
    const struct call_ops *call;
    struct timers *timers;
    const struct offer_store *offers;  /* NULL: none */
    const struct node_set *code_nodes; /* NULL: none */
    uint64_t lifetime_us;              /* the time for which an answer is fresh */
    bool sorts_answers;                /* whether the order of an answer is replaced by that of the names */
    /* Returns a code node that has the function, or an empty slice. */
    struct slice (*code_node)(void *ctx, const struct mfa *function);
    /* Sets *node to the i-th node that is known to serve the service. Returns false if there are no more. */
    bool (*service_node)(void *ctx, struct slice service, uint32_t i, struct slice *node);
    /* Is called for each entry of nodes_state.waiters when their question has ended. */
    void (*wake)(struct list *waiter);
    void *ctx;

    uint64_t tick; /* count of questions begun and ended, which puts them in order */
    struct map entries;
    struct buf key;
};

enum nodes_question {
    QUESTION_NONE,
    QUESTION_PENDING,
    QUESTION_OVERDUE /* timed out on one node, and pending on the next */
};

enum nodes_failure { NODES_NO_FAILURE, NODES_NO_LIST, NODES_NO_ANSWER };

/* What the cache has for one release. The pointers are borrowed until the cache changes. */
struct nodes_state {
    struct node_list *list; /* the last answer, however old; NULL: none */
    bool is_fresh;
    bool is_own;          /* whether the gateway makes the list itself, and asks nobody */
    bool has_failed_keys; /* whether the question has timed out for a function that chooses by a key */
    /* the question that has ended last */
    uint64_t asked_tick;
    uint64_t ended_tick;
    enum nodes_failure failure;
    struct slice reason; /* the failure's reason as a term; may be empty */
    /* the question under way */
    enum nodes_question question;
    uint64_t question_tick;
    uint64_t question_us;
    struct list *waiters;
};

/* Cancels the questions, for which nobody may wait any more, and frees all. */
void nodes_cache_fini(struct nodes_cache *c);
/* Returns the answer for ANY_RELEASE if it is fresh, or NULL. It is borrowed as in struct nodes_state. */
struct node_list *nodes_cache_fresh(struct nodes_cache *c, const struct fun_config *fc);
/* Returns the state of the FunConfig's nodes function in one release. */
struct nodes_state nodes_cache_state(struct nodes_cache *c, const struct fun_config *fc, uint64_t release);
/* Asks the nodes function, unless a question is under way. An old answer stays fresh for a second meanwhile, so that
 * other requests need not wait. Sets *is_connecting if a node that could answer is being connected. */
void nodes_cache_ask(struct nodes_cache *c, struct fun_config *fc, uint64_t release, bool *is_connecting);
/* Expires the service's cached answers, and those that are on their way. */
void nodes_cache_expire(struct nodes_cache *c, struct slice service);
/* Call when a link opens or closes. Expires cached lists of connected nodes, and answers without a usable node. */
void nodes_cache_links_changed(struct nodes_cache *c);

/* A nodes function that has timed out and not answered since, or has been running for seconds. The slices are
 * borrowed until the cache changes. */
struct hanging_function {
    struct slice service;
    struct slice module;
    struct slice function;
};

/* Walks the hanging functions: start with *pos = 0. Returns false at the end. */
bool nodes_cache_next_hanging(const struct nodes_cache *c, size_t *pos, struct hanging_function *out);

/* Returns whether the gateway makes the FunConfig's list itself, from its code nodes or its links. */
static inline bool nodes_are_listed_here(const struct fun_config *fc)
{
    return fc->nodes_kind == NODES_LOCAL || fun_config_names_connected(fc);
}

/* Returns whether the function's mode lets its nodes keep state by a key. */
static inline bool nodes_are_chosen_by_key(const struct fun_config *fc)
{
    return fc->choose_node_mode == CHOOSE_HASH_KEY || fc->choose_node_mode == CHOOSE_STICKY;
}

#endif
