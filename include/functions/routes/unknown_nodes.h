/*
 * unknown_nodes.h: the nodes that this process has not heard from, and that need not be gone (E-171). A keyed call
 * waits for such a node, whereas a free call takes the next one.
 */
#ifndef BEAMGATE_UNKNOWN_NODES_H
#define BEAMGATE_UNKNOWN_NODES_H

#include "functions/offers/offer_query.h"
#include "functions/routes/key_wait.h"
#include "functions/routes/node_list.h"
#include "functions/routes/node_reports.h"

enum { UNKNOWN_US = 5000000 /* the longest that a node is unknown for one reason */ };

/* How the owner reaches nodes. */
struct dial_ops {
    /* Dials the node without its backoff, and takes it for expected until that has failed. */
    void (*dial)(void *ctx, struct slice node);
    /* Shortens the backoff of a node that is away, since calls miss it. */
    void (*hasten)(void *ctx, struct slice node);
    /* Adds the nodes without a link that the service's entry in the configuration names, or fits by a pattern. */
    void (*add_missing)(void *ctx, struct slice service, struct node_join *join);
};

/* The owner fills the first part, and leaves the rest zero. */
struct unknown_nodes {
    const struct call_ops *call;
    const struct timers *timers;
    const struct offer_store *offers; /* NULL: none */
    const struct dial_ops *ops;       /* NULL: none */
    void *ctx;
    struct node_reports siblings; /* the nodes that other workers have reached */
    struct node_reports failures; /* the nodes that other workers have failed to dial */

    struct map records;
    uint64_t until_us; /* end of the last reason for which any node may be unknown */
};

/* Opens the tables in which the workers report to each other. workers is borrowed. Returns BG_OK, or BG_ESYS and sets
 * e. */
int unknown_nodes_share(struct unknown_nodes *u, const struct shared_memory *workers, struct err *e) MUST_CHECK;
/* Frees the records, and closes those tables. */
void unknown_nodes_fini(struct unknown_nodes *u);

/* ---- events, as their namesakes in request.h describe them ---- */

void unknown_nodes_link_up(struct unknown_nodes *u, struct slice node);
void unknown_nodes_stops(struct unknown_nodes *u, struct slice node);
void unknown_nodes_link_closed(struct unknown_nodes *u, struct slice node, bool was_silent);
void unknown_nodes_link_lost(struct unknown_nodes *u, struct slice node);
void unknown_nodes_dial_failed(struct unknown_nodes *u, struct slice node, uint64_t began_us);
void unknown_nodes_offers_changed(struct unknown_nodes *u, struct slice service);

/* ---- acting: these functions add records, end waits and dial ---- */

/* Does the work of unknown_nodes_read_reports(). */
void unknown_nodes_read_new_reports(struct unknown_nodes *u);

/* Takes in what other workers have reported since the last call. Call it before any of the questions below. */
static inline void unknown_nodes_read_reports(struct unknown_nodes *u)
{
    if (node_reports_have_unread(&u->siblings) || node_reports_have_unread(&u->failures))
        unknown_nodes_read_new_reports(u);
}

/* Does for each node what key_wait_decide() asks. s is the service that lists the nodes, or NULL for a FunConfig of no
 * offer. Returns whether one of the nodes is still unknown. */
bool unknown_nodes_look_for(struct unknown_nodes *u, const struct offer_service *s, const struct slice *nodes,
                            uint32_t count);
/* Does and returns the same for the nodes that are named for the service. */
bool unknown_nodes_look_for_service(struct unknown_nodes *u, const struct offer_service *s);

/* ---- asking: these functions only read ---- */

/* Returns false if no event has made any node unknown of late. A node that was never named may still be. */
static inline bool unknown_nodes_may_exist(const struct unknown_nodes *u)
{
    return u->timers->now_us < u->until_us;
}

/* Returns why a keyed call waits for the node, or KEY_WAIT_NONE. s is as for unknown_nodes_look_for(). */
enum key_wait_reason unknown_nodes_reason(const struct unknown_nodes *u, const struct offer_service *s,
                                          struct slice node);

/* Returns whether a keyed call waits for the node. */
static inline bool unknown_nodes_has(const struct unknown_nodes *u, const struct offer_service *s, struct slice node)
{
    return unknown_nodes_reason(u, s, node) != KEY_WAIT_NONE;
}

/* Returns whether a sibling has just reported the node's offer, while this worker lacks that offer, or the status of
 * that start of the node. */
bool offer_seen_only_by_sibling(const struct unknown_nodes *u, const struct offer_service *s, struct slice node);
/* Returns whether a sibling has just reported that this start of the node is ready, and offers the service. */
bool node_is_ready_for_sibling(const struct unknown_nodes *u, struct slice service, struct slice node,
                               uint32_t creation);
/* Returns a new list of the unknown nodes that are named for the service, or NULL if there are none. */
struct node_list *unknown_nodes_of(const struct unknown_nodes *u, const struct offer_service *s) MUST_CHECK;

/* ---- unknown_lead.c ---- */

/* Returns whether an unknown node might be the one node of a function with [node()], or the one whose release keeps
 * the function's keys (S-205). s->candidates serves as its scratch space. */
bool unknown_node_may_lead(const struct unknown_nodes *u, const struct offer_service *s, const struct offer_query *q);

#endif
