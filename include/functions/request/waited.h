/* waited.h: the time that requests have spent outside their functions, as operators see it (O-170). */
#ifndef BEAMGATE_WAITED_H
#define BEAMGATE_WAITED_H

#include "base/base.h"

struct gateway;

struct waited {
    uint64_t us;
    const char *name; /* the constant name of the longest wait; NULL if a request has not waited */
};

/* Walks the kinds of waits, each with its sum over all requests: start with *pos = 0. Returns false at the end. */
bool gateway_next_wait(const struct gateway *gw, size_t *pos, struct waited *out);

#endif
