/*
 * histogram.h: how long things take, counted in buckets with fixed bounds: what Prometheus needs for quantiles, and
 * cheap enough for every request.
 */
#ifndef BEAMGATE_HISTOGRAM_H
#define BEAMGATE_HISTOGRAM_H

#include "base/base.h"

enum { HISTOGRAM_BOUNDS = 18 };

/* The buckets' upper bounds, which belong to them: those of OpenTelemetry for requests, and four smaller ones. */
extern const uint32_t histogram_bound_us[HISTOGRAM_BOUNDS];

/* All zero: empty. */
struct histogram {
    uint64_t sum_us;
    uint64_t bucket[HISTOGRAM_BOUNDS + 1]; /* each by itself; the last has no bound */
};

static inline void histogram_add(struct histogram *h, uint64_t us)
{
    unsigned i = 0;
    while (i < HISTOGRAM_BOUNDS && us > histogram_bound_us[i])
        i++;
    h->bucket[i]++;
    h->sum_us += us;
}

uint64_t histogram_count(const struct histogram *h);
/* Adds all that the other has counted. */
void histogram_merge(struct histogram *h, const struct histogram *other);
/* Takes away what it had counted when it was as before. */
void histogram_subtract(struct histogram *h, const struct histogram *before);
/* The time that so many percent did not exceed, as near as the buckets tell it: their bound. 0 when it is empty, and the
 * largest bound for what is above it. */
uint64_t histogram_percentile_us(const struct histogram *h, unsigned percent);

#endif
