/*
 * acme_webroot.c: reads the file of a challenge on the thread pool, one at a time, while its client waits.
 *
 * Invariant: a request names only a regular file directly in the challenges' folder. A token has neither dots nor
 * slashes, and a link in its place is not followed.
 */
#include "edge/http/acme_webroot.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"

#define CHALLENGES "/.well-known/acme-challenge"

enum {
    TOKEN_MAX = 255,
    ANSWER_MAX = 1024, /* room for the token, a dot and 43 characters */
    WAITING_MAX = 1024
};

struct challenge {
    struct list node; /* in `waiting`, until its turn */
    handle_t exchange;
    char token[TOKEN_MAX + 1];
};

struct acme_webroot {
    uv_loop_t *loop;
    const char *webroot;
    const char *hint; /* for the log line of a challenge that cannot be read */
    struct http_server *server;
    struct list waiting;
    uint32_t count; /* of those */
    enum { ACME_IDLE, ACME_READING, ACME_CLOSING } state;
    handle_t reader; /* the client whose file is being read */
    /* the thread's from here on, while it works */
    uv_work_t work;
    char path[PATH_MAX];
    char answer[ANSWER_MAX];
    ssize_t len; /* of the answer, or a negated errno */
};

static void read_file(uv_work_t *work)
{
    struct acme_webroot *a = container_of(work, struct acme_webroot, work);
    struct stat st;
    int fd = open(a->path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        a->len = -errno;
        return;
    }
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        a->len = -EINVAL;
    else if (st.st_size > ANSWER_MAX)
        a->len = -EFBIG;
    else if ((a->len = read(fd, a->answer, ANSWER_MAX)) < 0)
        a->len = -errno;
    close(fd);
}

static void read_next(struct acme_webroot *a);

static void on_read(uv_work_t *work, int status)
{
    struct acme_webroot *a = container_of(work, struct acme_webroot, work);
    struct http_response res = {.status = 404, .cache_control = "no-store"};
    (void)status; /* Nobody cancels the job. */
    if (a->state == ACME_CLOSING) {
        free(a);
        return;
    }
    if (a->len >= 0) {
        res.status = 200;
        res.content_type = "text/plain";
        buf_add(&res.body, a->answer, (size_t)a->len);
    } else {
        log_limited(a->len == -ENOENT ? LOG_INFO : LOG_WARNING, "edge", "an ACME challenge cannot be read",
                    "path=%s reason=\"%s\" hint=\"%s\"", log_long_text(slice_str(a->path)), strerror((int)-a->len),
                    a->hint);
    }
    if (buf_ok(&res.body))
        http_exchange_answer(a->server, a->reader, &res);
    else
        http_exchange_drop(a->server, a->reader);
    buf_fini(&res.body);
    a->state = ACME_IDLE;
    read_next(a);
}

static void read_next(struct acme_webroot *a)
{
    if (a->state != ACME_IDLE || list_empty(&a->waiting))
        return;
    struct challenge *c = container_of(list_pop(&a->waiting), struct challenge, node);
    if (snprintf(a->path, sizeof(a->path), "%s" CHALLENGES "/%s", a->webroot, c->token) >= (int)sizeof(a->path))
        a->path[0] = '\0';
    a->reader = c->exchange;
    a->state = ACME_READING;
    a->count--;
    free(c);
    assert_always(uv_queue_work(a->loop, &a->work, read_file, on_read) == 0); /* Only a job without a function fails. */
}

static bool is_token(struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        char c = s.ptr[i];
        if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') && c != '-' && c != '_')
            return false;
    }
    return s.len > 0 && s.len <= TOKEN_MAX;
}

static bool is_challenge(void *ctx, const struct http_head *h)
{
    struct slice path = h->path;
    (void)ctx;
    return http_path_take(&path, CHALLENGES);
}

/* Returns false if there is no room. */
static bool enqueue(struct acme_webroot *a, struct http_server *server, struct slice token)
{
    struct challenge *c = a->count < WAITING_MAX ? calloc(1, sizeof(*c)) : NULL;
    if (!c || (c->exchange = http_exchange_open(server, NULL, NULL, 0)) == HANDLE_NONE) {
        free(c);
        return false;
    }
    http_server_expect_half_close(server);
    memcpy(c->token, token.ptr, token.len);
    list_append(&a->waiting, &c->node);
    a->count++;
    a->server = server;
    read_next(a);
    return true;
}

static enum route_result on_request(void *ctx, const struct http_request *req, struct http_response *res)
{
    struct slice rest = req->head->path;
    if (!http_path_take(&rest, CHALLENGES))
        return ROUTE_NEXT;
    struct slice token = http_path_part(&rest);
    if (!slice_is(req->head->method, "GET") && !slice_is(req->head->method, "HEAD"))
        res->status = 405;
    else if (rest.len || !is_token(token))
        res->status = 404;
    else if (!enqueue(ctx, req->server, token))
        res->status = 503;
    return ROUTE_ANSWERED;
}

struct acme_webroot *acme_webroot_new(uv_loop_t *loop, const char *webroot, bool is_own, struct http_routes *routes)
{
    struct acme_webroot *a = calloc(1, sizeof(*a));
    if (!a)
        return NULL;
    a->loop = loop;
    a->webroot = webroot;
    a->hint = is_own ? "another ACME client may order for this name, such as a certbot that still runs"
                     : "listen.acme_webroot must be the ACME client's webroot";
    list_init(&a->waiting);
    http_routes_add(routes, (struct http_route){.handle = on_request, .keeps = is_challenge}, a, false);
    return a;
}

void acme_webroot_free(struct acme_webroot *a)
{
    if (!a)
        return;
    while (!list_empty(&a->waiting))
        free(container_of(list_pop(&a->waiting), struct challenge, node));
    if (a->state == ACME_IDLE)
        free(a);
    else
        a->state = ACME_CLOSING;
}
