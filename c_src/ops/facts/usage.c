/* usage.c: see usage.h. Nothing is kept: two who ask at the same time read the same. */
#include "ops/facts/usage.h"

#include <time.h>

#include "ops/facts/fact_tables.h"
#include "system/system.h"

/* process_table.h: 56 bytes plus its slot of 16, in malloc's 64-byte class; a relation about 250. Of channels and
 * sockets the sum takes a round number for each: asking every one would take too long. */
enum { PROCESS_BYTES = 80, RELATION_BYTES = 250, CHANNEL_BYTES = 160, SOCKET_BYTES = 320 };

const char *const memory_kind_name[MEMORY_KINDS] = {
    [MEMORY_TOTAL] = "total",
    [MEMORY_PROCESSES] = "processes",
    [MEMORY_PROCESSES_USED] = "processes_used",
    [MEMORY_SYSTEM] = "system",
    [MEMORY_ATOM] = "atom",
    [MEMORY_ATOM_USED] = "atom_used",
    [MEMORY_BINARY] = "binary",
    [MEMORY_CODE] = "code",
    [MEMORY_ETS] = "ets",
};

static uint64_t count(const struct facts *f, enum metric m)
{
    return f->metrics->value[m];
}

static uint64_t read_clock(clockid_t clock)
{
    struct timespec ts = {0};
    clock_gettime(clock, &ts);
    return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

uint64_t usage_process_cpu_us(void)
{
    return read_clock(CLOCK_PROCESS_CPUTIME_ID);
}

struct cpu_usage usage_cpu(const struct facts *f)
{
    uint64_t busy = read_clock(CLOCK_THREAD_CPUTIME_ID), total = facts_uptime_us(f);
    return (struct cpu_usage){busy < total ? busy : total, total};
}

void usage_put_scheduler(const struct facts *f, struct buf *b)
{
    const struct cpu_usage cpu = usage_cpu(f);
    term_put_list(b, 1);
    term_put_tuple(b, 3);
    term_put_uint(b, 1);
    term_put_uint(b, cpu.busy_us);
    term_put_uint(b, cpu.total_us);
    term_put_nil(b);
}

/* ---- memory -------------------------------------------------------------------------------------------- */

uint64_t usage_resident_bytes(void)
{
    return system_memory().resident_bytes;
}

static uint64_t processes_bytes(const struct facts *f)
{
    return (uint64_t)process_count(f->processes) * PROCESS_BYTES +
           (uint64_t)process_relations(f->processes) * RELATION_BYTES +
           count(f, METRIC_CHANNEL_JOINED) * CHANNEL_BYTES + count(f, METRIC_CLIENT_CONNECTED) * SOCKET_BYTES;
}

/* What waits to be sent, to clients and to other nodes. */
static uint64_t unsent_bytes(const struct facts *f)
{
    uint64_t sum = count(f, METRIC_CLIENT_BUFFERED_BYTES);
    struct dist_link *l;
    for (uint32_t pos = 0; f->cluster && (l = cluster_next_link(f->cluster, &pos)) != NULL;)
        sum += dist_link_queued(l);
    return sum;
}

static uint64_t tables_bytes(const struct facts *f)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < fact_tables_count; i++)
        sum += fact_table_exists(&fact_tables[i], f) ? fact_table_bytes(&fact_tables[i], f) : 0;
    return sum;
}

struct memory_usage usage_memory(const struct facts *f)
{
    struct memory_usage m = {0};
    uint64_t processes = processes_bytes(f);
    const struct process_memory own = system_memory();
    m.bytes[MEMORY_TOTAL] = own.resident_bytes;
    m.bytes[MEMORY_CODE] = own.text_bytes;
    m.bytes[MEMORY_PROCESSES] = m.bytes[MEMORY_PROCESSES_USED] = processes;
    m.bytes[MEMORY_SYSTEM] = m.bytes[MEMORY_TOTAL] > processes ? m.bytes[MEMORY_TOTAL] - processes : 0;
    m.bytes[MEMORY_BINARY] = unsent_bytes(f);
    m.bytes[MEMORY_ETS] = tables_bytes(f);
    return m;
}

/* ---- traffic ------------------------------------------------------------------------------------------- */

uint64_t usage_input(const struct facts *f)
{
    return count(f, METRIC_CLIENT_BYTES_IN) + count(f, METRIC_LINK_BYTES_IN);
}

uint64_t usage_output(const struct facts *f)
{
    return count(f, METRIC_CLIENT_BYTES_OUT) + count(f, METRIC_LINK_BYTES_OUT);
}

uint64_t usage_work(const struct facts *f)
{
    return count(f, METRIC_CLIENT_FRAMES_IN) + count(f, METRIC_LINK_PACKETS_IN);
}

uint32_t usage_sockets(const struct facts *f)
{
    uint32_t clients = f->edge ? edge_connections(f->edge) + 1 : 0;
    return clients + (uint32_t)count(f, METRIC_LINKS_UP) + (f->cluster != NULL);
}

/* ---- one process --------------------------------------------------------------------------------------- */

struct process_usage usage_process(const struct facts *f, handle_t p)
{
    struct process_usage u = {.info = process_info(f->processes, p), .row = process_row(f->processes, p)};
    if (u.info.kind) {
        u.bytes = PROCESS_BYTES + (uint64_t)u.info.relations * RELATION_BYTES + u.row.bytes;
        u.work = (uint64_t)u.info.messages + u.row.work;
    }
    return u;
}
