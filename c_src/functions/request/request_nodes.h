/* request_nodes.h: the nodes that a request may be called on. */
#ifndef BEAMGATE_REQUEST_NODES_H
#define BEAMGATE_REQUEST_NODES_H

#include "functions/offers/offer_store.h"
#include "request_record.h"

/* E-160: finds out the nodes of a config that gives them as {M, F, A}. */
enum step nodes_resolve(struct request *r, struct failure *f);

/* Returns whether the function's mode lets its nodes keep state by a key. */
static inline bool nodes_are_chosen_by_key(const struct fun_config *fc)
{
    return fc->choose_node_mode == CHOOSE_HASH_KEY || fc->choose_node_mode == CHOOSE_STICKY;
}

/* The nodes function of one release. */
struct nodes_source {
    struct fun_config *fc;
    uint64_t release;
    uint64_t started_us; /* start of its longest running node */
    bool has_sound_node;
};
enum { NODES_SOURCES_MAX = 8 };

/* Asks those of the releases whose answer has expired. Returns STEP_AGAIN while the request has to wait, and fails if
 * there is no answer at all, unless the request has lists of nodes too. */
enum step nodes_ask(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists,
                    struct failure *f);
/* Returns whether any of them runs on a node. */
bool nodes_call_function(const struct nodes_source *sources, uint32_t count);
/* Returns whether the request's answers were asked for before it came. */
bool nodes_may_be_outdated(const struct request *r);
/* Then this asks past the cache. Returns whether the request waits, to run its stage again. */
bool nodes_ask_anew(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists);
/* Lets the request wait for a sound release that it has asked, however slow. Returns false if there is none. */
bool nodes_await_answer(struct request *r, const struct nodes_source *sources, uint32_t count);
/* Forgets what the request has asked, so that it takes its answers for old again. */
void nodes_forget_asking(struct request *r);
/* Returns whether {Node, :list, []} means only the nodes that offer the service (S-206). */
bool nodes_are_own(const struct gateway *gw, const struct offer_service *s);

/* A list that has each node once, in the order in which they are added. It begins all zero. */
struct nodes_join {
    struct map seen;
    struct buf names; /* slices, which stay until the end */
    struct node_list *answers[NODES_SOURCES_MAX];
    uint32_t answers_count;
};
void nodes_join_add(struct nodes_join *join, struct slice node);
/* Adds the nodes of a checked list. */
void nodes_join_term(struct nodes_join *join, struct slice list);
/* Adds the last answers of the releases, however old. */
void nodes_join_answers(struct nodes_join *join, const struct request *r, const struct nodes_source *sources,
                        uint32_t count);
/* Frees the join, and gives the request its nodes in place of those that it had. It fails without memory. */
enum step nodes_join_end(struct nodes_join *join, struct request *r, struct failure *f);

/* Lets the request keep its nodes when it gets another FunConfig. Returns false without memory. */
bool nodes_keep(struct request *r) MUST_CHECK;
/* Returns where the request's list of nodes remembers the epoch of the offers in which it was last checked. */
uint32_t *nodes_checked_epoch(const struct request *r);
/* The nodes the request may be called on. */
const struct slice *request_nodes(const struct request *r, uint32_t *count);
/* Node i of the candidates. */
struct slice call_node_name(const struct request *r, uint32_t i);
/* The node of the last call or, before any, the first candidate. It is empty when there is no such node. */
struct slice call_node_now(const struct request *r);
void node_list_unref(struct node_list *l);
void node_lists_forget(struct gateway *gw);
/* Nobody waits for them any more. */
void node_questions_forget(struct gateway *gw);
/* Moves the candidates that are ready to the front. A request that has waited does so before it tries them again. */
void nodes_prefer_ready(struct request *r);

#endif
