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

/* Add an entry, and cut its texts. One function's entries push out others only until it has half of the places. Do
 * nothing if `all` is NULL. */
void recent_failure_add(struct recent_failures *all, const struct failure_texts *texts);
void recent_refusal_add(struct recent_failures *all, const struct failure_texts *texts);

/* The texts of f may lack their final zero. at_us is by clock_now_us(). */
typedef void failure_visitor(void *ctx, const struct recent_failure *f, uint64_t at_us);
/* Visits the entries that one ring would have kept of all these, the newest first. Returns BG_OK or BG_ENOMEM. */
int failure_rings_each(const struct failure_ring *const *rings, size_t count, failure_visitor *visit,
                       void *ctx) MUST_CHECK;

#endif
