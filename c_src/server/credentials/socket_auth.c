/*
 * socket_auth.c: see socket_auth.h. A reload can add, change and remove the methods that have their own keys. The
 * others, on which clients may be waiting, pass from one list to the next.
 *
 * Invariant: the methods in use follow from the configurations of the start and of the last reload alone, because a new
 * worker gets only those two.
 */
#include "socket_auth.h"

#include <stdlib.h>

#include "../workers/worker.h"
#include "codec/term/term.h"
#include "config/auth_setup.h"
#include "config/key_fetch.h"

/* The key_file or jwks_file of a method. */
struct key_file {
    struct server *server;
    const struct auth_settings *settings;
    struct auth_method *method;
    struct key_watch *watch; /* NULL if it has neither */
};

/* The methods that one configuration gives a socket. */
struct method_list {
    struct server *server;
    const struct socket_settings *settings;
    struct auth_method *methods;
    struct key_file *key_files; /* one for each method */
    struct key_watch *secrets;  /* one watch for all, so that a secret can move between two files; NULL without any */
};

/* The keys from a socket's secret files, at the positions of their methods. */
struct secrets {
    uint32_t count;
    struct auth_method methods[];
};

struct socket_auth {
    struct method_list *first; /* the list of the start, which stays for the clients that wait on its functions */
    struct method_list *in_use;
    struct method_list *prepared;           /* during a reload that replaces the list */
    const struct secrets *prepared_secrets; /* during any other reload */
};

/* ---- key files ----------------------------------------------------------------------------------------- */

static void *load_keys(const void *ctx, struct err *e)
{
    const struct key_file *file = ctx;
    return auth_load_keys(file->settings, e);
}

static void take_keys(void *ctx, void *keys)
{
    const struct key_file *file = ctx;
    jwt_keys_free(file->method->jwt_keys);
    file->method->jwt_keys = keys;
    jwt_keys_log_skipped(keys, auth_keys_file(file->settings));
    edge_forget_known(file->server->edge);
}

static void free_keys(void *keys)
{
    jwt_keys_free(keys);
}

static bool watch_key_file(struct key_file *file)
{
    static const struct key_kind kind = {.noun = "JWT key",
                                         .taken = "JWT keys read again",
                                         .rejected = "JWT keys not reloaded, the old ones stay in use",
                                         .load = load_keys,
                                         .take = take_keys,
                                         .free = free_keys};
    const char *path = auth_keys_file(file->settings);
    const struct key_watch_options o = {&kind, file, &path, 1};
    file->watch = path ? key_watch_new(&file->server->key_watches, &o) : NULL;
    return file->watch || !path;
}

/* ---- secrets ------------------------------------------------------------------------------------------- */

static void free_secrets(void *keys)
{
    struct secrets *secrets = keys;
    auth_clear(secrets->methods, secrets->count);
    free(secrets);
}

static void *load_secrets(const void *ctx, struct err *e)
{
    const struct socket_settings *settings = ((const struct method_list *)ctx)->settings;
    struct secrets *secrets = calloc(1, sizeof(*secrets) + settings->auth_count * sizeof(secrets->methods[0]));
    if (!secrets) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    secrets->count = settings->auth_count;
    for (uint32_t i = 0; i < secrets->count; i++) {
        if (settings->auth[i].secret_file && auth_setup(&settings->auth[i], &secrets->methods[i], e) != BG_OK) {
            free_secrets(secrets);
            return NULL;
        }
    }
    return secrets;
}

static bool is_new_secret(const struct method_list *list, const struct secrets *secrets, uint32_t i)
{
    return list->settings->auth[i].secret_file && secrets->methods[i].secret_hash != list->methods[i].secret_hash;
}

static bool may_take_secrets(const void *ctx, const void *keys, struct err *e)
{
    const struct method_list *list = ctx;
    const struct secrets *secrets = keys;
    for (uint32_t i = 0; i < secrets->count; i++)
        if (is_new_secret(list, secrets, i) &&
            !auth_is_long_secret(list->settings->auth[i].secret_file, secrets->methods[i].secret_bytes, e))
            return false;
    return true;
}

static void take_secrets(void *ctx, void *keys)
{
    const struct method_list *list = ctx;
    struct secrets *secrets = keys;
    for (uint32_t i = 0; i < secrets->count; i++) {
        if (!list->settings->auth[i].secret_file)
            continue;
        auth_clear(&list->methods[i], 1);
        list->methods[i] = secrets->methods[i];
        secrets->methods[i].jwt_keys = NULL;
    }
    free_secrets(secrets);
    edge_forget_known(list->server->edge);
}

static bool watch_secrets(struct method_list *list)
{
    static const struct key_kind kind = {.noun = "secret",
                                         .taken = "secret read again",
                                         .rejected = "secret not reloaded, the old one stays",
                                         .load = load_secrets,
                                         .may_take = may_take_secrets,
                                         .take = take_secrets,
                                         .free = free_secrets};
    const char **paths = calloc(list->settings->auth_count + 1, sizeof(*paths));
    struct key_watch_options o = {&kind, list, paths, 0};
    if (!paths)
        return false;
    for (uint32_t i = 0; i < list->settings->auth_count; i++)
        if (list->settings->auth[i].secret_file)
            paths[o.paths_count++] = list->settings->auth[i].secret_file;
    list->secrets = o.paths_count ? key_watch_new(&list->server->key_watches, &o) : NULL;
    free(paths);
    return list->secrets || !o.paths_count;
}

/* ---- lists --------------------------------------------------------------------------------------------- */

/* Ends the watches, and wipes the keys that they follow. */
static void retire_list(struct method_list *list)
{
    key_watch_free(list->secrets);
    list->secrets = NULL;
    for (uint32_t i = 0; i < list->settings->auth_count; i++) {
        key_watch_free(list->key_files[i].watch);
        list->key_files[i].watch = NULL;
        if (config_auth_has_own_keys(&list->settings->auth[i]))
            auth_clear(&list->methods[i], 1);
    }
}

static void free_list(struct method_list *list)
{
    if (!list)
        return;
    if (list->methods && list->key_files) {
        retire_list(list);
        for (uint32_t i = 0; i < list->settings->auth_count; i++)
            key_fetch_stop(&list->methods[i]);
        auth_clear(list->methods, list->settings->auth_count);
    }
    free(list->methods);
    free(list->key_files);
    free(list);
}

static int fill_list(struct method_list *list, struct err *e)
{
    const struct socket_settings *settings = list->settings;
    list->methods = calloc(settings->auth_count + 1, sizeof(*list->methods));
    list->key_files = calloc(settings->auth_count + 1, sizeof(*list->key_files));
    if (!list->methods || !list->key_files || !watch_secrets(list))
        return err_set(e, BG_ENOMEM, 0, "no memory for the sockets");
    for (uint32_t i = 0; i < settings->auth_count; i++) {
        struct key_file *file = &list->key_files[i];
        *file = (struct key_file){.server = list->server, .settings = &settings->auth[i], .method = &list->methods[i]};
        if (!watch_key_file(file))
            return err_set(e, BG_ENOMEM, 0, "no memory for the sockets");
        if (auth_setup(file->settings, file->method, e) != BG_OK)
            return BG_EINVAL;
        if (file->watch)
            jwt_keys_log_skipped(file->method->jwt_keys, auth_keys_file(file->settings));
    }
    return BG_OK;
}

/* The caller frees *list, also after a failure. */
static int make_list(struct server *s, const struct socket_settings *settings, struct method_list **list, struct err *e)
{
    *list = calloc(1, sizeof(**list));
    if (!*list)
        return err_set(e, BG_ENOMEM, 0, "no memory for the sockets");
    **list = (struct method_list){.server = s, .settings = settings};
    return fill_list(*list, e);
}

static void use_list(struct server *s, uint32_t socket, struct method_list *list)
{
    s->auth[socket].in_use = list;
    s->sockets[socket].auth = list->methods;
    s->sockets[socket].auth_count = list->settings->auth_count;
}

int socket_auth_start(struct server *s, struct err *e)
{
    s->auth = calloc(s->config->sockets_count + 1, sizeof(*s->auth));
    if (!s->auth)
        return err_set(e, BG_ENOMEM, 0, "no memory for the sockets");
    for (uint32_t i = 0; i < s->config->sockets_count; i++) {
        const struct socket_settings *settings = &s->config->sockets[i];
        int rc = make_list(s, settings, &s->auth[i].first, e);
        struct method_list *list = s->auth[i].first;
        for (uint32_t k = 0; rc == BG_OK && k < settings->auth_count; k++)
            if (auth_fetches_keys(&settings->auth[k]))
                rc = key_fetch_start(&s->loop, &s->timers, &s->metrics, &settings->auth[k], &list->methods[k], e);
        if (rc != BG_OK)
            return rc;
        use_list(s, i, list);
    }
    return BG_OK;
}

void socket_auth_end(struct server *s)
{
    for (uint32_t i = 0; s->auth && i < s->config->sockets_count; i++) {
        if (s->auth[i].in_use != s->auth[i].first)
            free_list(s->auth[i].in_use);
        free_list(s->auth[i].first);
    }
    free(s->auth);
}

struct auth_method *socket_auth_methods(const struct server *s, uint32_t socket)
{
    return s->auth[socket].in_use->methods;
}

/* ---- reload -------------------------------------------------------------------------------------------- */

static bool is_decided_elsewhere(const struct server *s)
{
    return s->worker && s->worker->files_given > 0;
}

/* What waits for a restart may be the rule that is to hold the users of a new method. The decision depends on earlier
 * reloads, so other workers get it with the files. */
void socket_auth_decide(struct server *s, struct server_config *now)
{
    static const char mark[] = WORKER_OPTION "auth_waits";
    bool changes = false;
    if (is_decided_elsewhere(s)) {
        now->auth_waits = file_set_find(buf_slice(&s->worker->files.files), mark).len > 0;
        return;
    }
    for (uint32_t i = 0; i < s->config->sockets_count; i++)
        changes = changes || config_auth_change(s->auth[i].in_use->settings, now) == AUTH_CHANGE_LIVE;
    now->auth_waits = changes && config_needs_restart(s->config, now);
    if (now->auth_waits && s->worker)
        file_set_add(&s->worker->files, mark, SLICE_LIT("true"));
}

static bool has_new_secret(const struct socket_auth *auth)
{
    for (uint32_t i = 0; auth->prepared_secrets && i < auth->prepared_secrets->count; i++)
        if (is_new_secret(auth->in_use, auth->prepared_secrets, i))
            return true;
    return false;
}

static int prepare_socket(struct server *s, struct socket_auth *auth, const struct server_config *now, struct err *e)
{
    const struct socket_settings *start = auth->first->settings, *wanted = config_socket_at(now, start->path);
    enum auth_change change = config_auth_change(start, now);
    bool has_changed_before = auth->in_use->settings != start;
    if (now->auth_waits && has_changed_before) /* The way back to the start's methods is a change too. */
        change = AUTH_CHANGE_RESTART;
    if (change == AUTH_CHANGE_LIVE || (change == AUTH_CHANGE_NONE && has_changed_before))
        return make_list(s, change == AUTH_CHANGE_LIVE ? wanted : start, &auth->prepared, e);
    if (auth->in_use->secrets && !(auth->prepared_secrets = key_watch_prepare(auth->in_use->secrets, e)))
        log_error("config", "secret not reloaded, the old one stays", "reason=%s", log_text(slice_str(e->text)));
    bool would_be_half = has_changed_before || (has_new_secret(auth) && !is_decided_elsewhere(s));
    if (change == AUTH_CHANGE_RESTART && would_be_half)
        return err_set(e, BG_EINVAL, 0,
                       "%s: part of the file needs a restart, so a reload would apply half of this "
                       "change; restart, or run `beamgate ctl upgrade`",
                       start->path);
    return BG_OK;
}

int socket_auth_prepare(struct server *s, const struct server_config *now, struct config_report *report)
{
    struct err e;
    int rc = BG_OK;
    for (uint32_t i = 0; rc == BG_OK && i < s->config->sockets_count; i++)
        rc = prepare_socket(s, &s->auth[i], now, &e);
    if (rc != BG_OK) {
        config_note(report, true, "sockets[].auth", e.text);
        config_note(report, false, "secret_file", "a new content is still taken within seconds");
    }
    return rc;
}

/* Returns the prepared method that reads the same secret_file as method k of those in use, or NULL. */
static const struct auth_method *prepared_secret(const struct socket_auth *auth, uint32_t k)
{
    const char *path = auth->in_use->settings->auth[k].secret_file;
    if (path && auth->prepared_secrets)
        return &auth->prepared_secrets->methods[k];
    for (uint32_t i = 0; path && auth->prepared && i < auth->prepared->settings->auth_count; i++)
        if (slice_is(slice_optional(auth->prepared->settings->auth[i].secret_file), path))
            return &auth->prepared->methods[i];
    return NULL;
}

void socket_auth_report(const struct server *s, struct reload_report *report)
{
    for (uint32_t i = 0; i < s->config->sockets_count; i++) {
        if (s->auth[i].prepared)
            config_report_auth(s->auth[i].in_use->settings, s->auth[i].prepared->settings, i, report);
        for (uint32_t k = 0; k < s->sockets[i].auth_count; k++) {
            const struct auth_method *next = prepared_secret(&s->auth[i], k);
            if (!next || next->secret_hash == s->sockets[i].auth[k].secret_hash)
                continue;
            report->changed_count++;
            buf_printf(&report->changed, "sockets[%u].auth[%u].secret_file\n", i, k);
        }
    }
}

/* Both lists have the same methods without own keys, in the same order. */
static void pass_on_methods(const struct method_list *from, const struct method_list *to)
{
    uint32_t k = 0;
    for (uint32_t i = 0; config_next_lasting_auth(from->settings, &i); i++, k++) {
        struct auth_method *old = &from->methods[i];
        assert_always(config_next_lasting_auth(to->settings, &k));
        to->methods[k] = *old;
        to->methods[k].original = old->original ? old->original : old;
        key_fetch_move(old, &to->methods[k]);
    }
}

static void refresh_keys(const struct method_list *list)
{
    if (list->secrets)
        key_watch_apply(list->secrets);
    for (uint32_t i = 0; i < list->settings->auth_count; i++) {
        struct key_source *source = list->methods[i].key_source;
        if (list->key_files[i].watch)
            key_watch_now(list->key_files[i].watch);
        else if (source)
            source->refresh(source);
    }
}

void socket_auth_apply(struct server *s, const struct server_config *before, const struct server_config *now)
{
    (void)before;
    (void)now;
    for (uint32_t i = 0; i < s->config->sockets_count; i++) {
        struct socket_auth *auth = &s->auth[i];
        if (auth->prepared) {
            pass_on_methods(auth->in_use, auth->prepared);
            if (auth->in_use == auth->first)
                retire_list(auth->first);
            else
                free_list(auth->in_use);
            use_list(s, i, auth->prepared);
        }
        refresh_keys(auth->in_use);
        auth->prepared = NULL;
        auth->prepared_secrets = NULL;
    }
    edge_forget_known(s->edge);
}

void socket_auth_drop(struct server *s)
{
    for (uint32_t i = 0; i < s->config->sockets_count; i++) {
        struct socket_auth *auth = &s->auth[i];
        if (auth->in_use->secrets)
            key_watch_drop(auth->in_use->secrets);
        free_list(auth->prepared);
        auth->prepared = NULL;
        auth->prepared_secrets = NULL;
    }
}
