/*
 * request_ordering.h: sorts a request's nodes by preference, when they are chosen and again when its call is sent
 * (E-170).
 */
#ifndef BEAMGATE_REQUEST_ORDERING_H
#define BEAMGATE_REQUEST_ORDERING_H

#include "../record/request_record.h"

/* Returns the cost of a node, which is lower for a better one. The function's choose_node_mode picks among the nodes
 * with the lowest cost. */
typedef unsigned node_cost_fn(void *ctx, struct slice node);

struct ordering {
    struct fun_config *fc; /* the FunConfig whose choose_node_mode applies */
    node_cost_fn *cost;    /* NULL: a node's cost is its rank */
    void *ctx;
    unsigned highest; /* A node with a higher cost than this is never a first choice. */
    bool is_partial;  /* whether some nodes of the service lack the function */
};

/* Reads from the request and `args` the value by which the FunConfig's mode picks a node, such as a hash key, and
 * stores it in request.route. */
void ordering_read_key(struct request *r, const struct asked *a, struct fun_config *fc, struct slice args);
/* Sorts the request's nodes into route.candidate, after ordering_read_key(). Returns CHOICE_SURE, or the reason why the
 * first candidate may be the wrong node. */
enum choice_doubt ordering_apply(struct request *r, const struct ordering *o);

#endif
