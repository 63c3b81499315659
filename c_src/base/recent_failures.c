/* recent_failures.c: keeps the last failures in lists with one writer and no lock. */
#include "base/recent_failures.h"

#include <stdatomic.h>
#include <stdlib.h>

static bool is_same_function(const struct recent_failure *a, const struct recent_failure *b)
{
    return strncmp(a->function, b->function, sizeof(a->function)) == 0 &&
           strncmp(a->service, b->service, sizeof(a->service)) == 0;
}

/* An entry takes a free place, or else that of the oldest. But a function that has half of the places gives up its own
 * oldest, so that it cannot push all others out. The times within a ring differ, since they give the order. */
static void put(struct failure_ring *ring, const struct recent_failure *f, uint64_t at_us)
{
    size_t oldest = 0, own_oldest = 0, own = 0;
    for (size_t i = 0; i < RECENT_FAILURES; i++) {
        const uint64_t its_us = ring->entries[i].at_us;
        at_us = at_us > its_us ? at_us : its_us + 1;
        if (its_us < ring->entries[oldest].at_us)
            oldest = i;
        if (!its_us || !is_same_function(&ring->entries[i].failure, f))
            continue;
        if (own++ == 0 || its_us < ring->entries[own_oldest].at_us)
            own_oldest = i;
    }
    const bool is_full = ring->entries[oldest].at_us != 0;
    const size_t place = is_full && own >= RECENT_FAILURES / 2 ? own_oldest : oldest;
    ring->entries[place].at_us = 0;
    atomic_thread_fence(memory_order_release);
    ring->entries[place].failure = *f;
    ring->entries[place].at_us = at_us;
    ring->count++;
}

static void add(struct failure_ring *ring, const struct failure_texts *texts)
{
    struct recent_failure f = {0};
#define X(name, bytes) slice_cstr(texts->name, f.name, bytes);
    FAILURE_TEXTS(X)
#undef X
    put(ring, &f, clock_now_us());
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

struct place {
    uint64_t at_us;
    const struct failure_ring *ring;
    size_t index;
};

static int by_time(const void *a, const void *b)
{
    const uint64_t a_us = ((const struct place *)a)->at_us, b_us = ((const struct place *)b)->at_us;
    return (a_us > b_us) - (a_us < b_us);
}

/* Lists the entries of the rings, the oldest first, and returns their number. */
static size_t sort_places(const struct failure_ring *const *rings, size_t count, struct place *places)
{
    size_t n = 0;
    for (size_t r = 0; r < count; r++) {
        for (size_t i = 0; i < RECENT_FAILURES; i++) {
            places[n] = (struct place){rings[r]->entries[i].at_us, rings[r], i};
            n += places[n].at_us != 0;
        }
    }
    qsort(places, n, sizeof(*places), by_time);
    return n;
}

/* An entry that its worker has overwritten meanwhile is left out. */
static void merge(const struct place *places, size_t count, struct failure_ring *to)
{
    for (const struct place *p = places; p < places + count; p++) {
        const struct recent_failure f = p->ring->entries[p->index].failure;
        atomic_thread_fence(memory_order_acquire);
        if (p->ring->entries[p->index].at_us == p->at_us)
            put(to, &f, p->at_us);
    }
}

int failure_rings_each(const struct failure_ring *const *rings, size_t count, failure_visitor *visit, void *ctx)
{
    struct place *places = calloc(count + 1, RECENT_FAILURES * sizeof(*places));
    struct failure_ring *merged = calloc(1, sizeof(*merged));
    const int rc = places && merged ? BG_OK : BG_ENOMEM;
    if (rc == BG_OK) {
        merge(places, sort_places(rings, count, places), merged);
        for (size_t n = sort_places((const struct failure_ring *[]){merged}, 1, places); n-- > 0;)
            visit(ctx, &merged->entries[places[n].index].failure, places[n].at_us);
    }
    free(places);
    free(merged);
    return rc;
}
