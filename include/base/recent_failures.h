/*
 * recent_failures.h: what has last failed or was refused, for the console (O-161). Each worker writes to its own two
 * rings, so that a flood of refusals does not push the failures out, and any worker may read all rings.
 */
#ifndef BEAMGATE_RECENT_FAILURES_H
#define BEAMGATE_RECENT_FAILURES_H

#include "base/base.h"

enum { RECENT_FAILURES = 100 };

/* X(name, bytes kept). The texts must hold no value that the log would hide. */
#define FAILURE_TEXTS(X) X(class, 24) X(service, 64) X(function, 96) X(node, 96) X(request_id, 72) X(reason, 400)

struct failure_texts {
#define X(name, bytes) struct slice name;
    FAILURE_TEXTS(X)
#undef X
};

struct recent_failure {
#define X(name, bytes) char name[bytes];
    FAILURE_TEXTS(X)
#undef X
};

/* All zero is empty. Releases share it during an upgrade: see LAYOUT in shared_memory.c. */
struct failure_ring {
    _Atomic uint64_t count; /* entries ever added */
    struct {
        _Atomic uint64_t at_us; /* 0 while the entry is being written */
        struct recent_failure failure;
    } entries[RECENT_FAILURES];
};

struct recent_failures {
    struct failure_ring failed, refused;
};

/* Add an entry in place of the oldest, and cut its texts. Do nothing if `all` is NULL. */
void recent_failure_add(struct recent_failures *all, const struct failure_texts *texts);
void recent_refusal_add(struct recent_failures *all, const struct failure_texts *texts);
/* Copies the entry that was added as this number, counted from 1, and returns its time by clock_now_us(). Returns 0 if
 * there is none, or if it has been overwritten. With to NULL it only returns the time. */
uint64_t failure_ring_read(const struct failure_ring *ring, uint64_t number, struct recent_failure *to);

#endif
