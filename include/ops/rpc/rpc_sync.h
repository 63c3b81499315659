/*
 * rpc_sync.h: keeps the functions for relay groups and broadcasts in step with the other workers. A worker that
 * has just started holds such a call until it has met the other gateways. The answer to a change or to a group's
 * message waits until the siblings have it, so that it outlasts the worker that was asked.
 */
#ifndef BEAMGATE_RPC_SYNC_H
#define BEAMGATE_RPC_SYNC_H

#include "cluster/discovery/siblings.h"
#include "cluster/otp/rpc_later.h"
#include "messaging/relay/relay_groups.h"

struct rpc_sync;

struct rpc_sync_options {
    struct rpc_table *table; /* made by rpc_table_join() */
    struct rpc_later *later;
    struct timers *timers;
    struct remote_calls *calls;
    struct siblings *siblings;
    struct relay_groups *groups;
};

/* Takes the place of those functions in the table. Returns NULL without memory. Everything is borrowed. */
struct rpc_sync *rpc_sync_new(const struct rpc_sync_options *o) MUST_CHECK;
/* Forgets the calls that wait. The table must not be used any more. NULL is allowed. */
void rpc_sync_free(struct rpc_sync *s);

#endif
