/* request_nodes.h: the nodes that a request may be called on, and its wait for nodes functions (E-160). */
#ifndef BEAMGATE_REQUEST_NODES_H
#define BEAMGATE_REQUEST_NODES_H

#include "../record/request_record.h"

/* The nodes function of one release. */
struct nodes_source {
    struct fun_config *fc;
    uint64_t release;
    uint64_t started_us; /* start of its longest running node */
    bool has_sound_node;
};

/* Where a request's nodes come from. */
struct nodes_sources {
    struct nodes_source each[ROUTE_RELEASES_MAX]; /* the longest running first */
    uint32_t count;
    bool has_lists; /* whether other releases have lists in place of a function */
};

/* Prepares the gateway's parts from functions/routes, or returns false. nodes_fini() is due in either case. */
bool nodes_init(struct gateway *gw) MUST_CHECK;
void nodes_fini(struct gateway *gw);
/* Asks and waits as route_decide() says. Returns STEP_AGAIN while the request waits, and fails if no node is known. */
enum step nodes_ask(struct request *r, const struct nodes_sources *sources, enum route_need need, struct failure *f);
/* The same for the request's own FunConfig, if that has no list. The answer becomes its nodes, unless it has some. */
enum step nodes_resolve(struct request *r, struct failure *f);
/* Lets it wait for an answer of that function that was asked for after it came. STEP_NEXT: there will be none. */
enum step nodes_renew(struct request *r, struct failure *f);
/* Returns whether any of the sources runs on a node. */
bool nodes_call_function(const struct nodes_sources *sources);
/* Adds the last answers of the sources to the join, however old, and makes the whole the request's nodes. sources may
 * be NULL. It fails without memory. */
enum step nodes_take_joined(struct request *r, struct node_join *join, const struct nodes_sources *sources,
                            struct failure *f);
/* Returns the end of all the request's waits for its route, counted from the first, or else from now. */
uint64_t nodes_deadline_us(const struct request *r);

/* Returns the nodes that the request may be called on. */
static inline const struct slice *request_nodes(const struct request *r, uint32_t *count)
{
    return route_nodes(&r->route, r->fc, count);
}

/* Returns node i of the candidates. */
static inline struct slice call_node_name(const struct request *r, uint32_t i)
{
    return route_node(&r->route, r->fc, i);
}

/* Returns the node of the last call or, before any, the first candidate. It is empty when there is no such node. */
static inline struct slice call_node_now(const struct request *r)
{
    uint32_t at = r->route.next > 0 ? r->route.next - 1u : 0;
    return at < r->route.count ? call_node_name(r, at) : SLICE_NONE;
}

#endif
