/*
 * config_diff.c: what differs between two configurations, option by option along the table, and whether a running
 * gateway can take it. Values are compared and never shown: among them are secrets.
 *
 * What a file holds that an option only names (a certificate, a key) is no part of the configuration, so a change of it
 * is no difference here.
 */
#include "config_schema.h"

struct diff {
    config_diff_fn *fn;
    void *ctx;
    const struct server_config *now; /* NULL if only two sections are compared */
    struct buf path; /* of the option that is being compared */
};

static bool same_text(const void *a, const void *b)
{
    const char *x = *(char *const *)a, *y = *(char *const *)b;
    return x && y ? strcmp(x, y) == 0 : x == y;
}

static uint32_t count_at(const struct option *o, const char *object)
{
    return *(const uint32_t *)(const void *)(object + o->count_offset);
}

static bool same_texts(const struct option *o, const char *a, const char *b)
{
    uint32_t n = count_at(o, a);
    char *const *x = *(char **const *)(const void *)(a + o->offset), *const *y = *(char **const *)(const void *)(b + o->offset);
    bool same = n == count_at(o, b);
    for (uint32_t i = 0; same && i < n; i++)
        same = strcmp(x[i], y[i]) == 0;
    return same;
}

static bool same_terms(const void *a, const void *b)
{
    return slice_eq(buf_slice(a), buf_slice(b));
}

/* Options without a section behind them. */
static bool same_value(const struct option *o, const char *a, const char *b)
{
    switch (o->kind) {
    case OPT_TEXT: return same_text(a + o->offset, b + o->offset);
    case OPT_TEXTS: return same_texts(o, a, b);
    case OPT_TERMS:
    case OPT_PAIRS: return same_terms(a + o->offset, b + o->offset);
    default: return memcmp(a + o->offset, b + o->offset, o->size) == 0;
    }
}

static void differs(struct diff *d, bool live)
{
    size_t n = d->path.len;
    buf_putc(&d->path, '\0');
    assert_always(buf_ok(&d->path)); /* only at a reload, where it is fatal */
    d->fn(d->ctx, (const char *)d->path.data, live);
    buf_truncate(&d->path, n);
}

static void diff_section(struct diff *d, const struct section *s, const char *a, const char *b, bool live);

static void diff_items(struct diff *d, const struct option *o, const char *a, const char *b, bool live)
{
    uint32_t n = count_at(o, a);
    const char *x = *(char *const *)(const void *)(a + o->offset), *y = *(char *const *)(const void *)(b + o->offset);
    if (n != count_at(o, b)) {
        differs(d, live);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        size_t outer = d->path.len;
        buf_printf(&d->path, "[%u]", i);
        diff_section(d, o->child, x + i * o->size, y + i * o->size, live);
        buf_truncate(&d->path, outer);
    }
}

static bool is_live_auth(const struct diff *d, const void *socket)
{
    return config_auth_change(socket, d->now) == AUTH_CHANGE_LIVE;
}

/* Depth is the table's, not the input's: three levels. */
static void diff_section(struct diff *d, const struct section *s, const char *a, const char *b, bool live)
{
    for (uint32_t i = 0; i < s->count; i++) {
        const struct option *o = &s->options[i];
        size_t outer = d->path.len;
        bool is_live = live || o->live || (config_is_auth_option(o) && is_live_auth(d, a));
        buf_printf(&d->path, "%s%s", outer ? "." : "", o->key);
        if (o->kind == OPT_SECTION)
            diff_section(d, o->child, a + o->offset, b + o->offset, is_live);
        else if (o->kind == OPT_SECTIONS)
            diff_items(d, o, a, b, is_live);
        else if (!same_value(o, a, b))
            differs(d, is_live);
        buf_truncate(&d->path, outer);
    }
}

static void run(const struct section *s, const void *a, const void *b, config_diff_fn *fn, void *ctx)
{
    struct diff d = {.fn = fn, .ctx = ctx, .now = s == &config_section ? b : NULL};
    buf_init(&d.path, 0);
    diff_section(&d, s, a, b, false);
    buf_fini(&d.path);
}

void config_diff(const struct server_config *a, const struct server_config *b, config_diff_fn *fn, void *ctx)
{
    run(&config_section, a, b, fn, ctx);
}

static void note_any(void *ctx, const char *path, bool live)
{
    bool *any = ctx;
    (void)path;
    (void)live;
    *any = true;
}

static const struct option *option_of(const struct section *outer, const char *key)
{
    const struct option *o = outer->options;
    while (strcmp(o->key, key) != 0)
        o++;
    return o;
}

static const struct section *section_of(const struct section *outer, const char *key)
{
    return option_of(outer, key)->child;
}

bool config_same_service(const struct service_settings *a, const struct service_settings *b)
{
    bool differ = false;
    run(section_of(&config_section, "services"), a, b, note_any, &differ);
    return !differ;
}

static void note_unless_live(void *ctx, const char *path, bool live)
{
    if (!live)
        note_any(ctx, path, live);
}

bool config_needs_restart(const struct server_config *a, const struct server_config *b)
{
    bool needs = false;
    config_diff(a, b, note_unless_live, &needs);
    return needs;
}

/* The nodes of a function do not count: they change by themselves. */
static bool same_auth(const struct auth_settings *a, const struct auth_settings *b)
{
    bool differ = false;
    run(section_of(section_of(&config_section, "sockets"), "auth"), a, b, note_unless_live, &differ);
    return !differ;
}

static void report_unless_live(void *report, const char *path, bool live)
{
    struct reload_report *r = report;
    if (live)
        return;
    r->changed_count++;
    buf_printf(&r->changed, "%s\n", path);
}

void config_report_auth(const struct socket_settings *a, const struct socket_settings *b, uint32_t socket,
                        struct reload_report *r)
{
    struct diff d = {.fn = report_unless_live, .ctx = r};
    buf_init(&d.path, 0);
    buf_printf(&d.path, "sockets[%u].auth", socket);
    diff_items(&d, option_of(section_of(&config_section, "sockets"), "auth"), (const char *)a, (const char *)b, false);
    buf_fini(&d.path);
}

bool config_is_auth_option(const struct option *o)
{
    return o->kind == OPT_SECTIONS && strcmp(o->key, "auth") == 0;
}

bool config_auth_has_own_keys(const struct auth_settings *a)
{
    return a->secret || a->secret_file || a->key_file || a->jwks_file;
}

bool config_next_lasting_auth(const struct socket_settings *socket, uint32_t *i)
{
    while (*i < socket->auth_count && config_auth_has_own_keys(&socket->auth[*i]))
        ++*i;
    return *i < socket->auth_count;
}

static bool same_lasting_auth(const struct socket_settings *a, const struct socket_settings *b)
{
    uint32_t k = 0;
    for (uint32_t i = 0; config_next_lasting_auth(a, &i); i++, k++)
        if (!config_next_lasting_auth(b, &k) || !same_auth(&a->auth[i], &b->auth[k]))
            return false;
    return !config_next_lasting_auth(b, &k);
}

enum auth_change config_auth_change(const struct socket_settings *a, const struct server_config *now)
{
    const struct socket_settings *b = config_socket_at(now, a->path);
    if (!b)
        return AUTH_CHANGE_RESTART;
    bool is_same = a->auth_count == b->auth_count;
    for (uint32_t i = 0; is_same && i < a->auth_count; i++)
        is_same = same_auth(&a->auth[i], &b->auth[i]);
    if (is_same)
        return AUTH_CHANGE_NONE;
    bool can_be_live = a->auth_count && b->auth_count && same_lasting_auth(a, b);
    return can_be_live && !now->auth_waits ? AUTH_CHANGE_LIVE : AUTH_CHANGE_RESTART;
}

const struct socket_settings *config_socket_at(const struct server_config *c, const char *path)
{
    for (uint32_t i = 0; i < c->sockets_count; i++)
        if (strcmp(c->sockets[i].path, path) == 0)
            return &c->sockets[i];
    return NULL;
}

enum { PATHS_BYTES_MAX = 16 * 1024 };

void reload_report_init(struct reload_report *r)
{
    memset(r, 0, sizeof(*r));
    config_report_init(&r->messages);
    buf_init(&r->changed, PATHS_BYTES_MAX);
    buf_init(&r->restart, PATHS_BYTES_MAX);
}

void reload_report_fini(struct reload_report *r)
{
    config_report_fini(&r->messages);
    buf_fini(&r->changed);
    buf_fini(&r->restart);
}
