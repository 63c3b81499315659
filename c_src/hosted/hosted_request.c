/*
 * hosted_request.c: a client's HTTP request as terms of fixed shape: what UserSocket.connect/3 gets as params and
 * connect_info, and the Plug.Conn that a session is read from (H-020, H-024, H-025). What the client sent becomes
 * binaries and nothing else.
 */
#include "hosted_internal.h"

#include "codec/query_term.h"
#include "edge/connect_info.h"

/* What stands in a path as it would stand in a query. */
static void put_path_value(struct buf *query, struct slice part)
{
    for (size_t i = 0; i < part.len; i++) {
        if (part.ptr[i] == '+' || part.ptr[i] == '&')
            buf_puts(query, part.ptr[i] == '+' ? "%2B" : "%26");
        else
            buf_putc(query, part.ptr[i]);
    }
}

/* The parts of the path that have names are parameters, too (H-010). */
static void put_path_params(struct buf *query, struct slice path, const char *pattern)
{
    struct slice rest = slice_str(pattern), name;
    while ((name = http_path_part(&rest)).len) {
        struct slice part = http_path_part(&path);
        if (name.ptr[0] != ':')
            continue;
        buf_printf(query, "&%.*s=", (int)name.len - 1, name.ptr + 1);
        put_path_value(query, part);
    }
}

int request_put_params(struct buf *out, const struct http_head *h, const struct guest_host *host)
{
    struct buf query;
    if (!strchr(host->path, ':'))
        return query_to_term(h->query, out);
    buf_init(&query, 2 * HTTP_HEAD_MAX);
    buf_add_slice(&query, h->query);
    put_path_params(&query, h->path, host->path);
    int rc = buf_ok(&query) ? query_to_term(buf_slice(&query), out) : BG_ELIMIT;
    buf_fini(&query);
    return rc;
}

/* One element of the option: a key that we know, or a pair that is passed on as it is. */
static bool put_info(struct buf *out, struct slice element, const struct http_head *h, const struct client_source *from,
                     struct slice token, struct slice *session)
{
    struct term_reader r = term_reader(element);
    struct slice key, value;
    uint32_t arity;
    if (term_read_atom(&r, &key) == BG_OK)
        return remote_put_connect_value(out, key, h, from, token);
    if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_skip(&r, &key) != BG_OK ||
        term_skip(&r, &value) != BG_OK)
        return false;
    if (term_is_atom(key, "session")) {
        *session = element;
        return false;
    }
    term_put_raw(out, key);
    term_put_raw(out, value);
    return true;
}

/* An element of the option is a key, or a pair that begins with one. */
static struct slice info_key(struct slice element)
{
    struct term_reader r = term_reader(element);
    struct slice key;
    uint32_t arity;
    return term_read_tuple(&r, &arity) == BG_OK && arity == 2 && term_skip(&r, &key) == BG_OK ? key : element;
}

/* Whether one of the n elements that follow has the same key. The last one counts (H-025), and a node drops a link on
 * which it gets a map with equal keys. */
static bool is_repeated(struct slice element, struct term_reader rest, uint32_t n)
{
    struct slice key = info_key(element), later;
    while (n-- > 0 && term_skip(&rest, &later) == BG_OK)
        if (term_equal(key, info_key(later)))
            return true;
    return false;
}

uint32_t request_put_info(struct buf *out, struct slice options, const struct http_head *h,
                          const struct client_source *from, struct slice token, struct slice *session)
{
    struct slice keys, element;
    uint32_t n, put = 0;
    *session = SLICE_NONE;
    if (!option_get(options, "connect_info", &keys))
        return 0;
    struct term_reader r = term_reader(keys);
    if (term_read_list(&r, &n) != BG_OK)
        return 0;
    while (n-- > 0 && term_skip(&r, &element) == BG_OK)
        if (!is_repeated(element, r, n))
            put += put_info(out, element, h, from, token, session);
    return put;
}

/* Whom the answer is sent to: no process has this name. */
static void put_nobody(struct buf *out, const struct app_node *n)
{
    pair_key(out, "owner");
    term_put_tuple(out, 2);
    term_put_atom(out, "nobody");
    term_put_atom(out, n->at.name);
}

/* An adapter that keeps the answer: it is part of Plug. */
static void put_adapter(struct buf *out, const struct app_node *n, const struct client_source *from)
{
    term_put_tuple(out, 2);
    term_put_atom(out, "Elixir.Plug.Adapters.Test.Conn");
    term_put_map(out, 4);
    pair_text(out, "method", "GET");
    put_nobody(out, n);
    pair_atom(out, "ref", "none");
    pair_key(out, "peer_data");
    term_put_map(out, 3);
    pair_key(out, "address");
    remote_put_address(out, from);
    pair_uint(out, "port", 0);
    pair_atom(out, "ssl_cert", "nil");
}

void request_put_conn(struct buf *out, const struct app_node *n, const struct http_head *h,
                      const struct client_source *from, struct slice params)
{
    enum { OWN = 11 };
    int64_t port;
    struct slice host = remote_host(h, from, &port);
    term_put_map(out, n->learnt->conn_pairs + OWN);
    buf_add_slice(out, buf_slice(&n->learnt->conn));
    pair_text(out, "method", "GET");
    pair_atom(out, "scheme", from->tls ? "https" : "http");
    pair_binary(out, "host", host);
    pair_uint(out, "port", (uint64_t)port);
    pair_binary(out, "request_path", h->path);
    pair_key(out, "query_string");
    term_put_binary(out, h->query);
    pair_term(out, "params", params);
    pair_key(out, "remote_ip");
    remote_put_address(out, from);
    pair_key(out, "req_headers");
    remote_put_headers(out, h);
    pair_key(out, "adapter");
    put_adapter(out, n, from);
    put_nobody(out, n); /* up to Plug 1.18 the owner is told of the answer, too */
}
