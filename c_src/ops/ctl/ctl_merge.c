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

static void add_sums(const char *sums, json_t *into, const json_t *from)
{
    for (struct slice rest = slice_optional(sums); rest.len;) {
        char key[32];
        slice_cstr(slice_split(&rest, ' '), key, sizeof(key));
        if (json_is_integer(json_object_get(from, key)))
            json_object_set_new(into, key, json_integer(number_of(into, key) + number_of(from, key)));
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

static void merge_times(json_t *into, const json_t *from)
{
    json_int_t a = number_of(into, "requests"), b = number_of(from, "requests");
    json_int_t us = a * number_of(into, "mean_us") + b * number_of(from, "mean_us");
    json_object_set_new(into, "mean_us", json_integer(a + b > 0 ? us / (a + b) : 0));
    if (number_of(from, "p99_us") > number_of(into, "p99_us"))
        json_object_set(into, "p99_us", json_object_get(from, "p99_us"));
}

/* Operators stop an old node once the new one is `ready`, so a node has that state only if all workers say so (N-7607).
 * Until ctl_merge_settle(), its row counts them under this key. */
#define READY_WORKERS "ready_workers"

static bool is_of_applications(const struct ctl_command *command)
{
    return strcmp(command->name, "applications") == 0;
}

void ctl_merge_settle(const struct ctl_command *command, json_t *rows, uint32_t workers)
{
    const char *key;
    json_t *row;
    if (!is_of_applications(command))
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
    if (is_of_applications(command) && says(than, "state", "ready"))
        return !says(row, "state", "ready");
    return badness(row) > badness(than);
}

void ctl_merge_row(const struct ctl_command *command, json_t *rows, json_t *row)
{
    const struct fact_table *t = fact_table_find(slice_str(command->name));
    json_t *cells = json_array();
    for (uint32_t i = 0; i < t->keys; i++)
        json_array_append(cells, json_object_get(row, t->columns[i].name));
    char *key = json_dumps(cells, JSON_COMPACT);
    json_t *known = key ? json_object_get(rows, key) : NULL;
    if (known && strcmp(command->name, "top") == 0)
        merge_times(known, row);
    if (number_of(row, "last_ms_ago") < number_of(known, "last_ms_ago"))
        json_object_set(known, "last_ms_ago", json_object_get(row, "last_ms_ago"));
    if (is_of_applications(command) && says(row, "state", "ready"))
        json_object_set_new(known ? known : row, READY_WORKERS, json_integer(number_of(known, READY_WORKERS) + 1));
    if (known && !is_worse(command, row, known)) {
        add_sums(command->workers.sums, known, row);
    } else if (key) {
        add_sums(command->workers.sums, row, known);
        json_object_set(rows, key, row);
    }
    free(key);
    json_decref(cells);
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
    bool is_ranking = strcmp(command->name, "top") == 0;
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
    add_sums(command->workers.sums, into, from);
    if (command->workers.object)
        ctl_merge_metrics(json_object_get(into, "metrics"), json_object_get(from, "metrics"), false);
}
