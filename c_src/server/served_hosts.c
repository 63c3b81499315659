/* served_hosts.c: see served_hosts.h. */
#include "served_hosts.h"

#include "certificates.h"
#include "codec/text/host_name.h"

/* Phoenix says localhost where nobody has named a host. */
static const char *endpoint_host(const struct server *s, uint32_t application)
{
    const char *host = s->hosted ? hosted_url_host(s->hosted, application) : "";
    return host[0] && strcmp(host, "localhost") != 0 ? host : NULL;
}

/* An IPv6 address loses its brackets, and a name its final dot. */
static struct slice bare_host(const char *host)
{
    size_t len = strlen(host);
    return host[0] == '[' && len > 2 ? slice_make(host + 1, len - 2) : host_name_relative(slice_make(host, len));
}

bool served_host_at(const struct server *s, uint32_t n, struct served_host *host)
{
    const struct server_config *c = s->config;
    if (c->listen.host && n-- == 0) {
        *host = (struct served_host){.name = bare_host(c->listen.host)};
        return true;
    }
    if (n < c->acme.hosts_count) {
        *host = (struct served_host){.name = slice_str(c->acme.hosts[n])};
        return true;
    }
    n -= c->acme.hosts_count;
    for (uint32_t i = 0; i < c->applications_count; i++) {
        const struct application_settings *a = &c->applications[i];
        const char *learned = a->hosts_count ? NULL : endpoint_host(s, i);
        uint32_t count = learned ? 1 : a->hosts_count;
        if (n < count) {
            *host = (struct served_host){bare_host(learned ? learned : a->hosts[n]), a->port, learned != NULL};
            return true;
        }
        n -= count;
    }
    if (n >= c->listen.redirect_hosts_count)
        return false;
    *host = (struct served_host){.name = slice_str(c->listen.redirect_hosts[n])};
    return true;
}

struct slice served_host_for_redirect(void *server, struct slice asked)
{
    const struct server *s = server;
    struct served_host host;
    struct slice first = SLICE_NONE;
    bool fits_wildcard = false;
    for (uint32_t n = 0; served_host_at(s, n, &host); n++) {
        if (host_name_same(host.name, asked))
            return host.name;
        fits_wildcard = fits_wildcard || host_name_fits_wildcard(asked, host.name);
        if (!first.len && !host_name_is_wildcard(host.name))
            first = host.name;
    }
    if (fits_wildcard || certificates_cover(s, host_name_relative(asked), 0))
        return host_name_relative(asked);
    return first.len ? first : certificates_first_name(s);
}

bool served_host_is_redirected(const struct server *s, struct slice host)
{
    const struct listen_settings *l = &s->config->listen;
    for (uint32_t i = 0; i < l->redirect_hosts_count; i++)
        if (host_name_same(slice_str(l->redirect_hosts[i]), host))
            return true;
    return false;
}

static bool is_www_of(struct slice name, struct slice domain)
{
    return slice_begins_nocase(name, "www.") && host_name_same(slice_drop(name, strlen("www.")), domain);
}

static bool is_endpoint_host(const struct server *s, struct slice name)
{
    for (uint32_t i = 0; i < s->config->applications_count; i++)
        if (endpoint_host(s, i) && host_name_same(bare_host(endpoint_host(s, i)), name))
            return true;
    return false;
}

/* How well a host suits as the target of a redirect, in rising order. */
enum target_rank { NO_TARGET, ANY_HOST, ENDPOINT_HOST, LISTEN_HOST, WWW_TWIN };

static enum target_rank rank_as_target(const struct server *s, const struct served_host *host, struct slice asked)
{
    const struct server_config *c = s->config;
    if (served_host_is_redirected(s, host->name) || host_name_is_wildcard(host->name))
        return NO_TARGET;
    if (is_www_of(asked, host->name) || is_www_of(host->name, asked))
        return WWW_TWIN;
    if (c->listen.host && host_name_same(bare_host(c->listen.host), host->name))
        return LISTEN_HOST;
    /* Without PHX_HOST, a generated endpoint says example.com. */
    bool lacks_certificate = host->is_learned && s->listeners[0].tls && !certificates_cover(s, host->name, 0);
    return is_endpoint_host(s, host->name) && !lacks_certificate ? ENDPOINT_HOST : ANY_HOST;
}

struct slice served_host_target(const struct server *s, struct slice asked)
{
    struct served_host host;
    struct slice best = SLICE_NONE;
    enum target_rank best_rank = NO_TARGET;
    if (!served_host_is_redirected(s, asked))
        return SLICE_NONE;
    for (uint32_t n = 0; served_host_at(s, n, &host); n++) {
        enum target_rank rank = rank_as_target(s, &host, asked);
        if (rank > best_rank) {
            best = host.name;
            best_rank = rank;
        }
    }
    return best;
}

struct slice served_host_moved_to(void *server, struct slice asked)
{
    return served_host_target(server, asked);
}
