/*
 * node_sort.h: sorts a request's nodes by preference (E-170). The nodes may change while a call waits, so they
 * are sorted again just before it is sent. A key, a pin and a node's silence bend that order.
 */
#ifndef BEAMGATE_NODE_SORT_H
#define BEAMGATE_NODE_SORT_H

#include "../record/request_record.h"

/* Returns the cost of a node, which is lower for a better one. The function's choose_node_mode picks among the nodes
 * with the lowest cost. */
typedef unsigned node_sort_cost_fn(void *ctx, struct slice node);

struct node_sort {
    struct fun_config *fc;   /* the FunConfig whose choose_node_mode applies */
    node_sort_cost_fn *cost; /* NULL: a node's cost is its rank */
    void *ctx;
    unsigned highest; /* A node with a higher cost than this is never a first choice. */
    bool is_partial;  /* whether some nodes of the service lack the function */
};

/* Reads from the request and `args` the value by which the FunConfig's mode picks a node, such as a hash key, and
 * stores it in request.route. */
void node_sort_read_key(struct request *r, const struct asked *a, struct fun_config *fc, struct slice args);
/* Sorts the request's nodes into route.candidate, after node_sort_read_key(). Returns CHOICE_SURE, or the reason why
 * the first candidate may be the wrong node. */
enum choice_doubt node_sort_apply(struct request *r, const struct node_sort *o);

/* Returns whether the request has waited for anything since its nodes were sorted, so that the order may be
 * outdated. */
static inline bool node_sort_is_stale(const struct request *r)
{
    return r->wait.count != r->route.ordered_at_wait;
}

/* Sorts the request's nodes again. It reuses the stored key or random number, so the payload is not needed. Returns
 * false if the call has a key, and must first wait for an unknown node. A retry keeps its nodes, and only moves the
 * ready ones to the front. A pinned call keeps its order too. */
bool node_sort_refresh(struct request *r) MUST_CHECK;

/* ---- keyed calls ---- */

/*
 * A "keyed" call must reach the one node that holds its state. That node is determined by a hash, by a sticky value, or
 * by `nodes: [node()]`. If the node may be one that the gateway has not heard from yet (an "unknown" node), the call
 * waits for it (E-171, E-172).
 */

/* Returns whether the call must wait because an unknown node may turn out to be the right one: the single node of a
 * `nodes: [node()]` function, or a node of the release that holds the keys' state. Starts to connect to the service's
 * nodes that have not been heard from. */
bool node_sort_awaits_lead(const struct request *r);

/* Call this after a keyed call was sent. If it went to a substitute and not to the key's own node (route.home), logs
 * that and tries sooner to reconnect to that node. */
void node_sort_note_sent(const struct request *r);

/* ---- pinned calls ---- */

/*
 * A call stays on the node that has run its before hook or permission callback (F-260). Two nodes with equal FunConfigs
 * may still run different code, so a permission that one node has granted is not valid on another.
 */

/* Pins the request to the candidate node whose hook or callback has just answered. Does nothing if the hook ran on a
 * node that is no candidate, or if a key decides the node. */
void node_sort_pin(struct request *r);
/* Returns whether the call must go to its first candidate, which has run its hook or callback. The pin does not hold
 * for a retry or a keyed call, or once that node has become unusable. */
bool node_sort_is_pinned(const struct request *r);

/* ---- silent nodes ---- */

/*
 * Work is kept away from a "silent" node, which has sent nothing for five seconds (F-7414). The connection to a frozen
 * node stays open until Erlang's tick timeout. A live result's change stream (its twin) has no timeout of its own, and
 * would hang for all that time.
 */

/* Records that some node is silent now, so that calls check their nodes for silence for the next moments. */
void node_sort_note_silence(struct gateway *gw);

/* Returns the node's rank for this request, in which a silent node counts as avoided. Like call_node_rank(), it starts
 * to connect to a node that is not connected. Must not be called between call_ops.begin and commit. */
enum node_rank node_sort_rank(const struct request *r, struct slice node);

/* These create and free gateway.node_sort. */
bool node_sort_init(struct gateway *gw) MUST_CHECK;
void node_sort_fini(struct gateway *gw);

#endif
