/* monitoring.c: runs the health checks and samples the activity each second, in memory that all workers share. */
#include <stdlib.h>
#include <sys/mman.h>

#include "base/log.h"
#include "base/log_hint.h"
#include "health/health_checks.h"
#include "ops/facts/health.h"
#include "server_state.h"
#include "workers/worker.h"

#define SECOND_US UINT64_C(1000000)

static bool is_first_responsive(const struct server *s)
{
    for (uint32_t i = 0; s->worker && i < s->worker->slot; i++)
        if (worker_is_responsive(&s->worker->board->entries[i], s->timers.now_us, 2 * SECOND_US))
            return false;
    return true;
}

/* One worker counts the findings of all, because a parent of any release adds up the gauges that it does not know. */
void server_update_health(struct server *s)
{
    s->metrics.value[METRIC_HEALTH_ERRORS] = s->metrics.value[METRIC_HEALTH_WARNINGS] = 0;
    if (!s->facts.health)
        return;
    const struct finding_count *c;
    health_recount(s->facts.health, is_first_responsive(s));
    for (size_t at = 0; (c = health_count_at(s->facts.health, at)); at++)
        metric_add(&s->metrics, c->is_error ? METRIC_HEALTH_ERRORS : METRIC_HEALTH_WARNINGS, c->count);
}

/* The timer keeps to whole seconds, so that each step of the activity gets as many samples. */
static void on_second(struct timer *t)
{
    struct server *s = container_of(t, struct server, monitoring.timer);
    server_update_health(s);
    if (s->admin)
        activity_sample(&s->monitoring.activity, &s->facts, s->timers.now_us - SECOND_US / 2);
    /* Whoever pulls that often is changing code, and a stricter @spec is such a change. */
    if (s->gateway && !s->closing)
        gateway_renew_specs(s->gateway, s->live->pull.interval_ms * UINT64_C(1000) - SECOND_US / 2);
    heap_watch_sample(&s->monitoring.heap, &s->timers, edge_connections(s->edge));
    if (timer_arm_in(&s->timers, t, SECOND_US - s->timers.now_us % SECOND_US) != BG_OK)
        log_error("server", "no memory for a timer: the health checks run only on request", "hint=\"%s\"",
                  LOG_HINT_NO_MEMORY);
}

/* The pages begin as zeros, and cost nothing until they are touched. */
static void leave_empty(void *region, size_t size)
{
    (void)region;
    (void)size;
}

static void *map_pages(struct server *s, enum shared_region region, size_t *size, struct err *e)
{
    if (s->worker)
        return shared_memory_map(&s->counters.memory, region, size, leave_empty, e);
    void *pages = mmap(NULL, *size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return pages == MAP_FAILED ? NULL : pages;
}

/* Tests shorten the window of the outcomes, and the checks' delays with it. */
static uint64_t step_us(void)
{
    enum { STEP_MIN_MS = 100 };
    const char *text = getenv("BEAMGATE_TEST_HEALTH_STEP_MS");
    uint64_t ms = text ? strtoull(text, NULL, 10) : 0;
    return ms >= STEP_MIN_MS && ms < OUTCOME_STEP_US / 1000 ? ms * 1000 : OUTCOME_STEP_US;
}

int server_start_monitoring(struct server *s, struct err *e)
{
    struct monitoring *m = &s->monitoring;
    uint32_t count = s->worker ? s->worker->board->count + 1 : 1, own = s->worker ? s->worker->slot : 0;
    err_set(e, BG_ENOMEM, 0, "no memory for the health checks");
    m->size = count * (sizeof(struct health_page) + sizeof(struct activity_page));
    m->pages = map_pages(s, SHARED_MONITORING, &m->size, e);
    m->outcomes_size = outcome_pages_size(count);
    m->outcomes = (struct outcomes){&s->timers, step_us(), NULL, count, own, m->socket_totals};
    m->outcomes.pages = m->pages ? map_pages(s, SHARED_OUTCOMES, &m->outcomes_size, e) : NULL;
    if (!m->outcomes.pages)
        return BG_ENOMEM;
    s->metrics.outcomes = &m->outcomes;
    _Static_assert((int)WORKER_SLOTS <= (int)ACTIVITY_PAGES_MAX, "each worker has a page");
    struct activity_page *pages = (void *)((struct health_page *)m->pages + count);
    m->activity = (struct activity){.pages = pages, .pages_count = count, .own = &pages[own]};
    s->facts.activity = &m->activity;
    s->metrics.failures = s->admin ? &pages[own].failures : NULL;
    s->facts.health = health_new(
        &(struct health_options){&s->timers, &s->metrics, m->pages, count, own, server_run_checks, s, NO_NODES_CHECK});
    m->timer.fn = on_second;
    return s->facts.health ? timer_arm_in(&s->timers, &m->timer, 0) : BG_ENOMEM;
}

void server_stop_monitoring(struct server *s)
{
    timer_disarm(&s->timers, &s->monitoring.timer);
    heap_watch_stop(&s->monitoring.heap);
    if (s->metrics.failures)
        activity_sample(&s->monitoring.activity, &s->facts, clock_now_us());
    s->metrics.failures = NULL;
    health_free(s->facts.health);
    s->facts.health = NULL;
    if (s->monitoring.pages)
        munmap(s->monitoring.pages, s->monitoring.size);
    s->metrics.outcomes = NULL;
    if (s->monitoring.outcomes.pages)
        munmap(s->monitoring.outcomes.pages, s->monitoring.outcomes_size);
}
