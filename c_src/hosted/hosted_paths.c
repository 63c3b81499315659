/*
 * hosted_paths.c: decides which requests are forwarded, and to which application. An endpoint's call/2 is the whole
 * application, so only what lies below a socket's path may reach it.
 */
#include "node.h"

#include <stdlib.h>
#include <strings.h>

#include "codec/text/host_name.h"
#include "edge/auth/connect_info.h"
#include "edge/http/http_routes.h"

enum { HOSTS_MAX = 64 };

static struct hosted_path *host_named(const struct app *app, struct slice path)
{
    struct hosted_path *host = app->hosts;
    while (host && !slice_is(path, host->path))
        host = host->next;
    return host;
}

struct hosted_path *host_need(struct app *app, struct slice path)
{
    struct hosted_path *host = host_named(app, path), **last = &app->hosts;
    uint32_t count = 0;
    if (host)
        return host;
    for (; *last; last = &(*last)->next)
        count++;
    host = count < HOSTS_MAX ? calloc(1, sizeof(*host) + path.len + 1) : NULL;
    if (!host)
        return NULL;
    slice_cstr(path, host->path, path.len + 1);
    socket_config_default(&host->config);
    host->config.path = host->path;
    host->config.max_frame_bytes = HOSTED_FRAME_CEILING;
    host->app = app;
    return *last = host;
}

/* Returns the bytes of a pattern's part that stand before its :name or *name. */
static size_t fixed_bytes(struct slice part)
{
    size_t n = 0;
    while (n < part.len && part.ptr[n] != ':' && part.ptr[n] != '*')
        n++;
    return n;
}

/* Removes the parts that match a pattern of Plug.Router from the front of path. */
static bool take_pattern(struct slice *path, struct slice pattern)
{
    for (struct slice want; (want = http_path_part(&pattern)).len;) {
        struct slice part = http_path_part(path);
        size_t fixed = fixed_bytes(want);
        if (fixed == want.len ? !slice_eq(part, want)
                              : part.len < fixed || (fixed && memcmp(part.ptr, want.ptr, fixed) != 0))
            return false;
        if (fixed < want.len && want.ptr[fixed] == '*')
            path->len = 0;
        else if (!part.len)
            return false;
    }
    return true;
}

static bool has_route(const struct node_socket *s, struct slice path)
{
    struct term_reader r = term_reader(s->routes);
    struct slice route;
    uint32_t count;
    if (term_read_list(&r, &count) != BG_OK)
        return false;
    while (count-- > 0 && term_read_binary(&r, &route) == BG_OK) {
        struct slice rest = path;
        if (take_pattern(&rest, route) && !http_path_part(&rest).len)
            return true;
    }
    return false;
}

/* With host NULL it looks at the sockets that applications[].paths leaves out. */
static bool app_has_route(const struct app *app, const struct hosted_path *host, struct slice path)
{
    for (uint32_t i = 0; i < app->nodes_count; i++) {
        const struct node_description *l = app->nodes[i]->learnt;
        for (uint32_t k = 0; l && k < l->sockets_count; k++)
            if (l->sockets[k].host == host && has_route(&l->sockets[k], path))
                return true;
    }
    return false;
}

bool host_has_route(const struct hosted_path *host, struct slice path)
{
    return app_has_route(host->app, host, path);
}

bool hosted_is_socket_route(const struct hosted *h, uint32_t application, struct slice path)
{
    const struct app *app = &h->apps[application];
    for (const struct hosted_path *host = app->hosts; host; host = host->next)
        if (host_has_route(host, path))
            return true;
    return app_has_route(app, NULL, path);
}

bool any_host_has_route(const struct hosted *h, struct slice path)
{
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        for (const struct hosted_path *host = h->apps[i].hosts; host; host = host->next) {
            struct slice rest = path;
            if (take_pattern(&rest, slice_str(host->path)) && host_has_route(host, path))
                return true;
        }
    }
    return false;
}

static bool is_declared(const struct hosted_path *host)
{
    for (uint32_t i = 0; i < host->app->nodes_count; i++)
        if (node_socket(host->app->nodes[i], host))
            return true;
    return false;
}

bool host_is_on(const struct hosted_path *host, const struct app_node *n)
{
    return node_socket(n, host) || (host->listed && !is_declared(host));
}

static bool has_fixed_beginning(const struct hosted_path *host)
{
    struct slice path = slice_str(host->path), first = http_path_part(&path);
    return first.len && fixed_bytes(first) == first.len;
}

/* Tells whether a request below the path, but on none of its routes, is forwarded. It may be an upgrade that the
 * application's router takes, so it is if it only reads. */
static bool takes_other_paths(const struct hosted_path *host, const struct http_head *h)
{
    if ((host->app->router || !has_fixed_beginning(host)) && !http_header_has(h, "upgrade", "websocket"))
        return false;
    if (!app_is_available(host->app))
        return true; /* The answer is 503. */
    return (host->listed || (has_fixed_beginning(host) && is_declared(host))) && slice_is(h->method, "GET") &&
           !app_has_route(host->app, NULL, h->path);
}

/* Returns 0 if the application does not serve that name and port, and more the better it fits (H-011). */
static unsigned host_fit(const struct app *app, struct slice name, uint16_t port)
{
    enum { SERVES = 1, BY_WILDCARD = 1, BY_URL = 2, BY_PORT = 4, BY_NAME = 8 };
    const struct application_settings *set = app->set;
    bool is_named = false, fits_wildcard = false;
    for (uint32_t i = 0; i < set->hosts_count; i++) {
        is_named = is_named || host_name_same(name, slice_str(set->hosts[i]));
        fits_wildcard = fits_wildcard || host_name_fits_wildcard(name, slice_str(set->hosts[i]));
    }
    if ((set->hosts_count && !is_named && !fits_wildcard) || (set->port && set->port != port))
        return 0;
    unsigned fit = SERVES;
    if (set->hosts_count)
        fit += is_named ? BY_NAME : BY_WILDCARD;
    if (set->port)
        fit += BY_PORT;
    if (host_name_same(name, slice_str(app->url_host)))
        fit += BY_URL;
    return fit;
}

/* The same for a request. Of two applications on one host, the one without a sub-path gets what is below none. */
static unsigned app_fit(const struct app *app, const struct http_head *h, struct slice name, uint16_t port)
{
    unsigned fit = h->base.len && !slice_is(h->base, app->base) ? 0 : host_fit(app, name, port);
    return fit ? 2 * fit + !app->base[0] : 0;
}

static struct slice host_name(const struct http_head *h)
{
    int64_t port;
    return remote_host(h, &(const struct client_source){0}, &port);
}

struct slice hosted_base(const struct hosted *h, uint32_t application)
{
    return slice_str(h->apps[application].base);
}

bool hosted_take_base(const struct hosted *h, uint32_t application, struct slice *path)
{
    const char *base = h->apps[application].base;
    struct slice rest = *path;
    if (!base[0] || !http_path_take(&rest, base) || hosted_is_socket_route(h, application, *path))
        return false;
    *path = rest;
    return true;
}

/* A sub-path takes no request from an application that fits the host or the port better (U-2403). */
struct slice host_find_base(void *hosted, const struct http_head *h, uint16_t port, struct slice *rest)
{
    const struct hosted *all = hosted;
    struct slice best = SLICE_NONE;
    unsigned best_fit = 0;
    for (uint32_t i = 0; i < all->o.applications_count; i++) {
        struct slice path = h->path, base = slice_str(all->apps[i].base);
        unsigned fit = hosted_take_base(all, i, &path) ? host_fit(&all->apps[i], host_name(h), port) : 0;
        if (fit > best_fit || (fit && fit == best_fit && base.len > best.len)) {
            best = base;
            best_fit = fit;
            *rest = path;
        }
    }
    for (uint32_t i = 0; best_fit && i < all->o.applications_count; i++)
        if (all->apps[i].router && host_fit(&all->apps[i], host_name(h), port) > best_fit)
            return SLICE_NONE;
    return best;
}

int hosted_application_for(const struct hosted *h, const struct http_head *head, uint16_t port)
{
    struct slice name = host_name(head);
    unsigned best_fit = 0;
    int best = -1;
    for (uint32_t i = 0; i < h->o.applications_count; i++) {
        unsigned fit = h->apps[i].router ? app_fit(&h->apps[i], head, name, port) : 0;
        if (fit > best_fit) {
            best = (int)i;
            best_fit = fit;
        }
    }
    return best;
}

struct hosted_path *host_find(void *hosted, const struct http_head *h, uint16_t port,
                              const struct socket_config **config)
{
    const struct hosted *all = hosted;
    struct hosted_path *best = NULL;
    unsigned best_fit = 0;
    struct slice name = host_name(h);
    for (uint32_t i = 0; i < all->o.applications_count; i++) {
        unsigned fit = 2 * app_fit(&all->apps[i], h, name, port);
        for (struct hosted_path *host = all->apps[i].hosts; fit && host; host = host->next) {
            struct slice rest = h->path;
            if (host == host->app->router || !take_pattern(&rest, slice_str(host->path)))
                continue;
            bool routed = host_has_route(host, h->path);
            if (fit + routed > best_fit && (routed || takes_other_paths(host, h))) {
                best = host;
                best_fit = fit + routed;
            }
        }
    }
    if (best)
        *config = &best->config;
    return best;
}

struct hosted_path *host_find_router(void *hosted, const struct http_head *h, uint16_t port,
                                     const struct socket_config **config)
{
    const struct hosted *all = hosted;
    int index = hosted_application_for(all, h, port);
    struct hosted_path *router = index < 0 ? NULL : all->apps[index].router;
    if (!router || !takes_other_paths(router, h))
        return NULL;
    *config = &router->config;
    return router;
}

static bool are_told_apart(const struct app *a, const struct app *b)
{
    return a->set->hosts_count || b->set->hosts_count || a->set->port != b->set->port ||
           strcasecmp(a->url_host, b->url_host) != 0 || strcmp(a->base, b->base) != 0;
}

void host_check_taken(struct hosted_path *host)
{
    const struct hosted *h = host->app->h;
    for (uint32_t i = 0; !host->warned && i < h->o.applications_count; i++) {
        const struct app *other = &h->apps[i];
        if (other == host->app || !other->described || !host_named(other, slice_str(host->path)) ||
            are_told_apart(other, host->app))
            continue;
        host->warned = true;
        log_warning("hosted", "two applications have the same path, and the first in the file gets all its clients",
                    "path=%s hint=\"set applications[].hosts or applications[].port\"", host->path);
    }
}

const char *hosted_url_host(const struct hosted *h, uint32_t index)
{
    return h->apps[index].url_host;
}
