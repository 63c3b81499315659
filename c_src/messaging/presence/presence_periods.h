/*
 * presence_periods.h: how often the gateway must speak, and how long it must wait, beside a Phoenix.Tracker with given
 * options (T-026). No I/O.
 */
#ifndef BEAMGATE_PRESENCE_PERIODS_H
#define BEAMGATE_PRESENCE_PERIODS_H

#include "base/base.h"

struct presence_periods {
    uint64_t sign_of_life_us; /* the longest pause between two heartbeats of the gateway */
    uint64_t silence_us;      /* a node that is not heard for so long has gone */
};

/* The periods beside a tracker with default options (T-025). */
#define PRESENCE_PERIODS_DEFAULT ((struct presence_periods){.sign_of_life_us = 5000000, .silence_us = 45000000})

/* Reads the checked term that supervisor:get_childspec/2 returns for a shard. False: it has another form, and *p is
 * unchanged. */
bool presence_periods_read(struct slice childspec, struct presence_periods *p);
/* Changes *all so that it also suits a tracker that needs one. */
void presence_periods_merge(struct presence_periods *all, const struct presence_periods *one);

#endif
