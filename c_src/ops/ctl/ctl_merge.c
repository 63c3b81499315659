/* ctl_merge.c: merges the workers' answers to a command. Where they differ about a state, the worst state is shown. */
#include "ctl_merge.h"

#include <stdlib.h>

#include "base/metrics.h"
#include "base/text.h"
#include "ops/facts/fact_tables.h"

static json_int_t number_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static bool says(const json_t *object, const char *key, const char *word)
{
    return slice_is(slice_optional(json_string_value(json_object_get(object, key))), word);
}

static bool combines_numbers(enum fact_merge rule)
{
    return rule == FACT_MERGE_SUM || rule == FACT_MERGE_LARGEST || rule == FACT_MERGE_SMALLEST ||
           rule == FACT_MERGE_MEAN;
}

/* Applies a rule that combines numbers. The weights are those of a and b in a mean. */
static json_int_t combine(enum fact_merge rule, json_int_t a, json_int_t b, const json_int_t weights[2])
{
    if (rule == FACT_MERGE_SUM)
        return a + b;
    if (rule == FACT_MERGE_LARGEST)
        return a > b ? a : b;
    if (rule == FACT_MERGE_SMALLEST)
        return a < b ? a : b;
    json_int_t total = weights[0] + weights[1];
    return total > 0 ? (a * weights[0] + b * weights[1]) / total : 0;
}

/* Merges the numbers of from, which may be NULL, into those of into. A worker that has null there does not count. */
static void merge_columns(const struct fact_column *columns, uint32_t count, json_t *into, const json_t *from)
{
    const struct fact_column *end = columns + count, *weight = columns;
    while (weight < end && weight->merge != FACT_MERGE_SUM)
        weight++;
    const json_int_t weights[2] = {weight < end ? number_of(into, weight->name) : 1,
                                   weight < end ? number_of(from, weight->name) : 1};
    for (const struct fact_column *c = columns; c < end; c++) {
        if (!combines_numbers(c->merge) || !json_is_integer(json_object_get(from, c->name)))
            continue;
        json_int_t n = number_of(from, c->name);
        if (json_is_integer(json_object_get(into, c->name)))
            n = combine(c->merge, number_of(into, c->name), n, weights);
        json_object_set_new(into, c->name, json_integer(n));
    }
}

/* Ranks a row or a value by how much it should worry an operator. */
static int badness(const json_t *v)
{
    if (says(v, "status", "error") || says(v, "state", "open") || json_is_false(json_object_get(v, "up")))
        return 2;
    bool has_state = json_object_get(v, "state") && !says(v, "state", "closed") && !says(v, "state", "ready");
    return has_state || says(v, "status", "degraded");
}

/* Operators stop an old node once the new one is `ready`, so a node has that state only if all workers say so (N-7607).
 * Until ctl_merge_settle(), its row counts them under this key. */
#define READY_WORKERS "ready_workers"

void ctl_merge_settle(const struct ctl_command *command, json_t *rows, uint32_t workers)
{
    const char *key;
    json_t *row;
    if (!command->workers.ready_needs_all)
        return;
    json_object_foreach(rows, key, row)
    {
        if (says(row, "state", "ready") && number_of(row, READY_WORKERS) < workers) {
            json_object_set_new(row, "state", json_string("away"));
            json_object_set_new(row, "reason", json_string("not every worker is connected to it"));
        }
        json_object_del(row, READY_WORKERS);
    }
}

/* For a breaker, `closed` is the sound state. For an application's node it is not. */
static bool is_worse(const struct ctl_command *command, const json_t *row, const json_t *than)
{
    if (command->workers.ready_needs_all && says(than, "state", "ready"))
        return !says(row, "state", "ready");
    return badness(row) > badness(than);
}

/* Returns the cells that identify the row, as a text that the caller frees, or NULL without memory. */
static char *key_of(const struct fact_table *t, const json_t *row)
{
    json_t *cells = json_array();
    for (uint32_t i = 0; i < t->columns_count; i++)
        if (t->columns[i].merge == FACT_MERGE_KEY)
            json_array_append(cells, json_object_get(row, t->columns[i].name));
    char *key = json_dumps(cells, JSON_COMPACT);
    json_decref(cells);
    return key;
}

void ctl_merge_row(const struct ctl_command *command, json_t *rows, json_t *row)
{
    const struct fact_table *t = fact_table_find(slice_str(command->name));
    char *key = key_of(t, row);
    json_t *known = key ? json_object_get(rows, key) : NULL;
    if (command->workers.ready_needs_all && says(row, "state", "ready"))
        json_object_set_new(known ? known : row, READY_WORKERS, json_integer(number_of(known, READY_WORKERS) + 1));
    if (known && !is_worse(command, row, known)) {
        merge_columns(t->columns, t->columns_count, known, row);
    } else if (key) {
        merge_columns(t->columns, t->columns_count, row, known);
        json_object_set(rows, key, row);
    }
    free(key);
}

/* Returns the column by which `top --by` sorts, or NULL. ctl_top.c has the same orders for one worker's rows. */
static const char *ranking_column(struct slice by)
{
    static const struct {
        const char *order, *column;
    } columns[] = {{"time", "time_ms"}, {"requests", "requests"}, {"errors", "errors"}};
    for (size_t i = 0; i < ARRAY_SIZE(columns); i++)
        if (!by.ptr || slice_is(by, columns[i].order))
            return columns[i].column;
    return NULL;
}

json_t *ctl_merge_list(const struct ctl_command *command, json_t *rows, struct slice by)
{
    const char *order = ranking_column(by), *key;
    bool is_ranking = command->view == VIEW_RANKING;
    if (is_ranking && !order)
        return NULL;
    json_t *list = json_array(), *row;
    json_object_foreach(rows, key, row)
    {
        size_t at = json_array_size(list);
        while (is_ranking && at > 0 && number_of(json_array_get(list, at - 1), order) < number_of(row, order))
            at--;
        json_array_insert(list, at, row);
    }
    return list;
}

void ctl_merge_metrics(json_t *into, json_t *from, bool only_counters)
{
    const char *key;
    json_t *value;
    json_object_foreach(from, key, value)
    {
        uint64_t n = (uint64_t)json_integer_value(value);
        if (json_object_get(into, key))
            n = metric_merge(metric_merge_rule(slice_str(key)), (uint64_t)number_of(into, key), n);
        size_t len = strlen(key), suffix = strlen("_total");
        if (!only_counters || (len > suffix && strcmp(key + len - suffix, "_total") == 0))
            json_object_set_new(into, key, json_integer((json_int_t)n));
    }
}

void ctl_merge_value(const struct ctl_command *command, json_t **all, json_t *value)
{
    if (!*all || badness(value) > badness(*all)) {
        json_decref(*all);
        *all = json_incref(value);
        return;
    }
    json_t *into = command->workers.object ? json_object_get(*all, command->workers.object) : *all;
    json_t *from = command->workers.object ? json_object_get(value, command->workers.object) : value;
    if (command->workers.fields)
        merge_columns(command->workers.fields, command->workers.fields_count, into, from);
    if (command->workers.object)
        ctl_merge_metrics(json_object_get(into, "metrics"), json_object_get(from, "metrics"), false);
}
