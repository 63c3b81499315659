/*
 * request_load.h: the operator's limits ("bounds") on how many calls of a function run at a time (E-240), and the views
 * of limits and avoided nodes for `ctl`, the metrics and the health checks.
 */
#ifndef BEAMGATE_REQUEST_LOAD_H
#define BEAMGATE_REQUEST_LOAD_H

#include "cluster/discovery/node_pattern.h"

struct gateway;

/* One entry of the option `functions` that sets max_running or max_running_per_node. */
struct bound_settings {
    struct function_filter functions;
    uint32_t max;
    bool is_per_node;
};

/* Replaces all limits with copies of these. If a limit keeps its patterns, the running calls go on counting against it.
 * If two limits have the same patterns and kind, the lower one applies. Returns false if there was no memory for one of
 * them. */
bool gateway_set_bounds(struct gateway *gw, const struct bound_settings *bounds, uint32_t count) MUST_CHECK;

/* The counters of one configured limit (a bound), or of one function that has been called. The name is valid until
 * control returns to the event loop. */
struct running_view {
    struct slice name; /* the limit's pattern with its exceptions, or SERVICE/FUNCTION for a function */
    bool is_bound;
    bool is_per_node; /* whether the limit applies to each node; the counts below are still totals */
    uint32_t running;
    uint32_t waiting;
    uint32_t limit;    /* the configured limit, or the function's automatic limit; 0: none */
    uint32_t proposal; /* a limit that is suggested to the operator after a surge of calls; 0: none */
    uint64_t refused;
    /* When a call of it was last refused because the queue of acknowledged calls was full; 0: never. */
    uint64_t overflowed_us;
    uint64_t refused_us; /* time of the last refusal; 0: none */
};

/* The position of an iteration. Start with all fields zero. */
struct load_walk {
    size_t part;
    size_t at;
};

/* Iterates over the configured limits, then the functions that have or had an automatic limit, then the other
 * functions. Returns false at the end. */
bool gateway_next_running(struct gateway *gw, struct load_walk *walk, struct running_view *v);

/* Returns whether one of the operator's limits matches the function. If none does, sets *proposal to the limit that is
 * suggested for the function, or to 0. */
bool gateway_has_bound(const struct gateway *gw, struct slice service, struct slice request_type, uint32_t *proposal);

/* A node that gets few calls of a function, because the function often fails there (E-248). The slices are valid until
 * control returns to the event loop. */
struct avoided_view {
    struct slice function; /* SERVICE/FUNCTION */
    struct slice node;
    unsigned percent; /* the percentage of the function's calls that failed on the node */
};

/* Iterates over the avoided nodes of all functions. Returns false at the end. */
bool gateway_next_avoided(struct gateway *gw, struct load_walk *walk, struct avoided_view *v);

#endif
