/*
 * shared_clients.h: what the workers of one gateway know together about each user and address (W-053).
 *
 * A count, such as a user's sockets, is the sum of what each worker has published. What a dead worker has published
 * does not count. A rate, such as an address's connects, is one token bucket for all.
 *
 * When the table is full or a stopped worker holds its lock, the others' part is taken for zero, so each worker still
 * keeps the limits by itself. All functions take NULL for a gateway without workers, and then do the same.
 */
#ifndef BEAMGATE_SHARED_CLIENTS_H
#define BEAMGATE_SHARED_CLIENTS_H

#include "base/shared_memory.h"
#include "base/token_bucket.h"

struct shared_clients;

enum shared_subject {
    SHARED_ADDRESS_CONNECTIONS,
    SHARED_USER_CONNECTIONS,
    SHARED_USER_REQUESTS,
    SHARED_ADDRESS_CONNECTS,
    SHARED_ADDRESS_BYTES,
    SHARED_BOUND_CALLS,  /* the calls that run under a bound of functions[].max_running */
    SHARED_BOUND_QUEUES, /* 1 for each worker in which calls wait for that bound */
    SHARED_BOUND_JOBS,   /* those of its calls that leave room for sync ones (E-3103) */
    SHARED_HOLDER_CALLS, /* the sync calls that one asker runs under a bound (E-3105) */
    SHARED_HOLDER_JOBS,  /* its other calls there */
    SHARED_HOLDER_WAITS, /* 1 for each worker in which its calls wait for that bound */
};

/* m is borrowed. Returns NULL and sets e on failure. */
struct shared_clients *shared_clients_open(const struct shared_memory *m, struct err *e) MUST_CHECK;
void shared_clients_close(struct shared_clients *c);

/* The hash by which a user or an address is known below. */
uint64_t shared_clients_id(const struct shared_clients *c, struct slice name);

/* Publishes this worker's count for a user or address. */
void shared_count_set(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own);
/* Returns whether own and the other workers' counts together are at most max. */
bool shared_count_fits(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own, uint32_t max);
/* The same, and if so it publishes own in the same step, so that two workers never both take the last place. */
bool shared_count_raise(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own,
                        uint32_t max) MUST_CHECK;
/* Returns the sum of the other workers' counts. */
uint64_t shared_count_others(struct shared_clients *c, enum shared_subject what, uint64_t who);
/* Publishes the counts that had to wait for the lock. Call it about once a second. */
void shared_clients_retry(struct shared_clients *c);

/* Takes a token from the common bucket if there is one. *own becomes a copy of that bucket, or stands in for it. */
bool shared_bucket_try(struct shared_clients *c, enum shared_subject what, uint64_t who, struct token_bucket *own,
                       const struct token_rate *rate, uint64_t now_us) MUST_CHECK;
/* Takes n tokens, which were taken from *own before, from the common bucket too. *own becomes a copy of it. */
void shared_bucket_settle(struct shared_clients *c, enum shared_subject what, uint64_t who, struct token_bucket *own,
                          const struct token_rate *rate, uint64_t now_us, uint32_t n);

#endif
