/*
 * readiness.c: tells systemd and the log when the gateway has started, and when it is ready, which are two things. Started:
 * it listens and has its name in the cluster; whoever waits for that must not wait for nodes that may be down for days.
 * Ready: facts.c says when.
 */
#include "server_state.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.h"
#include "cluster/discovery/discovery.h"
#include "net/listener.h"
#include "system/system.h"
#include "workers/worker.h"

enum { REASON_MAX = 160 };
#define STATUS_US UINT64_C(1000000)

/* ---- telling ------------------------------------------------------------------------------------------- */

/* The protocol of sd_notify(3): one datagram to the socket that NOTIFY_SOCKET names; @ begins a name that is
 * no file. */
bool server_notify(const char *text)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = path ? strlen(path) : 0;
    if (n < 2 || n >= sizeof(to.sun_path) || (path[0] != '/' && path[0] != '@'))
        return true;
    memcpy(to.sun_path, path, n);
    if (path[0] == '@')
        to.sun_path[0] = '\0';
    int fd = system_socket(AF_UNIX, SOCK_DGRAM, SOCKET_NONBLOCKING);
    if (fd < 0)
        return false;
    ssize_t sent = sendto(fd, text, strlen(text), MSG_NOSIGNAL, (const struct sockaddr *)&to,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n));
    bool later = sent < 0 && errno == EAGAIN; /* systemd is busy, or stands still */
    if (sent < 0 && !later)
        log_limited(LOG_WARNING, "server", "cannot tell systemd", "text=%s reason=\"%s\"", log_text(slice_str(text)),
                    strerror(errno));
    close(fd);
    return !later;
}

/* The first part that answers makes the gateway ready, and the others usually follow at once. */
static void tell_ready(struct server *s)
{
    enum { STRAGGLERS_US = 3000000 };
    s->facts.ready = true;
    s->warn_missing_us = s->timers.now_us + STRAGGLERS_US;
    log_info("server", "ready", "functions=%zu ready_ms=%.1f", config_db_count(s->db),
             (double)(clock_now_us() - s->facts.started_us) / 1000.0);
}

static void warn_of_missing(struct server *s)
{
    char missing[REASON_MAX];
    s->warn_missing_us = 0;
    facts_ready(&s->facts, missing, sizeof(missing));
    if (missing[0] && !s->facts.draining)
        log_warning("server", "ready without all that is configured", "reason=%s hint=\"%s\"",
                    log_text(slice_str(missing)), "beamgate ctl health says why");
}

/* A gateway that served as soon as one node answers would give that node all calls, and move their keys later. */
static bool is_dialling(const struct server *s)
{
    bool is_overdue = facts_uptime_us(&s->facts) >= (uint64_t)s->config->node.handshake_timeout_s * 1000000U;
    return !is_overdue && (discovery_is_searching(s->discovery) || cluster_has_untried_node(s->cluster));
}

void server_watch_start(struct server *s)
{
    s->facts.is_dialling = s->facts.is_dialling && is_dialling(s);
    if (!s->started_told && (cluster_registered(s->cluster) || !facts_patient(&s->facts)))
        s->started_told = server_notify("READY=1");
    if (!s->facts.ready && facts_ready(&s->facts, NULL, 0))
        tell_ready(s);
    if (s->warn_missing_us && s->timers.now_us >= s->warn_missing_us)
        warn_of_missing(s);
    if (s->facts.ready && !s->facts.draining && !pages_are_lacking(s->pages, 0))
        listener_end_deferral();
}

/* `beamgate run` keeps its port closed instead (N-093), and worker_accept.c decides for a worker's successor. */
void server_hold_clients(struct server *s)
{
    enum { HOLD_US = 2000000 };
    bool is_successor = s->worker && s->worker->board->started;
    s->facts.is_dialling = !is_successor; /* A successor awaits what its predecessor had instead. */
    if (listener_is_deferring() || is_successor)
        return;
    s->hold_until_us = s->timers.now_us + HOLD_US;
    edge_pause_accepting(s->edge, HOLD_US);
}

/* One part that answers makes a gateway ready, but a waiting client may need any of the applications. */
static bool can_serve(struct server *s)
{
    char reason[REASON_MAX];
    for (uint32_t i = 0; i < s->config->applications_count; i++)
        if (!hosted_is_available(s->hosted, i) || pages_are_lacking(s->pages, i))
            return false;
    return s->worker ? s->worker->was_ready : server_is_ready(s, reason, sizeof(reason));
}

void server_watch_held_clients(struct server *s)
{
    if (s->timers.now_us >= s->hold_until_us || !can_serve(s))
        return;
    s->hold_until_us = 0;
    edge_pause_accepting(s->edge, 0);
}

/* systemd restarts a gateway that is silent for the unit's WatchdogSec: its loop stands still. */
static void tell_alive(void)
{
    if (getenv("WATCHDOG_USEC"))
        server_notify("WATCHDOG=1");
}

/* `systemctl status` shows the text. One that finds no room is told a second later. */
static void on_status(struct timer *t)
{
    struct server *s = container_of(t, struct server, status_timer);
    char missing[REASON_MAX], text[sizeof(s->status)];
    tell_alive();
    s->facts.misses_logouts = s->pubsub && pubsub_has_found_too_many(s->pubsub);
    bool ready = facts_ready(&s->facts, missing, sizeof(missing));
    snprintf(text, sizeof(text), "STATUS=%s%s%s", ready ? "ready" : "not ready", missing[0] ? ": " : "", missing);
    if (strcmp(text, s->status) != 0 && server_notify(text))
        memcpy(s->status, text, sizeof(text));
    missing[0] = '\0';
    s->metrics.value[METRIC_SERVICES_MISSING] = facts_missing_services(&s->facts, missing, sizeof(missing));
    server_count_nodes(s);
    if (timer_arm_in(&s->timers, t, STATUS_US) != BG_OK)
        log_error("server", "no memory for a timer: systemd is told no more", "");
}

int server_start_status(struct server *s, struct err *e)
{
    s->status_timer.fn = on_status;
    int rc = timer_arm_in(&s->timers, &s->status_timer, 0);
    return rc == BG_OK ? rc : err_set(e, rc, 0, "no memory for a timer");
}
