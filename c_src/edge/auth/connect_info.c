/* connect_info.c: builds what a service sees of a client. Texts of the client become binaries and all atoms are ours,
 * so that nobody fills the atom table of a node by connecting (E-235). */
#include "edge/auth/connect_info.h"

#include "base/text.h"
#include "codec/term/term.h"
#include "codec/term/term_pairs.h"
#include "codec/text/origin.h"

/* An IPv4 address has four numbers, any other has eight. */
void remote_put_address(struct buf *out, const struct client_source *from)
{
    const struct ip_address *a = &from->address;
    bool v4 = ip_is_v4(a);
    term_put_tuple(out, v4 ? 4 : 8);
    for (unsigned i = 0; i < (v4 ? 4u : 8u); i++)
        term_put_int(out, v4 ? a->bytes[12 + i] : get_be16(a->bytes + 2 * i));
}

/* The address is the one that limits and logs use. The port is not kept, and there are no client certificates. */
static void put_peer_data(struct buf *out, const struct client_source *from)
{
    term_put_map(out, 3);
    term_put_atom(out, "address");
    remote_put_address(out, from);
    term_put_atom(out, "port");
    term_put_int(out, 0);
    pair_atom(out, "ssl_cert", "nil");
}

/* Plug has header names in lower case, and Elixir has schemes so. room must hold the name. */
static struct slice lower(struct slice name, char *room)
{
    if (name.len == 0)
        return name;
    for (size_t i = 0; i < name.len; i++)
        room[i] = (char)(name.ptr[i] >= 'A' && name.ptr[i] <= 'Z' ? name.ptr[i] | 0x20 : name.ptr[i]);
    return slice_make(room, name.len);
}

/* Writes the headers whose name begins with one of two prefixes, as a list of pairs. */
static void put_headers(struct buf *out, const struct http_head *h, const char *prefix, const char *other)
{
    char name[HTTP_LINE_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < h->headers_count; i++)
        n += slice_begins_nocase(h->headers[i].name, prefix) || slice_begins_nocase(h->headers[i].name, other);
    term_put_list(out, n);
    for (uint32_t i = 0; i < h->headers_count; i++) {
        if (!slice_begins_nocase(h->headers[i].name, prefix) && !slice_begins_nocase(h->headers[i].name, other))
            continue;
        term_put_tuple(out, 2);
        term_put_binary(out, lower(h->headers[i].name, name));
        term_put_binary(out, h->headers[i].value);
    }
    if (n)
        term_put_nil(out);
}

static void put_value_or_nil(struct buf *out, struct slice text)
{
    term_put_optional(out, text.len ? text : SLICE_NONE);
}

static void put_text_or_nil(struct buf *out, const char *key, struct slice text)
{
    term_put_atom(out, key);
    put_value_or_nil(out, text);
}

static struct slice first_value(const struct http_head *h, const char *name)
{
    uint32_t pos = 0;
    struct slice value;
    return http_header_next(h, name, &pos, &value) ? value : SLICE_NONE;
}

/* Returns the host without its port, which goes to *port if there is one. */
static struct slice split_host(struct slice host, int64_t *port)
{
    size_t n = host.len;
    while (n && host.ptr[n - 1] >= '0' && host.ptr[n - 1] <= '9')
        n--;
    if (n == 0 || n == host.len || host.ptr[n - 1] != ':' || host.len - n > 5)
        return host;
    *port = 0;
    for (size_t i = n; i < host.len; i++)
        *port = *port * 10 + (host.ptr[i] - '0');
    return slice_make(host.ptr, n - 1);
}

/* Writes a %URI{} except for its path and query. Port 0 becomes nil. */
static void put_uri_head(struct buf *out, struct slice scheme, struct slice host, struct slice authority, int64_t port)
{
    term_put_map(out, 9);
    pair_atom(out, "__struct__", "Elixir.URI");
    put_text_or_nil(out, "scheme", scheme);
    put_text_or_nil(out, "userinfo", SLICE_NONE);
    put_text_or_nil(out, "host", host);
    put_text_or_nil(out, "authority", authority);
    put_text_or_nil(out, "fragment", SLICE_NONE);
    term_put_atom(out, "port");
    if (port)
        term_put_int(out, port);
    else
        term_put_atom(out, "nil");
}

static void put_uri(struct buf *out, const struct http_head *h, const struct client_source *from)
{
    int64_t port;
    struct slice host = remote_host(h, from, &port);
    put_uri_head(out, slice_str(from->tls ? "https" : "http"), host, host, port);
    put_text_or_nil(out, "path", h->path);
    term_put_atom(out, "query");
    term_put_binary(out, h->query);
}

void remote_put_origin(struct buf *out, struct slice text)
{
    struct origin o;
    char scheme[ORIGIN_MAX];
    assert_always(origin_parse(text, &o) == BG_OK);
    const char *authority = o.scheme.ptr + o.scheme.len + strlen("://");
    put_uri_head(out, lower(o.scheme, scheme), o.host, slice_make(authority, (size_t)(slice_end(text) - authority)),
                 o.port);
    put_text_or_nil(out, "path", SLICE_NONE);
    put_text_or_nil(out, "query", SLICE_NONE);
}

enum { PEER_DATA, X_HEADERS, TRACE_HEADERS, URI, USER_AGENT, WEBSOCKET_HEADERS, AUTH_TOKEN, KEYS };

static const char *const keys[KEYS] = {
    "peer_data", "x_headers", "trace_context_headers", "uri", "user_agent", "sec_websocket_headers", "auth_token"};

static void put_pair(struct buf *out, int key, const struct http_head *h, const struct client_source *from,
                     struct slice token)
{
    term_put_atom(out, keys[key]);
    if (key == PEER_DATA)
        put_peer_data(out, from);
    else if (key == X_HEADERS)
        put_headers(out, h, "x-", "x-");
    else if (key == TRACE_HEADERS)
        put_headers(out, h, "traceparent", "tracestate");
    else if (key == URI)
        put_uri(out, h, from);
    else if (key == WEBSOCKET_HEADERS)
        put_headers(out, h, "sec-websocket-", "sec-websocket-");
    else
        put_value_or_nil(out, key == USER_AGENT ? first_value(h, "user-agent") : token);
}

void remote_put_connect_info(struct buf *out, const struct http_head *h, const struct client_source *from,
                             struct slice token)
{
    term_put_map(out, KEYS);
    for (int i = 0; i < KEYS; i++)
        put_pair(out, i, h, from, token);
}

struct slice remote_host(const struct http_head *h, const struct client_source *from, int64_t *port)
{
    *port = from->tls ? 443 : 80;
    return split_host(h->authority.len ? h->authority : first_value(h, "host"), port);
}
