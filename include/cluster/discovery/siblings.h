/*
 * siblings.h: the other workers of this gateway. Each worker names them to every gateway that it meets, and connects to
 * those that are named to it, so that all workers of two gateways meet although these share no node (N-057).
 */
#ifndef BEAMGATE_SIBLINGS_H
#define BEAMGATE_SIBLINGS_H

#include "cluster/discovery/gateways.h"

struct siblings;

struct siblings_options {
    const struct node_identity *self;
    struct cluster *cluster;
    struct timers *timers;
    struct remote_calls *calls;
    struct gateways *gateways;
    void (*has_new_node)(void *ctx); /* hears a sibling's siblings_tell_of_new_node(); it may be NULL */
    void *ctx;
};

/* Returns an empty list, or NULL without memory. Everything in the options is borrowed. */
struct siblings *siblings_new(const struct siblings_options *o) MUST_CHECK;
/* No message may be delivered between this and gateways_free(). NULL is allowed. */
void siblings_free(struct siblings *s);
/* Enters a worker that listens for nodes on that port, also as a gateway. The caller connects to it. Returns BG_OK,
 * also for a known one, BG_ELIMIT or BG_ENOMEM. */
int siblings_add(struct siblings *s, struct slice node, uint16_t port) MUST_CHECK;
/* Takes that back. An unknown name is allowed. */
void siblings_remove(struct siblings *s, struct slice node);
/* Returns the port of a worker of siblings_add(), or 0 for any other node. */
uint16_t siblings_port(const struct siblings *s, struct slice node);
/* Returns whether a connected gateway names the node as its sibling. */
bool siblings_of_others_have(const struct siblings *s, struct slice node);
/* Tells each connected sibling that a node has connected to this worker, so that they ask for its name (N-7602). */
void siblings_tell_of_new_node(const struct siblings *s);
/* Calls each connected sibling. One that answers has handled all that was sent to it before. Returns how often done
 * will be called, with the tag 0. */
uint32_t siblings_ping(const struct siblings *s, uint64_t timeout_us, call_done_fn *done, void *owner);

#endif
