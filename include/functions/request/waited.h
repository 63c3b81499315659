/*
 * waited.h: reports to operators how long requests have waited in the gateway, apart from the time in which their
 * functions ran (O-170).
 */
#ifndef BEAMGATE_WAITED_H
#define BEAMGATE_WAITED_H

#include "base/base.h"

struct gateway;

struct waited {
    uint64_t us;
    const char *name; /* the name of the longest kind of wait, a constant; NULL if the request has not waited */
};

/* Iterates over the kinds of waits, each with its total time for all requests. Start with *pos = 0. Returns false at
 * the end. */
bool gateway_next_wait(const struct gateway *gw, size_t *pos, struct waited *out);

#endif
