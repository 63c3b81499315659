/*
 * hosted.c: see hosted.h, and hosted_internal.h for the files beside it. Whose a path is, and how the edge treats those
 * who connect there: as the application's own endpoint would.
 */
#include "hosted_internal.h"

#include <stdlib.h>

enum { HOSTS_MAX = 64, GUESTS_MAX = 1 << 20, CHANNELS_MAX = 1 << 23, ORIGIN_TIMEOUT_MS = 5000 };

/* ---- paths ---- */

static void host_free(struct guest_host *host)
{
    free(host->path);
    free(host->websocket);
    buf_fini(&host->texts);
    free(host->origins);
    free(host);
}

struct guest_host *host_need(struct app *app, struct slice path)
{
    uint32_t n = 0;
    struct guest_host *host = app->hosts;
    for (; host && !slice_is(path, host->path); host = host->next)
        n++;
    if (host)
        return host;
    host = n < HOSTS_MAX ? calloc(1, sizeof(*host)) : NULL;
    if (!host)
        return NULL;
    socket_config_default(&host->config);
    buf_init(&host->texts, 0);
    host->app = app;
    host->path = slice_dup(path);
    host->websocket = slice_dup(SLICE_LIT("/websocket"));
    host->config.path = host->path;
    if (!host->path || !host->websocket) {
        host_free(host);
        return NULL;
    }
    host->next = app->hosts;
    app->hosts = host;
    return host;
}

/* A whole number, or the fallback; infinity is 0. */
static uint32_t option_number(struct slice options, const char *key, uint32_t fallback)
{
    struct slice value;
    int64_t n;
    if (!option_get(options, key, &value))
        return fallback;
    struct term_reader r = term_reader(value);
    if (term_read_int(&r, &n) == BG_OK && n > 0 && n <= UINT32_MAX)
        return (uint32_t)n;
    return term_is_atom(value, "infinity") ? 0 : fallback;
}

/* Appends a text with its end; returns where it begins. */
static size_t keep_text(struct buf *texts, struct slice text)
{
    size_t at = texts->len;
    buf_add_slice(texts, text);
    buf_putc(texts, '\0');
    return at;
}

/* A list of origins (P-009). */
static bool take_origins(struct guest_host *host, struct slice list)
{
    struct term_reader r = term_reader(list);
    struct slice text;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK || n == 0)
        return false;
    size_t *at = calloc(n, sizeof(*at));
    host->origins = calloc(n, sizeof(*host->origins));
    uint32_t count = 0;
    while (at && host->origins && count < n && term_read_binary(&r, &text) == BG_OK)
        at[count++] = keep_text(&host->texts, text);
    for (uint32_t i = 0; i < count && buf_ok(&host->texts); i++)
        host->origins[i] = (char *)host->texts.data + at[i];
    free(at);
    host->config.origin_check = ORIGIN_LIST;
    host->config.origins = host->origins;
    host->config.origins_count = buf_ok(&host->texts) ? count : 0;
    return true;
}

/* {Module, Function, Args}: asked on any node of the application. */
static bool take_origin_function(struct guest_host *host, struct slice mfa)
{
    struct socket_config *c = &host->config;
    struct term_reader r = term_reader(mfa);
    struct slice module, function, args;
    uint32_t arity, n;
    if (term_read_tuple(&r, &arity) != BG_OK || arity != 3 || term_read_atom(&r, &module) != BG_OK ||
        term_read_atom(&r, &function) != BG_OK || term_skip(&r, &args) != BG_OK)
        return false;
    struct term_reader list = term_reader(args);
    if (term_read_list(&list, &n) != BG_OK)
        return false;
    size_t m = keep_text(&host->texts, module), f = keep_text(&host->texts, function), a = host->texts.len;
    /* Without the list's tail: what follows the URI are n terms. */
    buf_add(&host->texts, list.p, n ? (size_t)(list.end - list.p) - 1 : 0);
    if (!buf_ok(&host->texts))
        return false;
    const char *base = (const char *)host->texts.data;
    c->origin_check = ORIGIN_FUNCTION;
    c->origin_function = (struct remote_function){.module = base + m,
                                                  .function = base + f,
                                                  .nodes = host->app->asked,
                                                  .timeout_ms = ORIGIN_TIMEOUT_MS};
    c->origin_args = slice_make(base + a, host->texts.len - a);
    c->origin_args_count = n;
    return true;
}

/* true: the host of the endpoint's url, where it has one. */
static void take_url_host(struct guest_host *host, struct slice url)
{
    struct slice value, text;
    struct term_reader r;
    host->config.origin_check = ORIGIN_SAME_HOST;
    if (!option_get(url, "host", &value))
        return;
    r = term_reader(value);
    if (term_read_binary(&r, &text) != BG_OK)
        return;
    size_t at = keep_text(&host->texts, text);
    host->config.host = buf_ok(&host->texts) ? (const char *)host->texts.data + at : NULL;
}

void host_configure(struct guest_host *host, struct slice options, struct slice check_origin, struct slice url)
{
    struct socket_config *c = &host->config;
    struct slice path;
    (void)option_get(options, "check_origin", &check_origin);
    free(host->origins);
    host->origins = NULL;
    buf_fini(&host->texts);
    c->host = NULL;
    c->timeout_ms = option_number(options, "timeout", 60000);
    c->max_frame_bytes = option_number(options, "max_frame_size", 10000000);
    if (term_is_atom(check_origin, "false"))
        c->origin_check = ORIGIN_ANY;
    else if (term_is_atom(check_origin, "conn"))
        c->origin_check = ORIGIN_CONNECTION;
    else if (!take_origins(host, check_origin) && !take_origin_function(host, check_origin))
        take_url_host(host, url);
    if (option_get(options, "path", &path)) {
        struct term_reader r = term_reader(path);
        char *text = term_read_binary(&r, &path) == BG_OK ? slice_dup(path) : NULL;
        if (text) {
            free(host->websocket);
            host->websocket = text;
        }
    }
}

/* Takes the parts of a pattern off a path; a part such as :room stands for any. */
static bool take_parts(struct slice *path, const char *pattern)
{
    struct slice rest = slice_str(pattern), want;
    while ((want = http_path_part(&rest)).len) {
        struct slice part = http_path_part(path);
        if (want.ptr[0] == ':' ? part.len == 0 : !slice_eq(part, want))
            return false;
    }
    return true;
}

static struct guest_host *find(void *ctx, struct slice path, const struct socket_config **config)
{
    struct hosted *h = ctx;
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        for (struct guest_host *host = h->apps[i].hosts; host; host = host->next) {
            struct slice rest = path;
            if (!take_parts(&rest, host->path) || !take_parts(&rest, host->websocket) || http_path_part(&rest).len)
                continue;
            *config = &host->config;
            return host;
        }
    }
    return NULL;
}

/* An application with paths in the file has no others. */
static bool may_be_ours(void *ctx)
{
    struct hosted *h = ctx;
    bool unknown = false;
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        if (h->apps[i].learnt || h->apps[i].set->paths_count > 0)
            continue;
        app_hasten(&h->apps[i]);
        unknown = true;
    }
    return unknown;
}

void app_hear(struct app *app, struct slice name)
{
    const size_t prefix = strlen("Elixir.");
    struct pubsub *p = app->h->o.pubsub;
    if (!p || name.len <= prefix || memcmp(name.ptr, "Elixir.", prefix) != 0)
        return;
    name = slice_make(name.ptr + prefix, name.len - prefix);
    uint32_t i = 0;
    while (i < PUBSUBS_MAX && app->pubsub[i] && !slice_is(name, app->pubsub[i]))
        i++;
    if (i < PUBSUBS_MAX && app->pubsub[i] && pubsub_join(p, slice_str(app->pubsub[i])) != BG_OK)
        log_warning("hosted", "cannot look for the PubSub of a node", "name=%s", log_text(name));
    if (i < PUBSUBS_MAX && app->pubsub[i])
        return;
    char *text = i < PUBSUBS_MAX ? slice_dup(name) : NULL;
    if (!text || pubsub_join(p, slice_str(text)) != BG_OK) {
        log_warning("hosted", "cannot join the application's PubSub: it cannot disconnect clients", "name=%s",
                    log_text(name));
        free(text);
        return;
    }
    app->pubsub[i] = text;
}

static bool guest_listens(const struct guest *g, struct slice pubsub, bool otherwise)
{
    const struct app *app = g->host->app;
    for (uint32_t i = 0; i < PUBSUBS_MAX && app->pubsub[i]; i++)
        if (slice_is(pubsub, app->pubsub[i]))
            return true;
    return otherwise && !app->pubsub[0];
}

/* ---- connections to nodes ---- */

/* A turn of the loop for each thousand: a node may have had a hundred thousand clients. */
static void on_rest(struct timer *t)
{
    struct hosted *h = container_of(t, struct hosted, rest);
    if (process_link_rest(h->o.processes, 1000))
        timer_arm_in(h->o.timers, t, 0);
}

void hosted_link_down(struct hosted *h)
{
    if (h)
        timer_arm_in(h->o.timers, &h->rest, 0);
}

uint32_t hosted_unavailable(const struct hosted *h)
{
    uint32_t count = 0;
    for (uint32_t i = 0; h && i < h->o.applications_count; i++)
        count += !app_is_available(&h->apps[i]);
    return count;
}

/* ---- beginning and end ---- */

static int app_init(struct app *app, struct hosted *h, const struct application_settings *set, struct err *e)
{
    *app = (struct app){.h = h, .set = set};
    list_init(&app->turns);
    list_init(&app->lost);
    app->tell_lost.fn = app_tell_lost;
    app->give.fn = app_give_turns;
    int rc = app_members_init(app, e);
    if (rc != BG_OK)
        return rc;
    for (uint32_t i = 0; i < set->paths_count; i++)
        if (!host_need(app, slice_str(set->paths[i])))
            return BG_ENOMEM;
    return BG_OK;
}

static void app_fini(struct app *app)
{
    timer_disarm(app->h->o.timers, &app->tell_lost);
    timer_disarm(app->h->o.timers, &app->give);
    app_members_fini(app);
    for (struct guest_host *host = app->hosts, *next; host; host = next) {
        next = host->next;
        host_free(host);
    }
    for (uint32_t i = 0; i < PUBSUBS_MAX; i++)
        free(app->pubsub[i]);
}

static const struct process_ops own_ops = {.kind = "hosted", .exit = process_stay};

struct hosted *hosted_new(const struct hosted_options *o, struct err *e)
{
    struct hosted *h = calloc(1, sizeof(*h));
    if (!h) {
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    h->o = *o;
    h->rest.fn = on_rest;
    slots_init(&h->guests, GUESTS_MAX);
    slots_init(&h->channels, CHANNELS_MAX);
    buf_init(&h->text, 0);
    buf_init(&h->frame, 0);
    h->ops = (struct guest_ops){h,           find,       guest_connect, guest_forget, guest_begin, guest_message,
                                guest_bytes, guest_show, guest_end,     guest_listens, may_be_ours};
    h->apps = calloc(o->applications_count, sizeof(*h->apps));
    h->pid = process_start(o->processes, &own_ops, h);
    int rc = h->apps && h->pid != HANDLE_NONE ? BG_OK : BG_ENOMEM;
    for (uint32_t i = 0; h->apps && i < o->applications_count; i++) {
        int made = app_init(&h->apps[i], h, &o->applications[i], e);
        rc = rc == BG_OK ? made : rc;
    }
    if (rc == BG_ENOMEM)
        err_set(e, rc, 0, "no memory for the applications");
    if (rc != BG_OK) {
        hosted_free(h);
        return NULL;
    }
    edge_set_guests(o->edge, &h->ops);
    return h;
}

void hosted_free(struct hosted *h)
{
    if (!h)
        return;
    for (uint32_t i = 0; h->apps && i < h->o.applications_count; i++)
        app_fini(&h->apps[i]);
    timer_disarm(h->o.timers, &h->rest);
    process_end_atom(h->o.processes, h->pid, "shutdown");
    slots_fini(&h->guests);
    slots_fini(&h->channels);
    buf_fini(&h->text);
    buf_fini(&h->frame);
    free(h->apps);
    free(h);
}
