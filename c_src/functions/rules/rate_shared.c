/*
 * rate_shared.c: the rate limits of all workers together (W-052).
 *
 * A worker first checks a request against its own counters, which hold a part of all calls: what they refuse needs no
 * lock, and they keep the limits while the shared table cannot. A record of the table is the log of one value of one
 * limit. Its queue has the times of the calls in milliseconds, oldest first.
 */
#include "rate_limiter_internal.h"

#include "base/shared_table.h"

void rate_limiter_share(struct rate_limiter *rl, struct shared_table *table)
{
    rl->shared = table;
}

void rate_limiter_watch(struct rate_limiter *rl, rate_watch_fn *fn, void *ctx)
{
    rl->watch = fn;
    rl->watch_ctx = ctx;
}

/* Limits that count the same thing in the same window are told apart by their order. */
static uint64_t name_of(const struct rate_limiter *rl, struct limit *l)
{
    const struct rate_limit *set = &l->set;
    if (l->shared_name != 0)
        return l->shared_name;
    const uint32_t numbers[] = {set->key.kind, set->window_ms, rate_limit_twins_before(rl, l)};
    const struct slice parts[] = {slice_make(numbers, sizeof(numbers)), set->scope.service, set->scope.request_type,
                                  set->key.name};
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        l->shared_name = shared_table_hash(rl->shared, l->shared_name, parts[i]);
    return l->shared_name;
}

uint64_t rate_shared_key(const struct rate_limiter *rl, struct limit *l, struct slice value)
{
    return shared_table_hash(rl->shared, name_of(rl, l), value);
}

/* The log without the calls that have left the window, or NULL. */
static struct shared_record *current_log(const struct rate_limiter *rl, const struct limit *l, uint64_t key)
{
    struct shared_table *t = rl->shared;
    struct shared_record *r = shared_table_find(t, key);
    if (r && r->expires_us <= rl->now_ms * 1000) {
        shared_table_remove(t, r);
        return NULL;
    }
    while (r && r->length > 0 && *shared_table_word(t, r, 0) + l->set.window_ms <= rl->now_ms)
        shared_table_pop(t, r);
    return r;
}

/* Another worker's clock may be a little ahead of this one's. */
static struct rate_finding finding_of(const struct rate_limiter *rl, const struct hit *h, struct shared_record *r)
{
    const struct limit *l = h->limit;
    uint64_t then_ms = *shared_table_word(rl->shared, r, r->length - h->max);
    uint64_t age_ms = rl->now_ms > then_ms ? rl->now_ms - then_ms : 0;
    return (struct rate_finding){&l->set, r->length, age_ms < l->set.window_ms ? l->set.window_ms - age_ms : 1};
}

static bool log_call(const struct rate_limiter *rl, const struct hit *h)
{
    struct shared_table *t = rl->shared;
    struct shared_record *r = shared_table_find(t, h->shared_key);
    uint64_t expires_us = (rl->now_ms + h->limit->set.window_ms) * 1000;
    if (!r)
        r = shared_table_add(t, h->shared_key);
    if (!r)
        return false;
    r->expires_us = expires_us > r->expires_us ? expires_us : r->expires_us;
    return shared_table_append(t, r, slice_make(&rl->now_ms, sizeof(rl->now_ms)));
}

static enum rate_verdict count_locked(struct rate_limiter *rl, size_t hits, struct rate_result *res)
{
    struct shared_table *t = rl->shared;
    size_t bytes = 0;
    bool binding = false;
    for (size_t i = 0; i < hits; i++) {
        struct hit *h = &rl->hits[i];
        struct shared_record *r = current_log(rl, h->limit, h->shared_key);
        if (r && r->length >= h->max) {
            if (!rate_limit_exhausted(h->limit, finding_of(rl, h, r), res))
                return RATE_LIMITED;
            *h = (struct hit){0};
            continue;
        }
        bytes += shared_table_cost(r, sizeof(uint64_t));
        binding = binding || !h->limit->set.dry_run;
    }
    if (bytes > 0)
        rl->o.metrics->value[METRIC_RATE_LIMIT_EVICTED] +=
            shared_table_make_room(t, bytes, rl->now_ms * 1000, rl->o.fail_open);
    if (shared_table_free_bytes(t) < bytes && binding && !rl->o.fail_open) {
        metric_inc(rl->o.metrics, METRIC_RATE_LIMIT_FAILURES);
        return RATE_UNAVAILABLE;
    }
    for (size_t i = 0; i < hits; i++)
        if (rl->hits[i].limit && !log_call(rl, &rl->hits[i]))
            metric_inc(rl->o.metrics, METRIC_RATE_LIMIT_FAILURES);
    return RATE_ALLOWED;
}

enum rate_verdict rate_shared_count(struct rate_limiter *rl, size_t hits, struct rate_result *res)
{
    if (!shared_table_lock(rl->shared))
        return rl->o.fail_open ? RATE_ALLOWED : RATE_UNAVAILABLE;
    enum rate_verdict verdict = count_locked(rl, hits, res);
    shared_table_unlock(rl->shared);
    for (size_t i = 0; rl->watch && verdict == RATE_ALLOWED && i < hits; i++)
        if (rl->hits[i].limit)
            rl->watch(rl->watch_ctx, rl->hits[i].shared_key, rl->hits[i].limit->set.window_ms);
    return verdict;
}

uint32_t rate_shared_requests(const struct rate_limiter *rl, struct limit *l, struct slice value)
{
    if (!rl->shared || !shared_table_lock(rl->shared))
        return 0;
    const struct shared_record *r = current_log(rl, l, rate_shared_key(rl, l, value));
    uint32_t requests = r ? r->length : 0;
    shared_table_unlock(rl->shared);
    return requests;
}

static void remove_log(struct shared_table *t, const void *key, struct slice unused)
{
    struct shared_record *r = shared_table_find(t, *(const uint64_t *)key);
    (void)unused;
    if (r)
        shared_table_remove(t, r);
}

bool rate_shared_exceeds(const struct rate_limiter *rl, struct limit *l, struct slice value, uint32_t requests,
                         uint64_t span_ms)
{
    if (!rl->shared || !shared_table_lock(rl->shared))
        return false;
    struct shared_record *r = current_log(rl, l, rate_shared_key(rl, l, value));
    bool has_more = r && r->length > requests;
    bool exceeds = has_more && *shared_table_word(rl->shared, r, r->length - requests - 1) + span_ms > rl->now_ms;
    shared_table_unlock(rl->shared);
    return exceeds;
}

void rate_shared_reset(const struct rate_limiter *rl, struct limit *l, struct slice value)
{
    if (!rl->shared)
        return;
    uint64_t key = rate_shared_key(rl, l, value);
    shared_table_change(rl->shared, remove_log, slice_make(&key, sizeof(key)), SLICE_NONE);
}

static void remove_all_logs(struct shared_table *t, const void *no_args, struct slice unused)
{
    (void)no_args, (void)unused;
    shared_table_clear(t);
}

void rate_shared_clear(const struct rate_limiter *rl)
{
    if (rl->shared)
        shared_table_change(rl->shared, remove_all_logs, SLICE_NONE, SLICE_NONE);
}
