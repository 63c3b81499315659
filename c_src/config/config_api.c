/* config_api.c: the checks of the sections http_api, mcp and functions. */
#include "config_schema.h"

#include <stdio.h>

#include "auth/token.h"
#include "base/text.h"
#include "cluster/discovery/node_pattern.h"

const char *config_check_function_pattern(const char *text)
{
    const char *slash = strchr(text, '/');
    return slash && slash != text && slash[1] ? NULL : "is not SERVICE/FUNCTION; write it as user_service/get_* or */*";
}

const char *config_check_mcp_text(const char *text)
{
    return strcmp(text, "json") == 0 || strcmp(text, "toon") == 0 ? NULL : "is neither json nor toon";
}

const char *config_check_scope(const char *text)
{
    return token_is_scope(slice_str(text)) ? NULL : "is not one OAuth scope; write it as shop:read";
}

/* The URL stands between quotes in a header. */
const char *config_check_public_url(const char *text)
{
    struct slice rest = slice_str(text);
    bool ok = slice_take(&rest, SLICE_LIT("https://")) || slice_take(&rest, SLICE_LIT("http://"));
    for (size_t i = 0; i < rest.len; i++)
        ok = ok && rest.ptr[i] > ' ' && rest.ptr[i] <= '~' && !strchr("\"\\#?", rest.ptr[i]);
    return ok && rest.len && rest.ptr[0] != '/' ? NULL
                                                : "is not a URL without query; write it as https://example.com/mcp";
}

const char *config_check_server_url(const char *text)
{
    return config_check_public_url(text) ? "is not a URL without query; write it as https://api.example.com" : NULL;
}

static size_t line_of(const struct config_source *source, const char *section, const char *key)
{
    char path[96];
    snprintf(path, sizeof(path), "%s.%s", section, key);
    size_t line = config_line_of(source, path);
    return line ? line : config_line_of(source, section);
}

static void report(const struct config_source *source, const char *section, const char *key, const char *text)
{
    config_error(source->report, source->name, line_of(source, section, key), "%s.%s: %s", section, key, text);
}

static void check_socket(const struct server_config *c, const struct config_source *source, const char *section,
                         const char *path, const char *topic)
{
    const struct socket_settings *s = NULL;
    const struct channel_settings *ch = NULL;
    for (uint32_t i = 0; !s && i < c->sockets_count; i++)
        if (!path || strcmp(path, c->sockets[i].path) == 0)
            s = &c->sockets[i];
    for (uint32_t i = 0; s && !ch && i < s->channels_count; i++)
        if (!topic || strcmp(topic, s->channels[i].topic) == 0)
            ch = &s->channels[i];
    if (!s)
        report(source, section, "socket", "must be the path of one of sockets");
    else if (s->auth_count && strcmp(s->auth[0].type, "application") == 0)
        config_error(source->report, source->name, line_of(source, section, "socket"),
                     "%s.socket: %s%s has auth of type application, and calls by HTTP never take the session's cookie; "
                     "name a socket that takes tokens",
                     section, s->path, path ? "" : ", the default,");
    else if (!ch)
        report(source, section, "channel", "must be the topic of one of that socket's channels");
    else if (ch->join_module)
        report(source, section, "channel",
               "the channel has a join function, and an HTTP request joins nothing; name a channel without one");
}

static void check_mcp(const struct server_config *c, const struct config_source *source)
{
    const struct mcp_settings *m = &c->mcp;
    check_socket(c, source, "mcp", m->socket, m->channel);
    if (!m->functions_count)
        report(source, "mcp", "functions", "must list the functions that are tools, such as [\"user_service/get_*\"]");
    if (!m->resource != !m->authorization_servers_count)
        report(source, "mcp", "resource", "this option and authorization_servers need each other");
    if (m->scopes_count && !m->resource)
        report(source, "mcp", "scopes", "this option needs resource and authorization_servers");
    if (c->http_api.path && strcmp(c->http_api.path, m->path) == 0)
        report(source, "mcp", "path", "is http_api.path too");
}

/* Returns the first entry whose bound holds for all functions of the pattern, or NULL. */
static const struct function_settings *bound_over(const struct server_config *c, const char *match)
{
    struct slice function = slice_str(match);
    struct slice service = slice_split(&function, '/');
    for (const struct function_settings *f = c->functions; f < c->functions + c->functions_count; f++) {
        const struct function_filter filter = {f->match, f->except, f->except_count};
        bool has_bound = f->max_running > 0 || f->max_running_per_node > 0;
        if (f->match && has_bound && function_filter_fits(&filter, service, function))
            return f;
    }
    return NULL;
}

/* A 0 reads like an exception from another entry's bound, but only says that its own entry has none. */
static void check_zero_bounds(const struct server_config *c, const struct config_source *source)
{
    static const char *const keys[] = {"max_running", "max_running_per_node"};
    char path[64];
    for (uint32_t i = 0; i < c->functions_count; i++) {
        const struct function_settings *f = &c->functions[i];
        bool has_bound = f->max_running > 0 || f->max_running_per_node > 0;
        const struct function_settings *other = f->match && !has_bound ? bound_over(c, f->match) : NULL;
        for (size_t k = 0; other && k < ARRAY_SIZE(keys); k++) {
            snprintf(path, sizeof(path), "functions[%u].%s", i, keys[k]);
            if (config_line_of(source, path))
                config_warning(source->report, source->name, config_line_of(source, path),
                               "%s: 0 has no effect, since the bound of %s still holds; add `except: [\"%s\"]` to that "
                               "entry",
                               path, other->match, f->match);
        }
    }
}

static bool has_star(struct slice pattern)
{
    return pattern.len && memchr(pattern.ptr, '*', pattern.len);
}

/* Tells whether some name fits both. If each has a star, only their beginnings and ends can disagree. */
static bool globs_overlap(struct slice a, struct slice b)
{
    if (!has_star(a) || !has_star(b))
        return node_glob(a, b) || node_glob(b, a);
    for (size_t i = 0; a.ptr[i] != '*' && b.ptr[i] != '*'; i++)
        if (a.ptr[i] != b.ptr[i])
            return false;
    for (size_t i = 1; a.ptr[a.len - i] != '*' && b.ptr[b.len - i] != '*'; i++)
        if (a.ptr[a.len - i] != b.ptr[b.len - i])
            return false;
    return true;
}

static bool ends_with_arity(const char *pattern)
{
    const char *last = strrchr(pattern, '/');
    return last && last != strchr(pattern, '/') && last[1 + strspn(last + 1, "0123456789")] == '\0';
}

/* Returns why the exception most likely fits no function, or NULL. */
static const char *exception_problem(const char *match, const char *except)
{
    struct slice matched_function = slice_str(match), function = slice_str(except);
    struct slice matched_service = slice_split(&matched_function, '/'), service = slice_split(&function, '/');
    if (strpbrk(except, ", \t\n"))
        return "is one pattern, with a comma or a blank; write several as [shop/delete, shop/pay]";
    if (ends_with_arity(except))
        return "has an arity, which no function's name has; write SERVICE/FUNCTION";
    if (!globs_overlap(matched_service, service) || !globs_overlap(matched_function, function))
        return "leaves nothing out, since it lies outside this entry's match";
    return NULL;
}

/* A wrong `match` grants nothing, but a wrong `except` grants too much. */
static void check_exceptions(const struct server_config *c, const struct config_source *source)
{
    char entry[32];
    for (uint32_t i = 0; i < c->functions_count; i++) {
        const struct function_settings *f = &c->functions[i];
        (void)snprintf(entry, sizeof(entry), "functions[%u]", i);
        for (uint32_t k = 0; f->match && k < f->except_count; k++) {
            const char *problem = f->except[k] ? exception_problem(f->match, f->except[k]) : NULL;
            if (problem)
                config_warning(source->report, source->name, line_of(source, entry, "except"), "%s.except: \"%s\" %s",
                               entry, f->except[k], problem);
        }
    }
}

void config_check_api(const struct server_config *c, const struct config_source *source)
{
    check_exceptions(c, source);
    check_zero_bounds(c, source);
    if (c->http_api.path)
        check_socket(c, source, "http_api", c->http_api.socket, c->http_api.channel);
    else if (config_line_of(source, "http_api"))
        report(source, "http_api", "path", "is missing; write it as /api");
    if (c->mcp.path)
        check_mcp(c, source);
    else if (config_line_of(source, "mcp"))
        report(source, "mcp", "path", "is missing; write it as /mcp");
}
