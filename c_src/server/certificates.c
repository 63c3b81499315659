/*
 * certificates.c: see certificates.h. Which files there are is settled at the start, as renewing a certificate is
 * putting a new one in the place of the old. Each has its own watch, so one site's bad file holds up no other's
 * renewal.
 *
 * Invariant: either all contexts have what the last reload read, or none.
 */
#include "certificates.h"

#include <stdlib.h>
#include <time.h>

#include "acme/acme_store.h"
#include "base/log.h"
#include "config/tls_setup.h"
#include "ops/facts/health.h"
#include "served_hosts.h"

#define LOOK_US UINT64_C(3600000000) /* once an hour */

struct certificate {
    struct server *server;
    struct tls_options options;
    const struct listener_config *listener; /* NULL for the links to nodes */
    struct tls_context *tls;
    struct key_watch *watch;
    struct key_watch *ca_watch; /* a watch of its own, so that a bad pair keeps no CA trusted; NULL without a CA */
};

/* ---- expiry -------------------------------------------------------------------------------------------- */

/* Clients of ACME renew with a third of the lifetime left, so with a sixth left something is wrong. */
static int64_t overdue_at(struct tls_validity v)
{
    const int64_t longest_s = (int64_t)CERTIFICATE_SOON_DAYS * DAY_S, sixth_s = v.lifetime_s / 6;
    return v.expires_s - (sixth_s < longest_s ? sixth_s : longest_s);
}

/* Beside acme, the files that it has replaced may stay, and so may a staging server's. */
static bool is_superseded(const struct certificate *c)
{
    return c->options.prefers_trusted && tls_context_is_superseded(c->listener->tls, c->tls);
}

static const char *remedy(const struct certificate *c)
{
    if (c->options.is_managed)
        return "The finding `acme` says why it is not renewed.";
    return key_watch_status(c->watch).is_followed ? "Put a new one in its place."
                                                  : "Put a new one in its place and run `beamgate ctl reload`.";
}

static void warn(const struct certificate *c, int64_t now)
{
    int64_t left = tls_context_validity(c->tls).expires_s - now;
    struct slice file = slice_str(c->options.certificate);
    if (is_superseded(c))
        return;
    if (left < 0)
        log_error("server", "certificate has expired", "file=%s hint=\"%s\"", log_text(file), remedy(c));
    else if (now > overdue_at(tls_context_validity(c->tls)) && !c->options.is_managed)
        log_warning("server", "certificate expires soon", "file=%s days=%lld hint=\"%s\"", log_text(file),
                    (long long)(left / DAY_S), remedy(c));
}

static void note_earliest(struct tls_validity v, int64_t *end, int64_t *overdue)
{
    *end = v.expires_s < *end ? v.expires_s : *end;
    *overdue = overdue_at(v) < *overdue ? overdue_at(v) : *overdue;
}

/* Returns whether the number of days has changed. */
static bool update_metrics(struct server *s, int64_t now)
{
    int64_t end = INT64_MAX, overdue = INT64_MAX;
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++)
        if (!is_superseded(c))
            note_earliest(tls_context_validity(c->tls), &end, &overdue);
    for (uint32_t i = 0; i < s->config->acme.hosts_count; i++) {
        struct slice host = slice_str(s->config->acme.hosts[i]);
        if (certificates_serve(s, host))
            note_earliest(tls_context_shows(s->listeners[0].tls, host).validity, &end, &overdue);
    }
    uint64_t days = end == INT64_MAX || end < now ? 0 : (uint64_t)(end - now) / DAY_S;
    bool has_changed = s->metrics.value[METRIC_TLS_CERTIFICATE_DAYS] != days;
    s->metrics.value[METRIC_TLS_CERTIFICATE_DAYS] = days;
    s->metrics.value[METRIC_TLS_CERTIFICATE_EXPIRY] = end == INT64_MAX ? 0 : (uint64_t)end;
    s->metrics.value[METRIC_TLS_CERTIFICATE_OVERDUE] = end == INT64_MAX ? 0 : (uint64_t)overdue;
    return has_changed;
}

/* Warns once a day. */
static void on_look(struct timer *t)
{
    struct server *s = container_of(t, struct server, certificate_timer);
    bool is_new_day = update_metrics(s, time(NULL));
    for (uint32_t i = 0; is_new_day && i < s->certificates_count; i++)
        warn(&s->certificates[i], time(NULL));
    if (timer_arm_in(&s->timers, t, LOOK_US) != BG_OK)
        log_error("server", "no memory for a timer: nobody will be warned before a certificate ends", "");
}

void check_certificates(const struct server *s, struct health *h)
{
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++) {
        const struct tls_validity v = tls_context_validity(c->tls);
        const char *file = c->options.certificate;
        const char *what = v.is_of_intermediate ? "An intermediate certificate in" : "The certificate";
        long long left_s = v.expires_s - time(NULL), days = left_s / DAY_S;
        if (left_s > (long long)CERTIFICATE_SOON_DAYS * DAY_S || is_superseded(c))
            continue;
        if (left_s < 0 && v.is_of_intermediate) /* Clients may have another path to a root. */
            health_warning(h, slice_str(file), "%s %s has expired. %s", what, file, remedy(c));
        else if (left_s < 0)
            health_error(h, slice_str(file), "%s %s has expired. %s", what, file, remedy(c));
        else if (time(NULL) > overdue_at(v) && !c->options.is_managed)
            health_warning(h, slice_str(file), "%s %s expires within %lld day%s. %s", what, file, days + 1,
                           days ? "s" : "", remedy(c));
    }
}

/* ---- names --------------------------------------------------------------------------------------------- */

static bool is_on_port(const struct certificate *c, uint32_t port)
{
    return c->listener && (!port || c->listener->port == port);
}

bool certificates_cover(const struct server *s, struct slice host, uint32_t port)
{
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++)
        if (is_on_port(c, port) && tls_context_covers(c->tls, host))
            return true;
    return false;
}

static bool is_configured_file(const struct server *s, const char *file)
{
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++)
        if (strcmp(file, c->options.certificate) == 0)
            return true;
    return false;
}

bool certificates_serve(const struct server *s, struct slice host)
{
    const struct tls_shown shown = tls_context_shows(s->listeners[0].tls, host);
    if (shown.standing != TLS_UNTRUSTED)
        return shown.standing == TLS_TRUSTED;
    const char *folder = s->config->acme.authority_folder;
    bool is_of_present_authority =
        folder && slice_begins(slice_str(shown.file), slice_str(folder)) && shown.file[strlen(folder)] == '/';
    return is_of_present_authority || is_configured_file(s, shown.file);
}

bool certificates_serve_acme(const struct server *s)
{
    for (uint32_t i = 0; i < s->config->acme.hosts_count; i++)
        if (certificates_serve(s, slice_str(s->config->acme.hosts[i])))
            return true;
    return false;
}

struct slice certificates_first_name(const struct server *s)
{
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++)
        if (c->listener && tls_context_first_name(c->tls).len)
            return tls_context_first_name(c->tls);
    return SLICE_NONE;
}

/* A self-signed certificate behind a proxy only encrypts the last hop, where nobody compares names. */
static bool shows_clients_a_certificate(const struct server *s, uint32_t port)
{
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++) {
        bool is_for_proxy = s->config->listen.trusted_proxies_count && tls_context_is_self_signed(c->tls);
        bool exists = tls_context_validity(c->tls).expires_s != INT64_MAX;
        if (is_on_port(c, port) && exists && !is_for_proxy)
            return true;
    }
    return false;
}

/* The finding `acme` speaks for the names that it orders. */
void check_certificate_names(const struct server *s, struct health *h)
{
    const struct acme_settings *acme = &s->config->acme;
    struct served_host host;
    for (uint32_t n = 0; served_host_at(s, n, &host); n++) {
        bool is_ordered = slice_among(host.name, (const char *const *)acme->hosts, acme->hosts_count);
        if (!is_ordered && shows_clients_a_certificate(s, host.port) && !certificates_cover(s, host.name, host.port))
            health_warning(
                h, host.name,
                "No certificate covers the host %.*s, so its clients refuse HTTPS. Get one with that name%s.",
                SLICE_ARGS(host.name), host.is_learned ? ", or correct the endpoint's url (PHX_HOST)" : "");
    }
}

/* Tells whether `next` covers one of the served hosts that c covers. If c covers none, its own first name stands for
 * them, unless c is a self-signed stopgap. */
static bool keeps_a_host(const struct certificate *c, const struct tls_context *next, struct err *e)
{
    struct served_host host;
    struct slice lost = SLICE_NONE;
    if (!c->listener || c->options.is_managed)
        return true;
    for (uint32_t n = 0; served_host_at(c->server, n, &host); n++) {
        bool is_covered = tls_context_covers(c->tls, host.name);
        bool is_lacking = !certificates_cover(c->server, host.name, 0);
        if (tls_context_covers(next, host.name) && (is_covered || is_lacking))
            return true;
        lost = is_covered ? host.name : lost;
    }
    if (!lost.len && !tls_context_is_self_signed(c->tls))
        lost = tls_context_first_name(c->tls);
    if (!lost.len || tls_context_covers(next, lost))
        return true;
    err_set(e, BG_EINVAL, 0, "the new certificate does not cover %.*s, unlike the old one", SLICE_ARGS(lost));
    return false;
}

/* ---- following the files ------------------------------------------------------------------------------- */

struct stored_search {
    struct tls_context *tls;
    const struct acme_settings *acme;
};

static void add_stored(void *ctx, const char *path)
{
    const struct stored_search *search = ctx;
    tls_context_add_stored(search->tls, path, search->acme->hosts, search->acme->hosts_count);
}

/* A managed certificate brings those of the ACME folder that serve a listed name better or longer. */
static struct tls_context *new_context(const struct certificate *c, const struct tls_options *o, struct err *e)
{
    struct stored_search search = {tls_context_new(o, e), &c->server->config->acme};
    if (search.tls && c->options.is_managed)
        acme_store_each_certificate(search.acme->authority_folder, add_stored, &search);
    return search.tls;
}

static void *load_context(const void *ctx, struct err *e)
{
    const struct certificate *c = ctx;
    struct tls_options o = c->options;
    o.ca = NULL;
    o.is_managed = false; /* Only the start goes on without a certificate. */
    return new_context(c, &o, e);
}

static void *load_ca(const void *ctx, struct err *e)
{
    const struct certificate *c = ctx;
    struct tls_options o = c->options;
    o.certificate = o.key = NULL;
    return tls_context_new(&o, e);
}

/* Returns why peers that accept c would refuse `next`, or NULL. The text may be that of e. */
static const char *drawback(const struct certificate *c, const struct tls_context *next, struct err *e)
{
    bool is_lone = !tls_context_has_intermediate(next) && !tls_context_is_self_signed(next);
    if (tls_context_is_current(c->tls) && !tls_context_is_current(next))
        return "the new certificate has expired or is not valid yet";
    if (is_lone && tls_context_has_intermediate(c->tls) && !c->options.is_managed)
        return "the new certificate comes without an intermediate, unlike the old one";
    return keeps_a_host(c, next, e) ? NULL : e->text;
}

static bool may_take_context(const void *ctx, const void *next, struct err *e)
{
    const struct certificate *c = ctx;
    struct err room;
    const char *why = drawback(c, next, &room);
    if (why)
        err_set(e, BG_EINVAL, 0, "%s%s", why, c->options.is_managed ? "" : "; `beamgate ctl reload` takes it anyway");
    return !why;
}

static void take_ca(void *ctx, void *next)
{
    const struct certificate *c = ctx;
    tls_context_replace(c->tls, next);
}

static void take_context(void *ctx, void *next)
{
    const struct certificate *c = ctx;
    tls_context_replace(c->tls, next);
    update_metrics(c->server, time(NULL));
    warn(c, time(NULL));
}

static void free_context(void *tls)
{
    tls_context_free(tls);
}

void certificates_look_now(struct server *s)
{
    for (uint32_t i = 0; i < s->certificates_count; i++)
        if (s->certificates[i].options.is_managed)
            key_watch_now(s->certificates[i].watch);
}

/* ---- life ---------------------------------------------------------------------------------------------- */

/* Returns false without memory. */
static bool watch_ca(struct certificate *c)
{
    static const struct key_kind kind = {.noun = "CA",
                                         .taken = "CA file read again",
                                         .rejected = "CA file not reloaded, the old one stays",
                                         .load = load_ca,
                                         .take = take_ca,
                                         .free = free_context};
    const struct key_watch_options o = {&kind, c, &c->options.ca, 1};
    c->ca_watch = c->options.ca ? key_watch_new(&c->server->key_watches, &o) : NULL;
    return c->ca_watch || !c->options.ca;
}

static struct tls_context *add(struct server *s, const struct tls_options *o, const struct listener_config *listener,
                               struct err *e)
{
    static const struct key_kind kind = {.noun = "certificate",
                                         .taken = "certificate read again",
                                         .rejected = "certificate not reloaded, the old one stays",
                                         .load = load_context,
                                         .may_take = may_take_context,
                                         .take = take_context,
                                         .free = free_context};
    struct certificate *c = &s->certificates[s->certificates_count++];
    const char *paths[] = {o->certificate, strcmp(o->key, o->certificate) != 0 ? o->key : NULL};
    const struct key_watch_options watch = {&kind, c, paths, ARRAY_SIZE(paths)};
    *c = (struct certificate){.server = s, .options = *o, .listener = listener};
    c->watch = key_watch_new(&s->key_watches, &watch);
    if (!c->watch || !watch_ca(c))
        err_set(e, BG_ENOMEM, 0, "no memory for the listeners");
    else
        c->tls = new_context(c, o, e);
    return c->tls;
}

static int add_node(struct server *s, struct err *e)
{
    const struct tls_options o = tls_node_options(&s->config->node);
    s->node_tls = o.certificate ? add(s, &o, NULL, e) : NULL;
    return s->node_tls || !o.certificate ? BG_OK : BG_EINVAL;
}

static int add_listener(struct server *s, uint32_t i, struct err *e)
{
    const struct listener_settings l = config_listener(s->config, i);
    struct listener_config *to = &s->listeners[i];
    *to = (struct listener_config){.address = l.address,
                                   .port = l.port,
                                   .ipv6_only = config_has_ipv4_port(s->config, l.port),
                                   .https_redirect = l.https_redirect,
                                   .proxy_protocol = is_on(l.proxy_protocol),
                                   .http2 = tls_listener_options(s->config, &l).http2};
    for (uint32_t k = 0; k < config_certificate_count(&l); k++) {
        const struct tls_options o = tls_certificate_options(s->config, &l, k);
        struct tls_context *tls = add(s, &o, to, e);
        if (!tls)
            return BG_EINVAL;
        if (to->tls)
            tls_context_add_alternative(to->tls, tls);
        else
            to->tls = tls;
    }
    return BG_OK;
}

/* Plain: who needs more than a token puts a proxy in front. */
static void add_admin(struct server *s)
{
    const struct admin_settings *a = &s->config->admin;
    if (a->port)
        s->listeners[s->listeners_count++] =
            (struct listener_config){.address = a->address, .port = a->port, .admin = true};
}

int certificates_start(struct server *s, struct err *e)
{
    size_t most = 1; /* that of the node */
    s->listeners_count = s->config->listeners_count + 1;
    for (uint32_t i = 0; i < s->listeners_count; i++)
        most += 2 + config_listener(s->config, i).tls_certificates_count;
    s->listeners = calloc(s->listeners_count + 1, sizeof(*s->listeners));
    s->certificates = calloc(most, sizeof(*s->certificates));
    if (!s->listeners || !s->certificates)
        return err_set(e, BG_ENOMEM, 0, "no memory for the listeners");
    int rc = add_node(s, e);
    for (uint32_t i = 0; i < s->listeners_count && rc == BG_OK; i++)
        rc = add_listener(s, i, e);
    add_admin(s);
    if (rc != BG_OK || s->certificates_count == 0)
        return rc;
    for (uint32_t i = 0; i < s->certificates_count; i++)
        warn(&s->certificates[i], time(NULL));
    update_metrics(s, time(NULL));
    s->certificate_timer.fn = on_look;
    return timer_arm_in(&s->timers, &s->certificate_timer, LOOK_US);
}

void certificates_stop_watching(struct server *s)
{
    timer_disarm(&s->timers, &s->certificate_timer);
    for (uint32_t i = 0; i < s->certificates_count; i++) {
        key_watch_free(s->certificates[i].watch);
        key_watch_free(s->certificates[i].ca_watch);
    }
}

void certificates_end(struct server *s)
{
    for (uint32_t i = 0; i < s->certificates_count; i++)
        tls_context_free(s->certificates[i].tls);
    free(s->certificates);
    free(s->listeners);
}

/* ---- reload -------------------------------------------------------------------------------------------- */

int certificates_prepare(struct server *s, const struct server_config *now, struct config_report *report)
{
    (void)now;
    for (const struct certificate *c = s->certificates; c < s->certificates + s->certificates_count; c++) {
        struct err e;
        if (c->ca_watch && !key_watch_prepare(c->ca_watch, &e)) {
            config_note(report, true, "tls", e.text);
            return BG_EINVAL;
        }
        if (c->options.is_managed) /* No operator changes it, and its watch is always on. */
            continue;
        const struct tls_context *next = key_watch_prepare(c->watch, &e);
        if (!next) {
            config_note(report, true, "tls", e.text);
            return BG_EINVAL;
        }
        if (!keeps_a_host(c, next, &e))
            config_note(report, false, c->options.certificate, e.text);
    }
    return BG_OK;
}

void certificates_apply(struct server *s, const struct server_config *before, const struct server_config *now)
{
    (void)before;
    (void)now;
    for (uint32_t i = 0; i < s->certificates_count; i++) {
        key_watch_apply(s->certificates[i].watch);
        if (s->certificates[i].ca_watch)
            key_watch_apply(s->certificates[i].ca_watch);
        tls_context_renew_ticket_keys(s->certificates[i].tls);
    }
}

void certificates_drop(struct server *s)
{
    for (uint32_t i = 0; i < s->certificates_count; i++) {
        key_watch_drop(s->certificates[i].watch);
        if (s->certificates[i].ca_watch)
            key_watch_drop(s->certificates[i].ca_watch);
    }
}
