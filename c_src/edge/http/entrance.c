/*
 * entrance.c: see entrance.h. Knows no protocol itself; it says in which order a connection passes through the hands of
 * those that do.
 *
 * Invariant: whoever is not let in has been counted, and the reason is in the log.
 */
#include "edge/http/entrance.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "net/listener.h"
#include "net/preamble.h"

enum { LOOK_US = 250000 }; /* between two looks for the header of a proxy that the log has named */
enum { ADMIN_ROOM = 64 };  /* for operators, when clients have taken all of LIMIT_CONNECTIONS */

struct way {
    struct entrance *entrance;
    const struct listener_config *config;
    struct listener *listener;
};

struct entrance {
    struct entrance_options o;
    struct way *ways; /* one per listener */
    struct preamble_step proxy;
    struct preamble_step tls;
    struct ip_address untrusted; /* the last that was told of, see tell_untrusted() */
    struct untrusted_proxy proxy_seen;
    bool has_pages;
};

static void refuse(const struct way *w, int fd, unsigned status)
{
    metric_inc(w->entrance->o.metrics, METRIC_CLIENT_REFUSED);
    if (w->config->tls)
        close(fd); /* an answer would cost a handshake */
    else
        http_refuse(fd, status);
}

/* From here on it speaks HTTP in plaintext. */
static void to_http(void *ctx, struct conn *c)
{
    const struct way *w = ctx;
    http_server_adopt(w->entrance->o.http, c);
}

static void on_starved(void *ctx, int fd)
{
    const struct way *w = ctx;
    client_source_count(&(struct client_source){.admin = w->config->admin}, w->entrance->o.metrics, OUTCOME_FAILED,
                        "no file descriptor is free; raise LimitNOFILE");
    refuse(w, fd, 503);
}

/* Whoever is in already keeps his place; accepting only pauses, so nobody is turned away for the others' haste. */
static void pace(struct way *w)
{
    const uint64_t least_us = 10000; /* shorter pauses cost more than they smooth */
    uint64_t us = gate_pause_us(w->entrance->o.gate, w->entrance->o.timers->now_us);
    if (us)
        listener_pause(w->listener, us > least_us ? us : least_us);
}

static bool is_trusted(const struct entrance_options *o, const struct client_source *from)
{
    return ip_in_ranges(&from->address, o->trusted, o->trusted_count);
}

/* The client's address is known, as far as the connection tells it. A trusted proxy is not counted itself: its clients
 * are, when their requests have been read (entrance_identify). Neither is an operator, who may come from the address of
 * all clients. Only a connect that is admitted counts against the rate of all, or one address could use that up. */
static void let_in(void *ctx, struct conn *c)
{
    struct way *w = ctx;
    struct client_source *from = &c->from;
    struct entrance_options *o = &w->entrance->o;
    from->shared = is_trusted(o, from);
    if (!from->admin && !from->shared) {
        if (!gate_enter(o->gate, from, o->timers->now_us)) {
            refuse(w, conn_detach(c), 429);
            return;
        }
        c->cpu.key = cpu_key_of(from);
    }
    if (!from->admin)
        pace(w);
    if (w->config->tls)
        preamble_shake(&w->entrance->tls, c, w->config->tls, w);
    else
        to_http(w, c);
}

static void refuse_stranger(struct way *w, int fd, const struct client_source *from)
{
    metric_inc(w->entrance->o.metrics, METRIC_PROXY_REFUSED);
    log_limited(LOG_WARNING, "edge", "proxy refused",
                "peer=%s reason=\"not a trusted proxy\" hint=\"see listen.trusted_proxies\"", from->text);
    client_source_count(from, w->entrance->o.metrics, OUTCOME_REFUSED, "the proxy is not in listen.trusted_proxies");
    close(fd);
}

static uint32_t clients(const struct entrance *en)
{
    return entrance_count(en) + http_server_count(en->o.http) + en->o.others(en->o.ctx);
}

bool entrance_has_descriptor(const struct entrance *en)
{
    uint32_t most = en->o.limits->descriptors;
    return !most || clients(en) + en->o.metrics->value[METRIC_PAGE_CONNECTIONS] < most;
}

static bool is_full(const struct way *w)
{
    const struct entrance *en = w->entrance;
    uint32_t room = en->o.limits->value[LIMIT_CONNECTIONS] + (w->config->admin ? ADMIN_ROOM : 0);
    return clients(en) >= room || (!w->config->admin && !entrance_has_descriptor(en));
}

static void on_accepted(void *ctx, int fd, const struct sockaddr *peer)
{
    struct way *w = ctx;
    struct entrance_options *o = &w->entrance->o;
    struct client_source from;
    client_source_init(&from, peer, o->timers->now_us);
    from.admin = w->config->admin;
    from.browses = w->entrance->has_pages && !from.admin;
    from.http2 = w->config->http2;
    from.https_redirect = w->config->https_redirect;
    from.local_port = listener_port(w->listener);
    if (!from.admin)
        metric_inc(o->metrics, METRIC_CLIENT_ACCEPTED);
    /* Who is between two requests has least to lose. */
    if (is_full(w) && !http_server_make_room(o->http) &&
        limit_refuse(o->limits, LIMIT_CONNECTIONS, 0, slice_str(from.text))) {
        refuse(w, fd, 503);
        return;
    }
    if (w->config->proxy_protocol && !is_trusted(o, &from)) {
        refuse_stranger(w, fd, &from);
        return;
    }
    struct conn *c = conn_new(o->conns, fd, &from);
    if (c && w->config->proxy_protocol)
        preamble_read_proxy(&w->entrance->proxy, c, w);
    else if (c)
        let_in(w, c);
}

static int way_open(struct way *w, struct err *e)
{
    const struct entrance_options *o = &w->entrance->o;
    const struct listener_options lo = {
        .loop = o->loop,
        .timers = o->timers,
        .address = w->config->address,
        .port = w->config->port,
        .reuse_port = w->config->reuse_port,
        .ipv6_only = w->config->ipv6_only,
        .accepted = on_accepted,
        .starved = on_starved,
        .ctx = w,
    };
    w->listener = listener_new(&lo, e);
    if (!w->listener)
        return BG_ESYS;
    log_info("edge", w->config->admin ? "listening for operators" : "listening for clients",
             "address=%s port=%u tls=%s proxy_protocol=%s max_connections=%u", w->config->address,
             listener_port(w->listener), w->config->tls ? "yes" : "no", w->config->proxy_protocol ? "yes" : "no",
             o->limits->value[LIMIT_CONNECTIONS]);
    return BG_OK;
}

static void start_steps(struct entrance *en, const struct entrance_options *o)
{
    en->o = *o;
    en->proxy.done = let_in;
    en->tls.done = to_http;
    conn_queue_init(&en->proxy.queue);
    conn_queue_init(&en->tls.queue);
}

struct entrance *entrance_new(const struct entrance_options *o, struct err *e)
{
    struct entrance *en = calloc(1, sizeof(*en));
    if (en)
        en->ways = calloc(o->listeners_count, sizeof(*en->ways));
    if (!en || !en->ways) {
        free(en);
        err_set(e, BG_ENOMEM, 0, "no memory");
        return NULL;
    }
    start_steps(en, o);
    for (uint32_t i = 0; i < o->listeners_count; i++) {
        en->ways[i] = (struct way){.entrance = en, .config = &o->listeners[i]};
        if (way_open(&en->ways[i], e) != BG_OK) {
            entrance_free(en);
            return NULL;
        }
    }
    for (uint32_t i = 0; i < o->listeners_count; i++) {
        if (listener_take_siblings(en->ways[i].listener, e) != BG_OK) {
            entrance_free(en);
            return NULL;
        }
    }
    listener_tell_unused();
    return en;
}

void entrance_pause(struct entrance *en, uint64_t pause_us)
{
    for (uint32_t i = 0; i < en->o.listeners_count; i++)
        if (!en->ways[i].config->admin)
            listener_pause(en->ways[i].listener, pause_us);
}

void entrance_stop(struct entrance *en)
{
    for (uint32_t i = 0; i < en->o.listeners_count; i++)
        if (en->ways[i].listener && !en->ways[i].config->admin)
            listener_stop(en->ways[i].listener);
}

void entrance_drop_quiet(struct entrance *en)
{
    conn_queue_drop_quiet(&en->proxy.queue);
    conn_queue_drop_quiet(&en->tls.queue);
}

void entrance_free(struct entrance *en)
{
    if (!en)
        return;
    for (uint32_t i = 0; i < en->o.listeners_count; i++)
        listener_free(en->ways[i].listener);
    conn_queue_drop(&en->proxy.queue);
    conn_queue_drop(&en->tls.queue);
    free(en->ways);
    free(en);
}

static const char *address_header(const struct entrance_options *o)
{
    return o->client_address_header ? o->client_address_header : "X-Forwarded-For";
}

/* Any stranger can send a forwarding header, but not from such an address. */
static bool ip_is_internal(const struct ip_address *ip)
{
    const uint8_t *b = ip->bytes, *v4 = b + 12;
    if (!ip_is_v4(ip))
        return (b[0] & 0xfe) == 0xfc || b[0] == 0;
    return v4[0] == 10 || v4[0] == 127 || (v4[0] == 172 && (v4[1] & 0xf0) == 16) || (v4[0] == 192 && v4[1] == 168) ||
           (v4[0] == 100 && (v4[1] & 0xc0) == 64);
}

/* A proxy that nobody has named: all its clients count as one, which shows only when they are many. Told once, until
 * another does the same. */
static void tell_untrusted(struct entrance *en, const struct http_head *h, const struct client_source *from)
{
    uint32_t pos = 0;
    struct slice says;
    uint64_t now_us = en->o.timers->now_us;
    bool is_told = ip_same(&from->peer, &en->untrusted);
    if ((is_told && now_us - en->proxy_seen.at_us < LOOK_US) ||
        !http_header_next(h, address_header(&en->o), &pos, &says))
        return;
    if (ip_is_internal(&from->peer)) {
        en->proxy_seen.at_us = now_us;
        ip_text(&from->peer, en->proxy_seen.address);
    }
    if (is_told)
        return;
    en->untrusted = from->peer;
    char message[160];
    snprintf(message, sizeof(message), "%s is ignored: it comes from an address that is not trusted",
             address_header(&en->o));
    log_limited(LOG_WARNING, "edge", message,
                "peer=%s says=%s hint=\"if this is your proxy, give --trusted-proxy or listen.trusted_proxies; until "
                "then its clients share the limits of one, and force_ssl redirects them for ever\"",
                from->text, log_text(says));
}

static bool identify(struct entrance *en, const struct http_head *h, struct client_source *from, bool known,
                     bool is_page)
{
    const struct entrance_options *o = &en->o;
    bool moves = from->browses != is_page;
    if (from->admin)
        return true;
    from->browses = is_page;
    if (!is_trusted(o, from)) {
        tell_untrusted(en, h, from);
        if (!moves && (!from->kept || known))
            return true;
        gate_leave(o->gate, from, o->timers->now_us);
    } else {
        client_source_forwarded(from, h, address_header(o), o->trusted, o->trusted_count);
    }
    return (known ? gate_return : gate_enter)(o->gate, from, o->timers->now_us);
}

bool entrance_identify(struct entrance *en, const struct http_head *h, struct client_source *from, bool known,
                       bool is_page)
{
    bool admitted = identify(en, h, from, known, is_page);
    bool proxy_has_connected_for_it = from->shared && !from->kept;
    if (!admitted && proxy_has_connected_for_it)
        gate_uncount_connect(en->o.gate);
    if (admitted && (!from->kept || from->forwarded))
        client_source_count(from, en->o.metrics, OUTCOME_OK, NULL);
    return admitted;
}

const struct untrusted_proxy *entrance_untrusted_proxy(const struct entrance *en)
{
    return &en->proxy_seen;
}

void entrance_expect_pages(struct entrance *en)
{
    en->has_pages = true;
}

uint32_t entrance_count(const struct entrance *en)
{
    return en->proxy.queue.count + en->tls.queue.count;
}

uint16_t entrance_port(const struct entrance *en, uint32_t i)
{
    return listener_port(en->ways[i].listener);
}
