/* key_sharing.h: how the idempotency keys of a gateway reach the other members of its fleet (W-2606). */
#ifndef BEAMGATE_KEY_SHARING_H
#define BEAMGATE_KEY_SHARING_H

#include "base/base.h"

/* A runner is the number of a process in the fleet. It has this many bits, of which the lowest are its pid. */
enum { RUNNER_BITS = 62, RUNNER_PID_BITS = 22 };

struct key_sharing {
    uint64_t runner; /* this process */
    /* Sends rows for api_take_keys() to the other members. */
    void (*tell)(void *ctx, struct slice rows);
    /* Returns whether that process is connected. */
    bool (*is_running)(void *ctx, uint64_t runner);
    void *ctx;
};

#endif
