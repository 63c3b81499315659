/* health.c: keeps and merges the findings of the health checks. */
#include "ops/facts/health.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/outcomes.h"
#include "codec/json/json.h"

#define SECOND_US UINT64_C(1000000)
#define PAGE_VALID_US (5 * SECOND_US)

enum { GROWTH_S = 10, CHECKS_MAX = 100 };

struct report {
    struct finding finding;
    uint64_t twin;  /* key of the same subject with the other severity */
    bool outranked; /* whether it is a warning, and another worker shows its twin */
    bool repeated;  /* reported by the run that is under way */
    bool shown;
};

struct health {
    struct health_options o;
    const char *check; /* the running check */
    uint64_t after_us;
    uint64_t since_us; /* start of the next report's trouble, if health_since() was told one */
    uint32_t check_reports;
    uint32_t open_questions; /* of the last update */
    bool frozen, has_run;
    struct {
        uint64_t value, recent_until_us;
    } counters[METRIC_COUNT];
    uint32_t count;
    struct report reports[FINDINGS_MAX];
    uint32_t checks_count;
    struct finding_count by_check[2 * CHECKS_MAX];
};

/* ---- the other workers --------------------------------------------------------------------------------- */

/* Returns NULL for the own page, and for that of a worker that has gone or hangs. */
static const struct finding_list *list_of(const struct health *h, uint32_t worker)
{
    const struct health_page *page = &h->o.pages[worker];
    const struct finding_list *list = &page->lists[page->current & 1];
    return worker != h->o.own && list->at_us + PAGE_VALID_US > h->o.timers->now_us ? list : NULL;
}

static const struct finding *shown_by_others(const struct health *h, uint64_t key, uint32_t workers)
{
    for (uint32_t worker = 0; worker < workers; worker++) {
        const struct finding_list *list = list_of(h, worker);
        for (uint32_t i = 0; list && i < list->count && i < FINDINGS_MAX; i++)
            if (list->findings[i].key == key)
                return &list->findings[i];
    }
    return NULL;
}

static void publish(const struct health *h)
{
    struct health_page *page = &h->o.pages[h->o.own];
    uint32_t next = !(page->current & 1);
    struct finding_list *list = &page->lists[next];
    list->at_us = h->o.timers->now_us;
    list->count = 0;
    for (uint32_t i = 0; !h->frozen && i < h->count; i++)
        if (h->reports[i].shown && !h->reports[i].outranked)
            list->findings[list->count++] = h->reports[i].finding;
    page->current = next;
}

/* ---- reports ------------------------------------------------------------------------------------------- */

/* FNV-1a, because all workers must get the same key. */
static uint64_t add_to_key(uint64_t key, struct slice text)
{
    for (size_t i = 0; i <= text.len; i++)
        key = (key ^ (i < text.len ? (uint8_t)text.ptr[i] : 0)) * UINT64_C(0x100000001b3);
    return key;
}

static struct report *find(struct health *h, uint64_t key)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->reports[i].finding.key == key)
            return &h->reports[i];
    return NULL;
}

static uint64_t key_of_check(const struct health *h, bool is_error)
{
    return add_to_key(UINT64_C(0xcbf29ce484222325) + is_error, slice_str(h->check));
}

static uint64_t earlier(uint64_t us, const struct finding *f)
{
    return f && f->since_us < us ? f->since_us : us;
}

uint64_t health_since(struct health *h, struct slice subject, uint64_t since_us)
{
    for (int is_error = 0; is_error <= 1; is_error++) {
        uint64_t key = add_to_key(key_of_check(h, is_error), subject);
        const struct report *own = find(h, key);
        since_us = earlier(earlier(since_us, own ? &own->finding : NULL), shown_by_others(h, key, h->o.pages_count));
    }
    return h->since_us = since_us;
}

/* The offset is kept until the wall clock is set, so that a time does not jitter. */
int64_t health_wall_s(uint64_t at_us)
{
    static int64_t offset_ms;
    int64_t now_ms = clock_wall_ms() - (int64_t)(clock_now_us() / 1000);
    if (llabs(now_ms - offset_ms) > 1000)
        offset_ms = now_ms;
    return ((int64_t)(at_us / 1000) + offset_ms) / 1000;
}

static void report(struct health *h, bool is_error, struct slice subject, const char *format, va_list args)
    PRINTF_LIKE(4, 0);

/* A new worker does not hide what the others show already, so a finding stays through an upgrade. */
static void report(struct health *h, bool is_error, struct slice subject, const char *format, va_list args)
{
    bool is_rest = h->check_reports >= FINDINGS_PER_CHECK;
    uint64_t key = is_rest ? key_of_check(h, is_error) : add_to_key(key_of_check(h, is_error), subject);
    uint64_t since_us = h->since_us ? h->since_us : h->o.timers->now_us;
    const struct finding *others = shown_by_others(h, key, h->o.pages_count);
    h->since_us = 0;
    struct report *r = find(h, key);
    if (!r && h->count < FINDINGS_MAX) {
        r = &h->reports[h->count++];
        *r = (struct report){.finding = {.key = key, .since_us = since_us, .is_error = is_error}};
        slice_cstr(slice_str(h->check), r->finding.check, sizeof(r->finding.check));
    }
    if (!r || (r->repeated && !is_rest))
        return;
    struct finding *f = &r->finding;
    h->check_reports++;
    if (is_rest)
        snprintf(f->text, sizeof(f->text), "The check %s has %u more findings, which are shown when others are cured.",
                 h->check, h->check_reports - FINDINGS_PER_CHECK);
    else
        vsnprintf(f->text, sizeof(f->text), format, args);
    f->text[utf8_valid_prefix(f->text, strlen(f->text))] = '\0';
    r->repeated = true;
    r->twin = add_to_key(key_of_check(h, !is_error), subject);
    r->outranked = !is_error && shown_by_others(h, r->twin, h->o.pages_count);
    f->since_us = earlier(f->since_us, others);
    r->shown = r->shown || others || !h->after_us || h->o.timers->now_us >= f->since_us + h->after_us;
}

void health_error(struct health *h, struct slice subject, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    report(h, true, subject, format, args);
    va_end(args);
}

void health_warning(struct health *h, struct slice subject, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    report(h, false, subject, format, args);
    va_end(args);
}

/* The periods shrink with the window of the outcomes, which tests shorten. */
static uint64_t seconds_us(const struct health *h, uint32_t seconds)
{
    const struct outcomes *outcomes = h->o.metrics->outcomes;
    return seconds * SECOND_US * (outcomes ? outcomes->step_us : OUTCOME_STEP_US) / OUTCOME_STEP_US;
}

/* Adds the count if it is new. Returns NULL if there is no room. */
static struct finding_count *count_of(struct health *h, const char *check, bool is_error)
{
    for (struct finding_count *c = h->by_check; c < h->by_check + h->checks_count; c++)
        if (c->is_error == is_error && strcmp(c->check, check) == 0)
            return c;
    if (h->checks_count == ARRAY_SIZE(h->by_check))
        return NULL;
    struct finding_count *added = &h->by_check[h->checks_count++];
    added->is_error = is_error;
    slice_cstr(slice_str(check), added->check, sizeof(added->check));
    return added;
}

void health_begin(struct health *h, const char *check, uint32_t after_s)
{
    for (int is_error = 0; !h->has_run && is_error <= 1; is_error++)
        (void)count_of(h, check, is_error);
    h->check = check;
    h->after_us = seconds_us(h, after_s);
    h->check_reports = 0;
}

bool health_counter_grows(struct health *h, enum metric counter)
{
    uint64_t now = h->o.metrics->value[counter];
    if (now > h->counters[counter].value)
        h->counters[counter].recent_until_us = h->o.timers->now_us + seconds_us(h, GROWTH_S);
    h->counters[counter].value = now;
    return h->counters[counter].recent_until_us > h->o.timers->now_us;
}

void health_update(struct health *h)
{
    uint32_t kept = 0;
    if (h->frozen) {
        publish(h);
        return;
    }
    h->open_questions = 0;
    h->o.run(h->o.ctx, h);
    h->has_run = true;
    for (uint32_t i = 0; i < h->count; i++) {
        if (!h->reports[i].repeated)
            continue;
        h->reports[i].repeated = false;
        memmove(&h->reports[kept++], &h->reports[i], sizeof(h->reports[i]));
    }
    h->count = kept;
    publish(h);
}

void health_freeze(struct health *h)
{
    health_update(h);
    h->frozen = true;
}

/* ---- reading ------------------------------------------------------------------------------------------- */

/* Workers judge at different moments, so one may still have as a warning what this one has as an error. */
static bool is_outranked(const struct health *h, uint64_t key)
{
    for (const struct report *r = h->reports; r < h->reports + h->count; r++)
        if (r->shown && r->finding.is_error && r->twin == key)
            return true;
    return false;
}

static void each_of_severity(struct health *h, bool is_error, finding_fn *fn, void *ctx)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->reports[i].shown && !h->reports[i].outranked && h->reports[i].finding.is_error == is_error)
            fn(ctx, &h->reports[i].finding);
    for (uint32_t worker = 0; worker < h->o.pages_count; worker++) {
        const struct finding_list *list = list_of(h, worker);
        for (uint32_t i = 0; list && i < list->count && i < FINDINGS_MAX; i++) {
            const struct report *own = find(h, list->findings[i].key);
            if (list->findings[i].is_error != is_error || (own && own->shown) ||
                is_outranked(h, list->findings[i].key) || shown_by_others(h, list->findings[i].key, worker))
                continue;
            struct finding copy = list->findings[i]; /* The finding's worker may be writing it. */
            copy.check[sizeof(copy.check) - 1] = copy.text[sizeof(copy.text) - 1] = '\0';
            fn(ctx, &copy);
        }
    }
}

/* Passes on either the findings of the first check, or all others. */
struct sieve {
    const char *first_check;
    bool wants_first;
    finding_fn *fn;
    void *ctx;
};

static void sift(void *sieve, const struct finding *f)
{
    const struct sieve *s = sieve;
    const bool is_first = s->first_check && strcmp(f->check, s->first_check) == 0;
    if (is_first == s->wants_first)
        s->fn(s->ctx, f);
}

void health_each(struct health *h, finding_fn *fn, void *ctx)
{
    if (!h)
        return;
    health_update(h);
    each_of_severity(h, true, sift, &(struct sieve){h->o.first_check, true, fn, ctx});
    each_of_severity(h, true, sift, &(struct sieve){h->o.first_check, false, fn, ctx});
    each_of_severity(h, false, fn, ctx);
}

void health_awaits_answer(struct health *h)
{
    h->open_questions++;
}

uint32_t health_pending_errors(const struct health *h)
{
    uint32_t count = h ? h->open_questions : 0;
    for (uint32_t i = 0; h && i < h->count; i++)
        count += h->reports[i].finding.is_error && !h->reports[i].shown;
    return count;
}

static void count_finding(void *health, const struct finding *f)
{
    struct finding_count *c = count_of(health, f->check, f->is_error);
    if (c)
        c->count++;
}

void health_recount(struct health *h, bool counts)
{
    for (uint32_t i = 0; i < h->checks_count; i++)
        h->by_check[i].count = 0;
    if (counts)
        health_each(h, count_finding, h);
    else
        health_update(h);
}

const struct finding_count *health_count_at(const struct health *h, size_t at)
{
    return h && at < h->checks_count ? &h->by_check[at] : NULL;
}

struct health *health_new(const struct health_options *o)
{
    struct health *h = calloc(1, sizeof(*h));
    if (h)
        h->o = *o;
    return h;
}

void health_free(struct health *h)
{
    if (!h)
        return;
    h->count = 0;
    publish(h);
    free(h);
}
