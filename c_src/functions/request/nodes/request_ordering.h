/* request_ordering.h: puts a request's nodes in order, when they are chosen and again when its call is sent (E-170). */
#ifndef BEAMGATE_REQUEST_ORDERING_H
#define BEAMGATE_REQUEST_ORDERING_H

#include "../record/request_record.h"

/* Returns a number that is lower for a better node. Of the nodes with the lowest, the function's mode chooses. */
typedef unsigned node_cost_fn(void *ctx, struct slice node);

struct ordering {
    struct fun_config *fc; /* whose mode chooses */
    node_cost_fn *cost;    /* NULL: the node's rank */
    void *ctx;
    unsigned highest; /* cost that a first choice may have */
    bool is_partial;  /* whether some nodes of the service lack the function */
};

/* Keeps in the route what the FunConfig's mode chooses by, from the request with these arguments. */
void ordering_read_key(struct request *r, const struct asked *a, struct fun_config *fc, struct slice args);
/* Then fills the route's candidates, and returns whether the first can be relied on. */
enum choice_doubt ordering_apply(struct request *r, const struct ordering *o);

#endif
