/*
 * address_scan.h: finds the nodes behind DNS names (N-041). It looks up their addresses, asks the epmd at each for its
 * names, and probes each node whose name may fit a pattern. It connects to no node: that is left to its owner.
 */
#ifndef BEAMGATE_ADDRESS_SCAN_H
#define BEAMGATE_ADDRESS_SCAN_H

#include "cluster/discovery/node_set.h"
#include "cluster/dist/cluster.h"

struct address_scan;

/* The texts are valid during the call. An address is written as a link's is: 10.0.0.1:4369 or [fd00::1]:4369. */
struct scan_events {
    /* A node is at this place. It is told again in each round that lists it. */
    void (*node)(void *ctx, struct slice node, const char *address, const struct node_place *place);
    /* An epmd lists a node that is not probed, because this part before the @ fits no pattern. */
    void (*other)(void *ctx, struct slice alive, const char *address);
    /* Nothing answers at the address. hint may be NULL. */
    void (*failed)(void *ctx, const char *address, const char *why, const char *hint);
    /* Twice in a row, a node has accepted the connection but ended the handshake before it told its name. */
    void (*refused)(void *ctx, const char *address, const char *why);
    /* Tells after each answer of DNS whether the last one for any name had no address. */
    void (*looked_up)(void *ctx, bool fails);
    void *ctx;
};

struct scan_options {
    uv_loop_t *loop;
    struct timers *timers;
    struct cluster *cluster;
    const struct node_registry *registry;
    uint64_t timeout_us; /* for the answer of an epmd */
    struct scan_events events;
};

/* Returns NULL without memory. Everything in the options is borrowed. */
struct address_scan *address_scan_new(const struct scan_options *o) MUST_CHECK;
/* Ends all that is under way. The loop must turn once more. NULL is allowed. */
void address_scan_free(struct address_scan *s);
/* Sets the DNS names, which are copied, and the port of all nodes; with port 0, epmd is asked. Returns BG_OK, or
 * BG_ENOMEM if names are missing. */
int address_scan_configure(struct address_scan *s, char *const *names, uint32_t count, uint16_t port) MUST_CHECK;
/* Begins a round, and forgets the addresses that were last listed more than keep_us ago. A name or address whose last
 * question is still open is not asked again. */
void address_scan_round(struct address_scan *s, uint64_t keep_us);
/* Returns whether a name or an address has yet to answer. */
bool address_scan_is_busy(const struct address_scan *s);
/* Returns whether the address, as the events write it, is still visited. */
bool address_scan_visits(const struct address_scan *s, const char *address);
/* Returns when DNS last gave the IP address, or 0 if that is longer ago than keep_us. */
uint64_t address_scan_listed_us(const struct address_scan *s, const char *ip);
/* Returns the time since which DNS has given every address that it still lists. The time stands still while a name
 * server fails, and is 0 until one has answered. */
uint64_t address_scan_valid_us(const struct address_scan *s);

#endif
