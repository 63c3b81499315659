/*
 * run.c: the supervisor of `beamgate run`, which is process 1 of a container. It serves nobody, and has two children:
 * the application, and the gateway once the application serves.
 *
 * Invariant: the application is told to stop only when the gateway has drained or ended, unless it handles SIGTERM
 * itself (N-2104). A gateway that has drained serves the application's sockets until Phoenix closes them (P-7211).
 */
#include "ops/run/run.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_code.h"
#include "base/file.h"
#include "base/timers.h"
#include "codec/term/term.h"
#include "net/listener.h"
#include "run_child.h"
#include "system/children.h"
#include "system/system.h"

enum { TICK_MS = 100, SIGNAL_EXIT_BASE = 128 };
#define SILENCE_US UINT64_C(30000000)   /* until a warning that no endpoint serves */
#define FAREWELL_US UINT64_C(1500000)   /* for the gateway to close its clients when the VM is gone */
#define LAST_STOP_US UINT64_C(30000000) /* for the application after a failure, when no platform's deadline runs */
#define CHANNEL_VARIABLE "BEAMGATE_RUN_CHANNEL" /* the gateway's end of supervisor.gateway_channel */

/* How sure the agent is that its endpoint is the site, in rising order (N-2160). */
enum rank { RANK_PRIVATE, RANK_OTHER, RANK_CERTAIN };

/* A deadline is 0 while it is not set. */
struct supervisor {
    struct run_child child;
    pid_t vm;            /* the child itself, or its descendant; 0 if none is known to run */
    pid_t gateway;       /* 0 if none runs */
    int gateway_channel; /* the socket on which that gateway says that it has drained, or -1 */
    int signals;
    struct buf variables; /* the node's report, until a gateway is started for it */
    enum rank rank;       /* the highest of all reports */
    bool channel_closed;
    bool stopping;
    bool child_told;
    bool has_drained;        /* whether the gateway has said so */
    bool gateway_was_killed; /* by us, at its deadline */
    bool has_own_handler;    /* whether the VM gets SIGTERM at once, and says when the drain begins */
    bool has_reported;
    bool ignores_hangup; /* as under nohup */
    int child_code;
    int child_signal; /* that has killed it, or 0 */
    int failure_code; /* exit code in place of the child's, if not 0 */
    uint64_t silence_deadline_us;
    uint64_t gateway_deadline_us;
    uint64_t child_deadline_us;
};

static void send_signal(pid_t pid, int signum)
{
    if (pid > 0)
        (void)kill(pid, signum);
}

static void stop(struct supervisor *s)
{
    if (!s->stopping)
        send_signal(s->gateway, SIGTERM);
    s->stopping = true;
}

static void fail(struct supervisor *s, int exit_code)
{
    s->failure_code = exit_code;
    s->child_deadline_us = clock_now_us() + LAST_STOP_US;
    stop(s);
}

static void close_gateway_channel(struct supervisor *s)
{
    if (s->gateway_channel >= 0)
        close(s->gateway_channel);
    s->gateway_channel = -1;
}

/* ---- events -------------------------------------------------------------------------------------------- */

/* The command gets the signal that it would have got as the terminal's own. A VM cannot stop in order without its
 * terminal. */
static void hang_up(struct supervisor *s)
{
    if (s->ignores_hangup)
        return;
    send_signal(s->vm, SIGHUP);
    if (s->child.pid != s->vm)
        send_signal(s->child.pid, SIGHUP);
    stop(s);
}

/* The gateway decides whether a further SIGTERM is a repeat of the first. After its drain, that signal could only let
 * the clients go too early. The VM gets a terminal's Ctrl-C itself, and asks its user what to do. */
static void take_signal(struct supervisor *s, const struct taken_signal *taken)
{
    int signum = taken->number;
    if (signum == SIGCHLD || (signum == SIGINT && taken->is_from_terminal && s->vm))
        return;
    if (signum == SIGHUP && taken->is_from_terminal) { /* The terminal has gone; a reload comes from a process. */
        hang_up(s);
        return;
    }
    if (signum == SIGTERM && s->has_own_handler && s->vm && s->gateway && !s->stopping) {
        send_signal(s->vm, SIGTERM);
        return;
    }
    if (signum != SIGTERM && signum != SIGINT) {
        send_signal(s->gateway, signum);
        return;
    }
    if (!s->has_drained)
        send_signal(s->gateway, SIGTERM);
    if (s->vm && s->gateway && !s->stopping) /* The agent tells the node's other gateways (E-2255). */
        (void)send(s->child.channel, "!", 1, MSG_NOSIGNAL);
    s->stopping = true;
}

static void read_signals(struct supervisor *s)
{
    struct taken_signal taken;
    while (system_signals_read(s->signals, &taken))
        take_signal(s, &taken);
}

/* The gateway sends one byte, or ends without it. `beamgate ctl` may have begun its drain, and so this stop. */
static void read_gateway(struct supervisor *s)
{
    char byte;
    ssize_t got = s->gateway_channel >= 0 ? recv(s->gateway_channel, &byte, 1, 0) : -1;
    if (got > 0)
        s->has_drained = s->stopping = true;
    if (got >= 0)
        close_gateway_channel(s);
}

/* The application goes on, so the gateway must not wait for it. It finds that out when its message fails. */
static void replace_gateway(struct supervisor *s)
{
    close_gateway_channel(s);
    send_signal(s->gateway, SIGTERM);
}

/* A second report comes from a node that has restarted or has taken another name, or from another VM. */
static void take_report(struct supervisor *s, struct slice report)
{
    struct slice variables;
    enum rank rank = RANK_PRIVATE;
    if (term_as_pair(report, "certain", &variables))
        rank = RANK_CERTAIN;
    else if (term_as_pair(report, "other", &variables))
        rank = RANK_OTHER;
    else if (!term_as_pair(report, "private", &variables))
        return;
    if (rank < s->rank) {
        log_warning("run", "another VM's endpoint is not served", "hint=\"%s\"",
                    "to serve it, name it with --endpoint");
        return;
    }
    s->rank = rank;
    if (!s->stopping && !s->variables.len)
        replace_gateway(s);
    file_wipe(&s->variables);
    buf_add_slice(&s->variables, variables);
    s->silence_deadline_us = 0;
    s->has_reported = true;
}

static void refuse(struct supervisor *s, struct slice reason)
{
    log_error("run", "cannot serve the application", "reason=%s", log_long_text(reason));
    fail(s, EXIT_BADCONF);
}

static void warn(struct supervisor *s, struct slice reason)
{
    log_warning("run", s->gateway ? "an endpoint is not served" : "the port stays closed until the application serves",
                "reason=%s", log_long_text(reason));
    s->silence_deadline_us = 0;
}

static void on_message(void *ctx, struct slice message)
{
    struct supervisor *s = ctx;
    struct slice value;
    int64_t pid;
    if (term_is_atom(message, "sigterm")) {
        stop(s);
    } else if (term_as_pair(message, "started", &value) && term_as_int(value, &pid) && pid > 1 && pid <= INT32_MAX) {
        s->vm = (pid_t)pid;
        s->has_own_handler = false;
    } else if (term_as_pair(message, "own_handler", &value)) {
        s->has_own_handler = term_is_atom(value, "true");
    } else if (term_as_pair(message, "serves", &value)) {
        take_report(s, value);
    } else if (term_as_pair(message, "warning", &value) && term_as_binary(value, &value)) {
        warn(s, value);
    } else if (term_as_pair(message, "shared", &value) && term_as_binary(value, &value)) {
        /* An endpoint that is held back is as likely the site as a served one of the lowest rank (N-2161). */
        (s->has_reported && s->rank == RANK_PRIVATE ? refuse : warn)(s, value);
    } else if (term_as_pair(message, "notice", &value) && term_as_binary(value, &value)) {
        log_warning("run", "this differs from a start without the gateway", "reason=%s", log_long_text(value));
    } else if (term_as_pair(message, "development", &value) && term_as_binary(value, &value)) {
        log_warning("run", "a development server is public", "reason=%s", log_long_text(value));
    } else if (term_as_pair(message, "bypass", &value) && term_as_binary(value, &value)) {
        log_warning("run", "clients of another port bypass the gateway", "reason=%s", log_long_text(value));
    } else if (term_as_pair(message, "error", &value) && term_as_binary(value, &value)) {
        refuse(s, value);
    }
}

static const char killed_hint[] = "the kernel kills a process when memory runs out: check the container's limit";

static void on_gateway_ended(struct supervisor *s, int code)
{
    bool is_replaced = !s->stopping && s->variables.len;
    /* A gateway that is still starting has no handler for the signal that stops it. */
    bool has_obeyed = s->stopping && (code == SIGNAL_EXIT_BASE + SIGTERM || s->gateway_was_killed);
    s->gateway = 0;
    close_gateway_channel(s);
    s->gateway_deadline_us = 0;
    if (is_replaced || has_obeyed || s->failure_code || s->child_code)
        return;
    if (code != EXIT_STOPPED && code != EXIT_FORCED) {
        log_error("run", "the gateway has failed, so the application is stopped", "exit_code=%d hint=\"%s\"", code,
                  code == SIGNAL_EXIT_BASE + SIGKILL ? killed_hint : "the errors before this line say why");
        fail(s, code);
    }
    stop(s);
}

/* Orphans are reaped too. A VM that has outlived its start script is one of them, and its exit code counts. */
static void reap(struct supervisor *s)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        int code = WIFEXITED(status) ? WEXITSTATUS(status) : SIGNAL_EXIT_BASE + WTERMSIG(status);
        if (pid == s->gateway) {
            on_gateway_ended(s, code);
        } else if (pid == s->child.pid || pid == s->vm) {
            s->child.pid = pid == s->child.pid ? 0 : s->child.pid;
            s->child_code = code;
            s->child_signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
            stop(s);
        }
    }
    if (s->vm && kill(s->vm, 0) != 0 && errno == ESRCH)
        s->vm = 0;
}

/* ---- what is due --------------------------------------------------------------------------------------- */

static bool is_over(uint64_t *deadline_us)
{
    if (!*deadline_us || clock_now_us() < *deadline_us)
        return false;
    *deadline_us = 0;
    return true;
}

/* The agent stops its VM at the end of its input. */
static void tell_child(struct supervisor *s)
{
    log_info("run", "stopping the application", "");
    (void)shutdown(s->child.channel, SHUT_WR);
    if (s->child.pid != s->vm)
        send_signal(s->child.pid, SIGTERM);
    s->child_told = true;
}

static void watch_deadlines(struct supervisor *s)
{
    if (s->stopping && s->gateway && !s->vm && !s->gateway_deadline_us)
        s->gateway_deadline_us = clock_now_us() + FAREWELL_US;
    if (is_over(&s->gateway_deadline_us)) {
        s->gateway_was_killed = true;
        send_signal(s->gateway, SIGKILL);
    }
    if (is_over(&s->child_deadline_us)) {
        log_error("run", "the application does not stop, and is killed", "hint=\"%s\"",
                  "a process blocks its shutdown; the application's log may name it");
        send_signal(s->vm, SIGKILL);
        send_signal(s->child.pid, SIGKILL);
    }
    if (is_over(&s->silence_deadline_us))
        log_warning("run", "the port stays closed until the application serves", "reason=\"%s\" hint=\"%s\"",
                    s->vm ? "no Phoenix endpoint with a server has started"
                          : "its VM still boots, or its script has dropped ERL_ZFLAGS or the open descriptors",
                    s->vm ? "check that the application starts its endpoint, with server: true or PHX_SERVER=true"
                          : "if this lasts, let the script pass both on to the VM");
}

static void export_variables(struct slice list)
{
    struct term_reader r = term_reader(list);
    struct slice name, value;
    char name_text[64], value_text[1024];
    uint32_t count = 0;
    if (term_read_list(&r, &count) != BG_OK)
        return;
    while (count-- && term_read_tuple_of(&r, 2) && term_read_binary(&r, &name) == BG_OK &&
           term_read_binary(&r, &value) == BG_OK)
        setenv(slice_cstr(name, name_text, sizeof(name_text)), slice_cstr(value, value_text, sizeof(value_text)), 1);
    explicit_bzero(value_text, sizeof(value_text));
}

/* As fork(). Both processes get their ends of a new gateway_channel. */
static pid_t fork_with_channel(struct supervisor *s)
{
    int pair[2];
    char number[16];
    if (!system_socket_pair(SOCK_STREAM, SOCKET_NONBLOCKING, pair))
        return -1;
    s->gateway_channel = pair[0];
    pid_t pid = fork();
    if (pid != 0) {
        close(pair[1]);
        return pid;
    }
    snprintf(number, sizeof(number), "%d", pair[1]);
    setenv(CHANNEL_VARIABLE, number, 1);
    return 0;
}

/* Returns true in the new process. */
static bool fork_gateway(struct supervisor *s)
{
    pid_t parent = getpid(), pid = fork_with_channel(s);
    if (pid == 0 && !system_end_with_parent(parent))
        _exit(EXIT_FAILED);
    if (pid == 0)
        export_variables(buf_slice(&s->variables));
    if (pid < 0) {
        log_error("run", "cannot start the gateway", "reason=\"%s\"", strerror(errno));
        fail(s, EXIT_FAILED);
    }
    s->gateway = pid > 0 ? pid : 0;
    file_wipe(&s->variables);
    return pid == 0;
}

/* The end of process 1 kills a migration whose shell has obeyed SIGTERM. That VM still holds the agent's socket. */
static bool awaits_orphan(const struct supervisor *s)
{
    return getpid() == 1 && s->child_told && !s->failure_code && !s->has_reported && !s->channel_closed;
}

static int tell_end(const struct supervisor *s)
{
    int code = s->failure_code ? s->failure_code : s->child_code;
    bool was_killed = s->child_signal == SIGKILL && !s->failure_code;
    log_write(code ? LOG_WARNING : LOG_INFO, "run",
              s->failure_code ? "application stopped because of the error above" : "application ended",
              "exit_code=%d signal=\"%s\" hint=\"%s\"", code, s->child_signal ? strsignal(s->child_signal) : NULL,
              was_killed ? killed_hint : NULL);
    return code;
}

/* Signals are read before children are reaped: a gateway that got the same signal as we did has not failed. */
static int supervise(struct supervisor *s)
{
    while (s->child.pid || s->vm || s->gateway || awaits_orphan(s)) {
        system_signals_wait(s->signals, s->channel_closed ? -1 : s->child.channel, s->gateway_channel,
                            s->stopping || s->silence_deadline_us ? TICK_MS : -1);
        read_gateway(s);
        read_signals(s);
        s->channel_closed = !run_child_read(&s->child, on_message, s);
        reap(s);
        watch_deadlines(s);
        if (!s->stopping && !s->gateway && s->variables.len && fork_gateway(s))
            return RUN_BE_GATEWAY;
        if (s->stopping && (!s->gateway || s->has_drained) && !s->child_told && (s->child.pid || s->vm))
            tell_child(s);
    }
    return tell_end(s);
}

/* An ignored SIGCHLD, which a process can inherit, would hide the exit codes. */
static int open_signals(struct supervisor *s, struct err *e)
{
    static const int signals[] = {SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2};
    sigset_t taken;
    struct sigaction hangup;
    s->ignores_hangup = sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler == SIG_IGN;
    sigemptyset(&taken);
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
        sigaddset(&taken, signals[i]);
    (void)signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &taken, NULL);
    s->signals = system_signals_open(&taken);
    return s->signals >= 0 ? BG_OK : err_set(e, BG_ESYS, 0, "cannot receive signals: %s", strerror(errno));
}

int run_supervise(const struct run_options *o)
{
    struct supervisor s = {.gateway_channel = -1, .silence_deadline_us = clock_now_us() + SILENCE_US};
    struct err e = {0};
    system_adopt_orphans();
    if (open_signals(&s, &e) != BG_OK || run_child_start(&s.child, o, &e) != BG_OK) {
        log_error("run", "cannot start", "reason=\"%s\"", e.text);
        return EXIT_FAILED;
    }
    if (o->config->services_count > 0)
        log_info("run", "the port opens when the command's Phoenix endpoint serves", "hint=\"%s\"",
                 "in a project without an endpoint, start the node by itself, and the gateway without run");
    int rc = supervise(&s);
    run_child_close(&s.child);
    close_gateway_channel(&s);
    close(s.signals);
    file_wipe(&s.variables);
    return rc;
}

/* ---- in the gateway ------------------------------------------------------------------------------------ */

bool run_is_gateway(void)
{
    return getenv("BEAMGATE_RUN_NAME") != NULL;
}

bool run_hears_of_drain(void)
{
    return getenv(CHANNEL_VARIABLE) != NULL;
}

bool run_tell_drained(void)
{
    unsigned fd = 0;
    return slice_decimal(slice_optional(getenv(CHANNEL_VARIABLE)), UINT16_MAX, &fd) &&
           send((int)fd, "d", 1, MSG_NOSIGNAL) == 1;
}

bool run_ignores(int signum)
{
    return signum == SIGINT && run_is_gateway();
}

void run_defer_ports(const struct server_config *c, bool announces)
{
    log_set_quiet(true);
    listener_defer(c->admin.port, announces ? getenv("BEAMGATE_RUN_URL") : NULL);
}

void run_pin_node(struct cluster *cluster, const char *node)
{
    struct node_place place = {0};
    unsigned port = 0;
    slice_cstr(slice_optional(getenv("BEAMGATE_RUN_NODE_IP")), place.ip, sizeof(place.ip));
    if (slice_decimal(slice_optional(getenv("BEAMGATE_RUN_NODE_PORT")), UINT16_MAX, &port))
        place.port = (uint16_t)port;
    cluster_pin(cluster, node, &place);
}
