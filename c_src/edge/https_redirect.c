/* https_redirect.c: see https_redirect.h. A cache may keep a redirect, so a client never chooses where it leads. */
#include "https_redirect.h"

#include "base/log.h"
#include "codec/origin.h"
#include "edge/http_routes.h"

enum { HTTPS_PORT = 443 };

static bool is_challenge(struct slice path)
{
    return http_path_take(&path, "/.well-known/acme-challenge") && http_path_part(&path).len && !path.len;
}

static bool is_probe(const struct edge_options *o, struct slice path)
{
    return http_path_is(path, "/health", "") || http_path_is(path, "/ready", "") ||
           (o->ready_path && http_path_is(path, o->ready_path, ""));
}

bool https_redirect_is_due(const struct edge_options *o, const struct http_head *h, const struct client_source *from)
{
    if (!from->https_redirect || from->tls)
        return false;
    bool only_reads = slice_is(h->method, "GET") || slice_is(h->method, "HEAD");
    bool needs_plain_http = only_reads && !h->base.len && (is_challenge(h->path) || is_probe(o, h->path));
    return !needs_plain_http;
}

bool https_redirect_will_be_due(const struct edge_options *o, const struct http_head *h,
                                const struct client_source *from)
{
    if (!from->https_redirect)
        return false;
    struct client_source identified = *from;
    client_source_forwarded(&identified, h, o->client_address_header, o->trusted, o->trusted_count);
    return https_redirect_is_due(o, h, &identified);
}

static struct slice asked_host(const struct http_head *h)
{
    struct slice text = h->authority;
    struct origin named;
    uint32_t pos = 0;
    bool is_named = text.len || http_header_next(h, "host", &pos, &text);
    return is_named && origin_parse_host(text, &named) == BG_OK ? named.host : SLICE_LIT("");
}

static void put_location(struct buf *out, struct slice host, uint16_t port, const struct http_head *h)
{
    bool is_ipv6 = memchr(host.ptr, ':', host.len) != NULL;
    buf_printf(out, "location: https://%s%.*s%s", is_ipv6 ? "[" : "", (int)host.len, host.ptr, is_ipv6 ? "]" : "");
    if (port != HTTPS_PORT)
        buf_printf(out, ":%u", port);
    buf_add_slice(out, h->base);
    buf_add_slice(out, h->path);
    if (h->query.len)
        buf_printf(out, "?%.*s", (int)h->query.len, h->query.ptr);
    buf_puts(out, "\r\n");
}

void https_redirect_answer(const struct edge_options *o, const struct http_head *h, const struct client_source *from,
                           struct http_response *res)
{
    struct slice host = o->redirect_host(o->redirect_ctx, asked_host(h));
    res->status = host.len ? 308 : 421;
    if (host.len)
        put_location(&res->headers, host, from->https_redirect, h);
    else
        log_limited(LOG_WARNING, "edge", "no host to redirect to", "asked=%s hint=\"set listen.host\"",
                    log_text(asked_host(h)));
}
