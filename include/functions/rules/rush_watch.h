/*
 * rush_watch.h: tells a function's rush from its outage, so that health can propose a bound (E-249). It watches every
 * call, so a call costs only two counts. The rule reads no clock and does no I/O.
 */
#ifndef BEAMGATE_RUSH_WATCH_H
#define BEAMGATE_RUSH_WATCH_H

#include "base/base.h"

enum { RUSH_PERIOD_CALLS = 16, RUSH_PERIOD_US = 1000000 }; /* the least of a period */

struct rush_period {
    uint64_t start_us;
    uint64_t arrived;
    uint64_t returned;
    uint64_t returned_us; /* sum of the times of those that have returned */
};

/* The periods since the last calm one. All zero: there are none. */
struct rush_trouble {
    uint64_t lasted_us;
    uint64_t arrived;
    double peak; /* most returns a second */
};

/* All zero but period.start_us is a function that has not been called. */
struct rush_watch {
    struct rush_period period;
    struct rush_trouble trouble;
    double calm_rate; /* calls a second in calm periods; 0: not known */
    double usual_us;  /* time of a call in those */
    uint32_t
        proposal; /* twice the calls that the function could run at a time in its last trouble; 0: it was no rush */
};

/* The rest of rush_arrived(). */
void rush_end_period(struct rush_watch *w, uint64_t now_us);

/* Counts a call, whether it will be sent or refused. */
static inline void rush_arrived(struct rush_watch *w, uint64_t now_us)
{
    w->period.arrived++;
    if (now_us - w->period.start_us >= RUSH_PERIOD_US && w->period.arrived >= RUSH_PERIOD_CALLS)
        rush_end_period(w, now_us);
}

/* Counts a call whose function has returned. */
static inline void rush_returned(struct rush_watch *w, uint64_t took_us)
{
    w->period.returned++;
    w->period.returned_us += took_us;
}

#endif
