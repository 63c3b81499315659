/* upgrade.c: checks a request for a WebSocket. It touches no socket. */
#include "edge/auth/upgrade.h"

#include "base/development.h"
#include "base/log.h"
#include "codec/json/json.h"
#include "edge/app_clients.h"
#include "functions/rules/version.h"

enum { VSN_MAX = 64, SHOWN_VALUES = 4 };

static bool in_range(struct slice version, const char *lowest, const char *beyond)
{
    return version_compare(version, slice_str(lowest)) >= 0 && version_compare(version, slice_str(beyond)) < 0;
}

/* vsn is absent, or a complete semantic version that satisfies "~> 1.0.0" or "~> 2.0.0" (P-004). */
static bool choose_serializer(struct slice query, struct upgrade *up)
{
    struct buf text;
    buf_init(&text, 0);
    int rc = http_query_get(query, "vsn", &text);
    struct slice vsn = rc == BG_OK ? buf_slice(&text) : SLICE_LIT("");
    bool v2 = in_range(vsn, "2.0.0", "2.1.0-0");
    bool known = rc == BG_EGONE || (vsn.len < VSN_MAX && (v2 || in_range(vsn, "1.0.0", "1.1.0-0")));
    up->serializer = v2 ? SERIALIZER_V2 : SERIALIZER_V1;
    if (!known && up->host) { /* An application may have serializers of its own (H-057). */
        up->serializer = SERIALIZER_OWN;
        known = true;
    }
    if (!known) /* The rest of the query is not logged, because it may hold tokens. */
        log_limited(LOG_INFO, "edge", "vsn is neither 1.0 nor 2.0, refusing", "path=%s vsn=%s", up->config->path,
                    log_text(vsn));
    if (known && up->config->toon && (!v2 || up->host)) {
        log_limited(LOG_INFO, "edge", "a TOON socket needs vsn=2.0.0 and a path that no application has, refusing",
                    "path=%s vsn=%s", up->config->path, log_text(vsn));
        known = false;
    }
    buf_fini(&text);
    return known;
}

/* Writes the values of a header as Elixir prints a list of strings: ["a", "b"]. */
static void put_header_values(struct buf *out, const struct http_head *h, const char *name)
{
    uint32_t pos = 0;
    struct slice value;
    buf_putc(out, '[');
    for (int n = 0; n < SHOWN_VALUES && http_header_next(h, name, &pos, &value); n++) {
        if (n)
            buf_puts(out, ", ");
        json_put_text(out, value);
    }
    buf_putc(out, ']');
}

/* Runs the checks of RFC 6455 section 4.2.1. When one fails, res has the text that the library gives. */
static bool upgrade_headers_right(const struct http_head *h, struct http_response *res, struct slice *key)
{
    uint32_t pos = 0, again = 0;
    struct slice version;
    res->status = 400;
    res->content_type = "text/plain; charset=utf-8";
    const struct {
        const char *header, *token;
    } contains[] = {{"connection", "upgrade"}, {"upgrade", "websocket"}};
    if (h->minor < 1) {
        buf_puts(&res->body, "HTTP version HTTP/1.0 unsupported");
        return false;
    }
    for (size_t i = 0; i < ARRAY_SIZE(contains); i++) {
        if (http_header_has(h, contains[i].header, contains[i].token))
            continue;
        buf_printf(&res->body, "'%s' header must contain '%s', got ", contains[i].header, contains[i].token);
        put_header_values(&res->body, h, contains[i].header);
        return false;
    }
    if (!http_header_next(h, "sec-websocket-key", &again, key)) {
        buf_puts(&res->body, "'sec-websocket-key' header is absent");
        return false;
    }
    if (http_header_next(h, "sec-websocket-key", &again, &version)) {
        buf_puts(&res->body, "'sec-websocket-key' header must come once");
        return false;
    }
    if (!http_header_next(h, "sec-websocket-version", &pos, &version) || !slice_is(version, "13") ||
        http_header_next(h, "sec-websocket-version", &pos, &version)) {
        buf_puts(&res->body, "'sec-websocket-version' header must equal '13', got ");
        put_header_values(&res->body, h, "sec-websocket-version");
        return false;
    }
    return true;
}

/* The console's page may connect on a port for operators, whatever Origins the socket allows. */
int upgrade_check_origin(const struct socket_paths *r, const struct http_head *h, struct upgrade *up)
{
    struct socket_config own = *up->config;
    struct slice origin;
    if (up->origin == ORIGIN_REFUSED || up->origin == ORIGIN_UNDECIDED)
        edge_count_origin(up->config, r->options->metrics, &up->who,
                          up->origin == ORIGIN_REFUSED ? OUTCOME_REFUSED : OUTCOME_FAILED, SLICE_NONE);
    if (up->origin != ORIGIN_NOT_ASKED)
        return up->origin == ORIGIN_ALLOWED ? BG_OK : BG_EINVAL;
    if (up->admin)
        own.origin_check = ORIGIN_CONNECTION;
    int rc = edge_origin_check(up->admin ? &own : up->config, h, up->tls, r->options->metrics, &origin);
    if (rc == BG_EINVAL)
        edge_count_origin(up->config, r->options->metrics, &up->who, OUTCOME_REFUSED, origin);
    if (rc == BG_EMORE)
        up->ask_origin = origin;
    return rc;
}

bool upgrade_check_client(const struct socket_paths *r, const struct http_head *h, struct upgrade *up)
{
    /* That socket believes any claim, and developers publish the clients' port by tunnels (F-241). */
    const bool is_console_socket = is_development_socket(up->config->path);
    if (is_console_socket && !up->admin) {
        edge_count(up->config, r->options->metrics, &up->who, OUTCOME_REFUSED,
                   "only the admin port serves this socket");
        return false;
    }
    if (!choose_serializer(h->query, up)) {
        edge_count(up->config, r->options->metrics, &up->who, OUTCOME_REFUSED, "the socket does not speak this vsn");
        return false;
    }
    return edge_authenticate(up->config, h, (uint64_t)clock_wall_ms(), r->options->metrics, &up->who) != BG_EINVAL;
}

unsigned upgrade_refusal_status(const struct upgrade *up)
{
    const bool function_failed = up->undecided || up->origin == ORIGIN_UNDECIDED;
    const bool issuer_failed = up->who.verdict == TOKEN_KEYS_UNKNOWN;
    if (!function_failed && !issuer_failed)
        return 403;
    return up->polls ? 500 : 503; /* phoenix.js knows no other status of a poll. */
}

static void log_bad_handshake(const struct upgrade *up, const struct http_response *res)
{
    log_limited(LOG_WARNING, "edge", "invalid WebSocket request, refusing",
                "path=%s reason=%s hint=\"let the proxy pass the upgrade on; nginx: proxy_http_version 1.1, "
                "proxy_set_header Upgrade "
                "$http_upgrade, proxy_set_header Connection upgrade\"",
                up->config->path, log_text(buf_slice(&res->body)));
}

/* The order is method, Origin, serializer and user, upgrade headers (P-008). A connect function comes last, so that a
 * request that is no upgrade costs the services nothing. An Origin function keeps its place, because the answers of
 * later checks would tell something to a page of another host. */
bool upgrade_check(const struct socket_paths *r, const struct http_head *h, struct http_response *res,
                   struct upgrade *up)
{
    if (!slice_is(h->method, "GET")) {
        res->status = 400;
        return false;
    }
    int rc = upgrade_check_origin(r, h, up);
    if (rc == BG_EINVAL)
        res->status = upgrade_refusal_status(up);
    if (rc != BG_OK)
        return rc == BG_EMORE;
    if (!upgrade_check_client(r, h, up)) {
        res->status = upgrade_refusal_status(up);
        return false;
    }
    up->deflate = deflate_offer_of(h);
    if (upgrade_headers_right(h, res, &up->key))
        return true;
    log_bad_handshake(up, res);
    edge_count(up->config, r->options->metrics, &up->who, OUTCOME_REFUSED,
               "the request is not a WebSocket handshake; the proxy must forward Upgrade and Connection");
    return false;
}

/* The path is that of the socket followed by the transport's name (P-002). */
static const struct socket_config *socket_with(const struct socket_paths *r, struct slice path, const char *transport)
{
    for (uint32_t i = 0; i < r->options->sockets_count; i++)
        if (http_path_is(path, r->options->sockets[i].path, transport))
            return &r->options->sockets[i];
    return NULL;
}

const struct socket_config *upgrade_socket(const struct socket_paths *r, struct slice path)
{
    return socket_with(r, path, "websocket");
}

bool is_socket_path(const struct socket_paths *r, struct slice path)
{
    return socket_with(r, path, "websocket") || socket_with(r, path, "longpoll");
}

struct slice http_path_last(struct slice path)
{
    struct slice last = SLICE_NONE;
    for (struct slice part; (part = http_path_part(&path)).len;)
        last = part;
    return last;
}

/* The application answers an invalid handshake itself, after its own checks. */
static void take_handshake(const struct http_head *h, struct upgrade *up)
{
    struct http_response res = {0};
    if (!slice_is(h->method, "GET"))
        return;
    up->deflate = deflate_offer_of(h);
    if (!upgrade_headers_right(h, &res, &up->key)) {
        up->key = SLICE_NONE;
        if (slice_is(http_path_last(h->path), "websocket"))
            log_bad_handshake(up, &res);
    }
    buf_fini(&res.body);
}

void upgrade_find_host(const struct socket_paths *r, const struct http_head *h, uint16_t port, struct upgrade *up)
{
    const struct socket_config *theirs = NULL;
    /* A configured socket without long polling must not be reached that way, past its checks. */
    if (!r->app_ops || (!up->config && socket_with(r, h->path, "longpoll")))
        return;
    up->host = r->app_ops->find(r->app_ops->ctx, h, port, &theirs);
    if (!up->host && !up->config && up->may_be_page)
        up->host = r->app_ops->find_router(r->app_ops->ctx, h, port, &theirs);
    if (up->host && !up->config) {
        up->config = theirs;
        up->forwards = true;
        up->serializer = SERIALIZER_OWN;
        take_handshake(h, up);
    } else if (up->host && socket_has_auth(up->config, AUTH_REMOTE)) {
        /* A connect function and an application cannot both decide about one connection. */
        log_limited(LOG_WARNING, "edge",
                    "a path of an application is not served for it: the socket has a connect function",
                    "path=%s hint=\"give the socket in the configuration another path, or no auth of type remote\"",
                    up->config->path);
        up->host = NULL;
    }
}
