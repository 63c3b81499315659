/*
 * rate_limiter_internal.h: the rate limiter's own structures, shared by the files it is made of:
 *   rate_limiter.c  counters, their memory, and the check
 *   rate_limits.c   the lists of limits and what may be done to them at run time
 *   rate_shared.c   the counters that workers share
 * Nobody else includes it.
 */
#ifndef BEAMGATE_RATE_LIMITER_INTERNAL_H
#define BEAMGATE_RATE_LIMITER_INTERNAL_H

#include "base/buf.h"
#include "base/list.h"
#include "functions/rules/rate_limiter.h"

struct limit {
    struct rate_limit set; /* its texts lie in text */
    struct list counters;  /* about the one counted longest ago first: one that was counted since stands too far in front */
    struct list in_dead;   /* linked once removed, until its counters are gone */
    size_t bytes;          /* of its counters */
    uint32_t count;
    uint32_t position; /* in its list */
    uint64_t id;       /* makes equal values of two limits differ in the table */
    uint64_t refused;
    uint64_t shared_name;  /* what all workers call it; 0: not computed yet */
    uint32_t ahead_hash;   /* of the value of the check whose serial is ahead_serial */
    uint32_t ahead_serial; /* 0: none */
    char text[];
};

/* In list order: limit->position counts from 0. */
struct limit_list {
    struct limit **at;
    size_t count;
};

/* A limit that let the request at hand pass, and its counter for the request's value. */
struct hit {
    struct limit *limit;
    struct counter *counter; /* NULL: none yet */
    uint32_t hash;
    uint32_t max; /* requests in the window from which this one is refused */
    uint64_t shared_key;
};

struct rate_limiter {
    struct rate_limiter_options o;
    struct shared_table *shared; /* where all workers count together; NULL without workers or a fleet */
    rate_watch_fn *watch;        /* NULL without a fleet */
    void *watch_ctx;
    struct limit_list global;
    struct limit_list api;
    struct limit **by_scope; /* api again: those of one function side by side, in list order */
    struct hit *hits;        /* room for every limit */
    struct list dead;
    size_t looked_at;       /* limits that were looked at for a counter to forget */
    struct limit *heaviest; /* that holds most of those; NULL: none is known */
    struct counter **bucket;
    uint32_t mask;
    size_t bytes;
    uint64_t last_id;
    uint64_t now_ms;
    uint32_t serial; /* of the check at hand; counters that it holds bear it and are not evicted */
    struct buf text; /* a value whose escapes had to be resolved */
};

/* ---- rate_limits.c ---- */

/* Limit number i of both lists, global ones first; NULL beyond. */
struct limit *rate_limit_at(const struct rate_limiter *rl, size_t i);
/* The limits of a function as a part of by_scope; NULL and 0 when there are none. */
struct limit *const *rate_limits_of(const struct rate_limiter *rl, const struct rate_scope *scope, size_t *count);
/* The first limit from *pos on with that scope and key; *pos goes behind it. NULL at the end. */
struct limit *rate_limit_next_of(const struct rate_limiter *rl, struct rate_scope scope, struct rate_key key,
                                 size_t *pos);
/* How many limits before this one in its list have the same scope, key and window. */
uint32_t rate_limit_twins_before(const struct rate_limiter *rl, const struct limit *l);
/* Notes in res that the limit is exhausted. True if the request may go on, since the limit is a dry run. */
bool rate_limit_exhausted(struct limit *l, struct rate_finding f, struct rate_result *res);
/* They must hold no counters any more. */
void rate_limits_free(struct rate_limiter *rl);

/* ---- rate_shared.c; the first two need rl->shared, and the others do nothing without it ---- */

/* The key of a value's shared counter. */
uint64_t rate_shared_key(const struct rate_limiter *rl, struct limit *l, struct slice value);
/* Counts the request in the shared counters of the first `hits` of rl->hits, or in none. A hit whose dry-run limit is
 * exhausted is zeroed. */
enum rate_verdict rate_shared_count(struct rate_limiter *rl, size_t hits, struct rate_result *res);
/* The value's requests in the window, of all workers. */
uint32_t rate_shared_requests(const struct rate_limiter *rl, struct limit *l, struct slice value);
/* Returns whether all workers have had more than so many of those in the last span_ms. */
bool rate_shared_exceeds(const struct rate_limiter *rl, struct limit *l, struct slice value, uint32_t requests,
                         uint64_t span_ms);
/* These forget one value, and all. */
void rate_shared_reset(const struct rate_limiter *rl, struct limit *l, struct slice value);
void rate_shared_clear(const struct rate_limiter *rl);

#endif
