/* acme_report.c: see acme_report.h. A reason comes last in a finding, where a long one is cut. */
#include "acme_report.h"

#include <stdio.h>

#include "../certificates.h"
#include "../served_hosts.h"
#include "acme/acme_attempt.h"
#include "acme_client.h"
#include "codec/text/origin.h"

#define NEXT_ATTEMPT "Next attempt: %s, or sooner by `beamgate ctl certificates --retry`."
#define LOCK_OVERLAP_US UINT64_C(60000000) /* the time for which a deploy may run two gateways without a finding */

static struct tls_shown shown_for(const struct server *s, const char *host)
{
    return tls_context_shows(s->listeners[0].tls, slice_str(host));
}

static bool is_served(const struct server *s, const char *host)
{
    return certificates_serve(s, slice_str(host));
}

/* Returns a further sentence about a host that is not served, or "". */
static const char *trust_note(const struct server *s, const char *host)
{
    return shown_for(s, host).standing == TLS_UNTRUSTED ? " That of an earlier acme.url is not trusted." : "";
}

/* ---- failures ---- */

static void report_folder(const struct server *s, const struct err *store, struct health *h)
{
    bool has_just_started = s->timers.now_us - s->facts.started_us < LOCK_OVERLAP_US;
    bool awaits_predecessor = store->code == BG_EEXIST && has_just_started;
    if (store->code == BG_OK || awaits_predecessor)
        return;
    if (certificates_serve_acme(s))
        health_warning(h, SLICE_LIT("folder"), "No certificate can be ordered: %s.", store->text);
    else
        health_error(h, SLICE_LIT("folder"), "There is no valid certificate: %s.", store->text);
}

/* The name that suffers most from a failure of all: one without a certificate, else any that is sound. */
static const struct acme_name *most_affected(const struct server *s, const struct acme_state *state)
{
    const struct acme_name *sound = NULL;
    for (const struct acme_name *name = state->names; name < state->names + state->names_count; name++) {
        if (acme_name_is_failing(name))
            continue;
        if (!is_served(s, name->host))
            return name;
        sound = sound ? sound : name;
    }
    return sound ? sound : state->names;
}

static void report_authority(const struct server *s, const struct acme_status *status, struct health *h)
{
    char next[ACME_TIME_SIZE];
    const struct acme_name *name = most_affected(s, status->state);
    const char *at = acme_time_text(acme_schedule_next(status->state, time(NULL)).at, next);
    if (is_served(s, name->host))
        health_warning(h, SLICE_NONE,
                       "The old certificate serves, since an order has failed. " NEXT_ATTEMPT " Reason: %s.", at,
                       status->failure);
    else
        health_error(h, SLICE_NONE, "There is no valid certificate for %s.%s " NEXT_ATTEMPT " Reason: %s.", name->host,
                     trust_note(s, name->host), at, status->failure);
}

static const char *remedy(const struct acme_name *name)
{
    bool was_not_reached =
        slice_begins(slice_str(name->reason), SLICE_LIT(ACME_NOT_VALIDATED)) && !strstr(name->reason, ": caa:");
    return was_not_reached ? " It must lead to port 80 of this gateway, or leave acme.hosts." : "";
}

/* A finding has no room for a long reason, such as one with the link that resumes a paused account. */
static const char *reason_label(const struct acme_name *name)
{
    bool may_be_cut = strlen(name->reason) > FINDING_TEXT_BYTES / 2;
    return may_be_cut ? "That command shows all of the reason" : "Reason";
}

/* A name that does not lead here has no visitors to fail, so it is an error only where nothing is served. */
static void report_name(const struct server *s, const struct acme_state *state, const struct acme_name *name,
                        struct health *h)
{
    char next[ACME_TIME_SIZE], end[ACME_TIME_SIZE];
    const struct tls_shown shown = shown_for(s, name->host);
    const char *at = acme_next_attempt(state, name, next);
    if (is_served(s, name->host))
        health_warning(h, slice_str(name->host),
                       "%s gets no new certificate, and the old one serves until %s.%s " NEXT_ATTEMPT " %s: %s.",
                       name->host, acme_time_text(shown.validity.expires_s, end), remedy(name), at, reason_label(name),
                       name->reason);
    else
        (certificates_serve_acme(s) ? health_warning : health_error)(
            h, slice_str(name->host), "There is no valid certificate for %s.%s%s " NEXT_ATTEMPT " %s: %s.", name->host,
            trust_note(s, name->host), remedy(name), at, reason_label(name), name->reason);
}

void check_acme(const struct server *s, struct health *h)
{
    if (!s->acme)
        return;
    const struct acme_status status = acme_client_status(s->acme);
    report_folder(s, status.store, h);
    if (status.failure)
        report_authority(s, &status, h);
    for (uint32_t i = 0; i < status.state->names_count; i++)
        if (acme_name_is_failing(&status.state->names[i]))
            report_name(s, status.state, &status.state->names[i], h);
}

void check_acme_trust(const struct server *s, struct health *h)
{
    const struct acme_state *state = s->acme ? acme_client_status(s->acme).state : NULL;
    for (uint32_t i = 0; state && i < state->names_count; i++) {
        char end[ACME_TIME_SIZE];
        const struct tls_shown shown = shown_for(s, state->names[i].host);
        bool is_passed_over = state->names[i].is_certified && state->certificate.not_after > time(NULL) &&
                              shown.standing != TLS_UNUSABLE &&
                              strcmp(shown.file, s->config->acme.certificate_file) != 0;
        /* The clients of a private authority trust it, so only the URL tells that nobody will. */
        bool is_from_staging = shown.standing == TLS_UNTRUSTED && strstr(s->config->acme.url, "staging") &&
                               strcmp(shown.file, s->config->acme.certificate_file) == 0;
        if (is_passed_over)
            health_warning(h, SLICE_LIT("trust"),
                           "acme.url has issued a certificate, but this system does not trust it. So %s serves %s, "
                           "until %s. After a trial, remove acme.url.",
                           shown.file, state->names[i].host, acme_time_text(shown.validity.expires_s, end));
        else if (is_from_staging)
            health_warning(h, SLICE_LIT("trust"),
                           "%s has only the certificate of a staging server, which browsers refuse. After a trial, "
                           "remove acme.url (--ca-url).",
                           state->names[i].host);
        if (is_passed_over || is_from_staging)
            return;
    }
}

/* ---- origins ---- */

/* The node describes check_origin by a host, by patterns, or by words of its own, which say nothing about a host. */
static bool may_allow(struct slice origins, struct slice host)
{
    bool is_function = origins.len && origins.ptr[0] >= 'A' && origins.ptr[0] <= 'Z';
    if (is_function || slice_is(origins, "any") || slice_is(origins, "that of the request"))
        return true;
    while (origins.len) {
        struct slice each = slice_split(&origins, ' ');
        struct origin pattern = {.host = each};
        if (memchr(each.ptr, '/', each.len) && origin_parse_pattern(each, &pattern) != BG_OK)
            return true;
        if (origin_matches(&(struct origin){.host = host}, &(struct origin){.host = pattern.host}))
            return true;
    }
    return false;
}

/* Returns what a LiveView's socket allows, if there are such sockets and none allows the host. */
static struct slice refusing_origins(const struct server *s, struct slice host)
{
    struct hosted_socket socket;
    struct slice refusing = SLICE_NONE;
    for (size_t node = 0, pos = 0; hosted_next_socket(s->hosted, &node, &pos, &socket);) {
        if (!slice_is(socket.module, "Elixir.Phoenix.LiveView.Socket"))
            continue;
        if (may_allow(socket.origins, host))
            return SLICE_NONE;
        refusing = socket.origins;
    }
    return refusing;
}

/* Another application, which has no LiveView, may have the host. */
static bool is_one_of_several_sites(const struct server *s, struct slice host)
{
    const struct server_config *c = s->config;
    for (uint32_t i = 0; c->applications_count > 1 && i < c->applications_count; i++)
        if (slice_eq_nocase(host, slice_str(hosted_url_host(s->hosted, i))) ||
            slice_among(host, (const char *const *)c->applications[i].hosts, c->applications[i].hosts_count))
            return true;
    return false;
}

static bool allows_www_twin(const struct server *s, struct slice host)
{
    char with_www[sizeof("www.") + ACME_HOST_SIZE];
    (void)snprintf(with_www, sizeof(with_www), "www.%.*s", SLICE_ARGS(host));
    struct slice twin = slice_take(&host, SLICE_LIT("www.")) ? host : slice_str(with_www);
    return !refusing_origins(s, twin).len;
}

static bool has_host_for_live_views(const struct server *s)
{
    struct served_host host;
    for (uint32_t n = 0; served_host_at(s, n, &host); n++) {
        bool has_https = !host.is_learned || certificates_cover(s, host.name, 0);
        if (has_https && !served_host_is_redirected(s, host.name) && !refusing_origins(s, host.name).len)
            return true;
    }
    return false;
}

/* A further name may be for an API or for assets, where no browser opens a page. */
void check_acme_origins(const struct server *s, struct health *h)
{
    if (!s->hosted || !s->config->acme.hosts_count)
        return;
    bool works_elsewhere = has_host_for_live_views(s);
    for (uint32_t i = 0; i < s->config->acme.hosts_count; i++) {
        struct slice host = slice_str(s->config->acme.hosts[i]);
        struct slice allowed = refusing_origins(s, host);
        if (!allowed.len || served_host_target(s, host).len || is_one_of_several_sites(s, host))
            continue;
        if (works_elsewhere && !allows_www_twin(s, host))
            continue;
        health_warning(h, host,
                       "LiveViews will not work on %.*s, since the endpoint allows only the origin %.*s. %s, or "
                       "correct PHX_HOST or check_origin.",
                       SLICE_ARGS(host), SLICE_ARGS(allowed),
                       works_elsewhere ? "Add the name to listen.redirect_hosts (--redirect-host)"
                                       : "List that origin's host in acme.hosts and not in listen.redirect_hosts");
    }
}

/* ---- ctl ---- */

bool acme_report_name(void *server, uint32_t n, struct ctl_certificate *row)
{
    const struct server *s = server;
    if (!s->acme || n >= s->config->acme.hosts_count)
        return false;
    const struct acme_status status = acme_client_status(s->acme);
    const struct acme_name *name = n < status.state->names_count ? &status.state->names[n] : NULL;
    *row = (struct ctl_certificate){.host = name ? name->host : s->config->acme.hosts[n]};
    const struct tls_shown shown = shown_for(s, row->host);
    row->file = shown.file;
    row->is_trusted = shown.standing == TLS_TRUSTED;
    if (shown.file)
        acme_time_text(shown.validity.expires_s, row->expires);
    if (!name || status.store->code != BG_OK) {
        row->reason = status.store->code != BG_OK ? status.store->text : NULL;
        return true;
    }
    acme_next_attempt(status.state, name, row->next_attempt);
    row->failures = (uint64_t)(name->failures + (status.failure ? status.state->attempts.count : 0));
    row->reason = acme_name_is_failing(name) ? name->reason : status.failure;
    return true;
}
