/* parent_children.c: starts workers, hears them, and replaces those that end or hang. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ops/run/run.h"
#include "parent_state.h"
#include "server/server.h"
#include "system/children.h"
#include "system/system.h"
#include "system/workers.h"

/* Silence is counted in ticks of the parent, so a machine that was suspended does not make every worker look dead. */
enum { HANG_TICKS = 10000000 / WORKER_BEAT_US, START_TICKS = 6 * HANG_TICKS };
enum { REPORT_TICKS = 500000 / WORKER_BEAT_US }; /* time for a hanging worker to log its stack */
enum { RUN_FAILED_STARTS_MAX = 10 };
#define BACKOFF_MIN_US UINT64_C(100000)
#define BACKOFF_MAX_US UINT64_C(10000000)
#define RUN_BACKOFF_MAX_US UINT64_C(1000000)
#define STEADY_US UINT64_C(10000000) /* age from which a worker is replaced at once */

/* ---- releases ------------------------------------------------------------------------------------------ */

int release_open(struct parent *p, struct release *r, const char *path, struct err *e)
{
    *r = (struct release){.number = ++p->releases, .start_config_fd = -1, .live_config_fd = -1};
    r->program_fd = system_open_program(path);
    return r->program_fd >= 0 ? BG_OK : err_set(e, BG_ESYS, 0, "cannot open %s: %s", path, strerror(errno));
}

static void replace_fd(int *fd, int other)
{
    if (*fd >= 0)
        close(*fd);
    *fd = other;
}

void release_close(struct release *r)
{
    replace_fd(&r->program_fd, -1);
    replace_fd(&r->start_config_fd, -1);
    replace_fd(&r->live_config_fd, -1);
}

/* Returns NULL for a worker that a failed upgrade has left. */
static struct release *release_of(const struct child *c)
{
    struct parent *p = c->parent;
    if (c->release == p->release.number)
        return &p->release;
    return c->release == p->upgrade.other.number && p->upgrade.other.program_fd >= 0 ? &p->upgrade.other : NULL;
}

/* ---- messages ------------------------------------------------------------------------------------------ */

/* Takes over *fd if the text is to be kept. */
static void take_config(struct child *c, int message, int *fd)
{
    struct release *r = release_of(c);
    if (!r || *fd < 0)
        return;
    replace_fd(message == WORKER_START_CONFIG ? &r->start_config_fd : &r->live_config_fd, *fd);
    *fd = -1;
    if (message == WORKER_LIVE_CONFIG) {
        r->reloads++;
        parent_renew_tickets(c->parent); /* The authorities that vouch for clients may have changed. */
    }
}

/* A worker that was started in the middle of a reload has not been asked to take part. */
static void catch_up(struct child *c)
{
    const struct release *r = release_of(c);
    if (r && c->pid && c->reloads != UINT32_MAX && c->reloads != r->reloads)
        kill(c->pid, SIGHUP);
    c->reloads = UINT32_MAX;
}

static void take_state(struct child *c)
{
    if (child_entry(c)->state == WORKER_READY) {
        c->was_ready = true;
        c->failed_starts = 0;
    }
    catch_up(c);
}

static void read_messages(struct child *c)
{
    int message, fd;
    while ((message = worker_receive(c->channel, &fd)) >= 0) {
        if (message == WORKER_START_CONFIG || message == WORKER_LIVE_CONFIG)
            take_config(c, message, &fd);
        else if (message == WORKER_NEEDS_RESTART)
            upgrade_take_needs_restart(c->parent, fd);
        else if (message == WORKER_OBJECTS)
            upgrade_take_objection(c->parent, fd);
        else if (message == WORKER_CHANGED)
            take_state(c);
        else if (message == WORKER_DRAINED)
            c->has_drained = true;
        else if (message == WORKER_WANT_METRICS)
            reports_want_metrics(c);
        else if (message == WORKER_METRICS)
            reports_take_metrics(c, fd);
        else if (message == WORKER_LAST_STATS)
            reports_take_last_stats(c, fd);
        replace_fd(&fd, -1);
    }
    if (message == BG_EGONE)
        uv_poll_stop(c->poll);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    read_messages(poll->data);
}

void children_send(struct parent *p, enum worker_message message)
{
    for (uint32_t i = 0; i <= p->board->count; i++)
        if (p->children[i].pid)
            worker_send(p->children[i].channel, message, -1);
}

void child_retire(struct child *c)
{
    if (c->pid && !c->retiring)
        c->retiring = worker_send(c->channel, WORKER_RETIRE, -1);
}

uint32_t children_count(const struct parent *p, enum worker_state first, enum worker_state last)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i <= p->board->count; i++) {
        uint32_t state = p->board->entries[i].state;
        n += p->children[i].pid && state >= first && state <= last;
    }
    return n;
}

/* ---- starting ------------------------------------------------------------------------------------------ */

static void pass_on(int fd)
{
    if (fd >= 0)
        (void)fcntl(fd, F_SETFD, 0);
}

/* The parent has one thread, so the child may call anything. Only the parent talks to systemd. */
static _Noreturn void become_worker(const struct child *c, const struct release *r, pid_t parent)
{
    const struct parent *p = c->parent;
    char value[48];
    char files[16];
    if (!system_end_with_parent(parent))
        _exit(EXIT_FAILED);
    pass_on(child_entry(c)->channel_fd);
    pass_on(r->program_fd); /* An emulator of another processor reads the program from it. */
    pass_on(p->board_fd);
    pass_on(p->board->counters_fd);
    pass_on(p->files_fd);
    pass_on(r->start_config_fd);
    pass_on(r->live_config_fd);
    for (uint32_t i = 0; i < p->board->sockets_count; i++)
        pass_on(p->board->sockets[i].fd);
    snprintf(value, sizeof(value), "%d:%d:%u", WORKER_PROTOCOL, p->board_fd, c->slot);
    snprintf(files, sizeof(files), "%d", p->files_fd);
    unsetenv("NOTIFY_SOCKET");
    if (setenv(WORKER_VARIABLE, value, 1) == 0 && setenv(WORKER_FILES_VARIABLE, files, 1) == 0)
        system_run_program(r->program_fd, p->argv);
    log_error("workers", "cannot run the program", "path=%s reason=\"%s\"", log_text(slice_str(p->program)),
              strerror(errno));
    _exit(EXIT_FAILED);
}

/* The signals stay blocked in the child until its loop takes them. */
static pid_t spawn(const struct child *c, const struct release *r)
{
    sigset_t held, before;
    pid_t parent = getpid();
    sigemptyset(&held);
    sigaddset(&held, SIGUSR2);
    for (unsigned i = 0; i < SERVER_SIGNALS; i++)
        sigaddset(&held, server_signals[i]);
    sigprocmask(SIG_BLOCK, &held, &before);
    pid_t pid = fork();
    if (pid == 0)
        become_worker(c, r, parent);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return pid;
}

static void on_poll_closed(uv_handle_t *h)
{
    free(h);
}

static void clear(struct child *c)
{
    uv_close((uv_handle_t *)c->poll, on_poll_closed);
    close(c->channel);
    child_entry(c)->state = WORKER_ABSENT;
    memset(child_entry(c), 0, sizeof(struct worker_entry));
    *c = (struct child){.parent = c->parent,
                        .slot = c->slot,
                        .failures = c->failures,
                        .failed_starts = c->failed_starts,
                        .restarts = c->restarts};
}

bool child_start(struct child *c, const struct release *r)
{
    struct parent *p = c->parent;
    struct worker_entry *entry = child_entry(c);
    int pair[2];
    if (!system_socket_pair(SOCK_SEQPACKET, SOCKET_NONBLOCKING, pair))
        return false;
    c->poll = malloc(sizeof(*c->poll));
    if (!c->poll || uv_poll_init(&p->loop, c->poll, pair[0]) != 0) {
        free(c->poll);
        close(pair[0]);
        close(pair[1]);
        return false;
    }
    c->poll->data = c;
    c->channel = pair[0];
    c->release = r->number;
    c->reloads = r->reloads;
    c->started_us = p->timers.now_us;
    entry->generation = ++p->generations;
    entry->channel_fd = pair[1];
    entry->start_config_fd = r->start_config_fd;
    entry->live_config_fd = r->live_config_fd;
    entry->state = WORKER_STARTING;
    c->pid = spawn(c, r);
    close(pair[1]);
    if (c->pid < 0) {
        clear(c);
        return false;
    }
    uv_poll_start(c->poll, UV_READABLE, on_readable);
    upgrade_tell_failure(c);
    worker_crashes_send(&p->crashes, c->channel);
    log_info("workers", "worker started", "worker=%u pid=%d", c->slot + 1, (int)c->pid);
    return true;
}

/* Returns the pause before the next start in this slot. Under `beamgate run`, the whole site waits that long. */
static uint64_t back_off(struct child *c)
{
    uint64_t us = c->failures == 0 ? 0 : c->failures > 8 ? BACKOFF_MAX_US : BACKOFF_MIN_US << (c->failures - 1);
    uint64_t max_us = run_is_gateway() ? RUN_BACKOFF_MAX_US : BACKOFF_MAX_US;
    us = us < max_us ? us : max_us;
    c->failures++;
    c->next_start_us = c->parent->timers.now_us + us;
    return us;
}

/* While an old worker drains, the spare of the upgrade may be the only one that accepts. */
static uint32_t slots_to_fill(const struct parent *p)
{
    return p->upgrade.step == UPGRADE_WORKERS ? p->board->count + 1 : p->board->count;
}

static bool no_worker_can_start(const struct parent *p)
{
    for (uint32_t i = 0; i < p->board->count; i++)
        if (p->children[i].failed_starts < RUN_FAILED_STARTS_MAX)
            return false;
    return true;
}

void children_fill(struct parent *p)
{
    if (no_worker_can_start(p) && run_is_gateway()) {
        log_error("workers", "no worker can start, so the gateway stops", "attempts=%d hint=\"%s\"",
                  RUN_FAILED_STARTS_MAX, "the errors above say why each worker ended before it was ready");
        parent_quit(p, EXIT_FAILED);
        return;
    }
    for (struct child *c = p->children; c < p->children + slots_to_fill(p); c++) {
        if (c->pid || p->timers.now_us < c->next_start_us || child_start(c, &p->release))
            continue;
        log_error("workers", "cannot start a worker", "worker=%u reason=\"%s\"", c->slot + 1, strerror(errno));
        c->failed_starts++;
        (void)back_off(c);
    }
}

/* ---- ending -------------------------------------------------------------------------------------------- */

/* A worker that ends in order logs its own losses. The parent cannot count those of another. */
static void report_losses(const struct child *c, int pid)
{
    if (child_entry(c)->state >= WORKER_READY)
        log_error("workers", "any acknowledged calls that waited in the worker are lost",
                  "worker=%u pid=%d hint=\"%s\"", c->slot + 1, pid,
                  "async and none calls wait there for a bound, a node or a retry; their number is unknown");
}

/* A worker that fails at the gateway's first start would fail again. But under `beamgate run`, the application has
 * already started, so a crash is worth another attempt (N-7501). */
static bool ends_gateway(const struct parent *p, int status)
{
    bool is_retried = WIFSIGNALED(status) && run_is_gateway();
    return !p->started_told && !is_retried;
}

static void count_crash(struct parent *p)
{
    worker_crashes_add(&p->crashes, p->timers.now_us);
    for (uint32_t i = 0; i <= p->board->count; i++)
        if (p->children[i].pid)
            worker_crashes_send(&p->crashes, p->children[i].channel);
}

static const char *why_ended_hint(int status)
{
    bool was_killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
    return was_killed ? "unless it hung, it was probably killed for lack of memory; check the memory limit"
                      : "the worker's last lines say why; please report a crash that they show";
}

static const char *why_not_started_hint(int status)
{
    if (WIFSIGNALED(status))
        return why_ended_hint(status);
    return "the error above says why; if it names a ulimit that you cannot raise, set workers: 0, and under "
           "ulimit -f also do without http_api and mcp";
}

static void on_ended(struct child *c, int status)
{
    struct parent *p = c->parent;
    int code = WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILED, pid = (int)c->pid;
    bool retired = c->retiring, is_replaceable = c->slot < slots_to_fill(p);
    bool in_order = code == EXIT_STOPPED || code == EXIT_FORCED;
    const char *how = WIFEXITED(status) ? "exit_code" : "signal";
    int number = WIFEXITED(status) ? code : WTERMSIG(status);
    c->pid = 0;
    read_messages(c);
    reports_child_gone(c);
    if (!in_order)
        report_losses(c, pid);
    bool has_crashed = WIFSIGNALED(status) || (!in_order && c->was_ready);
    if (has_crashed)
        count_crash(p);
    if (retired || p->timers.now_us - c->started_us >= STEADY_US)
        c->failures = 0;
    if (!c->was_ready)
        c->failed_starts++;
    clear(c);
    if (p->board->stopping || retired || !is_replaceable) {
        log_write(in_order ? LOG_INFO : LOG_ERROR, "workers", "worker ended", "worker=%u pid=%d %s=%d hint=\"%s\"",
                  c->slot + 1, pid, how, number, in_order ? NULL : why_ended_hint(status));
        bool is_worse = p->exit_code == EXIT_STOPPED || (p->exit_code == EXIT_FORCED && !in_order);
        if (p->board->stopping && is_worse)
            p->exit_code = code;
    } else if (!in_order && ends_gateway(p, status)) {
        log_error("workers", "a worker cannot start", "worker=%u %s=%d hint=\"%s\"", c->slot + 1, how, number,
                  why_not_started_hint(status));
        parent_quit(p, code);
    } else {
        c->restarts++;
        log_write(in_order ? LOG_WARNING : LOG_ERROR, "workers", "worker ended and is replaced",
                  "worker=%u pid=%d %s=%d pause_ms=%llu hint=\"%s\"", c->slot + 1, pid, how, number,
                  (unsigned long long)back_off(c) / 1000, in_order ? NULL : why_ended_hint(status));
    }
}

/* As process 1 of a container, the parent also gets children that are not its own. */
void children_reap(struct parent *p)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
        for (uint32_t i = 0; i <= p->board->count; i++)
            if (p->children[i].pid == pid)
                on_ended(&p->children[i], status);
}

/* SIGABRT makes the worker log where it hangs (W-7501). A worker that is stopped obeys only SIGKILL. */
static void watch(struct child *c)
{
    uint64_t beat_us = child_entry(c)->beat_us;
    c->silent_ticks = beat_us != c->seen_beat_us ? 0 : c->silent_ticks + 1;
    c->seen_beat_us = beat_us;
    if (c->aborted_ticks) {
        if (c->aborted_ticks++ == REPORT_TICKS)
            kill(c->pid, SIGKILL);
    } else if (c->silent_ticks >= (beat_us ? HANG_TICKS : START_TICKS)) {
        log_error("workers", "worker hangs and is killed", "worker=%u pid=%d silent_s=%u hint=\"%s\"", c->slot + 1,
                  (int)c->pid, c->silent_ticks / (1000000 / WORKER_BEAT_US),
                  "check the machine's load; if the machine was not busy, please report the stack that follows");
        kill(c->pid, SIGABRT);
        c->aborted_ticks = 1;
    }
}

void children_watch(struct parent *p)
{
    for (struct child *c = p->children; c <= p->children + p->board->count; c++)
        if (c->pid)
            watch(c);
}
