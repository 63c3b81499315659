/*
 * observer_parts.c: the gateway's parts and its links to other nodes as processes, so that they stand in Observer's
 * tree and list with what they do, and can be asked for their state (D-1500, D-21).
 *
 * Invariant: a link's process lives from link_up to link_down, and ends before the dispatcher tells of the loss.
 * Whoever ends it closes the link; the parts cannot be ended.
 */
#include "observer_internal.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"

static uint32_t low(uint64_t v)
{
    return (uint32_t)v; /* as the table of processes counts: modulo 2^32 */
}

/* ---- parts ----------------------------------------------------------------------------------------------- */

static void tell_root(const struct facts *f, struct process_state *st)
{
    struct loop_load second = loop_meter_load(f->loop_meter, clock_now_us(), 1);
    process_state_text(st, "version", SLICE_LIT(BEAMGATE_VERSION));
    process_state_text(st, "node", slice_str(f->self->name));
    process_state_uint(st, "uptime_ms", facts_uptime_us(f) / 1000);
    process_state_uint(st, "processes", process_count(f->processes));
    process_state_atom(st, "ready", f->ready ? "true" : "false");
    process_state_atom(st, "draining", f->draining ? "true" : "false");
    process_state_uint(st, "loop_busy_us_1s", second.busy_us);
    process_state_uint(st, "longest_turn_us_1s", second.longest_turn_us);
    process_state_uint(st, "longest_turn_us_60s", loop_meter_load(f->loop_meter, clock_now_us(), 60).longest_turn_us);
}

static void tell_clients(const struct facts *f, struct process_state *st)
{
    process_state_uint(st, "port", f->edge ? edge_port(f->edge, 0) : 0);
    process_state_uint(st, "max_connections", f->max_connections);
}

static void tell_cluster(const struct facts *f, struct process_state *st)
{
    process_state_uint(st, "port", f->cluster ? cluster_port(f->cluster) : 0);
    process_state_atom(st, "in_epmd", f->cluster && cluster_registered(f->cluster) ? "true" : "false");
}

static void tell_config(const struct facts *f, struct process_state *st)
{
    process_state_uint(st, "functions", config_db_count(f->db));
    process_state_uint(st, "refused", config_failed_count(f->failed));
}

static void part_row(void *owner, handle_t self, struct process_row *row);
static void part_state(void *owner, handle_t self, struct process_state *st);

#define PART(kind_, name_) \
    .ops = {.kind = (kind_), .exit = process_stay, .row = part_row, .state = part_state}, .name = (name_)

static const struct part {
    struct process_ops ops;
    const char *name;
    enum metric work;
    void (*tell)(const struct facts *f, struct process_state *st);
    const char *counters[3]; /* how the names of those begin that its state has */
} parts[OBSERVER_PARTS] = {
    [PART_ROOT] = {PART("beamgate", "beamgate"), METRIC_REQUESTS, tell_root, {"requests_"}},
    [PART_CLIENTS] = {PART("clients", "beamgate_clients"), METRIC_CLIENT_FRAMES_IN, tell_clients,
                      {"client_", "channel_"}},
    [PART_CLUSTER] = {PART("cluster", "beamgate_cluster"), METRIC_LINK_PACKETS_IN, tell_cluster,
                      {"link", "calls_", "rpc_in"}},
    [PART_CONFIG] = {PART("config", "beamgate_config"), METRIC_PULL_ROUNDS, tell_config, {"pull_", "pushes_"}},
};

/* Which one that process is. */
static const struct part *part_of(const struct observer *o, handle_t self)
{
    unsigned i = 0;
    while (i < OBSERVER_PARTS - 1 && o->part[i] != self)
        i++;
    return &parts[i];
}

static void part_row(void *owner, handle_t self, struct process_row *row)
{
    const struct observer *o = owner;
    row->work = low(o->facts->metrics->value[part_of(o, self)->work]);
}

static void part_state(void *owner, handle_t self, struct process_state *st)
{
    const struct observer *o = owner;
    const struct part *p = part_of(o, self);
    p->tell(o->facts, st);
    for (unsigned i = 0; i < METRIC_COUNT; i++)
        for (size_t k = 0; k < ARRAY_SIZE(p->counters); k++)
            if (p->counters[k] && slice_begins(slice_str(metric_name[i]), slice_str(p->counters[k])))
                process_state_uint(st, metric_name[i], o->facts->metrics->value[i]);
}

int observer_start_parts(struct observer *o)
{
    for (unsigned i = 0; i < OBSERVER_PARTS; i++) {
        o->part[i] = process_start(o->processes, &parts[i].ops, o);
        int rc = o->part[i] == HANDLE_NONE ? BG_ELIMIT
                                           : process_register(o->processes, o->part[i], slice_str(parts[i].name));
        if (rc != BG_OK)
            return rc;
    }
    return BG_OK;
}

/* ---- links ----------------------------------------------------------------------------------------------- */

struct link_actor {
    struct list all;
    struct observer *observer;
    handle_t link;
    handle_t process;
};

/* False when it is down. */
static bool stats_of(const struct link_actor *a, struct dist_link **l, struct dist_link_stats *st)
{
    *l = cluster_link_by_handle(a->observer->cluster, a->link);
    if (*l)
        dist_link_stats(*l, st);
    return *l != NULL;
}

/* Of a link its queue is what the kernel has not taken yet, in bytes. */
static void link_row(void *owner, handle_t self, struct process_row *row)
{
    struct dist_link *l;
    struct dist_link_stats st;
    (void)self;
    if (!stats_of(owner, &l, &st))
        return;
    row->group = dist_link_node(l);
    row->work = low(st.packets_in);
    row->waiting = low(st.queued_bytes);
    row->bytes = sizeof(struct link_actor) + st.queued_bytes;
    process_row_about(row, dist_link_node(l));
    process_row_about(row, SLICE_LIT(" "));
    process_row_about(row, slice_str(st.address));
}

static void link_state(void *owner, handle_t self, struct process_state *state)
{
    const struct link_actor *a = owner;
    struct dist_link *l;
    struct dist_link_stats st;
    (void)self;
    if (!stats_of(a, &l, &st))
        return;
    process_state_text(state, "node", dist_link_node(l));
    process_state_text(state, "address", slice_str(st.address));
    process_state_atom(state, "connected_by", st.outgoing ? "us" : "them");
    process_state_uint(state, "up_ms", (a->observer->timers->now_us - st.up_since_us) / 1000);
    process_state_uint(state, "bytes_in", st.bytes_in);
    process_state_uint(state, "bytes_out", st.bytes_out);
    process_state_uint(state, "packets_in", st.packets_in);
    process_state_uint(state, "packets_out", st.packets_out);
    process_state_uint(state, "queued_bytes", st.queued_bytes);
}

/* As on a BEAM, where the end of a connection's process is the end of the connection; a configured peer is then
 * connected again. The process ends in observer_link_down(). */
static void link_exit(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    const struct link_actor *a = owner;
    struct dist_link *l = cluster_link_by_handle(a->observer->cluster, a->link);
    (void)self;
    (void)from_pid;
    if (!l || (!kill && term_is_atom(reason, "normal")))
        return;
    log_info("cluster", "link closed by an exit signal", "node=%s", log_text(dist_link_node(l)));
    dist_link_close(l, "its process was told to exit");
}

static const struct process_ops link_ops = {.kind = "link", .exit = link_exit, .row = link_row, .state = link_state};

void observer_link_up(struct observer *o, const struct dist_link *l)
{
    struct link_actor *a = calloc(1, sizeof(*a));
    if (!a)
        return;
    *a = (struct link_actor){.observer = o, .link = dist_link_handle(l)};
    a->process = process_start(o->processes, &link_ops, a);
    list_append(&o->links, &a->all);
}

static struct link_actor *actor_of(const struct observer *o, const struct dist_link *l)
{
    list_each (a, struct link_actor, all, &o->links)
        if (a->link == dist_link_handle(l))
            return a;
    return NULL;
}

handle_t observer_link_process(const struct observer *o, const struct dist_link *l)
{
    const struct link_actor *a = actor_of(o, l);
    return a && a->process != HANDLE_NONE ? a->process : o->part[PART_CLUSTER];
}

void observer_link_down(struct observer *o, const struct dist_link *l)
{
    struct link_actor *a = actor_of(o, l);
    if (!a)
        return;
    process_end_atom(o->processes, a->process, "noconnection");
    list_remove(&a->all);
    free(a);
}

void observer_end_links(struct observer *o)
{
    while (!list_empty(&o->links))
        free(container_of(list_pop(&o->links), struct link_actor, all));
}
