/*
 * metrics_page.c: see metrics_page.h. Nothing is counted here: all comes from the tables in metrics.h, function_times.h
 * and fact_tables.h. This file says only under which names Prometheus gets it.
 *
 * All samples of a family must stand together: so a table of facts is walked once for each of its columns that is shown.
 */
#include "metrics_page.h"

#include <stdio.h>
#include <sys/resource.h>

#include "cluster/dist/node_identity.h"
#include "functions/rules/function_times.h"
#include "ops/facts/health.h"
#include "ops/facts/usage.h"
#include "system/system.h"

enum { NAME_MAX_BYTES = 96, ROWS_A_STEP = 50, ROWS_MAX = 1000, FILES_A_STEP = 500 };

/* ---- counters and gauges ------------------------------------------------------------------------------- */

/* For families of several counters: each has a label, and its own help describes only itself. */
static const struct {
    const char *name;
    const char *help;
} shared[] = {
    {"requests_total", "requests by how they ended"},
    {"call_failures_total", "remote calls that failed, by reason"},
    {"limit_hits_total", "times a limit for clients was reached"},
};

struct exposed {
    char text[NAME_MAX_BYTES]; /* name{labels} */
    struct slice name;
    struct slice labels;
};

/* What a counter is called here. False: it is not shown. */
static bool expose(unsigned metric, struct exposed *e)
{
    const char *own = metric_name[metric], *other = metric_exposed[metric];
    size_t n = strlen(own);
    if (other[0])
        snprintf(e->text, sizeof(e->text), "%s", other);
    else if (strncmp(own, "limit_", 6) == 0)
        snprintf(e->text, sizeof(e->text), "limit_hits_total{limit=\"%.*s\"}", (int)(n - strlen("limit__total")), own + 6);
    else
        snprintf(e->text, sizeof(e->text), "%s", own);
    const char *brace = strchr(e->text, '{');
    n = strlen(e->text);
    e->name = slice_make(e->text, brace ? (size_t)(brace - e->text) : n);
    e->labels = brace ? slice_make(brace + 1, n - e->name.len - 2) : SLICE_LIT("");
    return e->text[0] != '-';
}

static const char *help_for(unsigned metric, struct slice name)
{
    for (size_t i = 0; i < ARRAY_SIZE(shared); i++)
        if (slice_is(name, shared[i].name))
            return shared[i].help;
    return metric_help[metric];
}

static enum exposed_as type_of(struct slice name)
{
    static const char total[] = "_total";
    size_t n = strlen(total);
    return name.len > n && memcmp(name.ptr + name.len - n, total, n) == 0 ? EXPOSED_COUNTER : EXPOSED_GAUGE;
}

/* A counter with all its labels; a limit's has one more. */
static void put_counter(struct metrics_page *p, unsigned metric, const struct exposed *e)
{
    uint64_t value = p->f->metrics->value[metric], dry = p->f->metrics->in_dry_run[metric];
    if (!slice_is(e->name, "limit_hits_total")) {
        exposition_number(&p->x, e->name, e->labels, value);
        return;
    }
    for (int in_dry_run = 0; in_dry_run < 2; in_dry_run++) {
        buf_reset(&p->labels);
        buf_add_slice(&p->labels, e->labels);
        exposition_label(&p->labels, "dry_run", slice_str(in_dry_run ? "true" : "false"));
        exposition_number(&p->x, e->name, buf_slice(&p->labels), in_dry_run ? dry : value - dry);
    }
}

/* Whether an earlier one has written this family, with all that belongs to it. */
static bool is_written(unsigned metric, struct slice name)
{
    struct exposed e;
    for (unsigned i = 0; i < metric; i++)
        if (expose(i, &e) && slice_eq(e.name, name))
            return true;
    return false;
}

static bool put_counters(struct metrics_page *p)
{
    unsigned metric = (unsigned)p->at++;
    struct exposed first, e;
    if (metric == METRIC_COUNT)
        return false;
    if (!expose(metric, &first) || is_written(metric, first.name))
        return true;
    exposition_family(&p->x, type_of(first.name), first.name, help_for(metric, first.name));
    for (unsigned i = metric; i < METRIC_COUNT; i++)
        if (expose(i, &e) && slice_eq(e.name, first.name))
            put_counter(p, i, &e);
    return true;
}

static bool put_times(struct metrics_page *p)
{
    if (p->at == METRIC_TIME_COUNT)
        return false;
    struct slice name = slice_str(metric_time_name[p->at]);
    exposition_family(&p->x, EXPOSED_HISTOGRAM, name, metric_time_help[p->at]);
    exposition_histogram(&p->x, name, SLICE_LIT(""), &p->f->metrics->time[p->at]);
    p->at++;
    return true;
}

/* ---- functions and nodes ------------------------------------------------------------------------------- */

static void put_function(struct metrics_page *p, struct slice name, const struct timed_function *f)
{
    for (unsigned i = 0; i < REQUEST_RESULT_COUNT; i++) {
        if (!f->ended[i])
            continue;
        buf_reset(&p->labels);
        exposition_label(&p->labels, "service", f->service);
        exposition_label(&p->labels, "request_type", f->request_type);
        exposition_label(&p->labels, "result", slice_str(request_result_name[i]));
        exposition_histogram(&p->x, name, buf_slice(&p->labels), f->ended[i]);
    }
}

static bool put_functions(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("request_duration_seconds");
    if (!p->f->gateway)
        return false;
    if (p->at == 0)
        exposition_family(&p->x, EXPOSED_HISTOGRAM, name, "from a request to its last answer, streams included");
    const struct timed_function *f = function_times_next(gateway_times(p->f->gateway), &p->at);
    if (f)
        put_function(p, name, f);
    return f != NULL;
}

static bool put_declared_errors(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("declared_errors_total");
    if (!p->f->gateway)
        return false;
    if (p->at == 0)
        exposition_family(&p->x, EXPOSED_COUNTER, name, "requests that ended with an error that their @spec names");
    const struct timed_function *f = function_times_next(gateway_times(p->f->gateway), &p->at);
    for (const struct counted_error *e = f ? f->errors : NULL; e; e = e->next) {
        buf_reset(&p->labels);
        exposition_label(&p->labels, "service", f->service);
        exposition_label(&p->labels, "request_type", f->request_type);
        exposition_label(&p->labels, "code", e->name);
        exposition_number(&p->x, name, buf_slice(&p->labels), e->count);
    }
    return f != NULL;
}

static bool put_function_waits(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("request_wait_seconds_total");
    if (!p->f->gateway)
        return false;
    if (p->at == 0)
        exposition_family(&p->x, EXPOSED_COUNTER, name, "the part of request_duration_seconds outside the function");
    const struct timed_function *f = function_times_next(gateway_times(p->f->gateway), &p->at);
    if (!f || f->waited_us == 0)
        return f != NULL;
    buf_reset(&p->labels);
    exposition_label(&p->labels, "service", f->service);
    exposition_label(&p->labels, "request_type", f->request_type);
    exposition_time(&p->x, name, buf_slice(&p->labels), f->waited_us);
    return true;
}

static bool put_waits(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("wait_seconds_total");
    struct waited waited;
    if (!p->f->gateway)
        return false;
    if (p->at == 0)
        exposition_family(&p->x, EXPOSED_COUNTER, name, "time that requests have waited, by what they waited for");
    if (!gateway_next_wait(p->f->gateway, &p->at, &waited))
        return false;
    buf_reset(&p->labels);
    exposition_label(&p->labels, "waited_for", slice_str(waited.name));
    exposition_time(&p->x, name, buf_slice(&p->labels), waited.us);
    return true;
}

static const struct timed_node *next_node(struct metrics_page *p, enum exposed_as type, struct slice name,
                                          const char *help)
{
    if (!p->f->gateway)
        return NULL;
    if (p->at == 0)
        exposition_family(&p->x, type, name, help);
    const struct timed_node *n = function_times_next_node(gateway_times(p->f->gateway), &p->at);
    if (!n)
        return NULL;
    buf_reset(&p->labels);
    exposition_label(&p->labels, "service", n->service);
    exposition_label(&p->labels, "node", n->node);
    return n;
}

static bool put_nodes(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("call_duration_seconds");
    const struct timed_node *n =
        next_node(p, EXPOSED_HISTOGRAM, name, "calls on service nodes; what a request takes longer is ours");
    if (n)
        exposition_histogram(&p->x, name, buf_slice(&p->labels), &n->calls);
    return n != NULL;
}

static bool put_node_failures(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("node_call_failures_total");
    const struct timed_node *n = next_node(p, EXPOSED_COUNTER, name, "calls on a service node that have not returned");
    if (n)
        exposition_number(&p->x, name, buf_slice(&p->labels), n->failures);
    return n != NULL;
}

/* ---- tables of facts ----------------------------------------------------------------------------------- */

static const struct table_family {
    const char *table;
    const char *column;
    const char *name;
    const char *help;
    const char *labels[4]; /* columns, too */
} families[] = {
    {"nodes", "up", "link_up", "1 for a node that is connected, 0 for one that should be", {"node"}},
    {"nodes", "calls", "link_calls", "calls that wait for an answer of the node", {"node"}},
    {"links", "bytes_in", "link_receive_bytes_total", "bytes received from a node", {"node"}},
    {"links", "bytes_out", "link_transmit_bytes_total", "bytes sent to a node", {"node"}},
    {"links", "unsent_bytes", "link_unsent_bytes", "bytes that wait to be sent to a node", {"node"}},
    {"services", "functions", "service_functions", "functions of a service that are known now", {"service"}},
    {"services", "refused", "service_functions_refused", "FunConfigs in its last answer that were refused", {"service"}},
    {"services", "pulled_ms_ago", "service_pull_age_seconds", "time since a service was last pulled", {"service"}},
    {"pools", "running", "pool_running", "requests that run beside their channel", {"pool"}},
    {"pools", "waiting", "pool_waiting", "requests that wait for a place beside their channel", {"pool"}},
    {"running", "running", "load_running", "calls that run on the nodes, of a function or under a bound", {"kind", "name"}},
    {"running", "max_running", "load_max_running", "functions[].max_running of a bound", {"kind", "name"}},
    {"running", "auto_limit", "load_auto_limit", "calls that may run of a function that has collapsed", {"kind", "name"}},
    {"running", "waiting", "load_waiting", "calls that wait for a place under such a limit", {"kind", "name"}},
    {"running", "refused", "load_refused_total", "calls that such a limit has refused", {"kind", "name"}},
    {"avoided", "workers", "load_node_avoided", "workers in which a function's calls avoid a node", {"function", "node"}},
    {"limits", "refused", "rate_limit_refused_total", "requests that a rate limit has refused, or would have in a dry run",
     {"service", "request_type", "key", "window_ms"}},
};

struct row_writer {
    struct metrics_page *p;
    const struct fact_table *table;
    const struct table_family *family;
};

static const struct fact_cell *cell_of(const struct row_writer *w, const struct fact_cell *row, const char *column,
                                       enum fact_kind *kind)
{
    uint32_t i = 0;
    while (strcmp(w->table->columns[i].name, column) != 0)
        i++; /* test_metrics_page sees to it that all are there */
    *kind = w->table->columns[i].kind;
    return &row[i];
}

static void put_label(const struct row_writer *w, const struct fact_cell *row, const char *column)
{
    enum fact_kind kind;
    char number[24];
    const struct fact_cell *c = cell_of(w, row, column, &kind);
    bool is_text = kind == FACT_TEXT || kind == FACT_ATOM;
    snprintf(number, sizeof(number), "%llu", (unsigned long long)c->number);
    exposition_label(&w->p->labels, column, is_text ? c->text : slice_str(number));
}

static void put_row(void *ctx, const struct fact_cell *row)
{
    const struct row_writer *w = ctx;
    const struct table_family *f = w->family;
    struct metrics_page *p = w->p;
    struct slice name = slice_str(f->name);
    enum fact_kind kind;
    uint64_t value = cell_of(w, row, f->column, &kind)->number;
    if (value == FACT_UNKNOWN || p->rows++ >= ROWS_MAX)
        return;
    buf_reset(&p->labels);
    for (size_t i = 0; i < ARRAY_SIZE(f->labels) && f->labels[i]; i++)
        put_label(w, row, f->labels[i]);
    if (kind == FACT_DURATION_MS)
        exposition_time(&p->x, name, buf_slice(&p->labels), value * 1000);
    else
        exposition_number(&p->x, name, buf_slice(&p->labels), value);
}

static void next_family(struct metrics_page *p)
{
    p->at++;
    p->rows = 0;
    p->begun = false;
    p->pos = (struct fact_position){0};
}

static bool put_tables(struct metrics_page *p)
{
    if (p->at == ARRAY_SIZE(families))
        return false;
    const struct table_family *f = &families[p->at];
    struct row_writer w = {p, fact_table_find(slice_str(f->table)), f};
    struct slice name = slice_str(f->name);
    if (!fact_table_exists(w.table, p->f)) {
        next_family(p);
        return true;
    }
    if (!p->begun)
        exposition_family(&p->x, type_of(name), name, f->help);
    p->begun = true;
    if (!fact_table_read(w.table, p->f, &p->pos, ROWS_A_STEP, put_row, &w) || p->rows >= ROWS_MAX)
        next_family(p);
    return true;
}

/* ---- the process --------------------------------------------------------------------------------------- */

static void put_gauge(struct metrics_page *p, const char *name, const char *help, uint64_t value)
{
    exposition_family(&p->x, EXPOSED_GAUGE, slice_str(name), help);
    exposition_number(&p->x, slice_str(name), SLICE_LIT(""), value);
}

static bool put_process(struct metrics_page *p)
{
    static const struct slice cpu = SLICE_LIT("process_cpu_seconds_total"), start = SLICE_LIT("process_start_time_seconds"),
                              info = SLICE_LIT("build_info");
    struct rlimit files = {0};
    char flags[24];
    getrlimit(RLIMIT_NOFILE, &files);
    snprintf(flags, sizeof(flags), "0x%llx", (unsigned long long)DIST_FLAGS_DEFAULT);
    buf_reset(&p->labels);
    exposition_label(&p->labels, "version", SLICE_LIT(BEAMGATE_VERSION));
    exposition_label(&p->labels, "erlang_flags", slice_str(flags));
    exposition_family(&p->x, EXPOSED_GAUGE, info, "the program's version, and the distribution flags that it offers to nodes");
    exposition_number(&p->x, info, buf_slice(&p->labels), 1);
    if (p->f->self) {
        buf_reset(&p->labels);
        exposition_label(&p->labels, "node", slice_str(p->f->self->name));
        exposition_family(&p->x, EXPOSED_GAUGE, SLICE_LIT("node_info"), "the node name of the gateway, or of each worker");
        exposition_number(&p->x, SLICE_LIT("node_info"), buf_slice(&p->labels), 1);
    }
    exposition_family(&p->x, EXPOSED_COUNTER, cpu, "processor time of all threads");
    exposition_time(&p->x, cpu, SLICE_LIT(""), usage_process_cpu_us());
    exposition_family(&p->x, EXPOSED_GAUGE, start, "when the process started, in seconds since 1970");
    exposition_time(&p->x, start, SLICE_LIT(""), p->f->started_wall_ms * 1000);
    put_gauge(p, "process_resident_memory_bytes", "resident memory", usage_resident_bytes());
    put_gauge(p, "process_max_fds", "the most file descriptors that may be open", files.rlim_cur);
    put_gauge(p, "ready", "1 while /ready says yes", facts_ready(p->f, NULL, 0));
    return false;
}

/* A folder with an entry for each: with many clients that is much to read. Without it nothing is said. */
static bool put_files(struct metrics_page *p)
{
    if (!p->files)
        p->files = opendir(this_system.descriptor_folder);
    if (!p->files)
        return false;
    for (int i = 0; i < FILES_A_STEP; i++) {
        const struct dirent *e = readdir(p->files);
        if (!e) { /* but for the folder itself */
            put_gauge(p, "process_open_fds", "file descriptors that are open", p->rows - 1);
            return false;
        }
        p->rows += e->d_name[0] != '.';
    }
    return true;
}

/* ---- together ------------------------------------------------------------------------------------------ */

static bool put_findings(struct metrics_page *p)
{
    static const struct slice name = SLICE_LIT("health_check_findings");
    const struct finding_count *c;
    exposition_family(&p->x, EXPOSED_GAUGE, name, "findings of each health check");
    for (size_t at = 0; (c = health_count_at(p->f->health, at)); at++) {
        buf_reset(&p->labels);
        exposition_label(&p->labels, "check", slice_str(c->check));
        exposition_label(&p->labels, "severity", slice_str(c->is_error ? "error" : "warning"));
        exposition_number(&p->x, name, buf_slice(&p->labels), c->count);
    }
    return false;
}

static bool (*const parts[])(struct metrics_page *p) = {
    put_process, put_files, put_counters, put_times, put_tables, metrics_put_application_nodes, put_nodes,
    put_node_failures, put_findings, put_declared_errors, put_waits, put_function_waits, put_functions,
};

void metrics_page_init(struct metrics_page *p, const struct facts *f, bool open_metrics, struct slice chosen,
                       struct buf *out)
{
    *p = (struct metrics_page){.f = f, .x = {out, open_metrics, chosen}};
    buf_init(&p->labels, 0);
}

static void close_files(struct metrics_page *p)
{
    if (p->files)
        closedir(p->files);
    p->files = NULL;
}

void metrics_page_fini(struct metrics_page *p)
{
    close_files(p);
    buf_fini(&p->labels);
}

bool metrics_page_step(struct metrics_page *p)
{
    if (parts[p->part](p))
        return true;
    close_files(p);
    p->at = p->rows = 0;
    p->pos = (struct fact_position){0};
    if (++p->part < ARRAY_SIZE(parts))
        return true;
    exposition_end(&p->x);
    return false;
}
