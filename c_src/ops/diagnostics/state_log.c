/*
 * state_log.c: what the log is told of the gateway: the start line, and the state on SIGUSR1. No secret is ever part of
 * it.
 */
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "ops/diagnostics/diagnostics.h"
#include "ops/facts/fact_tables.h"

enum { SHOWN = 200 }; /* rows of a table: one signal must not become a flood */

void diagnostics_log_start(const struct facts *f)
{
    const struct server_config *c = f->config;
    struct rlimit files = {0};
    getrlimit(RLIMIT_NOFILE, &files);
    log_info("server", "started",
             "version=%s pid=%d node=%s node_port=%u hidden=true listen=%s:%u sockets=%u services=%u "
             "max_connections=%u max_in_flight=%u max_open_files=%llu start_ms=%.1f",
             BEAMGATE_VERSION, (int)getpid(), f->self->name, cluster_port(f->cluster), c->listen.address,
             edge_port(f->edge, 0), c->sockets_count, c->services_count, f->max_connections,
             c->requests.max_in_flight, (unsigned long long)files.rlim_cur, (double)facts_uptime_us(f) / 1000.0);
}

static void log_row(void *ctx, const struct fact_cell *row)
{
    const struct fact_table *t = ctx;
    struct log_line line;
    log_begin(&line, LOG_INFO, "state", t->name);
    for (uint32_t i = 0; i < t->columns_count; i++) {
        const struct fact_column *c = &t->columns[i];
        if (c->kind == FACT_TEXT || c->kind == FACT_ATOM)
            log_add(&line, "%s=%s", c->name, log_text(row[i].text));
        else if (c->kind == FACT_FLAG)
            log_add(&line, "%s=%s", c->name, row[i].number ? "true" : "false");
        else if (c->kind != FACT_TERM && c->kind != FACT_TEXTS && row[i].number != FACT_UNKNOWN)
            log_add(&line, "%s=%llu", c->name, (unsigned long long)row[i].number);
    }
    log_end(&line, 0);
}

static void log_tables(const struct facts *f)
{
    static const char *const names[] = {"links", "services", "limits", "breakers", "pools"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        const struct fact_table *t = fact_table_find(slice_str(names[i]));
        struct fact_position pos = {0};
        void *table = (void *)(uintptr_t)t; /* log_row() reads only */
        if (fact_table_exists(t, f))
            (void)fact_table_read(t, f, &pos, SHOWN, log_row, table);
    }
}

void diagnostics_log_state(const struct facts *f)
{
    char reason[128];
    bool ready = facts_ready(f, reason, sizeof(reason));
    log_info("state", "server",
             "node=%s uptime_s=%llu ready=%s reason=%s draining=%s connections=%u processes=%u in_flight=%u calls=%u "
             "functions=%zu refused_functions=%zu timers=%u",
             f->self->name, (unsigned long long)(facts_uptime_us(f) / 1000000), ready ? "true" : "false",
             ready ? NULL : log_text(slice_str(reason)), f->draining ? "true" : "false",
             edge_connections(f->edge), process_count(f->processes), gateway_in_flight(f->gateway),
             remote_calls_in_flight(f->calls), config_db_count(f->db), config_failed_count(f->failed), f->timers->count);
    log_tables(f);
    for (unsigned i = 0; i < METRIC_COUNT; i++)
        if (f->metrics->value[i])
            log_info("state", "metric", "name=%s value=%llu", metric_name[i],
                     (unsigned long long)f->metrics->value[i]);
    log_info("state", "end", "");
}
