/*
 * unknown_nodes.h: tracks "unknown" nodes: those that this process has not heard from, but that may well be running
 * (E-171). A call with a hash or sticky key waits for such a node, because its state may be there. Any other call just
 * takes the next node. In these files a "sibling" is another worker of the same gateway.
 */
#ifndef BEAMGATE_UNKNOWN_NODES_H
#define BEAMGATE_UNKNOWN_NODES_H

#include "functions/offers/offer_query.h"
#include "functions/routes/key_wait.h"
#include "functions/routes/node_list.h"
#include "functions/routes/node_reports.h"

enum { UNKNOWN_US = 5000000 /* the longest time for which one event keeps a node unknown */ };

/* The callbacks with which this module has nodes connected ("dialled"). */
struct dial_ops {
    /* Connects to the node now, ignoring its backoff. The node counts as expected until the attempt has failed. */
    void (*dial)(void *ctx, struct slice node);
    /* Shortens the pause before the next attempt to connect to a node, because calls need it. */
    void (*hasten)(void *ctx, struct slice node);
    /* Adds to `join` the disconnected nodes that the service's configuration names, or matches with a pattern. */
    void (*add_missing)(void *ctx, struct slice service, struct node_join *join);
};

/* The owner fills in the fields up to `ctx`, and leaves the rest zero. */
struct unknown_nodes {
    const struct call_ops *call;
    const struct timers *timers;
    const struct offer_store *offers; /* the nodes' offers; may be NULL */
    const struct dial_ops *ops;       /* may be NULL */
    void *ctx;
    struct node_reports siblings; /* the nodes that other workers have reached */
    struct node_reports failures; /* the nodes to which other workers have failed to connect */

    struct map records;
    uint64_t until_us; /* the latest time until which any recorded event keeps a node unknown */
};

/* Opens the shared tables in which the workers report nodes to each other. `workers` must outlive *u. Returns BG_OK, or
 * BG_ESYS with the reason in *e. */
int unknown_nodes_share(struct unknown_nodes *u, const struct shared_memory *workers, struct err *e) MUST_CHECK;
/* Frees the records, and closes the shared tables. */
void unknown_nodes_fini(struct unknown_nodes *u);

/* ---- events; the gateway_ functions with similar names in request.h say when each occurs ---- */

void unknown_nodes_link_up(struct unknown_nodes *u, struct slice node);
void unknown_nodes_stops(struct unknown_nodes *u, struct slice node);
void unknown_nodes_link_closed(struct unknown_nodes *u, struct slice node, bool was_silent);
void unknown_nodes_link_lost(struct unknown_nodes *u, struct slice node);
void unknown_nodes_dial_failed(struct unknown_nodes *u, struct slice node, uint64_t began_us);
void unknown_nodes_offers_changed(struct unknown_nodes *u, struct slice service);

/* ---- actions: these functions add records, end waits, and connect to nodes ---- */

/* The slow path of unknown_nodes_read_reports(). */
void unknown_nodes_read_new_reports(struct unknown_nodes *u);

/* Reads what other workers have reported since the last call. Call this before any of the queries below. */
static inline void unknown_nodes_read_reports(struct unknown_nodes *u)
{
    if (node_reports_have_unread(&u->siblings) || node_reports_have_unread(&u->failures))
        unknown_nodes_read_new_reports(u);
}

/* Starts the wait or the connection that key_wait_decide() demands for each of the nodes. Returns whether any of them
 * is still unknown. s is the service that lists the nodes, or NULL for a FunConfig that no node has offered. */
bool unknown_nodes_look_for(struct unknown_nodes *u, const struct offer_service *s, const struct slice *nodes,
                            uint32_t count);
/* Like unknown_nodes_look_for(), for all nodes that may serve the service. */
bool unknown_nodes_look_for_service(struct unknown_nodes *u, const struct offer_service *s);

/* ---- queries: these functions change nothing ---- */

/* A quick check that returns false if no recent event has made any node unknown. A node that no call has needed before
 * may be unknown all the same. */
static inline bool unknown_nodes_may_exist(const struct unknown_nodes *u)
{
    return u->timers->now_us < u->until_us;
}

/* Returns why a call with a key must wait for the node, or KEY_WAIT_NONE. s is as for unknown_nodes_look_for(). */
enum key_wait_reason unknown_nodes_reason(const struct unknown_nodes *u, const struct offer_service *s,
                                          struct slice node);

/* Returns whether the node is unknown, so that a call with a key must wait for it. */
static inline bool unknown_nodes_has(const struct unknown_nodes *u, const struct offer_service *s, struct slice node)
{
    return unknown_nodes_reason(u, s, node) != KEY_WAIT_NONE;
}

/* Returns whether another worker has just reported the node's offer, while this worker still lacks that offer or the
 * node's current status. */
bool offer_seen_only_by_sibling(const struct unknown_nodes *u, const struct offer_service *s, struct slice node);
/* Returns whether another worker has just reported that this start of the node is ready, and offers the service. */
bool node_is_ready_for_sibling(const struct unknown_nodes *u, struct slice service, struct slice node,
                               uint32_t creation);
/* Returns a new list of the unknown nodes that may serve the service, or NULL if there are none. */
struct node_list *unknown_nodes_of(const struct unknown_nodes *u, const struct offer_service *s) MUST_CHECK;

/* ---- unknown_lead.c ---- */

/* Returns whether an unknown node might turn out to be the right one for the function: the single node of `nodes:
 * [node()]`, or a node of the release that holds the keys' state (S-205). It overwrites s->candidates. */
bool unknown_node_may_lead(const struct unknown_nodes *u, const struct offer_service *s, const struct offer_query *q);

#endif
