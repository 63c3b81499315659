/*
 * health.h: the findings of the health checks (O-160), for `ctl health`, the admin port, the gauge and the console. The
 * checks themselves are the table in server/health/health_checks.c.
 *
 * A check reports what is wrong at this moment. This module hides what has not lasted long enough, forgets what is
 * cured, and merges the findings of all workers through shared memory, so that any worker can answer for the gateway.
 */
#ifndef BEAMGATE_HEALTH_H
#define BEAMGATE_HEALTH_H

#include "base/metrics.h"
#include "base/timers.h"

enum { FINDINGS_MAX = 128, FINDINGS_PER_CHECK = 20, FINDING_TEXT_BYTES = 600 };

struct finding {
    uint64_t key;      /* hash of the check, the severity and the subject */
    uint64_t since_us; /* start of the time in which the check has reported it without a break */
    bool is_error;     /* true: many clients fail; false: a warning */
    char check[31];
    char text[FINDING_TEXT_BYTES];
};

/* What one worker shows to the others. It writes the list that is not current, and then switches. Releases share this
 * during an upgrade: see LAYOUT in shared_memory.c. */
struct health_page {
    _Atomic uint32_t current;
    struct finding_list {
        uint64_t at_us;
        uint32_t count;
        struct finding findings[FINDINGS_MAX];
    } lists[2];
};

struct health;

struct health_options {
    const struct timers *timers;
    const struct metrics *metrics;
    struct health_page *pages; /* one for each worker, zeroed at first */
    uint32_t pages_count;
    uint32_t own;                             /* index of this worker's page */
    void (*run)(void *ctx, struct health *h); /* Calls health_begin() and then the check, for each check. */
    void *ctx;
    const char *first_check; /* the check whose findings explain all others, and so come first; NULL: there is none */
};

/* *o is copied, and what it points to is borrowed. Returns NULL without memory. */
struct health *health_new(const struct health_options *o) MUST_CHECK;
/* Withdraws this worker's findings. NULL is allowed. */
void health_free(struct health *h);
/* Runs the checks, and shows the findings to the other workers. They count for five seconds. */
void health_update(struct health *h);
/* Runs the checks a last time. This worker then keeps answering with those findings; the others drop them. */
void health_freeze(struct health *h);

typedef void finding_fn(void *ctx, const struct finding *f);
/* Updates, and passes each finding of any worker to fn once: the errors of first_check, other errors, and
 * then the warnings. With h NULL there are none. */
void health_each(struct health *h, finding_fn *fn, void *ctx);
/* Notes that the running check cannot judge until a node has answered. */
void health_awaits_answer(struct health *h);
/* Counts this worker's errors that have yet to last long enough to be shown, and the awaited answers. h may be NULL. */
uint32_t health_pending_errors(const struct health *h);

/* How many findings one check has of one severity. */
struct finding_count {
    char check[sizeof(((struct finding *)0)->check)];
    bool is_error;
    uint32_t count;
};

/* Updates, and with `counts` also counts the findings of all workers by check. Otherwise all counts are 0. */
void health_recount(struct health *h, bool counts);
/* Returns the count at that place, or NULL at the end. h may be NULL. */
const struct finding_count *health_count_at(const struct health *h, size_t at);

/* Converts a finding's since_us to seconds since 1970. */
int64_t health_wall_s(uint64_t at_us);

/* The rest is for the checks. */

/* The reports that follow belong to this check, and are shown when they have lasted after_s seconds. */
void health_begin(struct health *h, const char *check, uint32_t after_s);
/* Reports something that fails clients. The subject tells this finding from the check's others, and must stay the same
 * while it lasts. The text is whole sentences that say what is wrong and what to do. */
void health_error(struct health *h, struct slice subject, const char *format, ...) PRINTF_LIKE(3, 4);
/* Reports in the same way something that fails no client. */
void health_warning(struct health *h, struct slice subject, const char *format, ...) PRINTF_LIKE(3, 4);
/* Tells that the trouble of the next report began at since_us. Returns the earliest start that any worker has for the
 * subject, as an error or a warning, which becomes the report's. */
uint64_t health_since(struct health *h, struct slice subject, uint64_t since_us);
/* Tells whether the counter had grown at some run in the last ten seconds. A check must ask each time it runs. */
bool health_counter_grows(struct health *h, enum metric counter);

/* The arguments for "%.*s". */
#define SLICE_ARGS(s) (int)(s).len, (s).ptr

#endif
