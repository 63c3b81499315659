/*
 * stray_calls.h: notices a library that takes the gateway for one of the application's nodes, and sends it a share of
 * its work (N-7604). Those calls fail on the sender, whose error names neither the gateway nor the cause.
 */
#ifndef BEAMGATE_STRAY_CALLS_H
#define BEAMGATE_STRAY_CALLS_H

#include "cluster/otp/rpc_server.h"

/* All zero at first. */
struct stray_calls {
    uint64_t since_us; /* the time of the first call that is counted */
    uint32_t count;
};

/* Takes a call of a function that the table lacks. Logs a warning at the fifth stray call in ten minutes. */
void stray_calls_note(struct stray_calls *stray, const struct rpc_table *table, const struct rpc_call *call,
                      uint64_t now_us);

#endif
