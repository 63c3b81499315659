/*
 * observer.h: what Observer and etop see of this node: its parts, clients and links as processes, its sockets as ports
 * (docs/observer.md).
 */
#ifndef BEAMGATE_OBSERVER_H
#define BEAMGATE_OBSERVER_H

#include "cluster/otp/rpc_server.h"
#include "ops/facts/facts.h"

struct observer;

/* Starts the processes that stand for the gateway's parts; the first is registered as beamgate. All is borrowed; what
 * facts tell is read when somebody asks. NULL without memory, or without room for these processes. */
struct observer *observer_new(const struct facts *facts, struct process_table *pt, struct cluster *c,
                              struct timers *timers) MUST_CHECK;
/* Before the process table goes. NULL is fine. */
void observer_free(struct observer *o);

/* A process stands for a link while it is up; without room for one the link is not shown. */
void observer_link_up(struct observer *o, const struct dist_link *l);
void observer_link_down(struct observer *o, const struct dist_link *l);

/* The functions that Observer and etop call; their context is the observer. */
extern const struct rpc_entry observer_entries[];
extern const size_t observer_entries_count;
/* What only a shell asks about memory, statistics and tables. */
struct rpc_group observer_shell(struct observer *o);

#endif
