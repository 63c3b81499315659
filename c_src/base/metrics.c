/*
 * metrics.c: the names of metrics.h's tables.
 */
#include "base/metrics.h"

const char *const metric_name[METRIC_COUNT] = {
#define X(id, name, ...) name,
    METRICS(X)
#undef X
};

/* The first of what is behind the name, and what may be behind that. */
#define FIRST(help, ...) help
#define SECOND(help, exposed, ...) exposed
#define THIRD(help, exposed, merge, ...) merge
#define MERGE_OF(...) THIRD(__VA_ARGS__, MERGE_SUM, MERGE_SUM, MERGE_SUM)

const char *const metric_help[METRIC_COUNT] = {
#define X(id, name, ...) FIRST(__VA_ARGS__, ""),
    METRICS(X)
#undef X
};

const char *const metric_exposed[METRIC_COUNT] = {
#define X(id, name, ...) SECOND(__VA_ARGS__, "", ""),
    METRICS(X)
#undef X
};

const char *const metric_time_name[METRIC_TIME_COUNT] = {
#define X(id, name, help) name,
    METRIC_TIMES(X)
#undef X
};

const char *const metric_time_help[METRIC_TIME_COUNT] = {
#define X(id, name, help) help,
    METRIC_TIMES(X)
#undef X
};

enum metric_merge metric_merge_rule(struct slice name)
{
    static const struct {
        const char *name, *exposed;
        enum metric_merge merge;
    } rules[] = {
#define X(id, name, ...) {name, SECOND(__VA_ARGS__, "", ""), MERGE_OF(__VA_ARGS__)},
#define PAGE(name, merge) {name, name, merge},
        METRICS(X) METRIC_PAGE_GAUGES(PAGE)};
    for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
        if (rules[i].merge != MERGE_SUM &&
            (slice_is(name, rules[i].name) || slice_eq(name, slice_make(rules[i].exposed, strcspn(rules[i].exposed, "{")))))
            return rules[i].merge;
    return MERGE_SUM;
}

uint64_t metric_merge(enum metric_merge rule, uint64_t a, uint64_t b)
{
    return rule == MERGE_SUM ? a + b : (rule == MERGE_LARGEST) == (a > b) ? a : b;
}
