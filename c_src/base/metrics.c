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
