/*
 * ctl_client.c: `beamgate ctl COMMAND`: reads the command line, asks the gateway over its socket, prints the answer and
 * ends with a code that a script can use. It holds no state and does not know what commands mean: the table does.
 *
 * What comes from the socket is a gateway's, but is read as if it were not: bounded, and checked by jansson.
 */
#define _GNU_SOURCE /* getopt_long */
#include "base/map.h"
#include "base/text.h"
#include "ctl_path.h"
#include "ctl_lost.h"
#include "ctl_print.h"
#include "ctl_raw.h"
#include "ctl_table.h"
#include "ops/ctl/ctl.h"

#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <locale.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "system/system.h"

enum { LINE_MAX_BYTES = 64 * 1024 * 1024, READ_CHUNK = 64 * 1024, WIDTH_MAX = 10000 };

/* rel/beamgate-ctl.1 lists them. */
enum ctl_exit {
    CTL_EXIT_OK = 0,
    CTL_EXIT_REFUSED = 1,     /* the gateway said no, or the answer is an error */
    CTL_EXIT_USAGE = 2,       /* the command line */
    CTL_EXIT_NO_GATEWAY = 3,  /* nobody answers on the socket */
    CTL_EXIT_PERMISSION = 4,  /* the socket is not for this user */
    CTL_EXIT_BROKEN = 5,      /* the answer ended before its end, or is none */
    CTL_EXIT_NOT_HEALTHY = 6  /* health: degraded or error */
};

struct invocation {
    const char *socket;
    bool json;
    bool help;
    const struct ctl_command *command;
    char **rest; /* of the command line */
    json_t *args;
    json_t *options;
};

/* ---- help ---------------------------------------------------------------------------------------------- */

static const char head[] =
    "Usage: beamgate ctl [-s SOCKET] [--json] COMMAND [ARGUMENTS]\n"
    "Asks a gateway that runs on this machine.\n"
    "\n"
    "  -s, --socket PATH   its socket, control.socket of its configuration\n"
    "                      (the environment's BEAMGATE_SOCKET, else " CTL_SYSTEM_SOCKET ",\n"
    "                      else that of this user's only gateway)\n"
    "      --json          print JSON: a value, a list, or for a running command one document a line\n"
    "      --help          print this; after a command, explain that command\n";
static const char tail[] =
    "\n"
    "Examples:\n"
    "  $ beamgate ctl health\n"
    "  $ beamgate ctl call users get_user '{\"id\":\"1\"}' --user=42\n"
    "  $ beamgate ctl --json clients\n"
    "\n"
    "Exit codes: 0 done; 1 the gateway refused, or the answer is an error; 2 wrong usage; 3 no gateway answers;\n"
    "4 the socket is not for this user; 5 the answer broke off; 6 health: not ok.\n";

static int show(const struct buf *text)
{
    bool written = text->len == 0 || fwrite(text->data, 1, text->len, stdout) == text->len; /* data may be NULL */
    bool ok = buf_ok(text) && written && fflush(stdout) == 0;
    return ok ? CTL_EXIT_OK : CTL_EXIT_BROKEN;
}

static int print_help(void)
{
    struct buf b;
    buf_init(&b, 0);
    buf_puts(&b, head);
    for (enum ctl_group group = 0; group < CTL_GROUPS; group++) {
        buf_printf(&b, "\n%s:\n", ctl_group_titles[group]);
        for (const struct ctl_command *c = ctl_commands; c < ctl_commands + ctl_commands_count; c++) {
            if (c->group != group)
                continue;
            char left[64];
            snprintf(left, sizeof(left), "%s %s", c->name, c->usage);
            buf_printf(&b, "  %-24s %s\n", left, c->summary);
        }
    }
    buf_puts(&b, tail);
    int rc = show(&b);
    buf_fini(&b);
    return rc;
}

static int print_command_help(const struct ctl_command *c)
{
    struct buf b;
    buf_init(&b, 0);
    buf_printf(&b, "Usage: beamgate ctl %s%s%s%s\n%s\n", c->name, c->usage[0] ? " " : "", c->usage,
               c->options ? " [OPTIONS]" : "", c->summary);
    if (c->help)
        buf_printf(&b, "\n%s\n", c->help);
    for (size_t i = 0; c->options && c->options[i]; i += 2)
        buf_printf(&b, "%s  --%-18s %s\n", i ? "" : "\n", c->options[i], c->options[i + 1]);
    int rc = show(&b);
    buf_fini(&b);
    return rc;
}

/* ---- the command line ---------------------------------------------------------------------------------- */

static int usage_error(const char *text, const char *what)
{
    struct buf b;
    buf_init(&b, 0);
    ctl_put_safe(slice_str(what), &b);
    fprintf(stderr, "beamgate ctl: %s %.*s\nTry beamgate ctl --help\n", text, (int)b.len, b.data ? (char *)b.data : "");
    buf_fini(&b);
    return CTL_EXIT_USAGE;
}

static int unknown_command(const char *name)
{
    const char *near = ctl_suggest(name);
    if (near)
        fprintf(stderr, "beamgate ctl: did you mean %s?\n", near);
    return usage_error("unknown command", name);
}

/* Takes the options before the command; then those behind it, the command's too, wherever they stand. in->rest is what
 * remains. 0, or an exit code. */
static int take_options(struct invocation *in, char **argv)
{
    enum { HELP, JSON, SOCKET, SHORT_SOCKET, OF_COMMAND }; /* --s is older than --strict. */
    char names[CTL_OPTIONS_MAX][32];
    struct option known[OF_COMMAND + CTL_OPTIONS_MAX + 1] = {{"help", no_argument, NULL, HELP},
                                                             {"json", no_argument, NULL, JSON},
                                                             {"socket", required_argument, NULL, SOCKET},
                                                             [SHORT_SOCKET] = {"s", required_argument, NULL, SOCKET}};
    const char *const *own = in->command ? in->command->options : NULL;
    int argc = 0, c;
    for (int i = 0; own && own[2 * i]; i++) {
        size_t n = strcspn(own[2 * i], "=");
        snprintf(names[i], sizeof(names[i]), "%.*s", (int)n, own[2 * i]);
        int argument = own[2 * i][n] ? required_argument : no_argument;
        known[OF_COMMAND + i] = (struct option){names[i], argument, NULL, OF_COMMAND + i};
    }
    while (argv[argc])
        argc++;
    optind = 0; /* from the start again */
    while ((c = getopt_long(argc, argv, in->command ? ":s:" : "+:s:", known, NULL)) != -1) {
        if (c == '?' || c == ':')
            return usage_error("not an option here, or without its value:", argv[optind - 1]);
        if (c == HELP)
            in->help = true;
        else if (c == JSON)
            in->json = true;
        else if (c == SOCKET || c == 's')
            in->socket = optarg;
        else if (json_object_set_new(in->options, names[c - OF_COMMAND], json_string(optarg ? optarg : "")) != 0)
            return usage_error("not UTF-8:", optarg);
    }
    in->rest = argv + optind;
    return 0;
}

static int take_args(struct invocation *in)
{
    const struct ctl_command *c = in->command;
    for (char **arg = in->rest; *arg; arg++)
        if (json_array_append_new(in->args, json_string(*arg)) != 0)
            return usage_error("not UTF-8:", *arg);
    if (json_array_size(in->args) >= c->min_args && json_array_size(in->args) <= c->max_args)
        return 0;
    char usage[64];
    snprintf(usage, sizeof(usage), "%s %s", c->name, c->usage);
    return usage_error("usage: beamgate ctl", usage);
}

/* ---- the connection ------------------------------------------------------------------------------------ */

/* The descriptor, or minus an exit code. */
static int connect_to(const char *path)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof(to.sun_path))
        return -usage_error("too long a path:", path);
    memcpy(to.sun_path, path, strlen(path) + 1);
    int fd = system_socket(AF_UNIX, SOCK_STREAM, SOCKET_BLOCKING);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
        return fd;
    int why = errno;
    if (fd >= 0)
        close(fd);
    if (why == EACCES || why == EPERM) {
        fprintf(stderr,
                "beamgate ctl: %s: %s\n"
                "The socket is for the gateway's own user, root, and the members of control.group.\n",
                path, strerror(why));
        return -CTL_EXIT_PERMISSION;
    }
    fprintf(stderr, "beamgate ctl: no gateway answers on %s: %s\n"
            "Is it running, and is this control.socket of its configuration? Another one: beamgate ctl -s PATH\n",
            path, strerror(why));
    return -CTL_EXIT_NO_GATEWAY;
}

static bool write_all(int fd, const char *p, size_t n)
{
    while (n > 0) {
        ssize_t done = send(fd, p, n, MSG_NOSIGNAL);
        if (done < 0 && errno == EINTR)
            continue;
        if (done <= 0)
            return false;
        p += done;
        n -= (size_t)done;
    }
    return true;
}

static bool send_request(const struct invocation *in, int fd)
{
    json_t *request =
        json_pack("{s:s, s:O, s:O}", "command", in->command->name, "args", in->args, "options", in->options);
    char *text = json_dumps(request, JSON_COMPACT);
    json_decref(request);
    bool ok = text && write_all(fd, text, strlen(text)) && write_all(fd, "\n", 1);
    free(text);
    return ok;
}

/* ---- the answer ---------------------------------------------------------------------------------------- */

struct answer {
    const struct invocation *in;
    json_t *rows; /* of a table, until the end */
    json_t *value;
    unsigned responses;
    uint64_t told_error; /* hash of the last error that was printed */
    bool ended;
    bool is_quiet; /* whether errors go untold, since the user has not asked */
    int exit_code;
};

static size_t terminal_width(void)
{
    struct winsize w = {0};
    const char *columns = getenv("COLUMNS");
    long n = columns ? strtol(columns, NULL, 10) : 0;
    if (n > 0 && n < WIDTH_MAX)
        return (size_t)n;
    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &w) == 0 ? w.ws_col : 0;
}

/* For programs; on a terminal without the characters that it could obey. */
static void put_json(const json_t *v, size_t flags, struct buf *out)
{
    char *text = json_dumps(v, flags | JSON_ENCODE_ANY | (isatty(STDOUT_FILENO) ? JSON_ENSURE_ASCII : 0));
    buf_puts(out, text ? text : "null");
    free(text);
    buf_putc(out, '\n');
}

/* For people: every line is made harmless by itself. */
static void put_safe_lines(const char *line, struct buf *out)
{
    for (const char *nl; line && *line; line = nl) {
        nl = strchr(line, '\n');
        size_t n = nl ? (size_t)(nl++ - line) : strlen(line);
        ctl_put_safe(slice_make(line, n), out);
        buf_putc(out, '\n');
    }
}

static void put_json_lines(const json_t *v, struct buf *out)
{
    char *text = json_dumps(v, JSON_INDENT(2) | JSON_ENCODE_ANY);
    put_safe_lines(text, out);
    free(text);
}

static void tell_error(struct answer *a, const char *error, const char *reason)
{
    struct buf b;
    uint64_t hash = hash_bytes(error, strlen(error));
    if (a->is_quiet || hash == a->told_error) /* Wrong arguments are in a call's response, and again in its reply. */
        return;
    a->told_error = hash;
    buf_init(&b, 0);
    ctl_put_safe(slice_str(error), &b);
    if (reason) {
        buf_puts(&b, ": ");
        ctl_put_safe(slice_str(reason), &b);
    }
    fprintf(stderr, "beamgate ctl: %.*s\n", (int)b.len, b.data ? (char *)b.data : "");
    buf_fini(&b);
    a->exit_code = CTL_EXIT_REFUSED;
}

/* Tells the members of a Response that has failed. Each may be NULL. */
static void tell_failure(struct answer *a, const json_t *error, const json_t *reason)
{
    tell_error(a, json_is_string(error) ? json_string_value(error) : "the request failed", json_string_value(reason));
}

/* The result of a Response, as JSON, since it is the service's own; what only says that more will come is left out. */
static void put_response(struct answer *a, const json_t *row, struct buf *out)
{
    const json_t *result = json_object_get(row, "result");
    bool first = a->responses++ == 0;
    bool ack = first && json_is_true(json_object_get(row, "async")) &&
               (json_is_null(result) || (json_is_string(result) && strcmp(json_string_value(result), "init") == 0));
    if (json_is_false(json_object_get(row, "success")))
        tell_failure(a, json_object_get(row, "error"), json_object_get(row, "reason"));
    else if (!ack)
        put_json_lines(result, out);
}

/* What goes on is shown as it comes; a table and a value when they are whole. */
static void take_row(struct answer *a, json_t *row)
{
    struct buf out;
    enum ctl_view view = a->in->command->view;
    if (view != VIEW_LINES && view != VIEW_TEXT && view != VIEW_RESPONSES) {
        json_array_append(a->rows, row);
        return;
    }
    buf_init(&out, 0);
    if (a->in->json)
        put_json(row, JSON_COMPACT, &out);
    else if (view == VIEW_RESPONSES)
        put_response(a, row, &out);
    else if (view == VIEW_TEXT)
        put_safe_lines(json_string_value(json_object_get(row, "text")), &out);
    else
        ctl_print_line(row, &out);
    if (a->in->json && json_is_false(json_object_get(row, "success")))
        a->exit_code = CTL_EXIT_REFUSED;
    if (show(&out) != CTL_EXIT_OK)
        a->exit_code = CTL_EXIT_BROKEN;
    buf_fini(&out);
}

static void tell_raw_failure(struct answer *a, const struct ctl_raw_row *row)
{
    json_t *error = json_loadb((const char *)row->error.ptr, row->error.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    json_t *reason = json_loadb((const char *)row->reason.ptr, row->reason.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    tell_failure(a, error, reason);
    json_decref(error);
    json_decref(reason);
}

/* A function's result may be JSON that jansson cannot hold, and is then shown as it came. Any other loss is told. */
static void take_unparsed(struct answer *a, struct slice line)
{
    struct ctl_raw_row row;
    struct buf out = {0};
    if (a->in->command->view != VIEW_RESPONSES || !ctl_raw_read_row(line, &row)) {
        tell_error(a, "a part of the answer cannot be read", NULL);
        return;
    }
    a->responses++;
    if (row.has_failed && !a->in->json) {
        tell_raw_failure(a, &row);
        return;
    }
    const struct slice shown = a->in->json || row.result.len == 0 ? row.whole : row.result;
    if (a->in->json && !isatty(STDOUT_FILENO))
        buf_add_slice(&out, shown);
    else
        ctl_put_safe(shown, &out);
    buf_putc(&out, '\n');
    if (row.has_failed)
        a->exit_code = CTL_EXIT_REFUSED;
    if (show(&out) != CTL_EXIT_OK)
        a->exit_code = CTL_EXIT_BROKEN;
    buf_fini(&out);
}

static void tell_warning(const json_t *warning)
{
    struct buf b = {0};
    ctl_put_safe(slice_make(json_string_value(warning), json_string_length(warning)), &b);
    fprintf(stderr, "beamgate ctl: %.*s\n", (int)b.len, b.data ? (char *)b.data : "");
    buf_fini(&b);
}

static void take_line(struct answer *a, const char *text, size_t n)
{
    json_t *line = json_loadb(text, n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    json_t *row = json_object_get(line, "row"), *value = json_object_get(line, "value");
    const char *error = json_string_value(json_object_get(line, "error"));
    if (!line) {
        take_unparsed(a, slice_make(text, n));
    } else if (row) {
        take_row(a, row);
    } else if (value) {
        json_decref(a->value);
        a->value = json_incref(value);
    } else if (error) {
        bool is_older = slice_begins(slice_str(error), SLICE_LIT("unknown command"));
        tell_error(a, error, is_older ? "the gateway was started by an earlier release; restart it" : NULL);
        a->ended = true;
    } else if (json_is_string(json_object_get(line, "warning"))) {
        tell_warning(json_object_get(line, "warning"));
    } else {
        a->ended = json_is_true(json_object_get(line, "end"));
    }
    json_decref(line);
}

/* True until the answer has ended or cannot go on. Only what is new is searched for the line end. */
static bool read_some(struct answer *a, int fd, struct buf *in)
{
    uint8_t *room = buf_reserve(in, READ_CHUNK);
    ssize_t n = room ? read(fd, room, READ_CHUNK) : 0;
    if (n < 0 && errno == EINTR)
        return true;
    if (n <= 0)
        return false;
    size_t start = 0, from = in->len;
    in->len += (size_t)n;
    for (const uint8_t *nl; !a->ended && (nl = memchr(in->data + from, '\n', in->len - from)); start = from) {
        from = (size_t)(nl - in->data) + 1;
        take_line(a, (const char *)in->data + start, from - 1 - start);
    }
    buf_consume(in, start);
    return !a->ended && a->exit_code != CTL_EXIT_BROKEN;
}

static bool is_healthy(const json_t *value)
{
    const char *status = json_string_value(json_object_get(value, "status"));
    return status && strcmp(status, "ok") == 0;
}

/* ctl_print_table() appends the column WORKER. */
static const struct fact_column workers_columns[] = {
    FACT_COLUMN("node", TEXT, "NODE", EACH),
    FACT_COLUMN("state", TEXT, "STATE", EACH),
    FACT_COLUMN("pid", NUMBER, "PID", EACH),
    FACT_COLUMN("version", TEXT, "VERSION", EACH),
    FACT_COLUMN("connections", NUMBER, "CONNECTIONS", EACH),
    FACT_COLUMN("uptime_ms", DURATION_MS, "UPTIME", EACH),
    FACT_COLUMN("restarts", NUMBER, "RESTARTS", EACH),
};
static const struct fact_table workers_table = {.columns = workers_columns, .columns_count = ARRAY_SIZE(workers_columns)};

static void print_answer(struct answer *a)
{
    const struct ctl_command *cmd = a->in->command;
    bool is_health = strcmp(cmd->name, "health") == 0, is_table = cmd->view == VIEW_TABLE || cmd->view == VIEW_RANKING;
    struct buf out;
    buf_init(&out, 0);
    if (is_health && json_object_get(a->in->options, "strict") && is_healthy(a->value) &&
        json_array_size(ctl_findings(a->value)) > 0)
        json_object_set_new(a->value, "status", json_string("degraded"));
    bool is_unhealthy = is_health && !is_healthy(a->value);
    if (a->value && a->in->json)
        put_json(a->value, JSON_INDENT(2), &out);
    else if (a->value && is_health)
        ctl_print_health(a->value, json_object_get(a->in->options, "all") != NULL, &out);
    else if (a->value && cmd->view == VIEW_WORKERS && isatty(STDOUT_FILENO)) /* Scripts may read the tree. */
        ctl_print_table(&workers_table, a->value, false, terminal_width(), &out);
    else if (a->value)
        ctl_print_tree(a->value, &out);
    else if (is_table && a->exit_code == CTL_EXIT_OK && a->in->json)
        put_json(a->rows, JSON_INDENT(2), &out);
    else if (is_table && a->exit_code == CTL_EXIT_OK)
        ctl_print_table(cmd->table ? cmd->table : fact_table_find(slice_str(cmd->name)), a->rows,
                        cmd->view == VIEW_TABLE, terminal_width(), &out);
    if (show(&out) != CTL_EXIT_OK)
        a->exit_code = CTL_EXIT_BROKEN;
    buf_fini(&out);
    if (a->exit_code == CTL_EXIT_OK && is_unhealthy)
        a->exit_code = CTL_EXIT_NOT_HEALTHY;
}

/* drain --wait: the gateway's end is the end of the answer. */
static bool asks_to_wait(const struct invocation *in)
{
    return json_object_get(in->options, "wait") != NULL;
}

static int converse(const struct invocation *in, int fd)
{
    struct answer a = {.in = in, .rows = json_array()};
    struct buf bytes;
    buf_init(&bytes, LINE_MAX_BYTES);
    bool sent = send_request(in, fd); /* if not, the gateway has said why and gone */
    while (read_some(&a, fd, &bytes))
        ;
    if (!a.ended && asks_to_wait(in) && sent)
        a.ended = true;
    if (!a.ended && a.exit_code == CTL_EXIT_OK) {
        fputs("beamgate ctl: the answer broke off\n", stderr);
        a.exit_code = CTL_EXIT_BROKEN;
    }
    if (a.exit_code == CTL_EXIT_OK || a.value)
        print_answer(&a);
    buf_fini(&bytes);
    json_decref(a.rows);
    json_decref(a.value);
    return a.exit_code;
}

/* ---- together ------------------------------------------------------------------------------------------ */

/* Returns a descriptor, or minus the exit code. */
static int connect_to_default(void)
{
    char directory[PATH_MAX];
    struct buf found;
    buf_init(&found, 0);
    unsigned count = ctl_find_sockets(&found);
    int fd = -CTL_EXIT_NO_GATEWAY;
    if (count == 0 || !buf_ok(&found)) {
        ctl_private_directory(directory, sizeof(directory));
        fprintf(stderr, "beamgate ctl: no gateway answers on " CTL_SYSTEM_SOCKET " or in %s\n"
                "Is it running, as this user? If its configuration has control.socket: beamgate ctl -s PATH\n", directory);
        if (geteuid() == 0)
            ctl_list_foreign_sockets();
    } else if (count == 1) {
        found.data[found.len - 1] = '\0';
        fd = connect_to((const char *)found.data);
    } else {
        fprintf(stderr, "beamgate ctl: %u gateways are running; choose one with -s PATH:\n%.*s", count, (int)found.len,
                (const char *)found.data);
        fd = -CTL_EXIT_USAGE;
    }
    buf_fini(&found);
    return fd;
}

/* Returns a descriptor, or minus the exit code. */
static int connect_to_gateway(const struct invocation *in)
{
    const char *path = in->socket ? in->socket : getenv("BEAMGATE_SOCKET");
    return path && path[0] ? connect_to(path) : connect_to_default();
}

static int ask(const struct invocation *in)
{
    int fd = connect_to_gateway(in);
    if (fd < 0)
        return -fd;
    int rc = converse(in, fd);
    close(fd);
    return rc;
}

/* Keeps the answer to another command, as far as it comes. Returns an exit code, which tells only of the connection. */
static int read_quietly(const struct invocation *upgrade, const char *command, json_t *rows, json_t **value)
{
    struct invocation in = *upgrade;
    struct answer a = {.in = &in, .rows = rows, .is_quiet = true};
    struct buf bytes = {.limit = LINE_MAX_BYTES};
    in.command = ctl_find(slice_str(command));
    int fd = connect_to_gateway(&in);
    if (fd < 0)
        return -fd;
    /* An upgrade may be the remedy for workers that do not answer. */
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 10}, sizeof(struct timeval));
    for (bool has_more = send_request(&in, fd); has_more;)
        has_more = read_some(&a, fd, &bytes);
    close(fd);
    buf_fini(&bytes);
    json_decref(*value);
    *value = a.value;
    return CTL_EXIT_OK;
}

static int read_condition(const struct invocation *upgrade, struct ctl_condition *c)
{
    int rc = read_quietly(upgrade, "services", c->services, &c->health);
    return rc == CTL_EXIT_OK ? read_quietly(upgrade, "health", c->services, &c->health) : rc;
}

/* Most errors are shown only when they have lasted ten seconds, so wait until the new ones are shown or cured. The
 * first reading does not count, because it may only make a check ask its nodes. */
static int read_settled_condition(const struct invocation *upgrade, struct ctl_condition *after)
{
    enum { LOOK_MS = 250, LOOKS_MAX = 48 };
    int rc = read_condition(upgrade, after);
    for (int looks = 0; rc == CTL_EXIT_OK && after->health && looks < LOOKS_MAX; looks++) {
        (void)poll(NULL, 0, LOOK_MS);
        rc = read_quietly(upgrade, "health", after->services, &after->health);
        if (ctl_pending_errors(after) == 0)
            break;
    }
    return rc;
}

/* S-208. The comparison is made here, because the parent may be of an earlier release. */
static int ask_for_upgrade(const struct invocation *in)
{
    struct ctl_condition before = {.services = json_array()};
    struct ctl_condition after = {.services = json_array()};
    int rc = read_condition(in, &before);
    if (rc == CTL_EXIT_OK)
        rc = ask(in);
    if (rc == CTL_EXIT_OK && read_settled_condition(in, &after) == CTL_EXIT_OK)
        ctl_tell_losses(&before, &after);
    ctl_condition_fini(&before);
    ctl_condition_fini(&after);
    return rc;
}

static int run(struct invocation *in, char **argv)
{
    int rc = take_options(in, argv);
    if (rc)
        return rc;
    if (in->help || (*in->rest && strcmp(*in->rest, "help") == 0))
        return print_help();
    if (!*in->rest)
        return usage_error("which command?", "");
    in->command = ctl_find(slice_str(*in->rest));
    if (!in->command)
        return unknown_command(*in->rest);
    rc = take_options(in, in->rest);
    if (rc)
        return rc;
    if (in->help)
        return print_command_help(in->command);
    rc = take_args(in);
    if (rc)
        return rc;
    return strcmp(in->command->name, "upgrade") == 0 ? ask_for_upgrade(in) : ask(in);
}

int ctl_main(int argc, char **argv)
{
    struct invocation in = {.args = json_array(), .options = json_object()};
    (void)argc;
    setlocale(LC_CTYPE, "C.UTF-8"); /* for the width of characters, whatever the terminal's language */
    int rc = run(&in, argv);
    json_decref(in.args);
    json_decref(in.options);
    return rc;
}
