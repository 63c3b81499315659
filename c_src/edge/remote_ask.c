/*
 * remote_ask.c: see remote_ask.h. What a service sees of a client is built here and nowhere else: texts of the client
 * are binaries, and the atoms are ours, so that nobody fills a node's atom table by connecting (E-235).
 */
#include "edge/remote_ask.h"

#include <strings.h>

#include "cluster/discovery/node_set.h"
#include "codec/origin.h"
#include "codec/term.h"

/* A join may bring megabytes; one that is refused in its node's first minute can be made again. */
enum { KEEP_MAX = 64 * 1024 };

struct attempt {
    const struct call_ops *call;
    const struct remote_function *fn;
    struct remote_ask *ask;
    enum call_outcome *why;
};

static uint64_t try_node(void *ctx, uint32_t index)
{
    const struct attempt *a = ctx;
    a->ask->out = a->call->ask(a->call->ctx, a->fn->nodes->nodes[index], slice_str(a->fn->module),
                               slice_str(a->fn->function), a->ask->nargs, a->why);
    return a->ask->out ? 0 : NODE_UNUSABLE;
}

struct buf *remote_ask_begin(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn, uint32_t nargs,
                             struct remote_ask *ask, enum call_outcome *why)
{
    struct node_search search = {.first = *turn};
    *why = CALL_NODEDOWN;
    ask->nargs = nargs;
    if (!node_set_choose(fn->nodes, &search, try_node, &(struct attempt){call, fn, ask, why}))
        return NULL;
    *turn += search.passed + 1;
    ask->at = ask->out->len;
    ask->starting = *why == CALL_ABSENT;
    return ask->out;
}

handle_t remote_ask_commit(const struct call_ops *call, const struct remote_function *fn, struct remote_ask *ask,
                           call_done_fn *done, void *owner, uint64_t tag)
{
    size_t len = buf_ok(ask->out) ? ask->out->len - ask->at : 0;
    if (ask->starting && fn->nodes->count > 1 && ask->args.len == 0 && len <= KEEP_MAX) {
        buf_init(&ask->args, 0);
        buf_add(&ask->args, ask->out->data + ask->at, len);
    }
    return call->commit(call->ctx, (uint64_t)fn->timeout_ms * 1000, done, owner, tag);
}

handle_t remote_ask_again(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn,
                          struct remote_ask *ask, call_done_fn *done, void *owner, uint64_t tag)
{
    enum call_outcome why;
    if (ask->args.len == 0 || !buf_ok(&ask->args) || ++ask->asked >= fn->nodes->count)
        return HANDLE_NONE;
    struct buf *out = remote_ask_begin(call, fn, turn, ask->nargs, ask, &why);
    if (!out)
        return HANDLE_NONE;
    buf_add_slice(out, buf_slice(&ask->args));
    return remote_ask_commit(call, fn, ask, done, owner, tag);
}

void remote_ask_fini(struct remote_ask *ask)
{
    buf_fini(&ask->args);
}

const char *remote_outcome_text(enum call_outcome outcome)
{
    static const char *const text[] = {
        [CALL_RETURN] = "returned something else",    [CALL_EXIT] = "raised or exited",
        [CALL_BADRPC] = "cannot be called",           [CALL_TIMEOUT] = "did not answer in time",
        [CALL_NODEDOWN] = "none of its nodes is up", [CALL_BUSY] = "its nodes have too much to do",
        [CALL_UNREAD] = "returned too much",          [CALL_CONNECTING] = "its nodes are not connected yet",
        [CALL_ABSENT] = "is not there: its node has just come up",
    };
    return text[outcome];
}

/* ---- connect_info ---- */

/* IPv4 as {A,B,C,D}, else the eight groups, as in inet:ip_address(). */
static void put_address(struct buf *out, const struct ip_address *a)
{
    bool v4 = ip_is_v4(a);
    term_put_tuple(out, v4 ? 4 : 8);
    for (unsigned i = 0; i < (v4 ? 4u : 8u); i++)
        term_put_int(out, v4 ? a->bytes[12 + i] : get_be16(a->bytes + 2 * i));
}

/* The client's own address, as limits and logs know it; its port is not kept, and there are no client certificates. */
static void put_peer_data(struct buf *out, const struct client_source *from)
{
    term_put_map(out, 3);
    term_put_atom(out, "address");
    put_address(out, &from->address);
    term_put_atom(out, "port");
    term_put_int(out, 0);
    term_put_atom(out, "ssl_cert");
    term_put_atom(out, "nil");
}

static bool begins_with(struct slice name, const char *prefix)
{
    size_t n = strlen(prefix);
    return name.len >= n && strncasecmp(name.ptr, prefix, n) == 0;
}

/* In lower case, as Plug has names of headers and Elixir schemes; room has to hold it. */
static struct slice lower(struct slice name, char *room)
{
    for (size_t i = 0; i < name.len; i++)
        room[i] = (char)(name.ptr[i] >= 'A' && name.ptr[i] <= 'Z' ? name.ptr[i] | 0x20 : name.ptr[i]);
    return slice_make(room, name.len);
}

/* The headers whose name begins with one of two prefixes, as a list of pairs. */
static void put_headers(struct buf *out, const struct http_head *h, const char *prefix, const char *other)
{
    char name[HTTP_HEAD_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < h->headers_count; i++)
        n += begins_with(h->headers[i].name, prefix) || begins_with(h->headers[i].name, other);
    term_put_list(out, n);
    for (uint32_t i = 0; i < h->headers_count; i++) {
        if (!begins_with(h->headers[i].name, prefix) && !begins_with(h->headers[i].name, other))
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
    if (text.len)
        term_put_binary(out, text);
    else
        term_put_atom(out, "nil");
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

/* Host without its port, which *port becomes when there is one. */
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

/* A %URI{} up to its path. Port 0: nil. */
static void put_uri_head(struct buf *out, struct slice scheme, struct slice host, struct slice authority, int64_t port)
{
    term_put_map(out, 9);
    term_put_atom(out, "__struct__");
    term_put_atom(out, "Elixir.URI");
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
    put_uri_head(out, lower(o.scheme, scheme), o.host, slice_make(authority, (size_t)(slice_end(text) - authority)), o.port);
    put_text_or_nil(out, "path", SLICE_NONE);
    put_text_or_nil(out, "query", SLICE_NONE);
}

/* One value of connect_info. */
struct connection {
    const struct http_head *h;
    const struct client_source *from;
    struct slice token;
};

static void put_peer(struct buf *out, const struct connection *c)
{
    put_peer_data(out, c->from);
}

static void put_x_headers(struct buf *out, const struct connection *c)
{
    put_headers(out, c->h, "x-", "x-");
}

static void put_trace_headers(struct buf *out, const struct connection *c)
{
    put_headers(out, c->h, "traceparent", "tracestate");
}

static void put_request_uri(struct buf *out, const struct connection *c)
{
    put_uri(out, c->h, c->from);
}

static void put_user_agent(struct buf *out, const struct connection *c)
{
    put_value_or_nil(out, first_value(c->h, "user-agent"));
}

static void put_websocket_headers(struct buf *out, const struct connection *c)
{
    put_headers(out, c->h, "sec-websocket-", "sec-websocket-");
}

static void put_token(struct buf *out, const struct connection *c)
{
    put_value_or_nil(out, c->token);
}

static const struct {
    const char *key;
    void (*put)(struct buf *out, const struct connection *c);
} connect_info[] = {
    {"peer_data", put_peer},
    {"x_headers", put_x_headers},
    {"trace_context_headers", put_trace_headers},
    {"uri", put_request_uri},
    {"user_agent", put_user_agent},
    {"sec_websocket_headers", put_websocket_headers},
    {"auth_token", put_token},
};

bool remote_put_connect_value(struct buf *out, struct slice key, const struct http_head *h,
                              const struct client_source *from, struct slice token)
{
    const struct connection c = {h, from, token};
    for (size_t i = 0; i < ARRAY_SIZE(connect_info); i++) {
        if (!slice_is(key, connect_info[i].key))
            continue;
        term_put_atom(out, connect_info[i].key);
        connect_info[i].put(out, &c);
        return true;
    }
    return false;
}

void remote_put_connect_info(struct buf *out, const struct http_head *h, const struct client_source *from,
                             struct slice token)
{
    term_put_map(out, ARRAY_SIZE(connect_info));
    for (size_t i = 0; i < ARRAY_SIZE(connect_info); i++) {
        bool known = remote_put_connect_value(out, slice_str(connect_info[i].key), h, from, token);
        assert_always(known);
    }
}

void remote_put_headers(struct buf *out, const struct http_head *h)
{
    put_headers(out, h, "", "");
}

struct slice remote_host(const struct http_head *h, const struct client_source *from, int64_t *port)
{
    *port = from->tls ? 443 : 80;
    return split_host(first_value(h, "host"), port);
}

void remote_put_address(struct buf *out, const struct client_source *from)
{
    put_address(out, &from->address);
}
