/* plain_schema.c: walks a schema and writes each part in its plain form. See plain_schema.h. */
#include "codec/json/plain_schema.h"

#include "plain_union.h"

enum { DEPTH_MAX = 96 };

/* What a value in a schema is. */
enum role { ROLE_DATA, ROLE_SCHEMA, ROLE_SCHEMAS };

/* What becomes of the unions in a part of a schema. */
enum unions {
    UNIONS_PLAIN,
    UNIONS_SUMMARY, /* as plain_union_put() says; in the properties of merged objects */
    UNIONS_KEPT     /* in their allOf, which would otherwise double at each level */
};

/* An array or object that is being written. */
struct level {
    struct json_iter parts;
    struct buf rewritten; /* what parts walks, unless that is the input */
    enum role role;
    const char *format; /* the last member of a schema, or NULL */
    enum unions unions;
    bool is_merged;
    bool has_begun;
};

struct writer {
    struct buf *out;
    const struct schema_names *names;
    struct level stack[DEPTH_MAX];
    unsigned depth;
    bool is_named; /* whether the whole schema is a component */
};

static enum role role_in(const struct level *outer, struct slice key)
{
    static const struct {
        const char *key;
        enum role role;
    } keywords[] = {
        {"\"items\"", ROLE_SCHEMA},       {"\"additionalProperties\"", ROLE_SCHEMA},
        {"\"properties\"", ROLE_SCHEMAS}, {"\"anyOf\"", ROLE_SCHEMAS},
        {"\"oneOf\"", ROLE_SCHEMAS},      {"\"allOf\"", ROLE_SCHEMAS},
    };
    if (outer->role == ROLE_SCHEMAS)
        return ROLE_SCHEMA;
    for (size_t i = 0; i < ARRAY_SIZE(keywords); i++)
        if (slice_is(key, keywords[i].key))
            return keywords[i].role;
    return ROLE_DATA;
}

static enum unions unions_in(const struct level *outer, struct slice key)
{
    if (outer->is_merged && slice_is(key, "\"properties\""))
        return UNIONS_SUMMARY;
    return outer->is_merged && slice_is(key, "\"allOf\"") ? UNIONS_KEPT : outer->unions;
}

static bool is_int32(struct slice bound)
{
    return json_kind(bound) == JSON_NUMBER && json_number_double(bound) >= INT32_MIN &&
           json_number_double(bound) <= INT32_MAX;
}

static const char *format_for(struct slice schema)
{
    const struct slice type = schema_keyword(schema, "type");
    const bool is_number = schema_lists(type, SLICE_LIT("\"number\""));
    if ((!is_number && !schema_lists(type, SLICE_LIT("\"integer\""))) || schema_keyword(schema, "format").len)
        return NULL;
    if (is_number)
        return "double";
    const bool is_small = is_int32(schema_keyword(schema, "minimum")) && is_int32(schema_keyword(schema, "maximum"));
    return is_small ? "int32" : "int64";
}

/* For a component that is oneOf, NSwag names a class that it never writes, unless the first alternative needs none. */
static bool may_be_named(struct slice plain)
{
    const struct slice one_of = schema_keyword(plain, "oneOf");
    struct json_iter it;
    struct slice key, first;
    if (json_kind(one_of) != JSON_ARRAY)
        return true;
    json_iter_init(&it, one_of);
    if (!json_iter_next(&it, &key, &first))
        return true;
    const struct slice type = schema_keyword(first, "type");
    const bool is_scalar = type.len && !slice_is(type, "\"object\"") && !slice_is(type, "\"array\"");
    return is_scalar && !schema_keyword(first, "enum").len;
}

/* Writes a value, or begins to. What lies too deep is copied. */
static void open_value(struct writer *w, struct slice value, enum role role, enum unions unions)
{
    const bool is_schema = role == ROLE_SCHEMA;
    const bool has_parts = json_kind(value) == JSON_OBJECT || (!is_schema && json_kind(value) == JSON_ARRAY);
    if (role == ROLE_DATA || !has_parts || w->depth == DEPTH_MAX) {
        buf_add_slice(w->out, value);
        return;
    }
    struct level *l = &w->stack[w->depth++];
    *l = (struct level){.role = role, .unions = unions};
    if (is_schema && unions != UNIONS_KEPT &&
        plain_union_put(&l->rewritten, value, w->names, unions == UNIONS_SUMMARY)) {
        w->out->failed |= !buf_ok(&l->rewritten);
        const struct slice plain = buf_ok(&l->rewritten) ? buf_slice(&l->rewritten) : SLICE_LIT("{}");
        if (!w->is_named || l != w->stack || may_be_named(plain))
            value = plain;
    }
    l->format = is_schema ? format_for(value) : NULL;
    l->is_merged = is_schema && schema_keyword(value, "allOf").len;
    json_iter_init(&l->parts, value);
    buf_putc(w->out, l->parts.object ? '{' : '[');
}

static void close_level(struct writer *w)
{
    struct level *l = &w->stack[--w->depth];
    if (l->format)
        buf_printf(w->out, ",\"format\":\"%s\"", l->format);
    buf_putc(w->out, l->parts.object ? '}' : ']');
    buf_fini(&l->rewritten);
}

static void put_schema(struct buf *out, struct slice schema, const struct schema_names *names, bool is_named)
{
    struct writer w = {.out = out, .names = names, .is_named = is_named};
    struct slice key, value;
    open_value(&w, schema, ROLE_SCHEMA, UNIONS_PLAIN);
    while (w.depth > 0) {
        struct level *l = &w.stack[w.depth - 1];
        if (!buf_ok(out) || !json_iter_next(&l->parts, &key, &value)) {
            close_level(&w);
            continue;
        }
        buf_puts(out, l->has_begun ? "," : "");
        l->has_begun = true;
        if (l->parts.object)
            buf_printf(out, "%.*s:", (int)key.len, key.ptr);
        open_value(&w, value, role_in(l, key), unions_in(l, key));
    }
}

void plain_schema_put(struct buf *out, struct slice schema, const struct schema_names *names)
{
    put_schema(out, schema, names, false);
}

void plain_schema_put_named(struct buf *out, struct slice schema, const struct schema_names *names)
{
    put_schema(out, schema, names, true);
}
