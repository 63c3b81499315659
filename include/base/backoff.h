/* backoff.h: the pause between attempts, which doubles after each failure. */
#ifndef BEAMGATE_BACKOFF_H
#define BEAMGATE_BACKOFF_H

#include <stdint.h>

/* Returns first, doubled once for each failure, but never more than max. The result has the unit of first and max. A
 * caller that needs jitter adds it. */
static inline uint64_t backoff_pause(uint64_t first, uint32_t failures, uint64_t max)
{
    return failures < 64 && first <= max >> failures ? first << failures : max;
}

#endif
