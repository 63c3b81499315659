/*
 * expiry.h: tells sockets and streams that their token has expired (P-086).
 *
 * An issuer gives a crowd tokens that expire in the same second. Ending a client costs writes, and brings a new
 * connect, so those that are due wait in a queue and are told a batch at a time.
 */
#ifndef BEAMGATE_EXPIRY_H
#define BEAMGATE_EXPIRY_H

#include "base/list.h"
#include "base/timers.h"

enum { EXPIRY_BATCH = 64, EXPIRY_INTERVAL_US = 10000 };

struct expiries {
    struct timers *timers;
    int64_t (*wall_ms)(void); /* the clock by which tokens expire */
    struct list due;
    struct timer batch;
};

struct expiry;

/* The timers are borrowed. */
void expiries_init(struct expiries *all, struct timers *timers, int64_t (*wall_ms)(void));
/* Every expiry must have been freed. */
void expiries_fini(struct expiries *all);

/* Has expired(owner) called once, from a timer, when the wall clock has reached expires_ms. The
 * callback may free any expiry. Returns NULL without memory; otherwise the owner frees the result. */
struct expiry *expiry_new(struct expiries *all, uint64_t expires_ms, void (*expired)(void *owner),
                          void *owner) MUST_CHECK;
/* Cancels the call if it is still to come. NULL is allowed. */
void expiry_free(struct expiry *e);

#endif
