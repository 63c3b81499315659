/*
 * activity.h: what all workers have done lately, for the console (O-161): figures of the last 15 minutes, and the last
 * failures and refusals. Each worker writes to a page of shared memory, which its successor continues.
 */
#ifndef BEAMGATE_ACTIVITY_H
#define BEAMGATE_ACTIVITY_H

#include "base/buf.h"
#include "base/histogram.h"
#include "base/recent_failures.h"

struct facts;

enum { ACTIVITY_STEP_S = 5, ACTIVITY_STEPS = 180, ACTIVITY_SLOTS = ACTIVITY_STEPS + 2, ACTIVITY_PAGES_MAX = 129 };
enum { ACTIVITY_REQUESTS, ACTIVITY_REFUSALS, ACTIVITY_FAILURES, ACTIVITY_COUNTERS };

struct activity_sample {
    uint64_t step; /* clock_now_us() in steps, plus one */
    uint64_t clients;
    uint64_t counters[ACTIVITY_COUNTERS];
    struct histogram latency; /* of pages, and of calls that have succeeded */
};

/* All zero is empty. Releases share it during an upgrade: see LAYOUT in shared_memory.c. */
struct activity_page {
    struct activity_sample samples[ACTIVITY_SLOTS];
    struct recent_failures failures;
};

struct activity {
    struct activity_page *pages;
    uint32_t pages_count; /* at most ACTIVITY_PAGES_MAX */
    struct activity_page *own;
    struct activity_sample totals; /* what has been sampled so far; all zero at first */
};

/* Adds what has happened since the last call to the step in which at_us lies. It is called each second. */
void activity_sample(struct activity *a, const struct facts *f, uint64_t at_us);
/* Appends a JSON object with `step_s`, `end_ms` and `samples`, the oldest first. A sample has the sums of all workers,
 * or is null if none ran. */
void activity_put_history(const struct activity *a, uint64_t now_us, struct buf *out);
/* Appends a JSON object with the newest of all workers under `failed` and `refused`, the newest first. */
void activity_put_failures(const struct activity *a, uint64_t now_us, struct buf *out);
/* Appends a JSON object with `seconds` and `rows`: what all workers have counted in that time for each route, and for
 * the joins, events and ends of each application's channel. It has at most 1,000 rows. */
void activity_put_routes(const struct facts *f, struct buf *out);

#endif
