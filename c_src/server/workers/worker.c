/* worker.c: a worker's dealings with its parent. See worker.h. */
#include "worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../server_state.h"
#include "base/conditions.h"
#include "base/shared_table.h"
#include "base/text.h"
#include "codec/tls/tls.h"
#include "config/key_watch.h"
#include "holdings.h"
#include "net/transport.h"
#include "ops/admin/admin.h"
#include "ops/ctl/ctl.h"
#include "system/workers.h"
#include "worker_changes.h"

#define SILENT_US UINT64_C(2000000)

/* ---- before the server --------------------------------------------------------------------------------- */

static struct worker_board *map_board(int fd)
{
    struct stat st;
    if (fstat(fd, &st) != 0 || st.st_size != sizeof(struct worker_board))
        return NULL;
    void *at = mmap(NULL, sizeof(struct worker_board), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    return at == MAP_FAILED ? NULL : at;
}

int worker_attach(struct worker *w, struct err *e)
{
    struct slice rest = slice_optional(getenv(WORKER_VARIABLE));
    unsigned protocol, fd, slot = 0;
    if (!rest.ptr)
        return 0;
    if (!slice_decimal(slice_split(&rest, ':'), UINT16_MAX, &protocol) || protocol != WORKER_PROTOCOL)
        return err_set(e, BG_EINVAL, 0, "this release cannot work under the running parent; restart the gateway");
    *w = (struct worker){0};
    if (slice_decimal(slice_split(&rest, ':'), UINT16_MAX, &fd) && slice_decimal(rest, WORKER_SLOTS - 1, &slot))
        w->board = map_board((int)fd);
    if (!w->board)
        return err_set(e, BG_EINVAL, 0, WORKER_VARIABLE " is set, but not by a parent; unset it");
    w->slot = slot;
    w->entry = &w->board->entries[slot];
    w->generation = w->entry->generation;
    w->counters_fd = w->board->counters_fd;
    w->next_files_fd = w->entry->start_config_fd;
    if (!slice_decimal(slice_optional(getenv(WORKER_FILES_VARIABLE)), UINT16_MAX, &fd) ||
        !worker_read_text((int)fd, &w->parent_files) || !worker_begin_reading(w))
        return err_set(e, BG_EINVAL, 0, "the configuration that the parent keeps cannot be read; restart the gateway");
    close((int)fd);
    system_set_name("beamgate"); /* Older kernels name it after the descriptor of the program. */
    log_set_worker(slot + 1);
    return 1;
}

static int take_socket(void *ctx, const struct listener_options *o, struct err *e)
{
    struct worker *w = ctx;
    for (uint32_t i = 0; i < w->board->sockets_count; i++) {
        const struct worker_socket *s = &w->board->sockets[i];
        if (!w->taken[i] && s->port == o->port && strcmp(s->address, o->address) == 0) {
            w->taken[i] = true;
            return s->fd;
        }
    }
    return err_set(e, BG_EINVAL, 0, "listening on %s port %u needs a restart", o->address, o->port);
}

void worker_prepare(struct server *s)
{
    struct worker *w = s->worker;
    w->sharing = (struct listener_sharing){take_socket, worker_may_accept, worker_pass_on, w};
    listener_share(&w->sharing);
    transports_share_ids(&w->board->last_client_id);
}

/* ---- the parent's messages ----------------------------------------------------------------------------- */

static void send_metrics(void *ctx, struct slice page)
{
    const struct worker *w = ctx;
    worker_send_text(w->entry->channel_fd, WORKER_METRICS, page);
}

static bool want_metrics(void *ctx)
{
    const struct worker *w = ctx;
    return worker_send(w->entry->channel_fd, WORKER_WANT_METRICS, -1);
}

static void take_metrics(struct server *s, int fd)
{
    struct buf page = {0};
    if (s->admin && worker_read_text(fd, &page))
        admin_answer_metrics(s->admin, buf_slice(&page));
    buf_fini(&page);
}

/* Nothing clears the condition, because an upgrade that succeeds replaces this worker. */
static void take_upgrade_failure(int fd)
{
    struct buf reason = {0};
    if (worker_read_text(fd, &reason))
        condition_set(CONDITION_UPGRADE, SLICE_NONE, buf_slice(&reason));
    buf_fini(&reason);
}

/* Takes over *fd if it is to stay open. */
static void obey(struct worker *w, int message, int *fd)
{
    struct server *s = w->server;
    switch (message) {
    case WORKER_STOP:
        server_stop(s);
        break;
    case WORKER_STAY:
        (void)server_stay(s);
        break;
    case WORKER_QUIT:
        server_quit(s);
        break;
    case WORKER_RETIRE:
        server_retire(s);
        break;
    case WORKER_ALL_METRICS:
        take_metrics(s, *fd);
        break;
    case WORKER_NOT_UPGRADED:
        take_upgrade_failure(*fd);
        break;
    case WORKER_CRASHES:
        worker_crashes_receive(&w->crashes, *fd);
        break;
    case WORKER_MAKE_METRICS:
        if (s->admin)
            admin_make_metrics(s->admin, false);
        else
            send_metrics(w, SLICE_NONE);
        break;
    case WORKER_COMMAND:
        if (*fd >= 0)
            ctl_server_adopt(s->ctl, *fd);
        *fd = -1;
        break;
    default:
        break;
    }
}

static void on_channel(uv_poll_t *poll, int status, int events)
{
    struct worker *w = poll->data;
    int message, fd;
    (void)status;
    (void)events;
    while ((message = worker_receive(w->entry->channel_fd, &fd)) >= 0) {
        obey(w, message, &fd);
        if (fd >= 0)
            close(fd);
    }
    if (message == BG_EGONE)
        server_finish(w->server, EXIT_FAILED);
}

/* ---- the board ----------------------------------------------------------------------------------------- */

/* Each listener has keys of its own, so a ticket of one does not pass the client certificates of another. */
static void take_ticket_keys(struct worker *w)
{
    _Static_assert((int)WORKER_TICKET_BYTES == (int)TLS_TICKET_KEYS_BYTES, "the board holds whole keys");
    const struct server *s = w->server;
    w->ticket_epoch = w->board->ticket_epoch;
    for (uint32_t i = 0; i < s->listeners_count; i++)
        if (s->listeners[i].tls)
            tls_context_set_ticket_keys(s->listeners[i].tls, w->board->sockets[i].ticket_keys);
}

static void on_beat(struct timer *t)
{
    struct worker *w = container_of(t, struct worker, beat);
    struct server *s = w->server;
    char reason[WORKER_TEXT_BYTES];
    (void)server_is_ready(s, reason, sizeof(reason) - 1);
    const char *missing = holdings_missing(w->holdings);
    slice_cstr(slice_str(missing[0] ? missing : reason), w->entry->reason, sizeof(w->entry->reason));
    holdings_publish(w->holdings);
    w->entry->drain_delay_ms = s->live->drain.delay_ms;
    w->entry->drain_timeout_ms = s->live->drain.timeout_ms;
    worker_meet_siblings(w);
    listener_look_for_clients(); /* The one worker that was woken for a client may have died or stopped since. */
    if (timer_arm_in(&s->timers, t, WORKER_BEAT_US) != BG_OK)
        server_finish(s, EXIT_FAILED);
}

/* A worker that was ready stays so. The others are not waited for longer than services are. */
static enum worker_state state_of(struct worker *w)
{
    struct server *s = w->server;
    char reason[WORKER_TEXT_BYTES];
    if (s->facts.draining)
        return s->closing ? WORKER_CLOSING : WORKER_DRAINING;
    if (!w->was_ready) {
        worker_meet_siblings(w);
        w->was_ready = worker_changes_caught_up(w->changes) && holdings_catch_up(w->holdings) &&
                       server_is_ready(s, reason, sizeof(reason)) &&
                       (worker_has_met_siblings(w) || !facts_patient(&s->facts));
        if (w->was_ready)
            holdings_publish(w->holdings);
    }
    return w->was_ready ? WORKER_READY : WORKER_UNREADY;
}

/* A successor takes the copies of pulled functions after the journal, so they must not be older than an acknowledged
 * change. */
static void publish_changes(struct worker *w)
{
    const struct server *s = w->server;
    bool changed = w->was_ready && w->db_generation != config_db_generation(s->db);
    if (w->was_ready && w->db_losses != config_db_losses(s->db))
        w->db_lost_us = clock_now_us();
    w->applied = worker_changes_applied(w->changes);
    w->db_generation = config_db_generation(s->db);
    w->db_losses = config_db_losses(s->db);
    if (changed)
        holdings_publish(w->holdings);
}

void worker_turn(struct server *s)
{
    struct worker *w = s->worker;
    struct worker_entry *entry = w->entry;
    shared_tables_retry();
    worker_changes_turn(w->changes);
    if (w->applied != worker_changes_applied(w->changes))
        publish_changes(w);
    enum worker_state state = state_of(w);
    atomic_store_explicit(&entry->beat_us, s->timers.now_us, memory_order_relaxed);
    atomic_store_explicit(&entry->connections, edge_connections(s->edge), memory_order_relaxed);
    if (w->ticket_epoch != w->board->ticket_epoch)
        take_ticket_keys(w);
    if (w->log_level != log_level_now())
        w->board->log_level = w->log_level = log_level_now();
    if (state == entry->state && entry->has_name == s->started_told)
        return;
    entry->state = state;
    entry->has_name = s->started_told;
    worker_send(entry->channel_fd, WORKER_CHANGED, -1);
}

bool worker_tell_drained(const struct worker *w)
{
    return worker_send(w->entry->channel_fd, WORKER_DRAINED, -1);
}

/* Only ready workers accept while there is one, so one is enough once all have started. */
bool worker_gateway_ready(void *server, char *reason, size_t size)
{
    struct server *s = server;
    const struct worker_board *b = s->worker->board;
    bool own = server_is_ready(s, reason, size);
    if (facts_stands_aside(&s->facts) || s->facts.misses_logouts)
        return false;
    uint32_t ready = 0;
    for (uint32_t i = 0; i <= b->count; i++)
        ready +=
            b->entries[i].state == WORKER_READY && worker_is_responsive(&b->entries[i], s->timers.now_us, SILENT_US);
    bool all = !b->stopping && ready >= (b->started ? 1 : b->count);
    if (all != own)
        snprintf(reason, size, "%s", all ? "" : b->stopping ? "draining" : "not all workers are ready yet");
    return all;
}

/* ---- start and end ------------------------------------------------------------------------------------- */

/* The other workers reach this one on the machine itself, whatever the host in its name resolves to. */
static void fill_entry(const struct server *s, struct worker_entry *entry)
{
    const char *ip = s->config->node.listen_address;
    if (!ip || strcmp(ip, "0.0.0.0") == 0)
        ip = "127.0.0.1";
    slice_cstr(slice_str(strcmp(ip, "::") == 0 ? "::1" : ip), entry->node_ip, sizeof(entry->node_ip));
    slice_cstr(slice_str(s->self.name), entry->node, sizeof(entry->node));
    slice_cstr(SLICE_LIT(BEAMGATE_VERSION), entry->version, sizeof(entry->version));
    entry->node_port = cluster_port(s->cluster);
    entry->creation = s->self.creation;
}

int worker_start(struct server *s, struct err *e)
{
    struct worker *w = s->worker;
    for (uint32_t i = 0; i < w->board->sockets_count; i++)
        if (!w->taken[i])
            return err_set(e, BG_EINVAL, 0, "closing port %u needs a restart", w->board->sockets[i].port);
    s->changes = w->changes = worker_changes_new(s, e);
    w->holdings = w->changes ? holdings_new(s, e) : NULL;
    if (!w->holdings)
        return BG_ENOMEM;
    if (uv_poll_init(&s->loop, &w->channel, w->entry->channel_fd) != 0)
        return err_set(e, BG_ESYS, 0, "cannot hear the parent");
    w->server = s;
    w->channel.data = w;
    uv_poll_start(&w->channel, UV_READABLE, on_channel);
    worker_hear_wake_ups(w);
    if (s->admin)
        admin_share_metrics(s->admin, &(struct admin_sharing){want_metrics, send_metrics, w});
    fill_entry(s, w->entry);
    worker_end_reading(w, WORKER_START_CONFIG, true);
    w->beat.fn = on_beat;
    return timer_arm_in(&s->timers, &w->beat, 0) == BG_OK ? BG_OK : err_set(e, BG_ENOMEM, 0, "no memory for a timer");
}

/* The spare of an upgrade has read the file itself, and brings the log's settings with it. */
void worker_catch_up(struct server *s)
{
    struct worker *w = s->worker;
    bool has_newest = w->entry->start_config_fd < 0;
    if (w->entry->live_config_fd >= 0) {
        struct reload_report report;
        w->next_files_fd = w->entry->live_config_fd;
        reload_report_init(&report);
        (void)server_reload(s, &report); /* logs its own outcome */
        reload_report_fini(&report);
    }
    bool has_kept_files = !has_newest && w->generation > w->board->count;
    for (struct key_watch *each = NULL; has_kept_files && (each = key_watch_next(&s->key_watches, each)) != NULL;)
        key_watch_mark_inherited(each);
    if (!has_newest)
        log_set_level((enum log_level)w->board->log_level);
    w->board->log_level = w->log_level = log_level_now();
    w->board->log_json = strcmp(s->live->log.format, "json") == 0;
}

void worker_reloaded(struct server *s, bool succeeded)
{
    s->worker->board->log_json = strcmp(s->live->log.format, "json") == 0;
    worker_end_reading(s->worker, WORKER_LIVE_CONFIG, succeeded);
}

static void send_last_stats(const struct server *s)
{
    struct buf text = {0};
    buf_putc(&text, '{');
    for (unsigned i = 0; i < METRIC_COUNT; i++)
        buf_printf(&text, "%s\"%s\":%" PRId64, i ? "," : "", metric_name[i], (int64_t)s->metrics.value[i]);
    buf_putc(&text, '}');
    if (buf_ok(&text))
        worker_send_text(s->worker->entry->channel_fd, WORKER_LAST_STATS, buf_slice(&text));
    buf_fini(&text);
}

void worker_end(struct server *s)
{
    struct worker *w = s->worker;
    holdings_free(w->holdings);
    if (!w->server)
        return;
    w->entry->state = WORKER_CLOSING;
    if (s->admin)
        admin_make_metrics(s->admin, true);
    send_last_stats(s);
    timer_disarm(&s->timers, &w->beat);
    uv_close((uv_handle_t *)&w->channel, NULL);
    uv_close((uv_handle_t *)&w->wake_up, NULL);
}
