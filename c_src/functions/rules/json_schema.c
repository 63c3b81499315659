/*
 * json_schema.c: writes the JSON Schemas of a function's arguments and errors. The schemas follow the checks of args.c
 * (E-110..E-127).
 */
#include "functions/rules/json_schema.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/map.h"
#include "codec/term/transcode.h"
#include "functions/rules/api_code.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/tool_arg.h"

/* An untyped list holds only these (E-116), and a map with options holds these and lists of them (E-127). */
#define SCALARS "{\"type\":[\"string\",\"number\",\"boolean\"]}"
#define MAP_VALUE "{\"anyOf\":[" SCALARS ",{\"type\":\"array\",\"items\":" SCALARS "}]}"

static const struct {
    const char *type;
    const char *keywords;
} forms[] = {
#define ARG_TYPE(id, name, takes, check, query, declared, json_type, keywords) [id] = {(json_type), (keywords)},
#include "functions/rules/arg_types.def"
#undef ARG_TYPE
};

/* Appends a piece of a schema. With single_types, SCALARS is spelled without an array of types. */
static void put_piece(struct buf *out, const char *text, bool single_types)
{
    for (const char *at; single_types && (at = strstr(text, SCALARS)) != NULL; text = at + strlen(SCALARS)) {
        buf_add(out, text, (size_t)(at - text));
        buf_puts(out, "{\"anyOf\":[{\"type\":\"string\"},{\"type\":\"number\"},{\"type\":\"boolean\"}]}");
    }
    buf_puts(out, text);
}

static void put_limit(struct buf *out, const char *keyword, uint64_t own, uint32_t otherwise)
{
    uint64_t limit = own ? own : otherwise;
    if (limit)
        buf_printf(out, ",\"%s\":%" PRIu64, keyword, own == ARG_LIMIT_NOTHING ? 0 : limit);
}

/* Writes the names as the elements of an array, or as keys with this value. A repeated name is written once. */
static void put_names(struct buf *out, const struct slice *names, uint32_t count, const char *value, bool single_types)
{
    for (uint32_t i = 0; i < count; i++) {
        uint32_t first = 0;
        while (!slice_eq(names[first], names[i]))
            first++;
        if (first < i)
            continue;
        buf_puts(out, i ? "," : "");
        json_put_text(out, names[i]);
        put_piece(out, value, single_types);
    }
}

static void put_map_keys(struct buf *out, const struct arg_spec *arg, bool single_types)
{
    if (!arg->checked_map) {
        buf_puts(out, ",\"additionalProperties\":true");
        return;
    }
    if (arg->required_count) {
        buf_puts(out, ",\"required\":[");
        put_names(out, arg->required, arg->required_count, "", false);
        buf_putc(out, ']');
    }
    bool closed = arg->accept_count > 0;
    buf_puts(out, ",\"properties\":{");
    put_names(out, closed ? arg->accept : arg->required, closed ? arg->accept_count : arg->required_count,
              ":" MAP_VALUE, single_types);
    buf_puts(out, "},\"additionalProperties\":");
    put_piece(out, closed ? "false" : MAP_VALUE, single_types);
}

/* Tools follow "$ref" wherever it stands, so a default in which a string begins with a dollar sign is left out. So is a
 * default that has no JSON. */
static void put_default(struct buf *out, const struct arg_spec *arg, const char *comma)
{
    if (!arg->default_term.ptr || !buf_ok(out))
        return;
    size_t before = out->len;
    buf_printf(out, "%s\"default\":", comma);
    bool usable = term_to_json(arg->default_term, out, NULL, NULL) == BG_OK;
    for (size_t i = before + 1; usable && i < out->len; i++)
        usable = out->data[i] != '$' || out->data[i - 1] != '"';
    if (!usable)
        buf_truncate(out, before);
}

static void put_arg(struct buf *out, const struct arg_spec *arg, const struct args_limits *limits, bool single_types)
{
    const char *type = forms[arg->type].type;
    bool or_null = single_types && type && arg->allow_nil;
    buf_puts(out, or_null ? "{\"anyOf\":[{" : "{");
    if (type)
        buf_printf(out, arg->allow_nil && !or_null ? "\"type\":[\"%s\",\"null\"]" : "\"type\":\"%s\"", type);
    put_piece(out, forms[arg->type].keywords, single_types);
    /* The gateway counts bytes and JSON Schema counts characters, so maxLength is an upper bound. */
    if (arg->type == ARG_STRING)
        put_limit(out, "maxLength", arg->max_bytes, limits->string_max_bytes);
    if (arg->type == ARG_LIST_STRING) {
        buf_puts(out, ",\"items\":{\"type\":\"string\"");
        put_limit(out, "maxLength", arg->max_item_bytes, limits->string_max_bytes);
        buf_putc(out, '}');
    }
    if (type && strcmp(type, "array") == 0)
        put_limit(out, "maxItems", arg->max_items, limits->list_max_items);
    if (arg->type == ARG_MAP) {
        put_limit(out, "maxProperties", arg->max_items, limits->map_max_items);
        put_map_keys(out, arg, single_types);
    }
    buf_puts(out, or_null ? "},{\"type\":\"null\"}]" : "");
    put_default(out, arg, type ? "," : "");
    buf_putc(out, '}');
}

static void put_narrowed(struct buf *out, const struct arg_spec *arg, const struct arg_shape *shape,
                         const struct args_limits *limits, bool for_tool)
{
    buf_putc(out, '{');
    arg_shape_put_schema(out, shape, arg, limits, for_tool);
    put_default(out, arg, ",");
    buf_putc(out, '}');
}

/* ---- the schemas of @expose (F-222) ---- */

static struct slice keyword_of(struct slice schema, const char *name)
{
    return json_kind(schema) == JSON_OBJECT ? json_member(schema, slice_str(name)) : SLICE_NONE;
}

static bool is_free_text(struct slice schema)
{
    return slice_is(keyword_of(schema, "type"), "\"string\"") && !keyword_of(schema, "enum").len &&
           !keyword_of(schema, "format").len && !keyword_of(schema, "pattern").len;
}

/* Appends the members of a schema that is no union, with the limits of the declared type. Tells whether it has any. */
static bool put_limited(struct buf *out, struct slice schema, const struct arg_spec *arg,
                        const struct args_limits *limits)
{
    const struct slice type = keyword_of(schema, "type");
    struct json_iter it;
    struct slice key, value;
    if (!type.len)
        return false;
    json_iter_init(&it, schema);
    for (const char *comma = ""; json_iter_next(&it, &key, &value); comma = ",") {
        buf_printf(out, "%s%.*s:", comma, (int)key.len, key.ptr);
        if (arg->type == ARG_LIST_STRING && slice_is(key, "\"items\"") && is_free_text(value)) {
            buf_add(out, value.ptr, value.len - 1);
            put_limit(out, "maxLength", arg->max_item_bytes, limits->string_max_bytes);
            buf_putc(out, '}');
        } else {
            buf_add_slice(out, value);
        }
    }
    if (arg->type == ARG_STRING && is_free_text(schema))
        put_limit(out, "maxLength", arg->max_bytes, limits->string_max_bytes);
    if (arg->type != ARG_ANY && slice_is(type, "\"array\""))
        put_limit(out, "maxItems", arg->max_items, limits->list_max_items);
    if (arg->type == ARG_MAP && slice_is(type, "\"object\""))
        put_limit(out, "maxProperties", arg->max_items, limits->map_max_items);
    return true;
}

static void put_exposed(struct buf *out, struct slice schema, const struct arg_spec *arg,
                        const struct args_limits *limits)
{
    const struct slice alternatives = keyword_of(schema, "anyOf");
    struct json_iter it;
    struct slice key, alternative;
    bool has_members = true;
    buf_putc(out, '{');
    if (json_kind(alternatives) == JSON_ARRAY) {
        buf_puts(out, "\"anyOf\":[");
        json_iter_init(&it, alternatives);
        for (const char *opening = "{"; json_iter_next(&it, &key, &alternative); opening = ",{") {
            buf_puts(out, opening);
            (void)put_limited(out, alternative, arg, limits);
            buf_putc(out, '}');
        }
        buf_putc(out, ']');
    } else {
        has_members = put_limited(out, schema, arg, limits);
    }
    put_default(out, arg, has_members ? "," : "");
    buf_putc(out, '}');
}

/* ---- all arguments ---- */

const struct arg_spec *json_schema_user_arg(const struct fun_config *fc)
{
    if (fc->permission != PERMIT_ARG || fc->permission_callback.present)
        return NULL;
    return fun_config_arg(fc, fc->permission_arg, NULL);
}

static void put_name(struct buf *out, const struct fun_config *fc, const struct arg_spec *arg, bool for_tool)
{
    char room[TOOL_ARG_MAX];
    json_put_text(out, for_tool ? tool_arg_name(fc, arg, room) : arg->name);
}

static void put_args(struct buf *out, const struct fun_config *fc, struct slice parameters,
                     const struct args_limits *limits, bool without_user, bool for_tool)
{
    const struct arg_spec *left_out = without_user ? json_schema_user_arg(fc) : NULL;
    struct arg_shapes *shapes = parameters.len ? arg_shapes_describe(fc, parameters) : NULL;
    uint32_t written = 0;
    out->failed |= parameters.len && !shapes;
    buf_puts(out, "{\"type\":\"object\",\"properties\":{");
    for (const struct arg_spec *arg = fc->args; fc->args_count && arg < fc->args + fc->args_count; arg++) {
        if (arg == left_out)
            continue;
        buf_puts(out, written++ ? "," : "");
        put_name(out, fc, arg, for_tool);
        buf_putc(out, ':');
        const struct slice exposed = arg_exposed_schema(fc, (uint32_t)(arg - fc->args), parameters, for_tool);
        if (exposed.len)
            put_exposed(out, exposed, arg, limits);
        else if (shapes && shapes->of[arg - fc->args].shape)
            put_narrowed(out, arg, shapes->of[arg - fc->args].shape, limits, for_tool);
        else
            put_arg(out, arg, limits, for_tool);
    }
    arg_shapes_free(shapes);
    buf_putc(out, '}');
    written = 0;
    for (const struct arg_spec *arg = fc->args; fc->args_count && arg < fc->args + fc->args_count; arg++) {
        if (arg == left_out || !json_schema_is_required(arg))
            continue;
        buf_puts(out, written++ ? "," : ",\"required\":[");
        put_name(out, fc, arg, for_tool);
    }
    buf_puts(out, written ? "]" : "");
    buf_puts(out, ",\"additionalProperties\":false}");
}

void json_schema_put_args(struct buf *out, const struct fun_config *fc, struct slice parameters,
                          const struct args_limits *limits, bool without_user)
{
    put_args(out, fc, parameters, limits, without_user, false);
}

void json_schema_put_tool_args(struct buf *out, const struct fun_config *fc, struct slice parameters)
{
    static const struct args_limits none = {0};
    put_args(out, fc, parameters, &none, true, true);
}

/* ---- typed errors (E-205) ---- */

#define OBJECT "{\"type\":\"object\",\"additionalProperties\":true}"

const char json_schema_field_errors[] =
    "{\"type\":\"object\",\"additionalProperties\":{\"anyOf\":[{\"type\":\"array\",\"items\":{\"type\":\"string\"}}"
    "," OBJECT ",{\"type\":\"array\",\"items\":" OBJECT "}]}}";

static const enum api_code all_codes[] = {
#define X(id, status, code) API_##id,
    API_CODES(X)
#undef X
};

/* Steps to the next error whose reason is a code. */
static bool next_error(struct spec_errors errors, struct json_iter *it, enum api_code *code, struct slice *details)
{
    struct slice key, error, reason;
    while (json_iter_next(it, &key, &error)) {
        struct slice raw = json_kind(error) == JSON_OBJECT ? json_member(error, SLICE_LIT("reason")) : SLICE_NONE;
        const bool is_text = json_kind(raw) == JSON_STRING && json_string_plain(raw, &reason);
        *code = is_text ? api_code_of_reason(reason, errors.demands_user) : API_OK;
        if (*code != API_OK) {
            *details = json_member(error, SLICE_LIT("payload"));
            return true;
        }
    }
    return false;
}

/* An error that has a code of its own. Both parts are raw JSON. */
struct declared_error {
    struct slice name;
    struct slice details; /* their schema, or empty if a client gets none */
};

/* Steps to the next such error that clients are told of. */
static bool next_declared(struct spec_errors errors, struct json_iter *it, struct declared_error *found)
{
    struct slice key, error;
    while (errors.are_all_named && json_iter_next(it, &key, &error)) {
        struct slice name = json_kind(error) == JSON_OBJECT ? json_member(error, SLICE_LIT("reason")) : SLICE_NONE;
        if (json_kind(name) != JSON_STRING || slice_is(json_member(error, SLICE_LIT("hidden")), "true"))
            continue;
        *found = (struct declared_error){name, json_member(error, SLICE_LIT("payload"))};
        if (api_code_is_free(json_unquoted(name)))
            return true;
    }
    return false;
}

bool json_schema_has_declared(struct spec_errors errors)
{
    struct json_iter it;
    struct declared_error error;
    json_iter_init(&it, errors.json);
    return next_declared(errors, &it, &error);
}

unsigned json_schema_next_status(struct spec_errors errors, unsigned after)
{
    struct json_iter it;
    struct slice details;
    enum api_code code;
    unsigned next = after < DECLARED_ERROR_STATUS && json_schema_has_declared(errors) ? DECLARED_ERROR_STATUS : 0;
    json_iter_init(&it, errors.json);
    while (next_error(errors, &it, &code, &details))
        if (api_status(code) > after && (!next || api_status(code) < next))
            next = api_status(code);
    return next;
}

bool json_schema_has_details(struct spec_errors errors)
{
    struct json_iter it;
    struct slice details;
    enum api_code code;
    json_iter_init(&it, errors.json);
    while (next_error(errors, &it, &code, &details))
        if (details.len)
            return true;
    json_iter_init(&it, errors.json);
    for (struct declared_error error; next_declared(errors, &it, &error);)
        if (error.details.len)
            return true;
    return false;
}

/* Tells whether the code is an error with that status, and the first such one of its name. */
static bool is_wanted(enum api_code code, unsigned status)
{
    for (enum api_code other = API_INVALID; other <= code; other++)
        if ((!status || api_status(other) == status) && strcmp(api_code_name(other), api_code_name(code)) == 0)
            return other == code;
    return false;
}

/* Appends the schemas that the details of a code can have, with commas between them, and returns their number. */
static unsigned put_details(struct buf *out, struct spec_errors errors, enum api_code wanted, bool for_http)
{
    struct json_iter it;
    struct slice details;
    enum api_code code;
    unsigned count = strcmp(api_code_name(wanted), api_code_name(API_INVALID)) == 0;
    if (count)
        buf_puts(out, for_http ? "{\"$ref\":\"#/components/schemas/FieldErrors\"}" : json_schema_field_errors);
    json_iter_init(&it, errors.json);
    while (next_error(errors, &it, &code, &details)) {
        if (!details.len || strcmp(api_code_name(code), api_code_name(wanted)) != 0)
            continue;
        buf_puts(out, count++ ? "," : "");
        buf_add_slice(out, details);
    }
    return count;
}

static void put_error(struct buf *out, struct slice names, struct slice details, unsigned details_count, bool for_http)
{
    buf_puts(out, for_http ? "{\"type\":\"object\",\"required\":[\"code\",\"message\"],\"properties\":{"
                             "\"message\":{\"type\":\"string\"},\"request_id\":{\"type\":\"string\"},"
                             "\"can_retry\":{\"type\":\"boolean\"},"
                           : "{\"type\":\"object\",\"required\":[\"code\"],\"properties\":{");
    if (for_http && slice_is(names, "\"invalid_argument\""))
        buf_puts(out, "\"issues\":{\"type\":\"array\",\"items\":{\"$ref\":\"#/components/schemas/FieldIssue\"}},");
    buf_puts(out, "\"code\":{\"type\":\"string\",\"enum\":[");
    buf_add_slice(out, names);
    buf_puts(out, details_count > 1 ? "]},\"details\":{\"anyOf\":[" : "]},\"details\":");
    buf_add_slice(out, details_count ? details : SLICE_LIT("{}"));
    buf_puts(out, details_count > 1 ? "]}}}" : "}}");
}

/* A union of errors that is being made. Each code whose details are known is an alternative by itself, and the other
 * codes share one. */
struct error_union {
    struct buf alternatives;
    unsigned count;
    struct buf others;  /* the names of those other codes, with commas */
    struct buf details; /* the schemas for the code at hand, with commas */
    bool for_http;
};

static void add_code(struct error_union *u, struct slice name, unsigned details_count)
{
    if (details_count) {
        buf_puts(&u->alternatives, u->count++ ? "," : "");
        put_error(&u->alternatives, name, buf_slice(&u->details), details_count, u->for_http);
    } else {
        buf_puts(&u->others, u->others.len ? "," : "");
        buf_add_slice(&u->others, name);
    }
    u->alternatives.failed |= !buf_ok(&u->details);
    buf_reset(&u->details);
}

/* As put_details(), for a code that the spec has declared. */
static unsigned put_declared_details(struct buf *out, struct spec_errors errors, struct slice name)
{
    struct json_iter it;
    unsigned count = 0;
    json_iter_init(&it, errors.json);
    for (struct declared_error error; next_declared(errors, &it, &error);) {
        if (!error.details.len || !slice_eq(error.name, name))
            continue;
        buf_puts(out, count++ ? "," : "");
        buf_add_slice(out, error.details);
    }
    return count;
}

/* A spec may have one atom in several forms. */
static void add_declared(struct error_union *u, struct spec_errors errors)
{
    const bool has_details = json_schema_has_details(errors);
    struct json_iter it;
    struct map seen;
    map_init(&seen);
    json_iter_init(&it, errors.json);
    for (struct declared_error error; next_declared(errors, &it, &error);) {
        if (map_get(&seen, error.name))
            continue;
        u->alternatives.failed |= map_put(&seen, error.name, u) != BG_OK;
        add_code(u, error.name, has_details ? put_declared_details(&u->details, errors, error.name) : 0);
    }
    map_fini(&seen);
}

void json_schema_put_errors(struct buf *out, struct spec_errors errors, unsigned status, bool for_http)
{
    struct error_union u = {.for_http = for_http};
    char name[64];
    for (size_t i = 0; i < ARRAY_SIZE(all_codes); i++) {
        if (!is_wanted(all_codes[i], status))
            continue;
        (void)snprintf(name, sizeof(name), "\"%s\"", api_code_name(all_codes[i]));
        add_code(&u, slice_str(name), put_details(&u.details, errors, all_codes[i], for_http));
    }
    if (!status || status == DECLARED_ERROR_STATUS)
        add_declared(&u, errors);
    if (u.others.len) {
        buf_puts(&u.alternatives, u.count++ ? "," : "");
        put_error(&u.alternatives, buf_slice(&u.others), SLICE_NONE, 0, for_http);
    }
    buf_puts(out, u.count > 1 ? "{\"anyOf\":[" : "");
    buf_add_slice(out, buf_slice(&u.alternatives));
    buf_puts(out, u.count > 1 ? "]}" : "");
    out->failed |= !buf_ok(&u.alternatives) || !buf_ok(&u.others);
    buf_fini(&u.alternatives);
    buf_fini(&u.others);
    buf_fini(&u.details);
}
