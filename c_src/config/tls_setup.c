/*
 * tls_setup.c: see tls_setup.h.
 */
#include "config/tls_setup.h"

#include <stdio.h>

#include "base/text.h"

static enum tls_version version_of(const char *text)
{
    return strcmp(text, "1.3") == 0 ? TLS_1_3 : TLS_1_2;
}

struct tls_options tls_node_options(const struct node_settings *n)
{
    return (struct tls_options){
        .certificate = n->tls_certificate,
        .key = n->tls_key,
        .ca = n->tls_ca,
        .peer_optional = !is_on(n->tls_require_certificate),
        .min_version = version_of(n->tls_min_version),
        .may_renegotiate = true,
    };
}

struct tls_options tls_listener_options(const struct server_config *c, const struct listener_settings *l)
{
    bool names_managed_file =
        c->acme.hosts_count && slice_is(slice_optional(l->tls_certificate), c->acme.certificate_file);
    return (struct tls_options){
        .certificate = l->tls_certificate,
        .key = l->tls_key,
        .ca = l->tls_client_ca,
        .min_version = version_of(l->tls_min_version),
        .http = true,
        .is_managed = names_managed_file,
        .prefers_trusted = l->has_acme || names_managed_file,
        .http2 = c->listen.http2 == TOGGLE_UNSET ? config_has_pages(c) : is_on(c->listen.http2),
    };
}

struct tls_options tls_certificate_options(const struct server_config *c, const struct listener_settings *l, uint32_t i)
{
    struct tls_options o = tls_listener_options(c, l);
    if (l->has_acme && i-- == 0) {
        o.certificate = o.key = c->acme.certificate_file;
        o.is_managed = true;
        return o;
    }
    /* A live site's visitors may trust its files although this system does not. With tls_certificates alone, a private
     * authority comes first. */
    o.is_incumbent = l->has_acme && l->tls_certificate;
    if (l->tls_certificate && i == 0)
        return o;
    const struct certificate_settings *listed = &l->tls_certificates[l->tls_certificate ? i - 1 : i];
    o.certificate = listed->certificate;
    o.key = listed->key;
    o.is_managed = false;
    return o;
}

static void check(const struct tls_options *o, const char *where, struct config_report *report)
{
    struct err e = {0};
    struct tls_context *tls = o->certificate ? tls_context_new(o, &e) : NULL;
    if (o->certificate && !tls)
        config_note(report, true, where, e.text);
    if (tls && tls_context_unread(tls)) {
        err_set(&e, BG_EINVAL, 0, "certificate %s: not all of the chain can be read: %s", o->certificate,
                tls_context_unread(tls));
        config_note(report, false, where, e.text);
    }
    tls_context_free(tls);
}

void tls_check_files(const struct server_config *c, struct config_report *report)
{
    const struct tls_options node = tls_node_options(&c->node);
    check(&node, "node", report);
    for (uint32_t i = 0; i <= c->listeners_count; i++) {
        const struct listener_settings l = config_listener(c, i);
        char where[32] = "listen";
        if (i)
            snprintf(where, sizeof(where), "listeners[%u]", i - 1);
        for (uint32_t k = 0; k < config_certificate_count(&l); k++) {
            const struct tls_options o = tls_certificate_options(c, &l, k);
            check(&o, where, report);
        }
    }
}
