/*
 * route.h: a route is the list of nodes on which one request may be called, in the order in which they are tried. Only
 * the functions in this header modify a route.
 */
#ifndef BEAMGATE_ROUTE_H
#define BEAMGATE_ROUTE_H

#include "base/call.h"
#include "functions/routes/node_list.h"
#include "functions/routes/node_selector.h"

enum { CANDIDATES_MAX = 32 /* the most nodes that are tried for one request */ };

/* The state of a request's search for its nodes. A tick is a value of the logical clock nodes_cache.tick. */
struct route_search {
    uint64_t deadline_us; /* the deadline for all of its waits for nodes; 0: it has not had to wait */
    uint64_t subject;     /* identifies the releases whose nodes functions the request needs; 0: none */
    uint64_t began_tick;  /* the tick at which `subject` last changed, which restarts the search */
    uint64_t asked_tick;  /* the tick at which the request last called a nodes function; 0: never */
};

/* A new route is all zero. In the functions below, fc is the request's FunConfig. */
struct route {
    struct node_list *nodes;            /* the nodes to choose from; NULL: the FunConfig's own list */
    uint16_t candidate[CANDIDATES_MAX]; /* indices into the list of nodes, in the order in which they are tried */
    uint8_t count;                      /* number of the candidates */
    uint8_t next;                       /* position of the candidate to try next */
    bool is_mixed; /* whether the nodes may offer different FunConfigs, so that each is checked before a call */
    /* Whether the call must go to the first candidate, which has run its hook or callback; reordering clears this. */
    bool is_pinned;
    uint32_t epoch; /* the offer_store.epoch at which the request's FunConfig was looked up */
    struct node_key key;
    uint32_t ordered_at_wait; /* the request's wait.count when the candidates were last sorted */
    uint16_t home;            /* if has_home, the index of the node to which the call's hash or sticky key belongs */
    bool has_home;
    struct route_search search;
};

/* Returns the nodes among which the route chooses, and sets *count. */
static inline const struct slice *route_nodes(const struct route *route, const struct fun_config *fc, uint32_t *count)
{
    *count = route->nodes ? route->nodes->count : fc->nodes_count;
    return route->nodes ? route->nodes->name : fc->nodes;
}

/* Returns the name of the candidate at this position, which must be less than route->count. */
static inline struct slice route_node(const struct route *route, const struct fun_config *fc, uint32_t position)
{
    return (route->nodes ? route->nodes->name : fc->nodes)[route->candidate[position]];
}

/* Returns the next candidate, which must exist, and marks it as tried. */
static inline struct slice route_take_next(struct route *route, const struct fun_config *fc)
{
    return route_node(route, fc, route->next++);
}

/* Marks all candidates as untried. */
static inline void route_rewind(struct route *route)
{
    route->next = 0;
}

static inline void route_set_epoch(struct route *route, uint32_t epoch)
{
    route->epoch = epoch;
}

static inline void route_unpin(struct route *route)
{
    route->is_pinned = false;
}

static inline void route_set_mixed(struct route *route)
{
    route->is_mixed = true;
}

/* Sets the key by which the nodes are sorted. `waits` is how often the request has waited so far. If it waits again,
 * the order may become outdated, and the nodes are sorted again. */
static inline void route_set_key(struct route *route, const struct node_key *key, uint32_t waits)
{
    route->key = *key;
    route->ordered_at_wait = waits;
}

static inline void route_set_home(struct route *route, uint32_t index)
{
    route->home = (uint16_t)index;
    route->has_home = true;
}

/* Sets the candidates to the first `count` entries of `order`, and marks them all as untried. */
static inline void route_set_candidates(struct route *route, const uint16_t order[CANDIDATES_MAX], uint32_t count)
{
    memcpy(route->candidate, order, sizeof(route->candidate));
    route->count = (uint8_t)count;
    route_unpin(route);
    route->next = 0;
}

/* Replaces the route's list of nodes, and clears its candidates. The route takes over the caller's reference to
 * `nodes`, which may be NULL. */
void route_set_nodes(struct route *route, struct node_list *nodes);
/* Makes the node the route's only node and candidate. Returns false without memory, and then changes nothing. */
bool route_set_only(struct route *route, struct slice node) MUST_CHECK;
/* If the route uses the FunConfig's own list, takes a reference to that list, so that the route stays valid when the
 * request switches to another FunConfig. Returns false without memory. */
bool route_keep_nodes(struct route *route, struct fun_config *fc) MUST_CHECK;
/* Releases the list of nodes and clears the candidates. route->search and its deadline are kept. */
void route_clear(struct route *route);
/* Returns a copy of the route, with its own reference to the list of nodes. */
struct route route_copy(const struct route *route) MUST_CHECK;
/* Replaces *to by *from, which is all zero afterwards. */
void route_move(struct route *to, struct route *from);
/* Moves the candidate at this position to the front. */
void route_put_first(struct route *route, uint32_t position);
/* Like route_put_first(), and also pins the route, so that the call must go to that candidate. */
void route_pin(struct route *route, uint32_t position);
/* Moves the first candidate to the end. */
void route_rotate(struct route *route);
/* Sorts the candidates by their current rank, so that ready nodes come first. Candidates of equal rank keep their
 * order. */
void route_prefer_ready(struct route *route, const struct fun_config *fc, const struct call_ops *call);

/* Sets the deadline for the request's waits for its nodes, unless it already has one. */
void route_limit_wait(struct route *route, uint64_t deadline_us);
/* Restarts the search if `subject` differs from the previous one. Pass 0 to make sure that the next search starts
 * afresh. The deadline is kept. */
void route_look_at(struct route *route, uint64_t subject, uint64_t tick);
/* Records that the request has called a nodes function, or has begun to wait for a call that was already running. */
void route_note_asked(struct route *route, uint64_t tick);

/* Returns the place of a node with that rank in this route. DNS tells each gateway and worker of a change at another
 * time, so it must not move a key (N-7600). */
static inline enum node_rank route_rank(const struct route *route, const struct call_ops *call, struct slice node,
                                        enum node_rank rank)
{
    return route->key.keeps_state ? rank : call_rank_without_key(call, node, rank);
}

#endif
