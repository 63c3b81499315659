/*
 * discovery.h: looks for the nodes that fit the patterns of any node set, in rounds (N-041, N-043), has the cluster
 * connect to them, and forgets those that are gone (N-051). The sets learn of these nodes when their links come up.
 */
#ifndef BEAMGATE_DISCOVERY_H
#define BEAMGATE_DISCOVERY_H

#include "cluster/discovery/seen_nodes.h"
#include "cluster/otp/remote_call.h"

struct discovery;

struct discovery_options {
    uv_loop_t *loop;
    struct timers *timers;
    const struct node_identity *self;
    struct cluster *cluster;
    struct remote_calls *calls;
    struct node_registry *registry;
    uint64_t epmd_timeout_us;
    bool (*is_sibling)(void *ctx, struct slice node); /* whether it is another worker of this gateway; NULL: none is */
    void (*tell_siblings)(void *ctx);                 /* has them look again; it may be NULL */
    void *ctx;
};

struct discovery_sources {
    char *const *dns;
    uint32_t dns_count;
    char *const *seeds;
    uint32_t seeds_count;
    uint16_t port; /* 0: epmd is asked */
    uint32_t interval_ms;
    bool prefers_listed; /* whether nodes that DNS does not list are the second choice (N-7600) */
};

/* Returns NULL without memory. Everything in the options is borrowed. No round runs before discovery_configure(). */
struct discovery *discovery_new(const struct discovery_options *o) MUST_CHECK;
/* Ends all that is under way. The loop must turn once more. NULL is allowed. */
void discovery_free(struct discovery *d);
/* Copies the sources and begins a round. Returns BG_OK, or BG_ENOMEM if some of them are missing. */
int discovery_configure(struct discovery *d, const struct discovery_sources *sources) MUST_CHECK;
/* Begins a round now, or 100 ms after the last one if that is later. NULL is allowed. */
void discovery_look_again(struct discovery *d);
/* Returns whether a source of nodes has yet to be asked, or to answer. */
bool discovery_is_searching(const struct discovery *d);
/* Takes a node that has begun to stop or is lost. If it fits a pattern, a round begins, and further ones follow every
 * 250 ms while that pattern has no usable node, for 30 s at most (N-0411). NULL is allowed. */
void discovery_node_leaves(struct discovery *d, struct slice node);
/* Takes a node whose link has come up, after the registry has learnt of it. It decides whether the node is unlisted
 * before that gets work (N-7600), and shares nodes with siblings (N-7602). NULL is allowed. */
void discovery_node_comes(struct discovery *d, struct slice node);
/* Returns what DNS, the seeds and the connected nodes say about a name. Only names that fit a pattern are known. */
enum listing discovery_listing(const struct discovery *d, struct slice node);
/* Returns the names that were seen lately. The table lives as long as d. */
const struct seen_nodes *discovery_seen(const struct discovery *d);

#endif
