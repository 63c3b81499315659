/*
 * sim_inside.h: shows the simulator's rules the state that modules of the request path keep to themselves. Each
 * sim_inside_*.c includes the source of one module, and takes its place in the simulator.
 */
#ifndef BEAMGATE_SIM_INSIDE_H
#define BEAMGATE_SIM_INSIDE_H

#include "c_src/functions/request/quotas/request_queue.h"

struct pool_view {
    struct common places;
    struct common room;
    const struct queue *queue;
};

struct shares_view {
    struct common in_flight;
    struct common kept;
    struct queued_calls queued;
    struct pool_view pools[POOL_KINDS];
};

struct shares_view inside_shares(const struct gateway *gw);
/* Returns the list of all lines, linked by line.all. */
struct list *inside_lines(const struct gateway *gw);
/* Returns the list of the after hooks that are running, and the quota of those that no request waits for. */
const struct list *inside_after_hooks(const struct gateway *gw);
const struct lasting *inside_after_quota(const struct gateway *gw);
bool inside_backlog_timer_runs(const struct gateway *gw);

#endif
