/*
 * expiry.h: tells sockets and streams that their token has expired (P-086).
 *
 * An issuer gives a crowd tokens that expire in the same second. Ending a client costs writes, and brings a new
 * connect, so those that are due are told a batch at a time. The wall clock may step, so it is read every second.
 */
#ifndef BEAMGATE_EXPIRY_H
#define BEAMGATE_EXPIRY_H

#include "base/timers.h"

enum { EXPIRY_BATCH = 64, EXPIRY_INTERVAL_US = 10000, EXPIRY_CLOCK_CHECK_US = 1000000 };

struct expiries {
    struct timers *timers;
    int64_t (*wall_ms)(void); /* the clock by which tokens expire */
    struct timers deadlines;  /* of the tokens, by that clock */
    struct timer check;       /* the next look at them, in timers */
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
/* Moves the call to another time. Returns BG_OK or BG_ENOMEM. */
int expiry_set(struct expiry *e, uint64_t expires_ms) MUST_CHECK;
/* Returns the time until the call, or 0 if it is due or over. */
uint64_t expiry_left_ms(const struct expiry *e);
/* Cancels the call if it is still to come. NULL is allowed. */
void expiry_free(struct expiry *e);

#endif
