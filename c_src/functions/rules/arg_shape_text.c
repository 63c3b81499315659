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
    unsigned depth;
    struct open_shape stack[SHAPE_DEPTH_MAX];
};

static bool has_alternatives(const struct arg_shape *s)
{
    return next_kind(s, next_kind(s, 0)) != 0;
}

static void put_limit(struct buf *out, const char *keyword, uint64_t own, uint32_t otherwise)
{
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

static void put_bounds(struct buf *out, const struct arg_shape *s)
{
    if (s->min != INT64_MIN)
        buf_printf(out, ",\"minimum\":%" PRId64, s->min);
    if (s->max != INT64_MAX)
        buf_printf(out, ",\"maximum\":%" PRId64, s->max);
    if (s->values_count) {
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
    put_declared(w, o->kind);
    if (o->kind == SHAPE_STRING && s->nonempty_string) {
        buf_puts(w->out, ",\"minLength\":1");
    } else if (o->kind == SHAPE_INTEGER) {
        put_bounds(w->out, s);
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
                          const struct args_limits *limits)
{
    struct writer w = {.out = out, .arg = arg, .limits = limits, .depth = 1, .stack[0].shape = shape};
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
