/*
 * worker_crashes.h: the recent crashes of workers, for `ctl health` (W-8120). Only the parent sees a crash, and only
 * the workers run health checks. So the parent counts, and sends its count to every worker, also to each new one.
 */
#ifndef BEAMGATE_WORKER_CRASHES_H
#define BEAMGATE_WORKER_CRASHES_H

#include "base/base.h"

/* How long a crash counts as recent. */
#define WORKER_CRASH_RECENT_US UINT64_C(600000000)

/* A series of crashes, each of which came while the one before was recent. All zero before the first. */
struct worker_crashes {
    uint32_t count;
    uint64_t last_us; /* by clock_now_us(), which is the same clock in all processes */
};

/* Counts a worker that has crashed, or was killed for a hang. */
void worker_crashes_add(struct worker_crashes *crashes, uint64_t now_us);
/* Sends WORKER_CRASHES on a worker's channel, unless there has been no crash. */
void worker_crashes_send(const struct worker_crashes *crashes, int channel);
/* Replaces *crashes by what the file of that message says, if it can be read. fd stays the caller's. */
void worker_crashes_receive(struct worker_crashes *crashes, int fd);

#endif
