/*
 * overload.c: see overload.h.
 *
 *   SOUND --most calls are lost--> COLLAPSED --two successes--> CONTROLLED --a calm minute--> SOUND
 *
 * A slow function is not an overloaded one, so nothing but lost calls begins a limit.
 */
#include "functions/rules/overload.h"

#define SECOND_US UINT64_C(1000000)
#define MINUTE_US (60 * SECOND_US)
#define TARGET_MIN_US (SECOND_US / 2)

enum {
    HALF_PERIOD_CALLS = 8,
    SINKING_RUN = 8,   /* lost calls in a row from which none is retried */
    COLLAPSE_RUN = 24, /* and those that a collapse needs, which chance does not bring while half succeed */
    RUNNING_MIN = 32,  /* Fewer calls that hang are no load, so no limit begins. */
    CLIENTS_MIN = 3,
    CLIENTS_MANY = 48,    /* of the 64 that a set tells apart */
    PERIOD_SUCCESSES = 4, /* the least from which a period tells the usual time */
    PROBES = 2,           /* The first success may have waited behind the node's old work. */
    LIMIT_MIN = 2,
    LIMIT_MAX = 1000000,
    BUSY_SECONDS = 10 /* seconds with refusals that keep a limit for another minute */
};

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static double in_seconds(uint64_t us)
{
    return (double)us / (double)SECOND_US;
}

static uint32_t within(double value, uint32_t least, uint32_t most)
{
    if (value < least)
        return least;
    return value > most ? most : (uint32_t)value;
}

void overload_init(struct overload *o, uint64_t now_us)
{
    *o = (struct overload){.limit = OVERLOAD_NO_LIMIT, .half.start_us = now_us};
}

/* ---- what the function does when it is sound ---- */

static uint64_t minute_of(uint64_t now_us)
{
    return now_us / MINUTE_US + 1;
}

static void take_better(struct overload_minute *best, uint64_t usual_us, double peak)
{
    if (best->usual_us == 0 || usual_us < best->usual_us)
        best->usual_us = usual_us;
    if (peak > best->peak)
        best->peak = peak;
}

static void remember_period(struct overload *o, const struct overload_period *p, uint64_t now_us)
{
    struct overload_minute *m = &o->history[minute_of(now_us) % OVERLOAD_HISTORY_MINUTES];
    if (p->had_limit || p->successes < PERIOD_SUCCESSES)
        return;
    if (m->number != minute_of(now_us))
        *m = (struct overload_minute){.number = minute_of(now_us)};
    m->successes += p->successes;
    m->success_us += p->success_us;
    take_better(m, larger(p->success_us / p->successes, 1), p->successes / in_seconds(now_us - p->start_us));
}

/* Returns the usual time and the peak, which are 0 if they are not known. */
static struct overload_minute best_of(const struct overload *o, uint64_t now_us)
{
    struct overload_minute best = {0};
    if (o->phase != OVERLOAD_SOUND)
        return (struct overload_minute){.usual_us = o->usual_us, .peak = o->peak};
    for (const struct overload_minute *m = o->history; m < o->history + OVERLOAD_HISTORY_MINUTES; m++)
        if (m->number != 0 && minute_of(now_us) - m->number < OVERLOAD_HISTORY_MINUTES)
            take_better(&best, m->usual_us, m->peak);
    return best;
}

/* Returns the least mean time of a whole minute, or 0. Where times are uneven, the best period says little of that. The
 * last two minutes may have the beginning of the trouble. */
static uint64_t calm_mean_of(const struct overload *o, uint64_t now_us)
{
    uint64_t least_us = 0;
    for (const struct overload_minute *m = o->history; m < o->history + OVERLOAD_HISTORY_MINUTES; m++) {
        uint64_t age = minute_of(now_us) - m->number;
        bool is_calm = m->successes > 0 && age >= 2 && age < OVERLOAD_HISTORY_MINUTES;
        if (is_calm && (least_us == 0 || m->success_us / m->successes < least_us))
            least_us = m->success_us / m->successes;
    }
    return least_us;
}

/* ---- the collapse ---- */

/* A function may raise for any reason, and a client may send a long queue of calls to a sound one. So these ends count
 * only if the call itself was slow. */
static bool is_lost(const struct overload *o, const struct overload_call *call, uint64_t now_us)
{
    if (call->end == OVERLOAD_RETURNED || call->end == OVERLOAD_TIMED_OUT)
        return call->end == OVERLOAD_TIMED_OUT;
    uint64_t took_us = now_us - call->sent_us;
    uint64_t usual_us = best_of(o, now_us).usual_us;
    return usual_us > 0 && took_us > 2 * usual_us && (took_us > SECOND_US || call->end == OVERLOAD_RETURNED_LATE);
}

static uint64_t set_of(uint64_t client)
{
    return UINT64_C(1) << (client * UINT64_C(0x9e3779b97f4a7c15) >> 58);
}

static int size_of(uint64_t clients)
{
    return __builtin_popcountll(clients);
}

/* Clients are counted, since one or two can send any number of calls that hang. */
static bool hits_most_clients(const struct overload_period *p)
{
    int lost = size_of(p->lost_clients);
    return lost >= CLIENTS_MANY || lost >= CLIENTS_MIN + 3 * size_of(p->served_clients);
}

/* Calls are lost long after they were sent. When the load falls, they outnumber the successes of a sound function. */
static bool has_collapsed(const struct overload_period *p)
{
    bool many_are_lost = 4 * (uint64_t)p->lost > p->sent;
    bool few_succeed = p->lost > 3 * (uint64_t)p->successes && p->sent > 3 * (uint64_t)p->successes;
    return many_are_lost && few_succeed && p->longest_run >= COLLAPSE_RUN && hits_most_clients(p);
}

static void collapse(struct overload *o, uint64_t now_us)
{
    if (o->phase == OVERLOAD_SOUND) {
        const struct overload_minute best = best_of(o, now_us);
        o->usual_us = larger(best.usual_us, calm_mean_of(o, now_us));
        o->peak = best.peak;
        o->review = (struct overload_window){.start_us = now_us};
    }
    o->phase = OVERLOAD_COLLAPSED;
    o->limit = 1;
    o->collapsed_us = now_us;
    o->probes = 0;
}

static struct overload_period join_halves(const struct overload_period *a, const struct overload_period *b)
{
    return (struct overload_period){.start_us = a->start_us,
                                    .success_us = a->success_us + b->success_us,
                                    .sent = a->sent + b->sent,
                                    .successes = a->successes + b->successes,
                                    .lost = a->lost + b->lost,
                                    .served_clients = a->served_clients | b->served_clients,
                                    .lost_clients = a->lost_clients | b->lost_clients,
                                    .longest_run = (uint32_t)larger(a->longest_run, b->longest_run),
                                    .had_limit = a->had_limit || b->had_limit};
}

static void begin_half(struct overload *o, struct overload_period earlier, uint64_t now_us)
{
    o->earlier_half = earlier;
    o->half = (struct overload_period){.start_us = now_us, .had_limit = o->phase != OVERLOAD_SOUND};
}

/* Periods overlap by half, since a rush leaves a node several seconds of work for each second that it goes unnoticed.
 */
static void end_half(struct overload *o, uint64_t now_us)
{
    if (o->earlier_half.start_us != 0) {
        const struct overload_period period = join_halves(&o->earlier_half, &o->half);
        remember_period(o, &period, now_us);
        bool may_collapse = o->phase == OVERLOAD_SOUND ? o->running >= RUNNING_MIN : o->phase == OVERLOAD_CONTROLLED;
        if (may_collapse && has_collapsed(&period))
            collapse(o, now_us);
    }
    begin_half(o, o->half, now_us);
}

/* ---- under a limit ---- */

/* took_us is the time of a call that had its node to itself. If that is longer than usual, the service has become
 * slower, and can do less than its peak. */
static void start_control(struct overload *o, uint64_t took_us, uint64_t now_us)
{
    double rate = took_us > o->usual_us ? o->peak * (double)o->usual_us / (double)took_us : o->peak;
    o->phase = OVERLOAD_CONTROLLED;
    o->target_us = larger(TARGET_MIN_US, 2 * larger(o->usual_us, took_us));
    o->limit = within(rate * in_seconds(o->target_us), LIMIT_MIN, LIMIT_MAX);
    o->step = o->review = (struct overload_window){.start_us = now_us};
    begin_half(o, (struct overload_period){0}, now_us);
}

static void end_step(struct overload *o, uint64_t now_us)
{
    double in_target = o->step.successes * (double)o->target_us / (double)(now_us - o->step.start_us);
    uint32_t half = (uint32_t)larger(o->limit / 2, LIMIT_MIN);
    if (o->step.refusals > 0)
        o->limit = within(in_target + 1, half, within(2.0 * o->limit, LIMIT_MIN, LIMIT_MAX));
    o->step = (struct overload_window){.start_us = now_us};
}

/* Calls that take longer than the target shrink the limit, whether the service is busy or not. That would keep a
 * function down for good that has merely become slower. */
static void review_target(struct overload *o, uint64_t now_us)
{
    double rate = o->review.successes / in_seconds(now_us - o->review.start_us);
    uint64_t mean_us = o->review.successes > 0 ? o->review.success_us / o->review.successes : 0;
    if (o->phase != OVERLOAD_CONTROLLED || 2 * rate >= o->peak || 2 * mean_us <= o->target_us)
        return;
    o->target_us = 2 * mean_us;
    o->limit = within(o->peak * in_seconds(mean_us), o->limit, LIMIT_MAX);
    o->step = (struct overload_window){.start_us = now_us};
}

static void end_review(struct overload *o, uint64_t now_us)
{
    if (o->review.refusals < BUSY_SECONDS) {
        o->phase = OVERLOAD_SOUND;
        o->limit = OVERLOAD_NO_LIMIT;
        begin_half(o, (struct overload_period){0}, now_us);
        return;
    }
    review_target(o, now_us);
    o->review = (struct overload_window){.start_us = now_us};
}

/* ---- events ---- */

void overload_look(struct overload *o, uint64_t now_us)
{
    if (o->half.sent >= HALF_PERIOD_CALLS && now_us - o->half.start_us >= SECOND_US / 2)
        end_half(o, now_us);
    if (o->phase == OVERLOAD_CONTROLLED && now_us - o->step.start_us >= o->target_us)
        end_step(o, now_us);
    if (o->phase != OVERLOAD_SOUND && now_us - o->review.start_us >= MINUTE_US)
        end_review(o, now_us);
}

void overload_sent(struct overload *o, uint32_t running, uint64_t now_us)
{
    o->running = running;
    overload_look(o, now_us);
    o->half.sent++;
}

static void count_success(struct overload *o, const struct overload_call *call, uint64_t now_us)
{
    o->lost_run = 0;
    o->run_clients = 0;
    o->half.successes++;
    o->half.served_clients |= set_of(call->client);
    o->half.success_us += now_us - call->sent_us;
    if (o->phase == OVERLOAD_SOUND)
        return;
    o->step.successes++;
    if (o->phase == OVERLOAD_CONTROLLED) {
        o->review.successes++;
        o->review.success_us += now_us - call->sent_us;
    }
    if (o->phase == OVERLOAD_COLLAPSED && call->sent_us > o->collapsed_us && ++o->probes == PROBES)
        start_control(o, now_us - call->sent_us, now_us);
}

static void count_lost(struct overload *o, uint64_t client)
{
    o->lost_run++;
    o->run_clients |= set_of(client);
    o->half.lost++;
    o->half.lost_clients |= set_of(client);
    o->half.longest_run = (uint32_t)larger(o->half.longest_run, o->lost_run);
}

void overload_ended(struct overload *o, const struct overload_call *call, uint64_t now_us)
{
    overload_look(o, now_us);
    if (is_lost(o, call, now_us))
        count_lost(o, call->client);
    else if (call->end != OVERLOAD_RAISED)
        count_success(o, call, now_us);
}

bool overload_is_sinking(const struct overload *o)
{
    return o->lost_run >= SINKING_RUN && size_of(o->run_clients) >= CLIENTS_MIN;
}

void overload_refused(struct overload *o, uint64_t now_us)
{
    overload_look(o, now_us);
    o->step.refusals++;
    o->review.refusals += now_us / SECOND_US != o->refused_us / SECOND_US;
    o->refused_us = now_us;
}
