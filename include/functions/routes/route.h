/* route.h: the nodes on which one request may be called, in their order. Only these functions write a route. */
#ifndef BEAMGATE_ROUTE_H
#define BEAMGATE_ROUTE_H

#include "base/call.h"
#include "functions/routes/node_list.h"
#include "functions/routes/node_selector.h"

enum { CANDIDATES_MAX = 32 /* nodes tried for one request */ };

/* The state of a request's search for its nodes. Ticks are those of the nodes_cache. */
struct route_search {
    uint64_t deadline_us; /* end of all its waits for a route; 0: it has not needed one */
    uint64_t subject;     /* digest of the nodes functions and releases that it looks at; 0: none */
    uint64_t began_tick;  /* when `subject` last changed, which begins the search anew */
    uint64_t asked_tick;  /* when the request last asked a nodes function; 0: never */
};

/* A route begins all zero. In the functions below, fc is the request's FunConfig. */
struct route {
    struct node_list *nodes;            /* NULL: the FunConfig's own list */
    uint16_t candidate[CANDIDATES_MAX]; /* indices into the nodes, in the order to try */
    uint8_t count;                      /* number of the candidates */
    uint8_t next;                       /* position of the candidate to try next */
    bool is_mixed;                      /* whether the candidates were chosen among different offers */
    bool is_pinned; /* whether the first candidate has permitted the call; any new order ends that */
    uint32_t epoch; /* epoch of the offers, when the FunConfig was looked up */
    struct node_key key;
    uint32_t ordered_at_wait; /* number of the request's waits when the candidates were last ordered */
    uint16_t home;            /* index of the node that has the key's state */
    bool has_home;
    struct route_search search;
};

/* Returns the nodes among which the route chooses, and sets *count. */
static inline const struct slice *route_nodes(const struct route *route, const struct fun_config *fc, uint32_t *count)
{
    *count = route->nodes ? route->nodes->count : fc->nodes_count;
    return route->nodes ? route->nodes->name : fc->nodes;
}

/* Returns the candidate at a position below route->count. */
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

/* Sets the key by which the nodes are ordered. waits is the number of the request's waits so far: after a further one,
 * the order may be outdated and is made again. */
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

/* Makes the first `count` indices the candidates, all untried. */
static inline void route_set_candidates(struct route *route, const uint16_t order[CANDIDATES_MAX], uint32_t count)
{
    memcpy(route->candidate, order, sizeof(route->candidate));
    route->count = (uint8_t)count;
    route_unpin(route);
    route->next = 0;
}

/* Replaces the route's nodes, and drops its candidates. Takes over the reference, which may be NULL. */
void route_set_nodes(struct route *route, struct node_list *nodes);
/* Makes the node the route's only node and candidate. Returns false without memory, and then changes nothing. */
bool route_set_only(struct route *route, struct slice node) MUST_CHECK;
/* Holds on to the FunConfig's list, so that the route outlasts a change of the FunConfig.
 * Returns false without memory. */
bool route_keep_nodes(struct route *route, struct fun_config *fc) MUST_CHECK;
/* Frees the node list and the candidates. Keeps the search with its deadline. */
void route_clear(struct route *route);
/* Returns a copy, which has a reference of its own. */
struct route route_copy(const struct route *route) MUST_CHECK;
/* Replaces *to by *from, which is all zero afterwards. */
void route_move(struct route *to, struct route *from);
/* Moves the candidate at this position to the front. */
void route_put_first(struct route *route, uint32_t position);
/* The same, and pins the route to it. */
void route_pin(struct route *route, uint32_t position);
/* Moves the first candidate to the end. */
void route_rotate(struct route *route);
/* Sorts the candidates by their present rank, and keeps the order of equals. */
void route_prefer_ready(struct route *route, const struct fun_config *fc, const struct call_ops *call);

/* Sets the search's deadline, unless it has one. */
void route_limit_wait(struct route *route, uint64_t deadline_us);
/* Begins the search anew if its subject has changed. With 0, the next search is a new one. The deadline stays. */
void route_look_at(struct route *route, uint64_t subject, uint64_t tick);
/* Notes that the request has asked a nodes function, or joined a question. */
void route_note_asked(struct route *route, uint64_t tick);

/* Returns the place of a node with that rank in this route. DNS tells each gateway and worker of a change at another
 * time, so it must not move a key (N-7600). */
static inline enum node_rank route_rank(const struct route *route, const struct call_ops *call, struct slice node,
                                        enum node_rank rank)
{
    return route->key.keeps_state ? rank : call_rank_without_key(call, node, rank);
}

#endif
