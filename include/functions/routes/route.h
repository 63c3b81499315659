/* route.h: the nodes on which one request may be called, in their order. Only these functions write a route. */
#ifndef BEAMGATE_ROUTE_H
#define BEAMGATE_ROUTE_H

#include "base/call.h"
#include "functions/routes/node_list.h"
#include "functions/routes/node_selector.h"

enum { CANDIDATES_MAX = 32 /* nodes tried for one request */ };

/* How far a request is in finding its nodes. Ticks are those of the nodes_cache. */
struct route_search {
    uint64_t deadline_us; /* end of all its waits for a route; 0: it has not needed one */
    uint64_t subject;     /* digest of the nodes functions and releases that it looks at; 0: none */
    uint64_t began_tick;  /* when it began with those */
    uint64_t asked_tick;  /* when it last asked one of them; 0: never */
};

/* It begins all zero. fc, below, is the request's FunConfig. */
struct route {
    struct node_list *nodes;            /* NULL: the FunConfig's own list */
    uint16_t candidate[CANDIDATES_MAX]; /* indices into the nodes, in the order to try */
    uint8_t count;                      /* of the candidates */
    uint8_t next;                       /* position of the one to try next */
    bool is_mixed;                      /* whether they were chosen among different offers */
    uint32_t epoch;                     /* epoch of the offers, when the FunConfig was looked up */
    struct node_key key;
    uint32_t ordered_at_wait; /* number of the request's waits when they were last put in order */
    uint16_t home;            /* index of the node that has the key's state */
    bool has_home;
    struct route_search search;
};

/* Returns the nodes among which it chooses, and sets *count. */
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

/* Returns the next candidate, which must exist, and takes it for tried. */
static inline struct slice route_take_next(struct route *route, const struct fun_config *fc)
{
    return route_node(route, fc, route->next++);
}

/* Takes all candidates for untried. */
static inline void route_rewind(struct route *route)
{
    route->next = 0;
}

static inline void route_set_epoch(struct route *route, uint32_t epoch)
{
    route->epoch = epoch;
}

static inline void route_set_mixed(struct route *route)
{
    route->is_mixed = true;
}

/* Sets what orders its nodes, which are about to be ordered after so many waits of the request. */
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

/* Makes the first so many indices the candidates, all untried. */
static inline void route_set_candidates(struct route *route, const uint16_t order[CANDIDATES_MAX], uint32_t count)
{
    memcpy(route->candidate, order, sizeof(route->candidate));
    route->count = (uint8_t)count;
    route->next = 0;
}

/* Replaces its nodes, and leaves it without candidates. It takes over the reference, which may be NULL. */
void route_set_nodes(struct route *route, struct node_list *nodes);
/* Makes this its only node and candidate. Returns false without memory, and then changes nothing. */
bool route_set_only(struct route *route, struct slice node) MUST_CHECK;
/* Lets it keep its nodes when the request gets another FunConfig. Returns false without memory. */
bool route_keep_nodes(struct route *route, struct fun_config *fc) MUST_CHECK;
/* Takes back the choice, and frees what it holds. The search stays. */
void route_clear(struct route *route);
/* Returns a copy, which has a reference of its own. */
struct route route_copy(const struct route *route) MUST_CHECK;
/* Replaces *to by *from, which is all zero afterwards. */
void route_move(struct route *to, struct route *from);
/* Moves the candidate at this position to the front. */
void route_put_first(struct route *route, uint32_t position);
/* Moves the first candidate to the end. */
void route_rotate(struct route *route);
/* Sorts the candidates by their present rank, and keeps the order of equals. */
void route_prefer_ready(struct route *route, const struct fun_config *fc, const struct call_ops *call);

/* Sets the deadline, unless it has one. */
void route_limit_wait(struct route *route, uint64_t deadline_us);
/* Begins the search anew if its subject has changed. With 0, the next search is a new one. The deadline stays. */
void route_look_at(struct route *route, uint64_t subject, uint64_t tick);
/* Notes that it has asked a nodes function, or joined a question. */
void route_note_asked(struct route *route, uint64_t tick);

#endif
