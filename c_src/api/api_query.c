/* api_query.c: turns the query of a GET into a function's arguments, by their types. */
#include "api_query.h"

#include "api_request.h"
#include "base/text.h"
#include "functions/rules/json_schema.h"

enum { NAME_SHOWN = 60 };

struct query {
    const struct fun_config *fc;
    const struct socket_config *socket;
    struct buf *out;
    struct err *e;
    struct buf text; /* name and value of the last parameter, if they have escapes */
    bool seen[FUN_CONFIG_ARGS_MAX];
};

struct parameter {
    struct slice name;
    struct slice value;         /* ptr NULL if there is no equals sign */
    const struct arg_spec *arg; /* NULL if the name is not that of an argument */
    uint32_t index;
    bool reserved;
    bool is_item; /* name ending in [], as Plug and axios write lists */
};

enum query_form api_query_form(enum arg_type type)
{
    static const enum query_form forms[] = {
#define ARG_TYPE(id, name, takes, check, query, declared, json_type, keywords) [id] = (query),
#include "functions/rules/arg_types.def"
#undef ARG_TYPE
    };
    return forms[type];
}

static bool is_repeated(enum query_form form)
{
    return form == QUERY_TEXTS || form == QUERY_LITERALS;
}

bool api_query_reserves(const struct socket_config *socket, struct slice name)
{
    for (uint32_t i = 0; i < socket->auth_count; i++) {
        const struct auth_method *m = &socket->auth[i];
        const bool names_roles = m->type == AUTH_PARAM && m->roles_path && slice_is(name, m->roles_path);
        if (names_roles || (m->param && slice_is(name, m->param)))
            return true;
    }
    return (socket->user_id_param && slice_is(name, socket->user_id_param)) || slice_is(name, "version") ||
           slice_is(name, "traceparent");
}

static int refuse(const struct query *q, struct slice name, const char *cause)
{
    return err_set(q->e, BG_EINVAL, 0, "the parameter %.*s %s", (int)(name.len < NAME_SHOWN ? name.len : NAME_SHOWN),
                   name.ptr, cause);
}

static bool is_plain(struct slice raw)
{
    for (size_t i = 0; i < raw.len; i++)
        if (raw.ptr[i] == '%' || raw.ptr[i] == '+' || (uint8_t)raw.ptr[i] > '~')
            return false;
    return true;
}

static int decode(struct query *q, struct slice pair, struct parameter *p)
{
    bool plain = is_plain(pair);
    *p = (struct parameter){.name = slice_split(&pair, '=')};
    p->value = pair;
    if (plain)
        return BG_OK;
    buf_reset(&q->text);
    int rc = http_url_decode(p->name, &q->text);
    size_t name_len = q->text.len;
    if (rc == BG_OK)
        rc = http_url_decode(pair, &q->text);
    if (rc != BG_OK)
        return rc == BG_EINVAL ? refuse(q, p->name, "is not percent-encoded UTF-8") : rc;
    p->name = slice_make(q->text.data, name_len);
    p->value = pair.ptr ? slice_drop(buf_slice(&q->text), name_len) : SLICE_NONE;
    return BG_OK;
}

/* Takes the next parameter off the query, and finds its argument. */
static int next_parameter(struct query *q, struct slice *rest, struct parameter *p)
{
    int rc = decode(q, slice_split(rest, '&'), p);
    p->reserved = rc == BG_OK && api_query_reserves(q->socket, p->name);
    if (rc != BG_OK || p->reserved)
        return rc;
    p->arg = fun_config_arg(q->fc, p->name, &p->index);
    if (p->arg)
        return BG_OK;
    struct slice inner = p->name;
    (void)slice_take(&inner, SLICE_LIT(API_QUERY_PREFIX));
    p->arg = fun_config_arg(q->fc, slice_split(&inner, '['), &p->index);
    p->is_item = inner.ptr != NULL;
    if (!p->arg || !p->is_item || (is_repeated(api_query_form(p->arg->type)) && slice_is(inner, "]")))
        return BG_OK;
    return refuse(q, p->name,
                  "has brackets; repeat the name of a list of texts or numbers, and write the rest as JSON");
}

/* Returns the JSON value that the text is, or SLICE_NONE. */
static struct slice as_json(struct slice text)
{
    struct slice json;
    struct err e;
    return text.len && api_check_json(text, &json_limits_checked, &json, &e) == BG_OK ? json : SLICE_NONE;
}

static int put_value(const struct query *q, const struct parameter *p, enum query_form form)
{
    struct slice json = form == QUERY_TEXT || form == QUERY_TEXTS ? SLICE_NONE : as_json(p->value);
    if (!p->value.ptr)
        return refuse(q, p->name, "has no equals sign and no value");
    if (form == QUERY_JSON && !json.ptr)
        return refuse(q, p->name, "must be JSON, in which a text has quotes");
    if (json.ptr)
        buf_add_slice(q->out, json);
    else
        json_put_text(q->out, p->value);
    return BG_OK;
}

/* Writes the list that begins with *p and goes on in the rest of the query. Repeating a name cannot give an empty list,
 * so [] stands for that. */
static int put_list(struct query *q, struct parameter *p, struct slice rest)
{
    const struct arg_spec *arg = p->arg;
    uint32_t items = 0;
    bool empty = false;
    int rc = BG_OK;
    buf_putc(q->out, '[');
    while (rc == BG_OK) {
        if (p->arg == arg) {
            bool is_array = !p->is_item && json_kind(as_json(p->value)) == JSON_ARRAY;
            if (empty || (is_array && (items || !slice_is(p->value, "[]"))))
                return refuse(q, arg->name,
                              "is ambiguous: an array may be the list or an item; write NAME[]=ITEM for each");
            empty = is_array;
            buf_puts(q->out, items++ ? "," : "");
            rc = empty ? BG_OK : put_value(q, p, api_query_form(arg->type));
        }
        if (rc != BG_OK || !rest.len)
            break;
        rc = next_parameter(q, &rest, p);
    }
    buf_putc(q->out, ']');
    return rc;
}

static int put_member(struct query *q, struct parameter *p, struct slice rest, uint32_t *members)
{
    enum query_form form = p->arg ? api_query_form(p->arg->type) : QUERY_TEXT;
    if (p->arg && q->seen[p->index])
        return is_repeated(form) ? BG_OK : refuse(q, p->arg->name, "is ambiguous: it comes more than once");
    if (p->arg)
        q->seen[p->index] = true;
    buf_puts(q->out, (*members)++ ? "," : "");
    json_put_text(q->out, p->arg ? p->arg->name : p->name);
    buf_putc(q->out, ':');
    return is_repeated(form) ? put_list(q, p, rest) : put_value(q, p, form);
}

/* A name that the gateway reads and the function has too is clear only if the argument comes under its other name. The
 * user's own argument is filled in, so it need not come. */
static int check_reserved(const struct query *q, const bool *shadowed)
{
    const struct arg_spec *own = json_schema_user_arg(q->fc);
    for (uint32_t i = 0; i < q->fc->args_count; i++)
        if (shadowed[i] && !q->seen[i] && &q->fc->args[i] != own)
            return refuse(q, q->fc->args[i].name,
                          "is ambiguous: the gateway reads it too; write the argument as " API_QUERY_PREFIX "NAME");
    return BG_OK;
}

int api_query_read(struct slice query, const struct fun_config *fc, const struct socket_config *socket, struct buf *out,
                   struct err *e)
{
    struct query q = {.fc = fc, .socket = socket, .out = out, .e = e};
    bool shadowed[FUN_CONFIG_ARGS_MAX] = {0};
    struct parameter p;
    uint32_t members = 0;
    int rc = BG_OK;
    buf_putc(out, '{');
    while (rc == BG_OK && query.len) {
        rc = next_parameter(&q, &query, &p);
        if (rc != BG_OK)
            break;
        if (p.reserved && fun_config_arg(fc, p.name, &p.index))
            shadowed[p.index] = true;
        /* A connect function gets the whole query, so no name can be called unknown. */
        else if (p.arg || (!p.reserved && (p.name.len || p.value.ptr) && !socket_has_auth(socket, AUTH_REMOTE)))
            rc = put_member(&q, &p, query, &members);
    }
    buf_putc(out, '}');
    buf_fini(&q.text);
    if (rc == BG_OK)
        rc = check_reserved(&q, shadowed);
    return rc == BG_ENOMEM || !buf_ok(out) ? err_set(e, BG_ENOMEM, 0, "no memory for the query") : rc;
}
