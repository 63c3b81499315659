/*
 * plain_union.c: see plain_union.h.
 *
 * Invariant: the parts of a named schema are copied only into a summary, in which no objects are merged. So a recursive
 * type has a finite plain form.
 */
#include "plain_union.h"

#include "base/map.h"
#include "base/text.h"

enum { ALTERNATIVES_MAX = 256, ALIASES_MAX = 8 };

/* In the order of oneOf, of which NSwag reads only the first. A string there also takes a number or a boolean. */
enum kind { KIND_OBJECT, KIND_STRING, KIND_ARRAY, KIND_NUMBER, KIND_BOOLEAN, KIND_NULL, KIND_NONE };

static const struct {
    const char *name;
    const char *schema;
    enum kind kind;
} types[] = {
#define TYPE(name, kind)                                                                                               \
    {                                                                                                                  \
        "\"" name "\"", "{\"type\":\"" name "\"}", kind                                                                \
    }
    TYPE("object", KIND_OBJECT),  TYPE("string", KIND_STRING),   TYPE("array", KIND_ARRAY), TYPE("number", KIND_NUMBER),
    TYPE("integer", KIND_NUMBER), TYPE("boolean", KIND_BOOLEAN), TYPE("null", KIND_NULL),
#undef TYPE
};

struct alternative {
    struct slice written; /* perhaps a reference */
    struct slice schema;  /* what that stands for */
    enum kind kind;       /* KIND_NONE for one that was replaced by its own alternatives */
    bool is_part_of_named;
};

struct alternatives {
    struct alternative at[ALTERNATIVES_MAX];
    unsigned count;
    unsigned of_kind[KIND_NONE];
    bool has_named_union;
    bool is_unknown; /* whether one has no type, or they are too many */
};

bool schema_lists(struct slice values, struct slice value)
{
    struct json_iter it;
    struct slice key, item;
    json_iter_init(&it, values);
    while (json_iter_next(&it, &key, &item))
        if (slice_eq(item, value))
            return true;
    return slice_eq(values, value);
}

/* Appends an element of the array or object that out ends in. */
static void put_element(struct buf *out, struct slice text)
{
    if (out->len && !strchr("[{", out->data[out->len - 1]))
        buf_putc(out, ',');
    buf_add_slice(out, text);
}

static void put_key(struct buf *out, struct slice key)
{
    put_element(out, key);
    buf_putc(out, ':');
}

/* ---- reading ---- */

static void add(struct alternatives *all, struct slice written)
{
    for (unsigned i = 0; i < all->count; i++)
        if (slice_eq(all->at[i].written, written))
            return;
    if (all->count < ALTERNATIVES_MAX)
        all->at[all->count++] = (struct alternative){written, written, KIND_NONE, false};
    else
        all->is_unknown = true;
}

static bool has_several_scalars(struct slice type)
{
    unsigned scalars = 0;
    for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
        if (!schema_lists(type, slice_str(types[i].name)))
            continue;
        if (types[i].kind == KIND_OBJECT || types[i].kind == KIND_ARRAY)
            return false;
        scalars += types[i].kind != KIND_NULL;
    }
    return scalars > 1;
}

/* Adds the alternatives of a schema. Returns false if it is no union. */
static bool add_parts(struct alternatives *all, struct slice schema)
{
    const struct slice any_of = schema_keyword(schema, "anyOf");
    struct json_iter it;
    struct slice key, part;
    if (json_kind(any_of) == JSON_ARRAY) {
        for (json_iter_init(&it, any_of); json_iter_next(&it, &key, &part);)
            add(all, part);
        return true;
    }
    const struct slice type = schema_keyword(schema, "type");
    if (json_kind(type) != JSON_ARRAY || !has_several_scalars(type))
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if (schema_lists(type, slice_str(types[i].name)))
            add(all, slice_str(types[i].schema));
    return true;
}

static enum kind kind_of(struct slice schema)
{
    const struct slice type = schema_keyword(schema, "type");
    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if (slice_is(type, types[i].name))
            return types[i].kind;
    return KIND_NONE;
}

static bool is_reference(struct slice schema)
{
    return schema_keyword(schema, "$ref").len > 0;
}

/* A named type may be another name for one. */
static struct slice resolved(struct slice schema, const struct schema_names *names)
{
    for (unsigned i = 0; i < ALIASES_MAX; i++) {
        struct slice name = json_unquoted(schema_keyword(schema, "$ref"));
        if (!slice_take(&name, SLICE_LIT("#/components/schemas/")))
            break;
        schema = names->find(names->ctx, name);
    }
    return schema;
}

/* Gives each alternative its kind. The array is its own queue of work. */
static void classify(struct alternatives *all, const struct schema_names *names)
{
    for (struct alternative *a = all->at; a < all->at + all->count; a++) {
        const bool is_named = is_reference(a->written);
        a->schema = resolved(a->written, names);
        const unsigned first_part = all->count;
        if (add_parts(all, a->schema)) {
            all->has_named_union |= is_named;
            for (unsigned i = first_part; i < all->count; i++)
                all->at[i].is_part_of_named = is_named || a->is_part_of_named;
            continue;
        }
        a->kind = kind_of(a->schema);
        if (a->kind == KIND_NONE)
            all->is_unknown = true;
        else
            all->of_kind[a->kind]++;
    }
}

/* Steps to the next alternative of a kind. *a is NULL at first. */
static bool next_of(const struct alternatives *all, enum kind kind, const struct alternative **a)
{
    for (*a = *a ? *a + 1 : all->at; *a < all->at + all->count; ++*a)
        if ((*a)->kind == kind)
            return true;
    return false;
}

static bool all_have(const struct alternatives *all, enum kind kind, const char *keyword, struct slice value)
{
    for (const struct alternative *a = NULL; next_of(all, kind, &a);) {
        const struct slice found = schema_keyword(a->schema, keyword);
        if (!found.len || (value.len && !schema_lists(found, value)))
            return false;
    }
    return true;
}

/* ---- merging one kind ---- */

/* Tells whether a text is new, and remembers it. */
static bool is_first(struct map *seen, struct slice text, struct buf *out)
{
    if (map_get(seen, text))
        return false;
    out->failed |= map_put(seen, text, out) != BG_OK;
    return true;
}

static void put_strings(struct buf *out, const struct alternatives *all)
{
    struct json_iter it;
    struct slice key, word;
    struct map seen;
    if (!all_have(all, KIND_STRING, "enum", SLICE_NONE)) {
        buf_puts(out, "{\"type\":\"string\"}");
        return;
    }
    map_init(&seen);
    buf_puts(out, "{\"type\":\"string\",\"enum\":[");
    for (const struct alternative *a = NULL; next_of(all, KIND_STRING, &a);) {
        for (json_iter_init(&it, schema_keyword(a->schema, "enum")); json_iter_next(&it, &key, &word);)
            if (is_first(&seen, word, out))
                put_element(out, word);
    }
    buf_puts(out, "]}");
    map_fini(&seen);
}

static void put_arrays(struct buf *out, const struct alternatives *all)
{
    buf_puts(out, "{\"type\":\"array\",\"items\":{\"anyOf\":[");
    for (const struct alternative *a = NULL; next_of(all, KIND_ARRAY, &a);) {
        const struct slice items = schema_keyword(a->schema, "items");
        put_element(out, items.len ? items : SLICE_LIT("{}"));
    }
    buf_puts(out, "]}}");
}

static bool has_other_keys(struct slice object)
{
    const struct slice others = schema_keyword(object, "additionalProperties");
    return others.len && json_kind(others) != JSON_FALSE;
}

/* Appends the union of what the objects have under a key. */
static void put_property(struct buf *out, const struct alternatives *all, struct slice wanted)
{
    struct json_iter it;
    struct slice key, value;
    put_key(out, wanted);
    buf_puts(out, "{\"anyOf\":[");
    for (const struct alternative *a = NULL; next_of(all, KIND_OBJECT, &a);) {
        bool has_it = false;
        for (json_iter_init(&it, schema_keyword(a->schema, "properties"));
             !has_it && json_iter_next(&it, &key, &value);)
            has_it = slice_eq(key, wanted);
        if (has_it || has_other_keys(a->schema))
            put_element(out, has_it ? value : SLICE_LIT("{}"));
    }
    buf_puts(out, "]}");
}

/* Each generator reads another part. NSwag makes a class of the properties, and openapi-python-client one of each
 * alternative. openapi-typescript takes the properties for one more alternative, unless allOf narrows them. */
static void put_objects(struct buf *out, const struct alternatives *all, struct slice exact)
{
    struct buf required = {0};
    struct json_iter it;
    struct slice key, value;
    struct map seen;
    bool is_open = false;
    map_init(&seen);
    buf_puts(out, "{\"type\":\"object\",\"properties\":{");
    for (const struct alternative *a = NULL; next_of(all, KIND_OBJECT, &a);) {
        is_open |= has_other_keys(a->schema);
        json_iter_init(&it, schema_keyword(a->schema, "properties"));
        while (json_iter_next(&it, &key, &value) && key.len) {
            if (!is_first(&seen, key, out))
                continue;
            put_property(out, all, key);
            if (all_have(all, KIND_OBJECT, "required", key))
                put_element(&required, key);
        }
    }
    buf_puts(out, "},\"required\":[");
    buf_add_slice(out, buf_slice(&required));
    buf_puts(out, is_open ? "],\"additionalProperties\":true" : "]");
    buf_printf(out, ",\"anyOf\":[%.*s],\"allOf\":[{\"anyOf\":[%.*s]}]}", (int)exact.len, exact.ptr, (int)exact.len,
               exact.ptr);
    out->failed |= !buf_ok(&required);
    buf_fini(&required);
    map_fini(&seen);
}

static bool merges_objects(const struct alternatives *all)
{
    return all->of_kind[KIND_OBJECT] > 1 || (all->of_kind[KIND_OBJECT] == 1 && all->has_named_union);
}

/* Appends the alternatives that are objects or lead to some, as the union itself has them. */
static void list_objects(struct buf *out, const struct alternatives *all)
{
    for (const struct alternative *a = all->at; a < all->at + all->count; a++) {
        const bool is_named_union = a->kind == KIND_NONE && is_reference(a->written);
        if (!a->is_part_of_named && (a->kind == KIND_OBJECT || is_named_union))
            put_element(out, a->written);
    }
}

/* Appends one schema for the alternatives of a kind. */
static void put_kind(struct buf *out, const struct alternatives *all, enum kind kind)
{
    struct buf objects = {0};
    if (kind == KIND_OBJECT && merges_objects(all)) {
        list_objects(&objects, all);
        out->failed |= !buf_ok(&objects);
        put_objects(out, all, buf_slice(&objects));
    } else if (all->of_kind[kind] == 1) {
        for (const struct alternative *a = NULL; next_of(all, kind, &a);)
            buf_add_slice(out, a->written);
    } else if (kind == KIND_STRING) {
        put_strings(out, all);
    } else if (kind == KIND_ARRAY) {
        put_arrays(out, all);
    } else if (kind == KIND_NUMBER) {
        const bool are_integers = all_have(all, kind, "type", SLICE_LIT("\"integer\""));
        buf_puts(out, are_integers ? "{\"type\":\"integer\"}" : "{\"type\":\"number\"}");
    } else {
        buf_puts(out, kind == KIND_BOOLEAN ? "{\"type\":\"boolean\"}" : "{\"type\":\"null\"}");
    }
    buf_fini(&objects);
}

/* ---- the whole ---- */

static void put_words_or_null(struct buf *out, struct slice words)
{
    struct json_iter it;
    struct slice key, word;
    buf_putc(out, '[');
    for (json_iter_init(&it, words); json_iter_next(&it, &key, &word);)
        put_element(out, word);
    put_element(out, SLICE_LIT("null"));
    buf_putc(out, ']');
}

/* Appends the members of a schema, or with or_null those of one that also allows null. */
static void put_members(struct buf *out, struct slice schema, bool or_null)
{
    struct json_iter it;
    struct slice key, value;
    const bool is_told_by_type =
        !is_reference(schema) && !schema_keyword(schema, "const").len && !schema_keyword(schema, "anyOf").len;
    if (or_null && !is_told_by_type) {
        buf_puts(out, "\"oneOf\":[");
        buf_add_slice(out, schema);
        buf_puts(out, ",{\"type\":\"null\"}]");
        return;
    }
    for (json_iter_init(&it, schema); json_iter_next(&it, &key, &value);) {
        put_key(out, key);
        if (or_null && slice_is(key, "\"type\"")) {
            buf_printf(out, "[%.*s,\"null\"]", (int)value.len, value.ptr);
        } else if (or_null && slice_is(key, "\"enum\"")) {
            put_words_or_null(out, value);
        } else {
            buf_add_slice(out, value);
        }
    }
}

static void put_one_kind(struct buf *out, const struct alternatives *all, enum kind kind)
{
    struct buf merged = {0};
    put_kind(&merged, all, kind);
    out->failed |= !buf_ok(&merged);
    if (buf_ok(&merged))
        put_members(out, buf_slice(&merged), kind != KIND_NULL && all->of_kind[KIND_NULL] > 0);
    buf_fini(&merged);
}

static void put_several_kinds(struct buf *out, const struct alternatives *all)
{
    buf_puts(out, "\"oneOf\":[");
    for (enum kind kind = 0; kind < KIND_NONE; kind++) {
        if (!all->of_kind[kind])
            continue;
        put_element(out, SLICE_LIT(""));
        put_kind(out, all, kind);
    }
    buf_putc(out, ']');
}

/* Returns the reference of a union that has nothing else but null, or an empty slice. */
static struct slice only_reference(const struct alternatives *all)
{
    struct slice found = SLICE_NONE;
    for (const struct alternative *a = all->at; a < all->at + all->count; a++) {
        if (kind_of(a->written) == KIND_NULL)
            continue;
        if (found.len || !is_reference(a->written))
            return SLICE_NONE;
        found = a->written;
    }
    return found;
}

/* A reference keeps its name. oneOf would refuse null if the named type has it too. */
static void put_reference(struct buf *out, struct slice reference, bool or_null, const struct schema_names *names)
{
    struct alternatives its = {0};
    add(&its, reference);
    classify(&its, names);
    put_members(out, reference, or_null && !its.of_kind[KIND_NULL]);
}

/* Appends the members for the alternatives. Returns false, with nothing appended, if they have no plainer form. */
static bool put_alternatives(struct buf *out, const struct alternatives *all, bool is_summary)
{
    enum kind first = KIND_NULL;
    unsigned kinds = 0;
    bool copies_named = all->has_named_union && all->of_kind[KIND_ARRAY];
    for (enum kind kind = KIND_NULL; kind-- > 0;) {
        kinds += all->of_kind[kind] > 0;
        first = all->of_kind[kind] ? kind : first;
    }
    copies_named |= all->has_named_union && first == KIND_OBJECT && kinds > 1;
    for (const struct alternative *a = NULL; next_of(all, KIND_ARRAY, &a);)
        copies_named |= all->of_kind[KIND_ARRAY] > 1 && is_reference(a->written);
    const bool is_empty = !all->of_kind[first];
    const bool has_no_single_type = kinds > 1 || merges_objects(all);
    if (all->is_unknown || is_empty || copies_named || (is_summary && has_no_single_type))
        return false;
    if (kinds > 1)
        put_several_kinds(out, all);
    else
        put_one_kind(out, all, first);
    return true;
}

bool plain_union_put(struct buf *out, struct slice schema, const struct schema_names *names, bool is_summary)
{
    struct alternatives all;
    struct json_iter it;
    struct slice key, value;
    all.count = 0; /* Most schemas are no union, so the array is not cleared. */
    all.has_named_union = all.is_unknown = false;
    memset(all.of_kind, 0, sizeof(all.of_kind));
    const bool is_merged = schema_keyword(schema, "allOf").len > 0;
    if (is_merged || !add_parts(&all, schema))
        return false;
    const struct slice reference = only_reference(&all);
    buf_putc(out, '{');
    if (reference.len) {
        put_reference(out, reference, all.count > 1, names);
    } else {
        classify(&all, names);
        if (!put_alternatives(out, &all, is_summary) && !is_summary)
            return false;
    }
    for (json_iter_init(&it, schema); json_iter_next(&it, &key, &value);) {
        if (slice_is(key, "\"anyOf\"") || slice_is(key, "\"type\""))
            continue;
        put_key(out, key);
        buf_add_slice(out, value);
    }
    buf_putc(out, '}');
    return true;
}
