/* config_acme.c: see config_acme.h. */
#include "config_acme.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "acme/acme_store.h"
#include "base/text.h"
#include "codec/text/ip_address.h"
#include "net/http_client.h"

enum { HTTP_PORT = 80, HTTPS_PORT = 443, NAME_BYTES_MAX = 253, LABEL_BYTES_MAX = 63 };

static bool is_label(struct slice label)
{
    for (size_t i = 0; i < label.len; i++)
        if (!isalnum((unsigned char)label.ptr[i]) && label.ptr[i] != '-')
            return false;
    return label.len > 0 && label.len <= LABEL_BYTES_MAX && label.ptr[0] != '-' && label.ptr[label.len - 1] != '-';
}

const char *config_check_acme_host(const char *text)
{
    struct ip_address address;
    struct slice rest = slice_str(text);
    if (strchr(text, '*'))
        return "is a wildcard, which needs a DNS challenge; list each name, or use certbot and listen.tls_certificate";
    if (ip_parse(rest, &address) == BG_OK)
        return "is an address; give a DNS name that leads to it";
    if (strpbrk(text, ", "))
        return "is not one name; write a list, or repeat the flag";
    bool is_name = rest.len <= NAME_BYTES_MAX;
    while (is_name && rest.ptr)
        is_name = is_label(slice_split(&rest, '.'));
    return is_name ? NULL : "is not a host name; write it as example.com, and an international one in its xn-- form";
}

const char *config_check_acme_url(const char *text)
{
    if (http_client_unavailable())
        return http_client_unavailable();
    bool is_good = slice_begins_nocase(slice_str(text), "https://") && http_client_url_valid(text);
    return is_good ? NULL : "is not an https:// URL without a user or password";
}

static const char *contradiction(const struct server_config *c)
{
    if (c->fleet)
        return "does not go with fleet, since a challenge may reach any gateway; end TLS at the load balancer, or give "
               "each gateway listen.tls_certificate";
    if (c->listen.acme_webroot)
        return "answers the challenges itself; remove listen.acme_webroot";
    if (c->listen.port == HTTP_PORT)
        return "makes listen the port for HTTPS, and opens port 80 itself; remove listen.port";
    if (c->acme.hosts_count > ACME_HOSTS_MAX)
        return "takes at most 100 hosts";
    if (strlen(c->acme.folder) > ACME_FOLDER_MAX)
        return "needs a folder with a shorter path";
    return http_client_unavailable();
}

/* Another spelling of the same names must not order another certificate. */
static void normalize_hosts(struct acme_settings *acme)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < acme->hosts_count; i++) {
        char *host = acme->hosts[i];
        for (char *c = host; *c; c++)
            *c = (char)tolower((unsigned char)*c);
        if (slice_among(slice_str(host), (const char *const *)acme->hosts, kept))
            free(host);
        else
            acme->hosts[kept++] = host;
    }
    acme->hosts_count = kept;
}

/* systemd sets STATE_DIRECTORY, to a list if the unit names several. */
static void set_default_folder(struct acme_settings *acme)
{
    char path[2 * ACME_FOLDER_MAX];
    const char *state = getenv("STATE_DIRECTORY");
    if (!state || !state[0])
        state = "/var/lib/beamgate";
    (void)snprintf(path, sizeof(path), "%.*s/acme", (int)strcspn(state, ":"), state);
    config_replace_text(&acme->folder, path);
}

/* Port 80 may be forwarded to another one, which the file then gives the redirect. */
static bool is_for_challenges(const struct listener_settings *l)
{
    return l->port == HTTP_PORT || l->https_redirect;
}

static void add_http_port(struct server_config *c)
{
    bool has_one = false;
    for (uint32_t i = 0; i < c->listeners_count; i++) {
        struct listener_settings *each = &c->listeners[i];
        if (each->port == HTTP_PORT && !each->https_redirect && !config_certificate_count(each))
            each->https_redirect = c->listen.port;
        has_one = has_one || is_for_challenges(each);
    }
    if (has_one)
        return;
    struct listener_settings *all = realloc(c->listeners, (c->listeners_count + 1) * sizeof(*all));
    assert_always(all);
    c->listeners = all;
    struct listener_settings *l = &all[c->listeners_count++];
    *l = (struct listener_settings){
        .port = HTTP_PORT, .https_redirect = c->listen.port, .proxy_protocol = c->listen.proxy_protocol};
    config_replace_text(&l->address, c->listen.address);
    config_replace_text(&l->tls_min_version, c->listen.tls_min_version);
}

static void warn_of_plain_twin(const struct server_config *c, const struct config_source *source)
{
    for (uint32_t i = 0; i < c->listeners_count; i++)
        if (c->listeners[i].port == c->listen.port && !config_certificate_count(&c->listeners[i]))
            config_warning(source->report, source->name, config_line_of(source, "listeners"),
                           "listeners: port %u has no TLS on %s; remove that entry and listen.address", c->listen.port,
                           c->listeners[i].address);
}

/* Each authority has its own folder, so that a trial with another one costs no certificate. */
static void set_files(struct server_config *c)
{
    char path[2 * ACME_FOLDER_MAX], digest[ACME_DIGEST_SIZE];
    const char *host = c->acme.url + strlen("https://");
    size_t host_len = strcspn(host, ":/?#,");
    acme_target_digest(&(struct acme_target){c->acme.url, c->acme.hosts, 0}, digest);
    (void)snprintf(path, sizeof(path), "%s/%.*s-%.8s", c->acme.folder,
                   host_len < LABEL_BYTES_MAX ? (int)host_len : LABEL_BYTES_MAX, host, digest);
    config_replace_text(&c->acme.authority_folder, path);
    (void)snprintf(path, sizeof(path), "%s/" ACME_CERTIFICATE_FILE, c->acme.authority_folder);
    config_replace_text(&c->acme.certificate_file, path);
}

/* Where ports are forwarded, the file says so by a port with https_redirect. */
static void warn_of_unusual_port(const struct server_config *c, const struct config_source *source)
{
    for (uint32_t i = 0; i < c->listeners_count; i++)
        if (c->listeners[i].https_redirect)
            return;
    if (c->listen.port != HTTPS_PORT)
        config_warning(source->report, source->name, config_line_of(source, "listen.port"),
                       "listen.port: with acme, port %u serves HTTPS and 443 stays closed; remove listen.port",
                       c->listen.port);
}

/* An authority of one's own may issue for any name. */
static void warn_of_private_names(const struct server_config *c, const struct config_source *source)
{
    for (uint32_t i = 0; strstr(c->acme.url, ".letsencrypt.org/") && i < c->acme.hosts_count; i++)
        if (!strchr(c->acme.hosts[i], '.'))
            config_warning(source->report, source->name, config_line_of(source, "acme.hosts"),
                           "acme.hosts: Let's Encrypt issues no certificate for %s; give a public name",
                           c->acme.hosts[i]);
}

static bool is_redirected(const struct listen_settings *l, const char *host)
{
    for (uint32_t i = 0; i < l->redirect_hosts_count; i++)
        if (strcasecmp(l->redirect_hosts[i], host) == 0)
            return true;
    return false;
}

/* The site's own name may also have files, or be served elsewhere as listen.host. */
static void warn_of_only_redirects(const struct server_config *c, const struct config_source *source)
{
    bool has_site = c->listen.host || c->listen.tls_certificate || c->listen.tls_certificates_count;
    for (uint32_t i = 0; i < c->acme.hosts_count; i++)
        has_site = has_site || !is_redirected(&c->listen, c->acme.hosts[i]);
    if (!has_site)
        config_warning(source->report, source->name, config_line_of(source, "listen.redirect_hosts"),
                       "listen.redirect_hosts: has all of acme.hosts, so no name is left to redirect to; remove the "
                       "site's own");
}

static void expand(struct server_config *c, const struct config_source *source)
{
    if (!c->acme.folder)
        set_default_folder(&c->acme);
    const char *problem = contradiction(c);
    if (problem) {
        config_error(source->report, source->name, config_line_of(source, "acme"), "acme: %s", problem);
        return;
    }
    normalize_hosts(&c->acme);
    set_files(c);
    warn_of_plain_twin(c, source);
    warn_of_unusual_port(c, source);
    warn_of_private_names(c, source);
    warn_of_only_redirects(c, source);
    add_http_port(c);
}

/* An entry of `listeners` does not inherit listen.address, which would show only at the first renewal. */
static void warn_of_hidden_challenges(const struct server_config *c, const struct config_source *source)
{
    struct listener_settings hidden = {0};
    for (uint32_t i = 0; i <= c->listeners_count; i++) {
        const struct listener_settings l = config_listener(c, i);
        if (!is_for_challenges(&l))
            continue;
        if (!config_is_loopback(l.address))
            return;
        hidden = l;
    }
    if (hidden.address && !config_is_loopback(c->listen.address))
        config_warning(source->report, source->name, config_line_of(source, "listeners"),
                       "listeners: port %u is open only on %s, so no certificate can be renewed; add address: \"%s\"",
                       hidden.port, hidden.address, c->listen.address);
    else if (hidden.address && c->acme.hosts_count)
        config_warning(source->report, source->name, config_line_of(source, "acme"),
                       "acme: port %u is open only on %s, where no public authority reaches it; remove listen",
                       hidden.port, hidden.address);
}

void config_expand_acme(struct server_config *c, const struct config_source *source)
{
    if (c->acme.hosts_count)
        expand(c, source);
    if (c->listen.acme_webroot || c->acme.authority_folder)
        warn_of_hidden_challenges(c, source);
}

/* The folder may come with the start (systemd), so only the start fails without it. */
void config_check_acme_files(const struct server_config *c, struct config_report *report)
{
    struct err e;
    if (!c->acme.hosts_count)
        return;
    if (c->acme.ca_file && http_client_check_ca_file(c->acme.ca_file, &e) != BG_OK)
        config_note(report, true, "acme.ca_file", e.text);
    if (!http_client_proxy_valid())
        config_note(report, true, "acme", "HTTPS_PROXY names no usable proxy");
    if (acme_store_check(c->acme.authority_folder, &e) != BG_OK)
        config_note(report, false, "acme.folder", e.text);
}
