/*
 * request_load.h: the calls that run on the nodes, for each function: the operator's bounds on them (E-240), and what
 * `ctl`, metrics and health show of limits and of avoided nodes.
 */
#ifndef BEAMGATE_REQUEST_LOAD_H
#define BEAMGATE_REQUEST_LOAD_H

#include "cluster/discovery/node_pattern.h"

struct gateway;

/* An entry of `functions` with max_running or max_running_per_node. */
struct bound_settings {
    struct function_filter functions;
    uint32_t max;
    bool is_per_node;
};

/* Puts these bounds in place of the earlier ones, and copies them. Calls that run go on counting for a bound whose
 * patterns stay. Of two with the same patterns and kind the lower holds. Returns false if one has found no memory. */
bool gateway_set_bounds(struct gateway *gw, const struct bound_settings *bounds, uint32_t count) MUST_CHECK;

/* A bound, or a function that has been called. The slice is borrowed until the loop turns. */
struct running_view {
    struct slice name; /* the bound's pattern with its exceptions, or SERVICE/FUNCTION */
    bool is_bound;
    bool is_per_node; /* whether the limit is for each node, while the counts are of all */
    uint32_t running;
    uint32_t waiting;
    uint32_t limit;    /* the bound, or the function's automatic limit; 0: none */
    uint32_t proposal; /* a bound for the operator to set, after a rush; 0: none */
    uint64_t refused;
    uint64_t overflowed_us; /* the last time at which the queue of acknowledged calls had no room for one; 0: never */
    uint64_t refused_us;    /* time of the last refusal; 0: none */
};

/* Where a walk stands. All zero is the beginning. */
struct load_walk {
    size_t part;
    size_t at;
};

/* Walks the bounds, then the functions that have or had a limit, then the others. Returns false at the end. */
bool gateway_next_running(struct gateway *gw, struct load_walk *walk, struct running_view *v);

/* Returns whether a bound fits the function. If none does, *proposal is as in struct running_view. */
bool gateway_has_bound(const struct gateway *gw, struct slice service, struct slice request_type, uint32_t *proposal);

/* A node that a function's calls avoid (E-248). The slices are borrowed until the loop turns. */
struct avoided_view {
    struct slice function; /* SERVICE/FUNCTION */
    struct slice node;
    unsigned percent; /* share of its calls that had failed */
};

/* Walks them. Returns false at the end. */
bool gateway_next_avoided(struct gateway *gw, struct load_walk *walk, struct avoided_view *v);

#endif
