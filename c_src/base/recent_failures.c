/* recent_failures.c: keeps the last failures in rings with one writer and no lock. */
#include "base/recent_failures.h"

#include <stdatomic.h>

static void add(struct failure_ring *ring, const struct failure_texts *texts)
{
    size_t i = ring->count % RECENT_FAILURES;
    ring->entries[i].at_us = 0;
    atomic_thread_fence(memory_order_release);
#define X(name, bytes) slice_cstr(texts->name, ring->entries[i].failure.name, bytes);
    FAILURE_TEXTS(X)
#undef X
    ring->entries[i].at_us = clock_now_us();
    ring->count++;
}

void recent_failure_add(struct recent_failures *all, const struct failure_texts *texts)
{
    if (all)
        add(&all->failed, texts);
}

void recent_refusal_add(struct recent_failures *all, const struct failure_texts *texts)
{
    if (all)
        add(&all->refused, texts);
}

uint64_t failure_ring_read(const struct failure_ring *ring, uint64_t number, struct recent_failure *to)
{
    size_t i = (number - 1) % RECENT_FAILURES;
    uint64_t at_us = ring->entries[i].at_us;
    if (to)
        *to = ring->entries[i].failure;
    atomic_thread_fence(memory_order_acquire);
    return number && at_us == ring->entries[i].at_us && ring->count - number < RECENT_FAILURES ? at_us : 0;
}
