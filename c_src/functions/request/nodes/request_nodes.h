/*
 * request_nodes.h: finds the nodes on which a request may be called. A FunConfig either lists them, or names a "nodes
 * function" that returns them, for whose answer the request may have to wait (E-160).
 */
#ifndef BEAMGATE_REQUEST_NODES_H
#define BEAMGATE_REQUEST_NODES_H

#include "../record/request_record.h"

/* The nodes function of one release. */
struct nodes_source {
    struct fun_config *fc;
    uint64_t release;
    uint64_t started_us; /* when the release's longest running node was started */
    bool has_sound_node;
};

/* The nodes functions, one for each release, from which a request gets its nodes. */
struct nodes_sources {
    struct nodes_source each[ROUTE_RELEASES_MAX]; /* sorted so that the release that has run longest comes first */
    uint32_t count;
    bool has_lists; /* whether some other release lists its nodes, and has no nodes function */
};

/* Sets up the gateway's routing state (see functions/routes). Returns false on failure. nodes_fini() must be called in
 * either case. */
bool nodes_init(struct gateway *gw) MUST_CHECK;
void nodes_fini(struct gateway *gw);
/* Calls the sources' nodes functions and waits for them, as far as route_decide() requires. Returns STEP_AGAIN while
 * the request waits, and STEP_FAILED if no node is known. */
enum step nodes_ask(struct request *r, const struct nodes_sources *sources, enum route_need need, struct failure *f);
/* Like nodes_ask(), for the nodes function of the request's own FunConfig. The answer becomes the request's list of
 * nodes. Does nothing if the request already has a list. */
enum step nodes_resolve(struct request *r, struct failure *f);
/* Makes the request wait for a fresh answer of its nodes function: one that was requested after the request arrived.
 * Returns STEP_NEXT if there is nothing to wait for. */
enum step nodes_renew(struct request *r, struct failure *f);
/* Returns whether any of the sources is a function that must be called on a node, rather than a list that the gateway
 * can make itself. */
bool nodes_call_function(const struct nodes_sources *sources);
/* Adds the sources' cached answers, however old, to `join`, and makes the result the request's list of nodes. `sources`
 * may be NULL. Fails only if memory runs out. */
enum step nodes_take_joined(struct request *r, struct node_join *join, const struct nodes_sources *sources,
                            struct failure *f);
/* Returns the one deadline for all of the request's waits for its nodes. It counts from the first wait, or from now if
 * there has been none. */
uint64_t nodes_deadline_us(const struct request *r);

/* Returns the nodes that the request may be called on. */
static inline const struct slice *request_nodes(const struct request *r, uint32_t *count)
{
    return route_nodes(&r->route, r->fc, count);
}

/* Returns the name of the request's candidate node at position i. */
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
