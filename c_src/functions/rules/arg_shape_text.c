/* arg_shape_text.c: describes shapes, in JSON Schema and in words. See arg_shape.h. */
#include "functions/rules/arg_shape.h"

#include <inttypes.h>

/* ---- words ---- */

static void put_values(struct buf *out, const struct arg_shape *s, const char *separator)
{
    for (uint32_t i = 0; i < s->values_count; i++)
        buf_printf(out, "%s%" PRId64, i ? separator : "", s->values[i]);
}

static void put_integer_words(struct buf *out, const struct arg_shape *s)
{
    buf_puts(out, s->values_count ? "one of " : "integer");
    put_values(out, s, ", ");
    if (s->min != INT64_MIN)
        buf_printf(out, " from %" PRId64, s->min);
    if (s->max != INT64_MAX)
        buf_printf(out, " %sto %" PRId64, s->min == INT64_MIN ? "up " : "", s->max);
}

/* Steps to the next kind of a shape. A float is written as any number, since an integer is converted. */
static unsigned next_kind(const struct arg_shape *s, unsigned after)
{
    unsigned kinds = s->kinds & SHAPE_FLOAT ? s->kinds & ~(unsigned)SHAPE_INTEGER : s->kinds;
    for (unsigned kind = after ? after << 1 : 1; kind <= SHAPE_NULL; kind <<= 1)
        if (kinds & kind)
            return kind;
    return 0;
}

static const char *type_name(unsigned kind)
{
    static const char *const names[] = {"string", "integer", "number", "boolean", "array", "object", "null"};
    return names[__builtin_ctz(kind)];
}

void arg_shape_put_words(struct buf *out, const struct arg_shape *shape)
{
    const char *separator = "";
    for (unsigned kind = 0; (kind = next_kind(shape, kind)) != 0; separator = " or ") {
        buf_puts(out, separator);
        if ((kind == SHAPE_STRING && shape->nonempty_string) || (kind == SHAPE_ARRAY && shape->nonempty_list))
            buf_puts(out, "non-empty ");
        if (kind == SHAPE_INTEGER)
            put_integer_words(out, shape);
        else
            buf_puts(out, type_name(kind));
    }
}

/* ---- places ---- */

/* A shape whose parts are being named: its items, its fields, and then its other keys. */
struct open_place {
    const struct arg_shape *shape;
    const struct arg_shape *field; /* the next one */
    size_t path_len;
    bool items_done;
    bool others_done;
};

static struct open_place place_of(const struct arg_shape *shape, size_t path_len)
{
    return (struct open_place){shape, shape->fields, path_len, !shape->items, !(shape->kinds & SHAPE_OBJECT)};
}

/* Appends the path and the words of the next part, and returns its shape. A closed map's other keys have none. */
static const struct arg_shape *next_part(struct open_place *o, struct buf *path, struct buf *words)
{
    const struct arg_shape *part = o->shape->others;
    const char *suffix = "";
    if (!o->items_done) {
        o->items_done = true;
        part = o->shape->items;
        buf_puts(path, "[]");
    } else if (o->field) {
        part = o->field;
        o->field = part->next_field;
        suffix = part->required ? ", required" : ", optional";
        buf_printf(path, ".%.*s", (int)part->name.len, part->name.ptr);
    } else {
        o->others_done = true;
        buf_puts(path, ".*");
    }
    if (!part)
        buf_puts(words, "no other keys");
    else if (!arg_shape_is_any(part))
        arg_shape_put_words(words, part);
    else if (*suffix)
        buf_puts(words, "any value");
    buf_puts(words, suffix);
    return part;
}

bool arg_shape_each_place(const struct arg_shape *shape, struct slice name, arg_place_fn *fn, void *ctx)
{
    struct open_place stack[SHAPE_DEPTH_MAX] = {place_of(shape, name.len)};
    struct buf path = {0}, words = {0};
    bool has_memory = true;
    buf_add_slice(&path, name);
    for (unsigned depth = 1; depth > 0 && has_memory && buf_ok(&path);) {
        struct open_place *o = &stack[depth - 1];
        if (o->items_done && o->others_done) {
            depth--;
            continue;
        }
        buf_truncate(&path, o->path_len);
        buf_reset(&words);
        const struct arg_shape *part = next_part(o, &path, &words);
        has_memory = buf_ok(&path) && buf_ok(&words);
        if (has_memory && words.len)
            fn(ctx, buf_slice(&path), buf_slice(&words));
        if (part && !arg_shape_is_any(part))
            stack[depth++] = place_of(part, path.len);
    }
    has_memory = has_memory && buf_ok(&path);
    buf_fini(&path);
    buf_fini(&words);
    return has_memory;
}

/* ---- JSON Schema ---- */

/* A shape whose schema is being written. */
struct open_shape {
    const struct arg_shape *shape;
    unsigned kind;                 /* the alternative that is being written; 0 before the first */
    const struct arg_shape *field; /* the next field of an object */
    bool in_properties;
};

struct writer {
    struct buf *out;
    const struct arg_spec *arg;
    const struct args_limits *limits;
    bool for_tool;
    unsigned depth;
    struct open_shape stack[SHAPE_DEPTH_MAX];
};

static bool has_alternatives(const struct arg_shape *s)
{
    return next_kind(s, next_kind(s, 0)) != 0;
}

static void put_limit(struct buf *out, const char *keyword, uint64_t own, uint32_t otherwise)
{
    if (own || otherwise)
        buf_printf(out, ",\"%s\":%" PRIu64, keyword, own == ARG_LIMIT_NOTHING ? 0 : own ? own : otherwise);
}

/* Only the declared type has sizes and formats. */
static void put_declared(const struct writer *w, unsigned kind)
{
    const struct arg_spec *arg = w->arg;
    if (arg->type == ARG_ANY)
        return;
    if (kind == SHAPE_STRING && (arg->type == ARG_STRING || arg->type == ARG_LIST_STRING))
        put_limit(w->out, "maxLength", w->depth == 1 ? arg->max_bytes : arg->max_item_bytes,
                  w->limits->string_max_bytes);
    if (kind == SHAPE_STRING && arg->type == ARG_LIST_UUID)
        buf_puts(w->out, ",\"format\":\"uuid\"");
    if (kind == SHAPE_ARRAY && w->depth == 1)
        put_limit(w->out, "maxItems", arg->max_items, w->limits->list_max_items);
    if (kind == SHAPE_OBJECT && w->depth == 1)
        put_limit(w->out, "maxProperties", arg->max_items, w->limits->map_max_items);
}

/* Gemini refuses all tools if one has an `enum` of numbers. A node sends the values in ascending order. */
static void put_bounds(struct buf *out, const struct arg_shape *s, bool for_tool)
{
    if (s->min != INT64_MIN)
        buf_printf(out, ",\"minimum\":%" PRId64, s->min);
    if (s->max != INT64_MAX)
        buf_printf(out, ",\"maximum\":%" PRId64, s->max);
    if (s->values_count && for_tool) {
        buf_printf(out, ",\"minimum\":%" PRId64 ",\"maximum\":%" PRId64 ",\"description\":\"", s->values[0],
                   s->values[s->values_count - 1]);
        put_integer_words(out, s);
        buf_putc(out, '"');
    } else if (s->values_count) {
        buf_puts(out, ",\"enum\":[");
        put_values(out, s, ",");
        buf_putc(out, ']');
    }
}

static void put_required(struct buf *out, const struct arg_shape *s)
{
    const char *before = ",\"required\":[";
    for (const struct arg_shape *field = s->fields; field; field = field->next_field) {
        if (!field->required)
            continue;
        buf_puts(out, before);
        json_put_text(out, field->name);
        before = ",";
    }
    buf_puts(out, s->required_count ? "]" : "");
}

static void open_part(struct writer *w, const struct arg_shape *part)
{
    buf_puts(w->out, arg_shape_is_any(part) ? "{}" : "{");
    if (!arg_shape_is_any(part))
        w->stack[w->depth++] = (struct open_shape){.shape = part};
}

/* The keyword that has further schemas comes last in each alternative. */
static void open_alternative(struct writer *w, struct open_shape *o)
{
    const struct arg_shape *s = o->shape;
    buf_printf(w->out, "\"type\":\"%s\"", type_name(o->kind));
    if (o->kind == SHAPE_STRING && s->words.len) {
        buf_puts(w->out, ",\"enum\":");
        buf_add_slice(w->out, s->words);
        return;
    }
    put_declared(w, o->kind);
    if (o->kind == SHAPE_STRING && s->nonempty_string) {
        buf_puts(w->out, ",\"minLength\":1");
    } else if (o->kind == SHAPE_INTEGER) {
        put_bounds(w->out, s, w->for_tool);
    } else if (o->kind == SHAPE_ARRAY) {
        buf_puts(w->out, s->nonempty_list ? ",\"minItems\":1,\"items\":" : ",\"items\":");
        open_part(w, s->items);
    } else if (o->kind == SHAPE_OBJECT) {
        put_required(w->out, s);
        buf_puts(w->out, ",\"properties\":{");
        o->field = s->fields;
        o->in_properties = true;
    }
}

static void put_next_property(struct writer *w, struct open_shape *o)
{
    const struct arg_shape *field = o->field, *others = o->shape->others;
    if (field) {
        buf_puts(w->out, field == o->shape->fields ? "" : ",");
        json_put_text(w->out, field->name);
        buf_putc(w->out, ':');
        o->field = field->next_field;
        open_part(w, field);
        return;
    }
    o->in_properties = false;
    buf_puts(w->out, "},\"additionalProperties\":");
    if (others && !arg_shape_is_any(others))
        open_part(w, others);
    else
        buf_puts(w->out, others ? "true" : "false");
}

void arg_shape_put_schema(struct buf *out, const struct arg_shape *shape, const struct arg_spec *arg,
                          const struct args_limits *limits, bool for_tool)
{
    struct writer w = {
        .out = out, .arg = arg, .limits = limits, .for_tool = for_tool, .depth = 1, .stack[0].shape = shape};
    while (w.depth > 0) {
        struct open_shape *o = &w.stack[w.depth - 1];
        unsigned next = next_kind(o->shape, o->kind);
        if (o->in_properties) {
            put_next_property(&w, o);
        } else if (next) {
            buf_puts(out, !has_alternatives(o->shape) ? "" : o->kind ? "},{" : "\"anyOf\":[{");
            o->kind = next;
            open_alternative(&w, o);
        } else {
            buf_puts(out, has_alternatives(o->shape) ? "}]" : "");
            buf_puts(out, --w.depth ? "}" : "");
        }
    }
}
