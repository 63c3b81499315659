/* token_files.c: see token_files.h. */
#include "token_files.h"

#include <stdlib.h>

#include "base/file.h"
#include "base/log_hint.h"
#include "config/auth_setup.h"
#include "ops/admin/admin.h"

struct token_file {
    struct server *server;
    const char *path; /* NULL if there is nothing to follow */
    void (*use)(struct server *s, struct buf *token);
    struct key_watch *watch;
};

struct token_files {
    struct token_file admin, push;
};

static void free_token(void *token)
{
    file_wipe(token);
    free(token);
}

static void *load_token(const void *ctx, struct err *e)
{
    const struct token_file *file = ctx;
    struct config_report report;
    struct buf *token = calloc(1, sizeof(*token));
    config_report_init(&report);
    if (!token) {
        err_set(e, BG_ENOMEM, 0, "no memory");
    } else if (config_secret_file(file->path, token, &report) != BG_OK) {
        struct slice lines = buf_slice(&report.text), first = slice_split(&lines, '\n');
        err_set(e, BG_EINVAL, 0, "%.*s", (int)first.len, first.ptr);
        free_token(token);
        token = NULL;
    }
    config_report_fini(&report);
    return token;
}

static bool may_take_token(const void *ctx, const void *token, struct err *e)
{
    const struct token_file *file = ctx;
    return auth_is_long_secret(file->path, buf_slice(token).len, e);
}

static void take_token(void *ctx, void *token)
{
    const struct token_file *file = ctx;
    file->use(file->server, token);
    free_token(token);
}

static void use_admin_token(struct server *s, struct buf *token)
{
    admin_set_token(s->admin, token);
}

static void use_push_token(struct server *s, struct buf *token)
{
    int rc = config_receiver_set_rules(s->receiver, buf_slice(token), s->access.push_rules, s->access.push_rules_count,
                                       s->live->push.max_services);
    assert_always(rc == BG_OK); /* Without these few bytes, the old token would stay valid. */
}

/* Returns false without memory. */
static bool follow(struct token_file *file, const char *path)
{
    static const struct key_kind kind = {.noun = "token",
                                         .taken = "token read again",
                                         .rejected = "token not reloaded, the old one stays",
                                         .load = load_token,
                                         .may_take = may_take_token,
                                         .take = take_token,
                                         .free = free_token};
    const struct key_watch_options o = {&kind, file, &path, 1};
    key_watch_free(file->watch);
    file->path = path;
    file->watch = path ? key_watch_new(&file->server->key_watches, &o) : NULL;
    return file->watch || !path;
}

/* The variable wins over the file. */
static const char *push_token_path(const struct server *s)
{
    return s->live->push.token_file && !getenv("BEAMGATE_PUSH_TOKEN") ? s->live->push.token_file : NULL;
}

int token_files_start(struct server *s, struct err *e)
{
    struct token_files *files = s->token_files = malloc(sizeof(*files));
    if (files)
        *files = (struct token_files){.admin = {.server = s, .use = use_admin_token},
                                      .push = {.server = s, .use = use_push_token}};
    if (!files || !follow(&files->admin, s->admin ? s->config->admin.token_file : NULL) ||
        !follow(&files->push, push_token_path(s)))
        return err_set(e, BG_ENOMEM, 0, "no memory to watch the tokens");
    return BG_OK;
}

void token_files_end(struct server *s)
{
    if (!s->token_files)
        return;
    key_watch_free(s->token_files->admin.watch);
    key_watch_free(s->token_files->push.watch);
    free(s->token_files);
}

/* An unusable file is left to its watch, which reports it. */
static void read_again(const struct token_file *file)
{
    struct err why;
    if (!file->watch || !key_watch_status(file->watch).is_followed)
        return;
    (void)key_watch_prepare(file->watch, &why);
    key_watch_apply(file->watch);
}

void token_files_reload(struct server *s, const struct server_config *before, const struct server_config *now)
{
    (void)before;
    (void)now;
    if (!s->token_files)
        return;
    if (!follow(&s->token_files->push, push_token_path(s)))
        log_error("config", "no memory to watch push.token_file", "hint=\"%s\"", LOG_HINT_NO_MEMORY);
    read_again(&s->token_files->push);
    read_again(&s->token_files->admin);
}
