/* histogram.c: see histogram.h. */
#include "base/histogram.h"

const uint32_t histogram_bound_us[HISTOGRAM_BOUNDS] = {
    250,    500,    1000,   2500,   5000,    10000,   25000,   50000,   75000,
    100000, 250000, 500000, 750000, 1000000, 2500000, 5000000, 7500000, 10000000,
};

uint64_t histogram_count(const struct histogram *h)
{
    uint64_t n = 0;
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
        n += h->bucket[i];
    return n;
}

void histogram_merge(struct histogram *h, const struct histogram *other)
{
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
        h->bucket[i] += other->bucket[i];
    h->sum_us += other->sum_us;
}

void histogram_subtract(struct histogram *h, const struct histogram *before)
{
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++)
        h->bucket[i] -= before->bucket[i];
    h->sum_us -= before->sum_us;
}

uint64_t histogram_percentile_us(const struct histogram *h, unsigned percent)
{
    uint64_t all = histogram_count(h), seen = 0;
    if (all == 0)
        return 0;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
        seen += h->bucket[i];
        if (seen * 100 >= all * percent)
            return histogram_bound_us[i];
    }
    return histogram_bound_us[HISTOGRAM_BOUNDS - 1];
}
