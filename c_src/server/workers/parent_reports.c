/* parent_reports.c: lets `beamgate ctl` and /metrics speak for all workers. */
#include <stdio.h>
#include <unistd.h>

#include "../process_setup.h"
#include "ops/admin/exposition.h"
#include "ops/admin/metrics_sum.h"
#include "ops/facts/usage.h"
#include "parent_state.h"
#include "system/system.h"

#define SILENT_US UINT64_C(2000000) /* silence after which a worker is not waited for */

/* ---- metrics ------------------------------------------------------------------------------------------- */

static void put_own_page(const struct parent *p, struct buf *out)
{
    static const struct slice start = SLICE_LIT("process_start_time_seconds"),
                              cpu = SLICE_LIT("process_cpu_seconds_total"), ready = SLICE_LIT("workers_ready"),
                              wanted = SLICE_LIT("workers"), restarts = SLICE_LIT("worker_restarts_total"),
                              connections = SLICE_LIT("worker_connections");
    const struct exposition x = {.out = out};
    uint64_t sum = 0;
    exposition_family(&x, EXPOSED_GAUGE, start, "when the process started, in seconds since 1970");
    exposition_time(&x, start, SLICE_NONE, p->started_wall_ms * 1000);
    exposition_family(&x, EXPOSED_COUNTER, cpu, "processor time of all threads");
    exposition_time(&x, cpu, SLICE_NONE, usage_process_cpu_us());
    exposition_family(&x, EXPOSED_GAUGE, wanted, "workers that should run");
    exposition_number(&x, wanted, SLICE_NONE, p->board->count);
    exposition_family(&x, EXPOSED_GAUGE, ready, "workers that are ready");
    exposition_number(&x, ready, SLICE_NONE, children_count(p, WORKER_READY, WORKER_READY));
    exposition_family(&x, EXPOSED_GAUGE, connections, "connections that a worker holds");
    for (uint32_t i = 0; i <= p->board->count; i++) {
        char label[32];
        snprintf(label, sizeof(label), "worker=\"%u\"", i + 1);
        if (p->children[i].pid)
            exposition_number(&x, connections, slice_str(label), p->board->entries[i].connections);
        sum += p->children[i].restarts;
    }
    exposition_family(&x, EXPOSED_COUNTER, restarts, "workers that ended or hung, and were replaced");
    exposition_number(&x, restarts, SLICE_NONE, sum);
}

static void take_page(struct parent *p, uint32_t source, const struct buf *page)
{
    if (!buf_ok(page) || metrics_sum_take(p->metrics, source, buf_slice(page), p->timers.now_us) != BG_OK)
        log_limited(LOG_ERROR, "workers", "some metrics of a worker have no room", "reason=\"%s\" hint=\"%s\"",
                    "the worker has too many series, or memory is out",
                    "/metrics lacks them; give the gateway more memory, or offer fewer functions");
}

/* A worker that has not answered counts with its last page. */
static void answer_metrics(struct timer *t)
{
    struct parent *p = container_of(t, struct parent, metrics_timer);
    struct buf page = {0};
    timer_disarm(&p->timers, t);
    put_own_page(p, &page);
    take_page(p, p->board->count + 1, &page);
    buf_reset(&page);
    metrics_sum_write(p->metrics, p->timers.now_us, &page);
    for (struct child *c = p->children; c <= p->children + p->board->count; c++) {
        if (c->pid && c->wants_metrics && buf_ok(&page))
            worker_send_text(c->channel, WORKER_ALL_METRICS, buf_slice(&page));
        c->wants_metrics = c->owes_metrics = false;
    }
    buf_fini(&page);
}

static void answer_if_complete(struct parent *p)
{
    for (uint32_t i = 0; i <= p->board->count; i++)
        if (p->children[i].owes_metrics)
            return;
    if (timer_armed(&p->metrics_timer))
        answer_metrics(&p->metrics_timer);
}

void reports_want_metrics(struct child *c)
{
    struct parent *p = c->parent;
    c->wants_metrics = true;
    if (timer_armed(&p->metrics_timer) || timer_arm_in(&p->timers, &p->metrics_timer, SILENT_US) != BG_OK)
        return;
    for (struct child *each = p->children; each <= p->children + p->board->count; each++)
        each->owes_metrics = each->pid && worker_is_responsive(child_entry(each), p->timers.now_us, SILENT_US) &&
                             worker_send(each->channel, WORKER_MAKE_METRICS, -1);
}

void reports_take_metrics(struct child *c, int fd)
{
    struct buf page = {0};
    page.failed = !worker_read_text(fd, &page);
    take_page(c->parent, c->slot, &page);
    buf_fini(&page);
    c->owes_metrics = false;
    answer_if_complete(c->parent);
}

void reports_child_gone(struct child *c)
{
    metrics_sum_forget(c->parent->metrics, c->slot);
    c->owes_metrics = false;
    answer_if_complete(c->parent);
}

/* ---- the command line ---------------------------------------------------------------------------------- */

void reports_take_last_stats(struct child *c, int fd)
{
    struct buf text = {0};
    if (c->parent->ctl && worker_read_text(fd, &text))
        ctl_workers_keep_metrics(&c->parent->ctl_workers, c->slot, child_entry(c)->generation, buf_slice(&text));
    buf_fini(&text);
}

static bool show_worker(void *ctx, uint32_t slot, struct ctl_worker *w)
{
    static const char *const states[] = {
        [WORKER_ABSENT] = "waiting", [WORKER_STARTING] = "starting", [WORKER_UNREADY] = "not ready",
        [WORKER_READY] = "ready",    [WORKER_DRAINING] = "draining", [WORKER_CLOSING] = "draining"};
    const struct parent *p = ctx;
    const struct child *c = &p->children[slot];
    const struct worker_entry *entry = child_entry(c);
    uint32_t state = entry->state;
    bool runs = state >= WORKER_UNREADY, answers = worker_is_responsive(entry, p->timers.now_us, SILENT_US);
    *w = (struct ctl_worker){
        .pid = c->pid,
        .generation = entry->generation,
        .node = runs ? entry->node : "",
        .version = runs ? entry->version : "",
        .state = runs && !answers ? "silent" : states[state],
        .answers = answers,
        .ready = answers && state == WORKER_READY,
        .leaves = !p->board->stopping && (c->retiring || state >= WORKER_DRAINING),
        .connections = entry->connections,
        .drain_timeout_ms = entry->drain_timeout_ms,
        .restarts = c->restarts,
        .uptime_ms = c->pid ? (p->timers.now_us - c->started_us) / 1000 : 0,
    };
    return c->pid != 0;
}

static int connect_worker(void *ctx, uint32_t slot)
{
    const struct parent *p = ctx;
    int pair[2];
    if (!system_socket_pair(SOCK_STREAM, SOCKET_NONBLOCKING, pair))
        return -1;
    bool sent = worker_send(p->children[slot].channel, WORKER_COMMAND, pair[1]);
    close(pair[1]);
    if (sent)
        return pair[0];
    close(pair[0]);
    return -1;
}

static void stop(void *ctx)
{
    parent_stop(ctx);
}

static int stay(void *ctx, struct err *e)
{
    struct parent *p = ctx;
    if (!p->board->stopping)
        return err_set(e, BG_EINVAL, 0, "the gateway is not stopping");
    if (p->ports_closed || p->quitting)
        return err_set(e, BG_EINVAL, 0, "too late: clients are being closed already");
    p->board->stopping = false;
    p->exit_code = 0;
    process_forget_stop_signals();
    children_send(p, WORKER_STAY);
    return BG_OK;
}

static int upgrade(void *ctx, struct err *e)
{
    return upgrade_begin(ctx, e);
}

static int upgraded(void *ctx, struct err *e)
{
    const struct parent *p = ctx;
    *e = p->upgrade.outcome;
    if (e->code == BG_OK)
        slice_cstr(slice_str(p->upgrade.needs_restart), e->text, sizeof(e->text));
    return p->upgrade.step == UPGRADE_NONE ? e->code : BG_EMORE;
}

int reports_start(struct parent *p, struct err *e)
{
    char path[512];
    p->metrics_timer.fn = answer_metrics;
    p->metrics = metrics_sum_new(p->board->count + 2);
    if (!p->metrics)
        return err_set(e, BG_ENOMEM, 0, "no memory for the metrics");
    if (!ctl_socket_path(p->config, path, sizeof(path)))
        return BG_OK;
    p->ctl_workers = (struct ctl_workers){.count = p->board->count,
                                          .show = show_worker,
                                          .connect = connect_worker,
                                          .stop = stop,
                                          .stay = stay,
                                          .upgrade = upgrade,
                                          .upgraded = upgraded,
                                          .ctx = p};
    const struct ctl_options o = {.path = path,
                                  .group = p->config->control.group,
                                  .max_clients = p->config->control.max_clients,
                                  .loop = &p->loop,
                                  .timers = &p->timers,
                                  .workers = &p->ctl_workers};
    p->ctl = ctl_server_new(&o, e);
    return p->ctl ? BG_OK : BG_ESYS;
}

void reports_end(struct parent *p)
{
    ctl_server_free(p->ctl);
    ctl_workers_fini(&p->ctl_workers);
    metrics_sum_free(p->metrics);
}
