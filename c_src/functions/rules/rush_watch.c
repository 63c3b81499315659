/*
 * rush_watch.c: see rush_watch.h. Only a rush shows what a function can do. In an outage its callers repeat their
 * calls, so these rise too, but its answers do not.
 */
#include "functions/rules/rush_watch.h"

#define RISEN 1.5                    /* the factor that counts as a rise */
#define HABIT_US UINT64_C(600000000) /* the time after which a trouble is taken for the function's new nature */
#define MEAN_PERIODS 8.0
#define NOISE_US 50000.0
#define PROPOSAL_MIN 2.0
#define PROPOSAL_MAX 1000000.0

enum { TROUBLE_CALLS = 64 };

static double per_second(uint64_t count, uint64_t us)
{
    return 1e6 * (double)count / (double)us;
}

static double mean_with(double mean, double value)
{
    return mean > 0 ? mean + (value - mean) / MEAN_PERIODS : value;
}

static void note_calm(struct rush_watch *w, uint64_t lasted_us, double took_us)
{
    w->calm_rate = mean_with(w->calm_rate, per_second(w->period.arrived, lasted_us));
    w->usual_us = mean_with(w->usual_us, took_us);
    w->trouble = (struct rush_trouble){0};
}

static void note_trouble(struct rush_watch *w, uint64_t lasted_us)
{
    struct rush_trouble *t = &w->trouble;
    double returns = per_second(w->period.returned, lasted_us);
    bool has_just_begun = t->arrived < TROUBLE_CALLS;
    t->lasted_us += lasted_us;
    t->arrived += w->period.arrived;
    if (!has_just_begun) /* What returns later may be a backlog that an outage has left. */
        return;
    t->peak = returns > t->peak ? returns : t->peak;
    bool have_calls_risen = t->arrived >= TROUBLE_CALLS && per_second(t->arrived, t->lasted_us) >= RISEN * w->calm_rate;
    double bound = 2 * t->peak * w->usual_us / 1e6 + PROPOSAL_MIN;
    w->proposal = have_calls_risen && t->peak > w->calm_rate && bound < PROPOSAL_MAX ? (uint32_t)bound : 0;
}

void rush_end_period(struct rush_watch *w, uint64_t now_us)
{
    const struct rush_period *p = &w->period;
    double took_us = p->returned > 0 ? (double)p->returned_us / (double)p->returned : 0;
    bool is_known = w->calm_rate > 0;
    bool keeps_up = 4 * p->returned >= 3 * p->arrived;
    bool is_slow = is_known && took_us > 2 * w->usual_us + NOISE_US;
    if (keeps_up && !is_slow)
        note_calm(w, now_us - p->start_us, took_us);
    else if (w->trouble.lasted_us > HABIT_US)
        *w = (struct rush_watch){0};
    else if (is_known)
        note_trouble(w, now_us - p->start_us);
    w->period = (struct rush_period){.start_us = now_us};
}
