/* activity.c: samples a worker's counters, and merges the pages of all workers. */
#include "ops/facts/activity.h"

#include <inttypes.h>

#include "base/outcomes.h"
#include "codec/json/json.h"
#include "functions/rules/function_times.h"
#include "ops/facts/facts.h"

#define STEP_US (ACTIVITY_STEP_S * UINT64_C(1000000))

static struct activity_sample read_totals(const struct facts *f)
{
    const uint64_t *v = f->metrics->value;
    struct activity_sample t = {.clients = v[METRIC_CLIENT_CONNECTED]};
    const struct timed_function *fn;
    t.counters[ACTIVITY_REQUESTS] =
        v[METRIC_REQUESTS_OK] + v[METRIC_REQUESTS_ERROR] + v[METRIC_REQUESTS_DROPPED] + v[METRIC_API_REFUSED];
    t.counters[ACTIVITY_REFUSALS] = v[METRIC_REQUESTS_INVALID] + v[METRIC_REQUESTS_DENIED] +
                                    v[METRIC_REQUESTS_RATE_LIMITED] + v[METRIC_API_REFUSED];
    t.counters[ACTIVITY_FAILURES] =
        v[METRIC_REQUESTS_UNAVAILABLE] + v[METRIC_REQUESTS_TIMEOUT] + v[METRIC_REQUESTS_INTERNAL];
    t.counters[ACTIVITY_REQUESTS] +=
        v[METRIC_PAGES_2XX] + v[METRIC_PAGES_3XX] + v[METRIC_PAGES_4XX] + v[METRIC_PAGES_5XX];
    t.counters[ACTIVITY_REFUSALS] += v[METRIC_PAGES_4XX];
    t.counters[ACTIVITY_FAILURES] += v[METRIC_PAGES_5XX];
    const uint64_t *sockets = f->metrics->outcomes ? f->metrics->outcomes->socket_totals : NULL;
    if (sockets) {
        t.counters[ACTIVITY_REQUESTS] += sockets[OUTCOME_OK] + sockets[OUTCOME_REFUSED] + sockets[OUTCOME_FAILED];
        t.counters[ACTIVITY_REFUSALS] += sockets[OUTCOME_REFUSED];
        t.counters[ACTIVITY_FAILURES] += sockets[OUTCOME_FAILED] + sockets[OUTCOME_ABANDONED];
    }
    t.latency = f->metrics->time[TIME_PAGE];
    for (size_t pos = 0; f->gateway && (fn = function_times_next(gateway_times(f->gateway), &pos));)
        if (fn->ended[RESULT_OK])
            histogram_merge(&t.latency, fn->ended[RESULT_OK]);
    return t;
}

void activity_sample(struct activity *a, const struct facts *f, uint64_t at_us)
{
    const struct activity_sample totals = read_totals(f);
    uint64_t step = at_us / STEP_US + 1;
    struct activity_sample *s = &a->own->samples[step % ACTIVITY_SLOTS];
    if (s->step != step)
        *s = (struct activity_sample){.step = step};
    s->clients = totals.clients;
    for (int i = 0; i < ACTIVITY_COUNTERS; i++)
        s->counters[i] += totals.counters[i] - a->totals.counters[i];
    struct histogram added = totals.latency;
    histogram_subtract(&added, &a->totals.latency);
    histogram_merge(&s->latency, &added);
    a->totals = totals;
}

static int64_t wall_ms_of(uint64_t at_us, uint64_t now_us)
{
    return clock_wall_ms() + (int64_t)(at_us - now_us) / 1000;
}

static void put_sample(const struct activity *a, uint64_t step, struct buf *out)
{
    struct activity_sample sum = {0};
    for (uint32_t page = 0; page < a->pages_count; page++) {
        const struct activity_sample *s = &a->pages[page].samples[step % ACTIVITY_SLOTS];
        if (s->step != step)
            continue;
        sum.step = step;
        sum.clients += s->clients;
        for (int i = 0; i < ACTIVITY_COUNTERS; i++)
            sum.counters[i] += s->counters[i];
        histogram_merge(&sum.latency, &s->latency);
    }
    uint64_t timed = histogram_count(&sum.latency);
    if (!sum.step) {
        buf_puts(out, "null");
        return;
    }
    buf_printf(out, "{\"clients\":%" PRIu64 ",\"requests\":%" PRIu64 ",\"refusals\":%" PRIu64 ",\"failures\":%" PRIu64,
               sum.clients, sum.counters[ACTIVITY_REQUESTS], sum.counters[ACTIVITY_REFUSALS],
               sum.counters[ACTIVITY_FAILURES]);
    if (timed)
        buf_printf(out, ",\"mean_us\":%" PRIu64 ",\"p99_us\":%" PRIu64, sum.latency.sum_us / timed,
                   histogram_percentile_us(&sum.latency, 99));
    if (100 * sum.latency.bucket[HISTOGRAM_BOUNDS] > timed)
        buf_puts(out, ",\"p99_is_above\":true");
    buf_putc(out, '}');
}

/* A step is shown half a second after its end, when the workers have written it. */
void activity_put_history(const struct activity *a, uint64_t now_us, struct buf *out)
{
    uint64_t last = (now_us - STEP_US / 10) / STEP_US;
    buf_printf(out, "{\"step_s\":%d,\"end_ms\":%" PRId64 ",\"samples\":[", ACTIVITY_STEP_S,
               wall_ms_of(last * STEP_US, now_us));
    for (uint64_t back = ACTIVITY_STEPS; back-- > 0;) {
        put_sample(a, back < last ? last - back : 0, out);
        buf_puts(out, back ? "," : "]}");
    }
}

struct failure_list {
    struct buf *out;
    uint64_t now_us;
    const char *comma;
};

static void put_failure(void *ctx, const struct recent_failure *f, uint64_t at_us)
{
    struct failure_list *list = ctx;
    buf_printf(list->out, "%s{\"at_ms\":%" PRId64, list->comma, wall_ms_of(at_us, list->now_us));
#define X(name, bytes)                                                                                                 \
    buf_puts(list->out, ",\"" #name "\":");                                                                            \
    json_put_text(list->out, slice_make(f->name, strnlen(f->name, bytes)));
    FAILURE_TEXTS(X)
#undef X
    buf_putc(list->out, '}');
    list->comma = ",";
}

static void put_newest(const struct activity *a, bool refused, uint64_t now_us, struct buf *out)
{
    const struct failure_ring *rings[ACTIVITY_PAGES_MAX];
    for (uint32_t page = 0; page < a->pages_count; page++)
        rings[page] = refused ? &a->pages[page].failures.refused : &a->pages[page].failures.failed;
    if (failure_rings_each(rings, a->pages_count, put_failure, &(struct failure_list){out, now_us, ""}) != BG_OK)
        out->failed = true;
}

void activity_put_failures(const struct activity *a, uint64_t now_us, struct buf *out)
{
    buf_puts(out, "{\"failed\":[");
    put_newest(a, false, now_us, out);
    buf_puts(out, "],\"refused\":[");
    put_newest(a, true, now_us, out);
    buf_puts(out, "]}");
}

void activity_put_routes(const struct facts *f, struct buf *out)
{
    enum { ROWS_MAX = 1000 };
    static const char *const kinds[] = {
        [ATTEMPT_ROUTE] = "route", [ATTEMPT_JOIN] = "join", [ATTEMPT_EVENT] = "event", [ATTEMPT_CHANNEL] = "end"};
    const uint32_t wanted = 1U << ATTEMPT_ROUTE | 1U << ATTEMPT_JOIN | 1U << ATTEMPT_EVENT | 1U << ATTEMPT_CHANNEL;
    const struct outcomes *all = f->metrics->outcomes;
    struct outcome_row r;
    buf_printf(out, "{\"seconds\":%.1f,\"rows\":[", all ? (double)outcome_window_us(all) / 1e6 : 0);
    for (uint32_t pos = 0, n = 0; all && n < ROWS_MAX && outcome_next_row(all, wanted, &pos, &r); n++) {
        buf_printf(out, "%s{\"kind\":\"%s\",\"name\":", n ? "," : "", kinds[r.kind]);
        json_put_text(out, slice_str(r.name));
        buf_puts(out, ",\"scope\":");
        json_put_text(out, slice_str(r.scope));
        buf_printf(out, ",\"ok\":%" PRIu64 ",\"refused\":%" PRIu64 ",\"failed\":%" PRIu64, r.counts[OUTCOME_OK],
                   r.counts[OUTCOME_REFUSED], r.counts[OUTCOME_FAILED]);
        if (r.timed)
            buf_printf(out, ",\"mean_us\":%" PRIu64, r.took_us / r.timed);
        buf_putc(out, '}');
    }
    buf_puts(out, "]}");
}
