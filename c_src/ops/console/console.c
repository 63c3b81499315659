/* console.c: serves the console. Its only file is read once, at the start, so no request can name a file. */
#include "ops/console/console.h"

#include "codec/json/json.h"
#include "codec/term/transcode.h"
#include "codec/text/text_file.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/permission.h"
#include "functions/rules/twin.h"
#include "functions/services/function_docs.h"

enum { PHOENIX_JS_MAX = 4 * 1024 * 1024 };

/* console_assets.c links these in from the files of the same names. */
extern const char console_html[], console_client[], console_live[], console_chart[], console_live_css[];

static void get_console(void *ctx, const struct http_request *req, struct http_response *res)
{
    (void)req;
    (void)ctx;
    res->content_type = "text/html; charset=utf-8";
    buf_puts(&res->headers, "x-frame-options: SAMEORIGIN\r\n"); /* The forms call functions. */
    buf_puts(&res->body, console_html);
}

static void get_phoenix_js(void *ctx, const struct http_request *req, struct http_response *res)
{
    const struct console *c = ctx;
    (void)req;
    res->content_type = "text/javascript; charset=utf-8";
    buf_add_slice(&res->body, buf_slice(&c->script));
}

static void get_live_file(void *ctx, const struct http_request *req, struct http_response *res)
{
    bool is_style = http_path_is(req->head->path, "/live.css", "");
    bool is_chart = http_path_is(req->head->path, "/chart.js", "");
    (void)ctx;
    res->content_type = is_style ? "text/css; charset=utf-8" : "text/javascript; charset=utf-8";
    buf_puts(&res->body, is_style ? console_live_css : is_chart ? console_chart : console_live);
}

static void put_member(struct buf *out, char before, const char *name, struct slice text)
{
    buf_printf(out, "%c\"%s\":", before, name);
    if (text.ptr)
        json_put_text(out, text);
    else
        buf_puts(out, "null");
}

/* Writes the limits and the default that a form can use. A default that has no JSON is left out. */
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

/* Returns the parameter that names a user without proof, or NULL if the socket has none. */
static const char *user_param(const struct socket_config *s)
{
    for (uint32_t i = 0; i < s->auth_count; i++)
        if (s->auth[i].type == AUTH_PARAM)
            return s->auth[i].param;
    return s->user_id_param;
}

static void put_roles_param(struct buf *out, const struct socket_config *s)
{
    uint32_t i = 0;
    while (i < s->auth_count && s->auth[i].type != AUTH_PARAM)
        i++;
    if (i < s->auth_count && s->auth[i].roles_path)
        put_member(out, ',', "roles_param", slice_str(s->auth[i].roles_path));
}

/* Lists the parameters in which the socket accepts a token. */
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

/* The form takes sizes from the argument's own rules, and not from this schema. */
static void put_schema(struct buf *out, const struct arg_shape *shape)
{
    buf_puts(out, ",\"schema\":{");
    arg_shape_put_schema(out, shape, &(struct arg_spec){.type = ARG_ANY}, NULL, false);
    buf_putc(out, '}');
}

/* Lists the arguments in the order of the call, or by their names if the FunConfig gives none. */
static void put_args(struct buf *out, const struct console *c, const struct fun_config *fc)
{
    struct slice parameters = c->docs ? function_docs_find(c->docs, fc).parameters : SLICE_NONE;
    struct arg_shapes *shapes = parameters.len ? arg_shapes_new(fc, parameters) : NULL;
    for (uint32_t place = 0; place < fc->args_count; place++) {
        const uint32_t i = fc->order_count ? fc->order[place] : place;
        const struct arg_spec *arg = &fc->args[i];
        buf_puts(out, place ? "," : "");
        put_member(out, '{', "name", arg->name);
        buf_printf(out, ",\"type\":\"%s\",\"required\":%s", arg_type_name(arg->type),
                   arg->allow_nil || arg->default_term.ptr ? "false" : "true");
        put_rules(out, arg);
        const struct slice exposed = arg_exposed_schema(fc, i, parameters, false);
        if (exposed.len)
            buf_printf(out, ",\"schema\":%.*s", (int)exposed.len, exposed.ptr);
        else if (shapes && shapes->of[i].shape)
            put_schema(out, shapes->of[i].shape);
        buf_putc(out, '}');
    }
    arg_shapes_free(shapes);
}

/* Any client can see the console on its port, and is not told the roles or what the code says about itself. */
static void put_for_operators(struct buf *out, const struct console *c, const struct fun_config *fc)
{
    struct slice description = c->docs ? function_docs_find(c->docs, fc).description : SLICE_NONE;
    struct buf permission = {0};
    permission_describe(fc, &permission);
    put_member(out, ',', "permission", buf_slice(&permission));
    buf_fini(&permission);
    if (description.len) {
        buf_puts(out, ",\"description\":");
        buf_add_slice(out, description);
    }
}

static bool socket_offers(const struct socket_config *s, const struct fun_config *fc)
{
    for (uint32_t i = 0; i < s->channels_count; i++)
        if (function_list_has(&s->channels[i].functions, fc))
            return true;
    return false;
}

static uint32_t count_offering(const struct console *c, const struct fun_config *fc)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->sockets_count; i++)
        count += socket_offers(&c->sockets[i], fc);
    return count;
}

/* Lists the paths of the sockets that offer the function, unless all do. */
static void put_offering(struct buf *out, const struct console *c, const struct fun_config *fc)
{
    const char *comma = "";
    if (count_offering(c, fc) == c->sockets_count)
        return;
    buf_puts(out, ",\"sockets\":[");
    for (uint32_t i = 0; i < c->sockets_count; i++) {
        if (!socket_offers(&c->sockets[i], fc))
            continue;
        buf_puts(out, comma);
        json_put_text(out, slice_str(c->sockets[i].path));
        comma = ",";
    }
    buf_putc(out, ']');
}

static void put_function(struct buf *out, const struct console *c, const struct fun_config *fc, bool is_admin)
{
    put_member(out, '{', "service", fc->service);
    put_member(out, ',', "request_type", fc->request_type);
    put_member(out, ',', "version", fc->version);
    if (is_admin)
        put_for_operators(out, c, fc);
    put_offering(out, c, fc);
    if (c->http_api.path && c->http_api.offers(c->http_api.ctx, fc))
        buf_puts(out, ",\"http\":true");
    if (twin_is_offered(c->db, fc))
        buf_puts(out, ",\"live\":true");
    buf_printf(out, ",\"response_type\":\"%s\",\"args\":[", response_type_name(fc->response_type));
    put_args(out, c, fc);
    buf_puts(out, "]}");
}

static void put_socket(struct buf *out, const struct socket_config *s)
{
    const char *user = user_param(s);
    put_member(out, '{', "path", slice_str(s->path));
    put_member(out, ',', "user_id_param", user ? slice_str(user) : SLICE_NONE);
    put_roles_param(out, s);
    put_token_params(out, s);
    buf_puts(out, s->toon ? ",\"toon\":true" : "");
    buf_puts(out, ",\"channels\":[");
    for (uint32_t k = 0; k < s->channels_count; k++) {
        buf_puts(out, k ? "," : "");
        put_member(out, '{', "topic", slice_str(s->channels[k].topic));
        put_member(out, ',', "event", slice_str(s->channels[k].event));
        if (s->channels[k].result_event)
            put_member(out, ',', "result_event", slice_str(s->channels[k].result_event));
        buf_putc(out, '}');
    }
    buf_puts(out, "]}");
}

static void put_port(struct buf *out, const struct console *c)
{
    buf_printf(out, "\"port\":%u,\"scheme\":\"%s\"", c->port, c->tls ? "https" : "http");
}

static void put_http_api(struct buf *out, const struct console *c)
{
    const struct console_http_api *api = &c->http_api;
    buf_puts(out, ",\"http_api\":");
    put_member(out, '{', "path", slice_str(api->path));
    put_member(out, ',', "socket", slice_str(api->socket ? api->socket : c->sockets[0].path));
    buf_putc(out, ',');
    put_port(out, c);
    buf_putc(out, '}');
}

/* Returns the number in the parameter `from`, or 0. */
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

/* Lists the enabled functions and the topics that can be joined. There may be 10,000 functions, which would take too
 * long at once, so `next` says where the rest begins. */
static void get_functions(void *ctx, const struct http_request *req, struct http_response *res)
{
    enum { FUNCTIONS_A_PAGE = 500 };
    const struct console *c = ctx;
    struct buf *out = &res->body;
    struct fun_config *fc = NULL;
    size_t pos = first_asked(req->head), end = pos + FUNCTIONS_A_PAGE;
    const char *comma = "";
    /* The page asks again every few seconds, and then gets what the nodes have said. */
    if (c->docs && (req->from->admin || function_docs_options(c->docs).spec_arguments))
        (void)function_docs_refresh(c->docs, NULL);
    res->content_type = "application/json; charset=utf-8";
    buf_putc(out, '{');
    if (req->from->admin) {
        buf_puts(out, "\"admin\":true,");
        put_port(out, c);
        buf_putc(out, ',');
    }
    buf_puts(out, "\"sockets\":[");
    for (uint32_t i = 0; i < c->sockets_count; i++) {
        buf_puts(out, i ? "," : "");
        put_socket(out, &c->sockets[i]);
    }
    buf_puts(out, "],\"functions\":[");
    while (c->db && pos < end && (fc = config_db_next(c->db, &pos)) != NULL) {
        bool is_hidden = !req->from->admin && c->sockets_count > 0 && count_offering(c, fc) == 0;
        if (fc->disabled || is_hidden)
            continue;
        buf_puts(out, comma);
        put_function(out, c, fc, req->from->admin);
        comma = ",";
    }
    buf_putc(out, ']');
    if (c->http_api.path)
        put_http_api(out, c);
    if (fc)
        buf_printf(out, ",\"next\":%zu", pos);
    buf_putc(out, '}');
}

int console_start(struct console *c, struct http_routes *routes, struct err *e)
{
    static const char *const live_files[] = {"/live.js", "/chart.js", "/live.css"};
    struct err why;
    for (size_t i = 0; i < ARRAY_SIZE(live_files); i++)
        http_routes_add(routes, (struct http_route){.path = live_files[i], .get = get_live_file}, c, true);
    http_routes_add(routes, (struct http_route){.path = "/", .get = get_console}, c, c->admin_only);
    http_routes_add(routes, (struct http_route){.path = "/phoenix.js", .get = get_phoenix_js}, c, c->admin_only);
    http_routes_add(routes, (struct http_route){.path = "/functions.json", .get = get_functions}, c, c->admin_only);
    if (!c->phoenix_js)
        buf_puts(&c->script, console_client);
    else if (text_file_read(c->phoenix_js, PHOENIX_JS_MAX, &c->script, NULL, &why) != BG_OK)
        return err_set(e, BG_ESYS, 0, "cannot read %s: %s", c->phoenix_js, why.text);
    return BG_OK;
}

void console_fini(struct console *c)
{
    buf_fini(&c->script);
}
