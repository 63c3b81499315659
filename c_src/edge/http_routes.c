/*
 * http_routes.c: see http_routes.h. Pure: a request head in, a response out; no socket is touched here, and the only
 * file ever read is the one that the configuration names, once, at start. So no request can name a file.
 */
#include "edge/http_routes.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "base/log.h"
#include "codec/json.h"
#include "codec/transcode.h"
#include "edge/guest.h"

enum { PHOENIX_JS_MAX = 4 * 1024 * 1024, REASON_MAX = 160, VSN_MAX = 64, SHOWN_VALUES = 4 };

/* Linked in from console.html and console_client.js by the Makefile. */
extern const char console_html_start[], console_html_end[];
extern const char console_client_start[], console_client_end[];

/* True when path begins with all parts of the other, which are taken off it. */
static bool take_parts(struct slice *path, const char *other)
{
    struct slice rest = slice_str(other), part;
    while ((part = http_path_part(&rest)).len)
        if (!slice_eq(http_path_part(path), part))
            return false;
    return true;
}

static void answer_text(struct http_response *res, unsigned status, const char *text)
{
    res->status = status;
    if (text[0])
        res->content_type = "text/plain; charset=utf-8";
    buf_puts(&res->body, text);
}

/* --- the WebSocket upgrade ---------------------------------------------------------------------------------------- */

/* Reads digits up to a dot or the end; a leading zero is no version number. */
static bool take_number(const char **p, unsigned *v)
{
    const char *start = *p;
    *v = 0;
    while (**p >= '0' && **p <= '9' && *v < 1000000)
        *v = *v * 10 + (unsigned)(*(*p)++ - '0');
    return *p > start && !(*start == '0' && *p - start > 1);
}

/* One of the parts behind - or +: dot-separated, none empty, of letters, digits and -. */
static bool take_label(const char **p)
{
    size_t run = 0;
    for (; **p && **p != '+'; (*p)++) {
        char c = **p;
        bool plain = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-';
        if (!plain && (c != '.' || run == 0))
            return false;
        run = plain ? run + 1 : 0;
    }
    return run > 0;
}

/* A complete semantic version that satisfies "~> 1.0.0" or "~> 2.0.0" (P-004). */
static int vsn_match(const char *p, enum serializer *v)
{
    unsigned major, minor, patch;
    bool pre = false;
    if (!take_number(&p, &major) || *p++ != '.' || !take_number(&p, &minor) || *p++ != '.' || !take_number(&p, &patch))
        return BG_EINVAL;
    if (*p == '-') {
        pre = true;
        p++;
        if (!take_label(&p))
            return BG_EINVAL;
    }
    if (*p == '+') {
        p++;
        if (!take_label(&p))
            return BG_EINVAL;
    }
    /* 2.0.0-rc comes before 2.0.0. */
    if (*p || minor != 0 || major < 1 || major > 2 || (pre && patch == 0))
        return BG_EINVAL;
    *v = major == 1 ? SERIALIZER_V1 : SERIALIZER_V2;
    return BG_OK;
}

static int vsn_serializer(struct slice query, enum serializer *v)
{
    char text[VSN_MAX];
    struct buf value;
    buf_init(&value, 0);
    int rc = http_query_get(query, "vsn", &value);
    if (rc == BG_OK && (value.len >= sizeof(text) || (value.len && memchr(value.data, '\0', value.len))))
        rc = BG_EINVAL;
    else if (rc == BG_OK)
        rc = vsn_match(slice_cstr(buf_slice(&value), text, sizeof(text)), v);
    else if (rc == BG_EGONE)
        rc = (*v = SERIALIZER_V1, BG_OK);
    buf_fini(&value);
    return rc;
}

/* Other parameters may be tokens. */
static void log_vsn_refused(const struct socket_config *config, struct slice query)
{
    struct buf vsn;
    buf_init(&vsn, 0);
    if (http_query_get(query, "vsn", &vsn) != BG_OK)
        buf_reset(&vsn);
    log_limited(LOG_INFO, "edge", "vsn is neither 1.0 nor 2.0, refusing", "path=%s vsn=%s", config->path,
                log_text(buf_slice(&vsn)));
    buf_fini(&vsn);
}

/* The values of a header as Elixir prints a list of strings: ["a", "b"]. */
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

static bool has_values(const struct http_head *h, const char *name)
{
    uint32_t pos = 0;
    struct slice value;
    return http_header_next(h, name, &pos, &value);
}

/* The checks of RFC 6455 section 4.2.1 with the texts recorded from the library; res is filled when one fails. */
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
    if (!has_values(h, "sec-websocket-key")) {
        buf_puts(&res->body, "'sec-websocket-key' header is absent");
        return false;
    }
    http_header_next(h, "sec-websocket-key", &again, key);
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

static uint64_t unix_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* 0; BG_EMORE: a function of the services has to be asked; or BG_EINVAL. A port for operators has the console, whose page may
 * connect there whatever the Origins of clients are. */
static int judge_origin(const struct http_routes *r, const struct http_head *h, struct upgrade *up)
{
    struct socket_config own = *up->config;
    struct slice origin;
    if (up->origin != ORIGIN_NOT_ASKED)
        return up->origin == ORIGIN_ALLOWED ? BG_OK : BG_EINVAL;
    if (up->admin)
        own.origin_check = ORIGIN_CONNECTION;
    int rc = edge_origin_check(up->admin ? &own : up->config, h, up->tls, r->options->metrics, &origin);
    if (rc == BG_EMORE)
        up->ask_origin = origin;
    return rc;
}

/* 0 or BG_EINVAL: counted and logged. The host of a path has serializers of its own (H-057). */
static int judge_client(const struct http_routes *r, const struct http_head *h, struct upgrade *up)
{
    bool known = up->host || vsn_serializer(h->query, &up->serializer) == BG_OK;
    if (!known)
        log_vsn_refused(up->config, h->query);
    return known && edge_authenticate(up->config, h, unix_now_ms(), r->options->metrics, &up->who) != BG_EINVAL ? BG_OK
                                                                                                          : BG_EINVAL;
}

/* In the order of P-008: method, origin, serializer and user, upgrade headers. A function of the services that decides
 * about the user comes last: what is no upgrade at all shall cost them nothing. One that decides about the Origin has
 * its place in the order, since what the others answer would tell a page of another host something. */
static bool answer_websocket(const struct http_routes *r, const struct http_head *h, const struct socket_config *config,
                             struct http_response *res, struct upgrade *up)
{
    if (!slice_is(h->method, "GET")) {
        answer_text(res, 400, "");
        return false;
    }
    up->config = config;
    int rc = judge_origin(r, h, up);
    if (rc == BG_EINVAL)
        answer_text(res, 403, "");
    if (rc != BG_OK)
        return rc == BG_EMORE;
    if (judge_client(r, h, up) != BG_OK) {
        answer_text(res, 403, "");
        return false;
    }
    if (upgrade_headers_right(h, res, &up->key))
        return true;
    log_limited(LOG_WARNING, "edge", "invalid WebSocket request, refusing",
                "path=%s reason=%s hint=\"let the proxy pass the upgrade on; nginx: proxy_http_version 1.1, "
                "proxy_set_header Upgrade "
                "$http_upgrade, proxy_set_header Connection upgrade\"",
                config->path, log_text(buf_slice(&res->body)));
    return false;
}

/* --- long polling ------------------------------------------------------------------------------------------------- */

void http_poll_answer(struct http_response *res, unsigned status)
{
    res->keep = status == 0 || status == 200; /* whoever begins anew may do so at another gateway */
    res->cache_control = "no-store";
    if (!res->headers.len)
        buf_puts(&res->headers, "access-control-allow-origin: *\r\n");
    if (!status)
        return;
    res->status = 200;
    res->content_type = "application/json; charset=utf-8";
    buf_reset(&res->body);
    buf_printf(&res->body, "{\"status\":%u}", status);
}

/* L-070: what a page of another origin asks before it sends. */
static void answer_preflight(const struct http_head *h, struct http_response *res)
{
    uint32_t pos = 0;
    struct slice wanted = SLICE_NONE;
    http_header_next(h, "access-control-request-headers", &pos, &wanted);
    buf_puts(&res->headers, "access-control-allow-origin: *\r\naccess-control-allow-methods: get, post, options\r\n"
                            "access-control-max-age: 3600\r\naccess-control-allow-headers: ");
    buf_add_slice(&res->headers, wanted);
    buf_puts(&res->headers, "\r\n");
    http_poll_answer(res, 0);
    res->status = 200;
}

/* The Origin counts for each request, the rest only for one that opens a session (L-004, L-054). */
static bool answer_long_poll(const struct http_routes *r, const struct http_head *h, const struct socket_config *config,
                             struct http_response *res, struct upgrade *up)
{
    bool get = slice_is(h->method, "GET"), post = slice_is(h->method, "POST"), asks = slice_is(h->method, "OPTIONS");
    up->config = config;
    up->polls = true;
    if (!get && !post && !asks) {
        http_poll_answer(res, 0);
        res->status = 400;
        return false;
    }
    int rc = judge_origin(r, h, up);
    bool named = rc == BG_OK && !asks && poll_token_of(h, &up->session);
    if (named)
        up->host = NULL; /* it has decided when the session was opened */
    if (named)
        up->wish = get ? POLL_FETCH : POLL_SEND;
    else if (rc == BG_OK && asks)
        answer_preflight(h, res);
    else if (rc == BG_OK && post)
        http_poll_answer(res, 410);
    else if (rc == BG_OK && judge_client(r, h, up) == BG_OK)
        up->wish = POLL_OPEN;
    else if (rc != BG_EMORE)
        http_poll_answer(res, up->origin == ORIGIN_UNDECIDED ? 500 : 403);
    return up->wish != POLL_NOTHING || rc == BG_EMORE;
}

/* The socket whose path, and behind it the transport's name, are the whole path (P-002). */
static const struct socket_config *socket_for(const struct edge_options *o, struct slice path, const char *transport)
{
    for (uint32_t i = 0; i < o->sockets_count; i++) {
        struct slice rest = path;
        if (take_parts(&rest, o->sockets[i].path) && take_parts(&rest, transport) && http_path_part(&rest).len == 0)
            return &o->sockets[i];
    }
    return NULL;
}

/* --- the other routes --------------------------------------------------------------------------------------------- */

struct asked_page {
    const struct http_head *h;
    bool admin; /* on a port for operators */
};

static void get_health(const struct http_routes *r, const struct asked_page *page, struct http_response *res)
{
    (void)page;
    (void)r;
    res->content_type = "application/json";
    buf_puts(&res->body, "{\"status\":\"ok\"}");
}

/* The reason also of what is ready without all that it should have. */
static void get_ready(const struct http_routes *r, const struct asked_page *page, struct http_response *res)
{
    (void)page;
    char reason[REASON_MAX] = "";
    const struct edge_options *o = r->options;
    bool ready = !o->ready || o->ready(o->ready_ctx, reason, sizeof(reason));
    res->content_type = "application/json";
    res->status = ready ? 200 : 503;
    buf_printf(&res->body, "{\"status\":\"%s\"", ready ? "ready" : "not ready");
    if (reason[0]) {
        buf_puts(&res->body, ",\"reason\":");
        json_put_text(&res->body, slice_str(reason));
    }
    buf_putc(&res->body, '}');
}

static void get_console(const struct http_routes *r, const struct asked_page *page, struct http_response *res)
{
    (void)page;
    (void)r;
    res->content_type = "text/html; charset=utf-8";
    buf_add(&res->body, console_html_start, (size_t)(console_html_end - console_html_start));
}

static void get_phoenix_js(const struct http_routes *r, const struct asked_page *page, struct http_response *res)
{
    (void)page;
    res->content_type = "text/javascript; charset=utf-8";
    buf_add_slice(&res->body, buf_slice(&r->phoenix_js));
}

static void put_member(struct buf *out, const char *name, struct slice text)
{
    buf_printf(out, "\"%s\":", name);
    if (text.ptr)
        json_put_text(out, text);
    else
        buf_puts(out, "null");
}

/* What a form can help with. A default that has no JSON is left out. */
static void put_rules(struct buf *out, const struct arg_spec *arg)
{
    const struct {
        const char *name;
        uint64_t value;
    } limits[] = {{"max_bytes", arg->max_bytes}, {"max_items", arg->max_items}};
    for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
        if (limits[i].value && limits[i].value != ARG_LIMIT_NOTHING)
            buf_printf(out, ",\"%s\":%llu", limits[i].name, (unsigned long long)limits[i].value);
    size_t before = out->len;
    buf_puts(out, ",\"default\":");
    if (!arg->default_term.ptr || term_to_json(arg->default_term, out, NULL, NULL) != BG_OK)
        buf_truncate(out, before);
}

/* Where the socket takes a user who need not be proven; NULL: nowhere. */
static const char *user_param(const struct socket_config *s)
{
    for (uint32_t i = 0; i < s->auth_count; i++)
        if (s->auth[i].type == AUTH_PARAM)
            return s->auth[i].param;
    return s->user_id_param;
}

/* Where the socket takes a token. */
static void put_token_params(struct buf *out, const struct socket_config *s)
{
    const char *comma = "";
    buf_puts(out, ",\"token_params\":[");
    for (uint32_t i = 0; i < s->auth_count; i++) {
        if (!s->auth[i].param || s->auth[i].type == AUTH_PARAM)
            continue;
        buf_puts(out, comma);
        json_put_text(out, slice_str(s->auth[i].param));
        comma = ",";
    }
    buf_putc(out, ']');
}

static void put_args(struct buf *out, const struct fun_config *fc)
{
    for (uint32_t i = 0; i < fc->args_count; i++) {
        const struct arg_spec *arg = &fc->args[i];
        buf_puts(out, i ? ",{" : "{");
        put_member(out, "name", arg->name);
        buf_printf(out, ",\"type\":\"%s\",\"required\":%s", arg_type_name(arg->type),
                   arg->allow_nil || arg->default_term.ptr ? "false" : "true");
        put_rules(out, arg);
        buf_putc(out, '}');
    }
}

static void put_function(struct buf *out, const struct fun_config *fc)
{
    buf_putc(out, '{');
    put_member(out, "service", fc->service);
    buf_putc(out, ',');
    put_member(out, "request_type", fc->request_type);
    buf_putc(out, ',');
    put_member(out, "version", fc->version);
    buf_printf(out, ",\"response_type\":\"%s\",\"args\":[", response_type_name(fc->response_type));
    put_args(out, fc);
    buf_puts(out, "]}");
}

static void put_socket(struct buf *out, const struct socket_config *s)
{
    const char *user = user_param(s);
    buf_putc(out, '{');
    put_member(out, "path", slice_str(s->path));
    buf_putc(out, ',');
    put_member(out, "user_id_param", user ? slice_str(user) : SLICE_NONE);
    put_token_params(out, s);
    buf_puts(out, ",\"channels\":[");
    for (uint32_t k = 0; k < s->channels_count; k++) {
        buf_puts(out, k ? ",{" : "{");
        put_member(out, "topic", slice_str(s->channels[k].topic));
        buf_putc(out, ',');
        put_member(out, "event", slice_str(s->channels[k].event));
        buf_putc(out, '}');
    }
    buf_puts(out, "]}");
}

/* The number in the parameter `from`, or 0. */
static size_t first_asked(const struct http_head *h)
{
    struct buf text;
    size_t n = 0;
    buf_init(&text, 16);
    if (http_query_get(h->query, "from", &text) == BG_OK)
        for (size_t i = 0; i < text.len && text.data[i] >= '0' && text.data[i] <= '9' && n < UINT32_MAX; i++)
            n = n * 10 + (text.data[i] - '0');
    buf_fini(&text);
    return n;
}

/* What the console page offers: the functions that are not disabled, and the topics that can be joined. There may be
 * 10,000 functions, which would take too long at once: `next` says where the rest begins. */
static void get_functions(const struct http_routes *r, const struct asked_page *page, struct http_response *res)
{
    enum { FUNCTIONS_A_PAGE = 500 };
    const struct edge_options *o = r->options;
    struct buf *out = &res->body;
    struct fun_config *fc = NULL;
    size_t pos = first_asked(page->h), end = pos + FUNCTIONS_A_PAGE;
    const char *comma = "";
    res->content_type = "application/json";
    buf_printf(out, "{%s\"sockets\":[", page->admin ? "\"admin\":true," : "");
    for (uint32_t i = 0; i < o->sockets_count; i++) {
        buf_puts(out, i ? "," : "");
        put_socket(out, &o->sockets[i]);
    }
    buf_puts(out, "],\"functions\":[");
    while (o->db && pos < end && (fc = config_db_next(o->db, &pos)) != NULL) {
        if (fc->disabled)
            continue;
        buf_puts(out, comma);
        put_function(out, fc);
        comma = ",";
    }
    buf_putc(out, ']');
    if (fc)
        buf_printf(out, ",\"next\":%zu", pos);
    buf_putc(out, '}');
}

static const struct {
    const char *path;
    bool console; /* only when the console is on */
    void (*get)(const struct http_routes *r, const struct asked_page *page, struct http_response *res);
} routes[] = {
    {"/health", false, get_health},
    {"/ready", false, get_ready},
    {"/", true, get_console},
    {"/phoenix.js", true, get_phoenix_js},
    {"/functions.json", true, get_functions},
};

static void answer_route(const struct http_routes *r, const struct http_head *h, bool admin, struct http_response *res)
{
    const struct admin_pages *pages = &r->options->admin;
    if (admin && pages->get && pages->get(pages->ctx, h, res))
        return;
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++) {
        struct slice rest = h->path;
        if (!take_parts(&rest, routes[i].path) || http_path_part(&rest).len ||
            (routes[i].console && !admin && !r->options->console))
            continue;
        if (!slice_is(h->method, "GET") && !slice_is(h->method, "HEAD")) {
            answer_text(res, 405, "");
            return;
        }
        res->status = 200;
        routes[i].get(r, &(struct asked_page){h, admin}, res);
        return;
    }
    answer_text(res, 404, "not found");
}

/* One host of clients at most decides about a connection. */
static bool has_connect_function(const struct socket_config *config)
{
    for (uint32_t i = 0; i < config->auth_count; i++)
        if (config->auth[i].type == AUTH_REMOTE)
            return true;
    return false;
}

/* The configuration's socket, which a host may share; else the host's own. */
static const struct socket_config *find_socket(const struct http_routes *r, struct slice path, struct guest_host **host)
{
    const struct socket_config *ours = socket_for(r->options, path, "websocket"), *theirs = NULL;
    *host = r->guests ? r->guests->find(r->guests->ctx, path, &theirs) : NULL;
    if (*host && ours && has_connect_function(ours)) {
        log_limited(LOG_WARNING, "edge", "a path of an application is not served for it: the socket has a connect function",
                    "path=%s hint=\"give the socket in the configuration another path, or no auth of type remote\"",
                    ours->path);
        *host = NULL;
    }
    return ours ? ours : theirs;
}

/* The same for long polling, whose path differs only in its end. */
static const struct socket_config *find_polled(const struct http_routes *r, struct slice path, struct guest_host **host)
{
    static const struct slice polled = SLICE_LIT("/longpoll"), upgraded = SLICE_LIT("/websocket");
    enum { PATH_MAX_BYTES = 512 };
    char text[PATH_MAX_BYTES];
    while (path.len && path.ptr[path.len - 1] == '/')
        path.len--;
    size_t before = path.len - polled.len;
    *host = NULL;
    if (path.len < polled.len || before + upgraded.len > sizeof(text) ||
        !slice_eq(slice_make(path.ptr + before, polled.len), polled))
        return NULL;
    memcpy(text, path.ptr, before);
    memcpy(text + before, upgraded.ptr, upgraded.len);
    const struct socket_config *config = find_socket(r, slice_make(text, before + upgraded.len), host);
    return config && config->poll_ms ? config : NULL;
}

const struct socket_config *http_routes_polled(const struct http_routes *r, const struct http_head *h)
{
    struct guest_host *host;
    return find_polled(r, h->path, &host);
}

bool http_routes_answer(const struct http_routes *r, const struct http_head *h, struct http_response *res,
                        struct upgrade *up)
{
    const struct socket_config *polled = up->admin ? NULL : find_polled(r, h->path, &up->host);
    const struct socket_config *config = polled ? NULL : find_socket(r, h->path, &up->host);
    bool upgrade = polled   ? answer_long_poll(r, h, polled, res, up)
                   : config ? answer_websocket(r, h, config, res, up)
                            : false;
    if (!config && !polled)
        answer_route(r, h, up->admin, res);
    if (!upgrade && !buf_ok(&res->body)) {
        buf_reset(&res->body);
        answer_text(res, 500, "");
    }
    return upgrade;
}

static int read_file(const char *path, struct buf *out, struct err *e)
{
    FILE *f = fopen(path, "rb");
    if (!f)
        return err_set(e, BG_ESYS, 0, "cannot read %s: %s", path, strerror(errno));
    size_t n = 1;
    while (n && buf_ok(out)) {
        uint8_t *dst = buf_reserve(out, 4096);
        n = dst ? fread(dst, 1, 4096, f) : 0;
        out->len += n;
    }
    bool bad = ferror(f) || !buf_ok(out);
    fclose(f);
    return bad ? err_set(e, BG_ESYS, 0, "cannot read %s, or it is longer than %d bytes", path, PHOENIX_JS_MAX) : BG_OK;
}

int http_routes_init(struct http_routes *r, const struct edge_options *o, struct err *e)
{
    bool console = o->console;
    for (uint32_t i = 0; i < o->listeners_count; i++)
        console = console || o->listeners[i].admin;
    r->options = o;
    buf_init(&r->phoenix_js, PHOENIX_JS_MAX);
    if (!console)
        return BG_OK;
    if (o->console_phoenix_js)
        return read_file(o->console_phoenix_js, &r->phoenix_js, e);
    buf_add(&r->phoenix_js, console_client_start, (size_t)(console_client_end - console_client_start));
    return BG_OK;
}

void http_routes_fini(struct http_routes *r)
{
    buf_fini(&r->phoenix_js);
}
