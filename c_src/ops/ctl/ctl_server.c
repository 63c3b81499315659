/*
 * ctl_server.c: the socket that `beamgate ctl` talks to. A connection carries one request line and its answer; the
 * answer is made piece by piece, the next piece only when the one before has been written, so that a slow reader holds
 * memory for one piece and the loop is never held for long.
 *
 * Invariants: only the gateway's own user and root get past the accept (by their ids, besides the file's mode); a job's
 * end() runs exactly once, and nothing calls back after it.
 *
 * What commands mean is in ctl_commands.c.
 */
#include "ctl_job.h"

#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "codec/json/json.h"
#include "config/config.h"
#include "system/system.h"

enum {
    CLIENTS_DEFAULT = 8,
    READ_CHUNK = 16 * 1024,
    OUT_KEEP_BYTES = 256 * 1024,
    OUT_MAX_BYTES = 64 * 1024 * 1024, /* one piece; a report of the rpc table comes as one */
    STEP_BYTES = 64 * 1024,           /* so much is gathered before it is written */
    REQUEST_TIMEOUT_US = 10000000,    /* to send the request */
    WRITE_TIMEOUT_US = 30000000       /* to take a piece of the answer */
};

enum conn_state {
    CONN_FREE,
    CONN_ASKING,    /* its request is awaited */
    CONN_ANSWERING, /* the job runs */
    CONN_FINISHED,  /* the last line is in out */
    CONN_CLOSING
};

struct ctl_conn {
    struct ctl_server *server;
    enum conn_state state;
    uv_pipe_t pipe;
    uv_write_t write;
    bool writing;
    struct timer timer; /* the deadline of what is awaited; or the next step */
    bool stepping;
    bool looks; /* it may change nothing */
    struct buf in;
    struct buf out;
    struct ctl_job job;
};

struct ctl_server {
    struct ctl_options o;
    char path[512]; /* the copy to which o.path points */
    uv_pipe_t listener;
    bool listening;
    bool released;          /* by its owner: the last close callback frees it */
    bool waiting;           /* a client waits until a place is free */
    struct ctl_conn *conns; /* max_clients places, and one for a client that is refused */
    uint32_t count;         /* places taken */
    gid_t gid;              /* of o.group */
};

/* ---- a connection's end -------------------------------------------------------------------------------- */

static void end_job(struct ctl_conn *c)
{
    if (c->job.end)
        c->job.end(&c->job);
    c->job.end = NULL;
}

static void on_connection(uv_stream_t *stream, int status);

static void free_if_closed(struct ctl_server *server)
{
    if (!server->released || server->count > 0 || server->listening)
        return;
    free(server->conns);
    free(server);
}

static void on_closed(uv_handle_t *h)
{
    struct ctl_conn *c = h->data;
    struct ctl_server *server = c->server;
    ctl_request_fini(&c->job.request);
    buf_fini(&c->job.later);
    buf_fini(&c->in);
    buf_fini(&c->out);
    c->state = CONN_FREE;
    server->count--;
    if (server->waiting)
        on_connection((uv_stream_t *)&server->listener, 0);
    free_if_closed(server);
}

static void close_conn(struct ctl_conn *c)
{
    if (c->state == CONN_CLOSING || c->state == CONN_FREE)
        return;
    c->state = CONN_CLOSING;
    timer_disarm(c->server->o.timers, &c->timer);
    end_job(c);
    uv_close((uv_handle_t *)&c->pipe, on_closed);
}

/* ---- answering ----------------------------------------------------------------------------------------- */

static void arm(struct ctl_conn *c, bool step, uint64_t us)
{
    c->stepping = step;
    if (timer_arm_in(c->server->o.timers, &c->timer, us) != BG_OK)
        close_conn(c);
}

static void go_on(struct ctl_conn *c);

static void on_written(uv_write_t *w, int status)
{
    struct ctl_conn *c = w->data;
    c->writing = false;
    buf_shrink(&c->out, OUT_KEEP_BYTES);
    if (status < 0 || c->state == CONN_FINISHED)
        close_conn(c);
    else if (c->state == CONN_ANSWERING)
        go_on(c);
}

static void write_out(struct ctl_conn *c)
{
    uv_buf_t b = uv_buf_init((char *)c->out.data, (unsigned)c->out.len);
    c->write.data = c;
    arm(c, false, WRITE_TIMEOUT_US);
    if (c->state == CONN_CLOSING)
        return;
    c->writing = uv_write(&c->write, (uv_stream_t *)&c->pipe, &b, 1, on_written) == 0;
    if (!c->writing)
        close_conn(c);
}

/* The last line. What does not fit before it goes, so that the reason does. */
static void finish(struct ctl_conn *c, const char *error)
{
    if (error) {
        c->out.failed = false;
        if (c->out.len > STEP_BYTES)
            buf_truncate(&c->out, 0);
        buf_puts(&c->out, "{\"error\":");
        json_put_text(&c->out, slice_str(error));
        buf_puts(&c->out, "}\n");
    } else {
        buf_puts(&c->out, "{\"end\":true}\n");
    }
    c->state = CONN_FINISHED;
    end_job(c);
}

/* A job that waits has nothing to do itself: what has come for it is passed on. */
static enum ctl_step step(struct ctl_job *job, struct buf *out)
{
    ctl_step_fn *fn = job->o->workers ? ctl_step_workers : job->command->step;
    enum ctl_step how = job->waits ? CTL_WAIT : fn(job, out);
    job->waits = how == CTL_WAIT;
    if (!job->waits)
        return how;
    buf_add_slice(out, buf_slice(&job->later));
    buf_shrink(&job->later, 0);
    return !job->over ? CTL_WAIT : job->error.text[0] ? CTL_FAILED : CTL_DONE;
}

/* One step a turn. What is there is written when it is worth it, or when nothing more comes for now. */
static void go_on(struct ctl_conn *c)
{
    enum ctl_step how = step(&c->job, &c->out);
    if (!buf_ok(&c->out))
        finish(c, "the answer is too large");
    else if (how == CTL_FAILED || how == CTL_DONE)
        finish(c, how == CTL_FAILED ? c->job.error.text : NULL);
    if (how == CTL_MORE && c->state == CONN_ANSWERING && c->out.len < STEP_BYTES)
        arm(c, true, 0);
    else if (c->out.len > 0)
        write_out(c);
    else
        timer_disarm(c->server->o.timers, &c->timer); /* CTL_WAIT, for as long as it takes */
}

void ctl_tell(struct ctl_job *job)
{
    struct ctl_conn *c = container_of(job, struct ctl_conn, job);
    if (c->state == CONN_ANSWERING && !c->writing)
        arm(c, true, 0);
}

void ctl_end(struct ctl_job *job, const char *error)
{
    if (error && !job->error.text[0])
        err_set(&job->error, BG_EINVAL, 0, "%s", error);
    job->over = true;
    ctl_tell(job);
}

static void on_timer(struct timer *t)
{
    struct ctl_conn *c = container_of(t, struct ctl_conn, timer);
    if (c->stepping)
        go_on(c);
    else
        close_conn(c);
}

/* ---- the request --------------------------------------------------------------------------------------- */

/* Says why, as far as it can be said without waiting. */
static void turn_away(struct ctl_conn *c, const char *why)
{
    finish(c, why);
    write_out(c);
}

static int read_request(struct ctl_job *job, struct slice line)
{
    const struct ctl_request *r = &job->request;
    int rc = ctl_request_parse(line, &job->request, &job->error);
    if (rc != BG_OK)
        return rc;
    const struct ctl_command *cmd = job->command = ctl_find(r->command);
    if (!cmd)
        return err_set(&job->error, BG_EINVAL, 0, "unknown command %s", log_text(r->command));
    if (r->argc < cmd->min_args || r->argc > cmd->max_args)
        return err_set(&job->error, BG_EINVAL, 0, "usage: %s %s", cmd->name, cmd->usage);
    return BG_OK;
}

static bool changes_something(const struct ctl_job *job)
{
    const char *option = job->command->changing_option;
    return job->command->changes || (option && ctl_request_option(&job->request, option).ptr);
}

static void start(struct ctl_conn *c, struct slice line)
{
    int rc = read_request(&c->job, line);
    if (rc == BG_OK && c->looks && changes_something(&c->job))
        rc = err_set(&c->job.error, BG_EINVAL, 0, "only the gateway's own user and root may do this");
    buf_shrink(&c->in, 0);
    if (rc != BG_OK) {
        turn_away(c, c->job.error.text);
        return;
    }
    log_debug("ctl", "command", "command=%s", c->job.command->name);
    c->state = CONN_ANSWERING;
    go_on(c);
}

static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *b)
{
    static char dropped[4096]; /* what comes after the line means nothing */
    struct ctl_conn *c = h->data;
    bool asking = c->state == CONN_ASKING;
    (void)suggested;
    b->base = asking ? (char *)buf_reserve(&c->in, READ_CHUNK) : dropped;
    b->len = !b->base ? 0 : asking ? READ_CHUNK : sizeof(dropped); /* 0: UV_ENOBUFS */
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b)
{
    struct ctl_conn *c = stream->data;
    if (n == UV_ENOBUFS && c->state == CONN_ASKING) {
        turn_away(c, "the request is too long");
    } else if (n < 0) {
        close_conn(c);
    } else if (n > 0 && c->state == CONN_ASKING) {
        const char *end = memchr(b->base, '\n', (size_t)n);
        c->in.len += (size_t)n;
        if (end)
            start(c, slice_make(c->in.data, (size_t)(end - (const char *)c->in.data)));
    }
}

/* ---- accepting ----------------------------------------------------------------------------------------- */

static bool is_member(const struct ctl_server *server, int fd, gid_t own)
{
    return server->o.group && (own == server->gid || system_peer_has_group(fd, server->gid));
}

/* The file's mode keeps others out already; a descriptor that was handed on, or a mode that was changed, does not get
 * past this. */
static bool is_welcome(struct ctl_conn *c, uid_t *uid)
{
    uv_os_fd_t fd;
    gid_t gid;
    *uid = (uid_t)-1;
    if (uv_fileno((uv_handle_t *)&c->pipe, &fd) != 0 || !system_peer(fd, uid, &gid))
        return false;
    c->looks = *uid != geteuid() && *uid != 0;
    return !c->looks || is_member(c->server, fd, gid);
}

static void admit(struct ctl_server *server, struct ctl_conn *c)
{
    uid_t uid;
    if (!is_welcome(c, &uid)) {
        log_limited(LOG_WARNING, "ctl", "command refused: this user may not use the socket", "uid=%u", (unsigned)uid);
        turn_away(c, "only the gateway's own user, root and control.group may use this socket");
    } else if (server->count > server->o.max_clients) {
        log_limited(LOG_WARNING, "ctl", "refused: too many command lines at a time", "clients=%u",
                    server->o.max_clients);
        turn_away(c, "too many command lines at a time");
    } else {
        arm(c, false, REQUEST_TIMEOUT_US);
    }
    if (c->state != CONN_CLOSING && uv_read_start((uv_stream_t *)&c->pipe, on_alloc, on_read) != 0)
        close_conn(c);
}

/* A place must be free. */
static struct ctl_conn *open_conn(struct ctl_server *server)
{
    struct ctl_conn *c = server->conns;
    while (c->state != CONN_FREE)
        c++;
    *c = (struct ctl_conn){.server = server, .state = CONN_ASKING, .timer.fn = on_timer, .job.o = &server->o};
    server->count++;
    buf_init(&c->in, CTL_REQUEST_MAX);
    buf_init(&c->out, OUT_MAX_BYTES);
    buf_init(&c->job.later, CTL_LATER_MAX);
    assert_always(uv_pipe_init(server->o.loop, &c->pipe, 0) == 0);
    c->pipe.data = c;
    return c;
}

void ctl_server_adopt(struct ctl_server *server, int fd)
{
    struct ctl_conn *c = server->count > server->o.max_clients ? NULL : open_conn(server);
    if (c && uv_pipe_open(&c->pipe, fd) == 0) {
        admit(server, c);
        return;
    }
    close(fd);
    if (c)
        close_conn(c);
}

/* libuv listens no more until the connection is accepted: that is when a place is free. */
static void on_connection(uv_stream_t *stream, int status)
{
    struct ctl_server *server = stream->data;
    if (status != 0) {
        log_limited(LOG_ERROR, "ctl", "cannot accept a connection", "reason=\"%s\"", uv_strerror(status));
        return;
    }
    server->waiting = server->count > server->o.max_clients;
    if (server->waiting)
        return;
    struct ctl_conn *c = open_conn(server);
    if (uv_accept(stream, (uv_stream_t *)&c->pipe) == 0)
        admit(server, c);
    else
        close_conn(c);
}

/* ---- listening ----------------------------------------------------------------------------------------- */

/* A gateway that was killed leaves its socket behind: nobody answers there, so it may go. 0, or why not. */
static int clear_path(const char *path, struct err *e)
{
    struct stat st;
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof(to.sun_path))
        return err_set(e, BG_EINVAL, 0, "the path of the control socket is too long: %s", path);
    if (lstat(path, &st) < 0)
        return BG_OK; /* bind says what else is wrong */
    if (!S_ISSOCK(st.st_mode))
        return err_set(e, BG_EEXIST, 0, "control.socket %s is there and is no socket", path);
    memcpy(to.sun_path, path, strlen(path) + 1);
    int fd = system_socket(AF_UNIX, SOCK_STREAM, SOCKET_NONBLOCKING);
    int rc = fd < 0 ? -1 : connect(fd, (struct sockaddr *)&to, sizeof(to));
    int why = rc < 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    if (why == ECONNREFUSED && unlink(path) == 0)
        return BG_OK;
    return err_set(e, BG_EEXIST, 0, "control.socket %s: %s", path,
                   why == 0 || why == EAGAIN ? "another gateway answers there" : strerror(why));
}

/* The mode is there from the first moment, not after a chmod. */
static int bind_private(uv_pipe_t *pipe, const char *path)
{
    mode_t before = umask(0177);
    int rc = uv_pipe_bind(pipe, path);
    umask(before);
    return rc;
}

/* The group gets in once the file is the group's. */
static int let_group_in(struct ctl_server *c, struct err *e)
{
    const struct group *g = c->o.group ? getgrnam(c->o.group) : NULL;
    if (!c->o.group)
        return BG_OK;
    if (!g)
        return err_set(e, BG_EINVAL, 0, "control.group: there is no group %s", c->o.group);
    c->gid = g->gr_gid;
    if (chown(c->o.path, (uid_t)-1, c->gid) != 0 || chmod(c->o.path, 0660) != 0)
        return err_set(e, BG_ESYS, 0,
                       "control.group: %s cannot be given to the group %s: %s (is the gateway's user a member?)",
                       c->o.path, c->o.group, strerror(errno));
    return BG_OK;
}

static int start_listening(struct ctl_server *c, struct err *e)
{
    int rc = clear_path(c->o.path, e);
    if (rc != BG_OK)
        return rc;
    rc = uv_pipe_init(c->o.loop, &c->listener, 0);
    assert_always(rc == 0);
    c->listener.data = c;
    c->listening = true;
    rc = bind_private(&c->listener, c->o.path);
    if (rc == 0)
        rc = uv_listen((uv_stream_t *)&c->listener, 16, on_connection);
    return rc == 0 ? let_group_in(c, e)
                   : err_set(e, BG_ESYS, 0, "cannot listen on control.socket %s: %s", c->o.path, uv_strerror(rc));
}

struct ctl_server *ctl_server_new(const struct ctl_options *o, struct err *e)
{
    struct ctl_server *c = calloc(1, sizeof(*c));
    uint32_t max = o->max_clients ? o->max_clients : CLIENTS_DEFAULT;
    if (c)
        c->conns = calloc(max + 1, sizeof(*c->conns));
    if (!c || !c->conns) {
        err_set(e, BG_ENOMEM, 0, "no memory for the control socket");
        free(c);
        return NULL;
    }
    c->o = *o;
    c->o.path = o->path ? slice_cstr(slice_str(o->path), c->path, sizeof(c->path)) : NULL;
    c->o.max_clients = max;
    if (!o->path || start_listening(c, e) == BG_OK)
        return c;
    ctl_server_free(c);
    return NULL;
}

static void listen_again(struct ctl_server *c)
{
    struct err e;
    if (start_listening(c, &e) == BG_OK)
        log_info("ctl", "the deleted control socket is back", "path=%s", log_text(slice_str(c->path)));
    else
        log_error("ctl", "the control socket has been deleted", "reason=%s", log_long_text(slice_str(e.text)));
}

static void on_listener_closed(uv_handle_t *h)
{
    struct ctl_server *c = h->data;
    c->listening = false;
    if (c->released)
        free_if_closed(c);
    else
        listen_again(c);
}

static void close_listener(struct ctl_server *c)
{
    c->waiting = false;
    if (c->listening && !uv_is_closing((uv_handle_t *)&c->listener))
        uv_close((uv_handle_t *)&c->listener, on_listener_closed);
}

void ctl_server_restore(struct ctl_server *c)
{
    bool is_deleted = c && c->o.path && access(c->o.path, F_OK) != 0 && errno == ENOENT;
    if (is_deleted && c->listening)
        close_listener(c);
    else if (is_deleted)
        listen_again(c);
}

/* uv_close() unlinks the socket's file at once. */
void ctl_server_free(struct ctl_server *c)
{
    if (!c)
        return;
    close_listener(c);
    for (uint32_t i = 0; i <= c->o.max_clients; i++)
        close_conn(&c->conns[i]);
    c->released = true;
    free_if_closed(c);
}
