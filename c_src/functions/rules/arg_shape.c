/* arg_shape.c: intersects the shapes that a node has made of a `@spec` with the declared types. See arg_shape.h. */
#include "functions/rules/arg_shape.h"

#include <stdlib.h>

#include "codec/json/json.h"

enum { SHAPES_MAX = 2000, SCALAR = SHAPE_STRING | SHAPE_NUMBER | SHAPE_BOOLEAN };

/* What args.c lets into one place. */
struct declared {
    unsigned kinds;
    const struct declared *parts; /* of an array or an object */
};

static const struct declared exact = {0, NULL};
static const struct declared anything = {SHAPE_ANY, &anything};
static const struct declared string = {SHAPE_STRING, NULL}, strings = {SHAPE_ARRAY, &string};
static const struct declared number = {SHAPE_NUMBER, NULL}, numbers = {SHAPE_ARRAY, &number};
static const struct declared scalar = {SCALAR, NULL}, scalars = {SHAPE_ARRAY, &scalar};
static const struct declared object = {SHAPE_OBJECT, &anything}, objects = {SHAPE_ARRAY, &object};
static const struct declared map_value = {SCALAR | SHAPE_ARRAY, &scalar}, checked_map = {SHAPE_OBJECT, &map_value};

static const struct declared *const declared_types[] = {
#define ARG_TYPE(id, name, takes, check, query, declared, json_type, keywords) [id] = &(declared),
#include "functions/rules/arg_types.def"
#undef ARG_TYPE
};

/* A shape with what it is still to be filled from. */
struct draft {
    struct arg_shape shape;
    struct slice json;
    const struct declared *declared;
    unsigned depth;
    struct draft *newer;
};

/* One argument being narrowed. Its drafts are their own queue of work, so nothing recurses. */
struct narrowing {
    struct arena *memory;
    const struct arg_spec *arg;
    struct draft *newest;
    uint32_t count;
    bool narrower;
    bool describes;
    enum arg_source source; /* ARG_NARROWED until something fails */
};

static struct slice member(struct slice json, const char *name)
{
    return json_kind(json) == JSON_OBJECT ? json_member(json, slice_str(name)) : SLICE_NONE;
}

static bool has_text(struct slice json_array, struct slice text)
{
    struct json_iter it;
    struct slice key, item;
    json_iter_init(&it, json_array);
    while (json_iter_next(&it, &key, &item))
        if (json_kind(item) == JSON_STRING && json_string_is(item, text))
            return true;
    return false;
}

static unsigned kinds_of(struct slice json)
{
    static const char *const names[] = {"string", "integer", "float", "boolean", "array", "object", "null"};
    struct slice listed = member(json, "kinds");
    unsigned kinds = 0;
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++)
        kinds |= (unsigned)has_text(listed, slice_str(names[i])) << i;
    return listed.len ? kinds : SHAPE_ANY;
}

/* A double holds each bound that a node sends. */
static int64_t integer_or(struct slice json, int64_t otherwise)
{
    double value = json_kind(json) == JSON_NUMBER ? json_number_double(json) : 1e18;
    return value > -1e17 && value < 1e17 ? (int64_t)value : otherwise;
}

static struct slice variant_of(const struct narrowing *n, struct slice json)
{
    const struct slice described = n->describes ? member(json, "described") : SLICE_NONE;
    return described.len ? described : json;
}

static struct arg_shape *add(struct narrowing *n, struct slice json, const struct declared *declared, unsigned depth)
{
    bool has_room = n->count++ < SHAPES_MAX && depth < SHAPE_DEPTH_MAX;
    struct draft *d = has_room ? arena_alloc(n->memory, sizeof(*d)) : NULL;
    if (!d) {
        n->source = ARG_TOO_LARGE;
        return NULL;
    }
    *d = (struct draft){.json = variant_of(n, json), .declared = declared, .depth = depth};
    if (n->newest)
        n->newest->newer = d;
    n->newest = d;
    return &d->shape;
}

static void fill_integers(struct narrowing *n, struct arg_shape *s, struct slice json)
{
    struct json_iter it;
    struct slice key, value, values = member(json, "values");
    s->min = integer_or(member(json, "min"), INT64_MIN);
    s->max = integer_or(member(json, "max"), INT64_MAX);
    s->values = values.len ? arena_array(n->memory, values.len / 2, sizeof(*s->values)) : NULL;
    json_iter_init(&it, values);
    while (s->values && json_iter_next(&it, &key, &value))
        s->values[s->values_count++] = integer_or(value, 0);
}

static bool is_among(struct slice name, const struct slice *names, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (slice_eq(names[i], name))
            return true;
    return false;
}

/* Does nothing if the object has that field. */
static void add_field(struct narrowing *n, struct draft *d, struct slice name, struct slice json, bool required)
{
    struct arg_shape **end = &d->shape.fields;
    for (; *end; end = &(*end)->next_field)
        if (slice_eq((*end)->name, name))
            return;
    if (!json.len) {
        n->source = required ? ARG_CONTRADICTED : n->source;
        return;
    }
    *end = add(n, json, d->declared->parts, d->depth + 1);
    if (!*end)
        return;
    (*end)->name = arena_copy(n->memory, name);
    (*end)->required = required;
    d->shape.required_count += required;
}

/* A map's own options name keys too (E-127). A key that they accept may have any value if the spec lacks it. */
static void fill_object(struct narrowing *n, struct draft *d)
{
    static const struct arg_spec no_options = {0};
    const struct arg_spec *arg = d->declared == &checked_map ? n->arg : &no_options;
    struct slice key, value, fields = member(d->json, "fields");
    struct slice others = fields.len ? member(d->json, "others") : SLICE_LIT("{}");
    struct json_iter it;
    struct buf room = {0};
    n->narrower |= !others.len && !arg->accept_count;
    json_iter_init(&it, fields);
    while (n->source == ARG_NARROWED && it.object && json_iter_next(&it, &key, &value)) {
        struct slice name = json_string_in(key, &room);
        bool is_accepted = !arg->accept_count || is_among(name, arg->accept, arg->accept_count);
        bool required = has_text(member(d->json, "required"), name);
        n->narrower |= required;
        add_field(n, d, name, is_accepted ? value : SLICE_NONE,
                  required || is_among(name, arg->required, arg->required_count));
    }
    n->memory->failed |= !buf_ok(&room);
    buf_fini(&room);
    for (uint32_t i = 0; i < arg->required_count; i++)
        add_field(n, d, arg->required[i], others, true);
    for (uint32_t i = 0; i < arg->accept_count; i++)
        add_field(n, d, arg->accept[i], others.len ? others : SLICE_LIT("{}"), false);
    if (others.len && !arg->accept_count)
        d->shape.others = add(n, others, d->declared->parts, d->depth + 1);
}

/* Whether an argument itself may be nil is for the FunConfig alone to say. */
static void fill(struct narrowing *n, struct draft *d)
{
    struct arg_shape *s = &d->shape;
    unsigned ignored = d->depth == 0 ? SHAPE_NULL : 0;
    unsigned allowed = d->declared->kinds & ~ignored;
    s->kinds = kinds_of(d->json) & allowed;
    if (d->declared == &anything && s->kinds == SHAPE_ANY && !member(d->json, "kinds").len)
        return;
    if (!(s->kinds & ~(unsigned)SHAPE_NULL)) {
        n->source = ARG_CONTRADICTED;
        return;
    }
    s->nonempty_string = (s->kinds & SHAPE_STRING) && member(d->json, "nonempty_string").len;
    s->nonempty_list = (s->kinds & SHAPE_ARRAY) && member(d->json, "nonempty_list").len;
    if (n->describes && (s->kinds & SHAPE_STRING) && member(d->json, "words").len)
        s->words = arena_copy(n->memory, member(d->json, "words"));
    n->narrower |= s->kinds != allowed || s->nonempty_string || s->nonempty_list || s->words.len;
    s->kinds |= n->arg->allow_nil ? ignored : 0;
    fill_integers(n, s, (s->kinds & SHAPE_NUMBER) == SHAPE_INTEGER ? d->json : SLICE_NONE);
    if (s->kinds & SHAPE_ARRAY)
        s->items = add(n, member(d->json, "items"), d->declared->parts, d->depth + 1);
    if (s->kinds & SHAPE_OBJECT)
        fill_object(n, d);
}

static bool default_fits(const struct arg_shape *shape, const struct fun_config *fc, const struct arg_spec *arg)
{
    struct buf converted = {0}, message = {0};
    int rc = arg->default_term.ptr ? arg_shape_check(shape, fc, arg->name, arg->default_term, &converted, &message) : 0;
    buf_fini(&converted);
    buf_fini(&message);
    return rc == BG_OK;
}

static struct narrowed_arg narrow(struct narrowing n, const struct fun_config *fc, struct slice json)
{
    const struct arg_spec *arg = n.arg;
    const struct declared *declared =
        arg->type == ARG_MAP && arg->checked_map ? &checked_map : declared_types[arg->type];
    if (!declared->kinds || !member(variant_of(&n, json), "kinds").len)
        return (struct narrowed_arg){.source = ARG_ADDS_NOTHING};
    const struct arg_shape *shape = add(&n, json, declared, 0);
    for (struct draft *d = n.newest; d && n.source == ARG_NARROWED; d = d->newer)
        fill(&n, d);
    if (n.source == ARG_NARROWED && !n.narrower)
        n.source = ARG_ADDS_NOTHING;
    if (n.source == ARG_NARROWED && !default_fits(shape, fc, arg))
        n.source = ARG_DEFAULT_CONTRADICTED;
    if (n.source != ARG_NARROWED)
        return (struct narrowed_arg){.source = n.source};
    return (struct narrowed_arg){ARG_NARROWED, shape};
}

static struct slice nth(struct slice json_array, uint32_t place)
{
    struct json_iter it;
    struct slice key, item;
    json_iter_init(&it, json_array);
    while (json_iter_next(&it, &key, &item))
        if (place-- == 0)
            return item;
    return SLICE_NONE;
}

/* Returns the spec's shape for an argument, which stands behind the MFA's own ones (E-104, E-131). */
static struct slice shape_of(const struct fun_config *fc, uint32_t index, struct slice parameters)
{
    struct slice first = nth(parameters, fc->mfa.args_count);
    if (fc->order_map) {
        struct slice fields = member(first, "fields");
        struct slice named = json_kind(fields) == JSON_OBJECT ? json_member(fields, fc->args[index].name) : SLICE_NONE;
        return named.len ? named : member(first, "others");
    }
    if (fc->args_count == 1)
        return first;
    for (uint32_t i = 0; i < fc->order_count; i++)
        if (fc->order[i] == index)
            return nth(parameters, fc->mfa.args_count + i);
    return SLICE_NONE;
}

struct slice arg_exposed_schema(const struct fun_config *fc, uint32_t index, struct slice parameters, bool for_tool)
{
    if (fc->exposure == NOT_EXPOSED || !parameters.len)
        return SLICE_NONE;
    const struct slice shape = shape_of(fc, index, parameters);
    const struct slice variant = for_tool ? member(shape, "tool_schema") : SLICE_NONE;
    const struct slice schema = variant.len ? variant : member(shape, "schema");
    return json_kind(schema) == JSON_OBJECT ? schema : SLICE_NONE;
}

static struct arg_shapes *narrow_all(const struct fun_config *fc, struct slice parameters, bool describes)
{
    struct arg_shapes *shapes = calloc(1, sizeof(*shapes) + fc->args_count * sizeof(shapes->of[0]));
    if (!shapes)
        return NULL;
    for (uint32_t i = 0; i < fc->args_count; i++) {
        const struct narrowing n = {.memory = &shapes->memory, .arg = &fc->args[i], .describes = describes};
        shapes->of[i] =
            parameters.len ? narrow(n, fc, shape_of(fc, i, parameters)) : (struct narrowed_arg){.source = ARG_NO_SPEC};
        shapes->narrow |= shapes->of[i].shape != NULL;
    }
    if (!shapes->memory.failed)
        return shapes;
    arg_shapes_free(shapes);
    return NULL;
}

struct arg_shapes *arg_shapes_new(const struct fun_config *fc, struct slice parameters)
{
    return narrow_all(fc, parameters, false);
}

struct arg_shapes *arg_shapes_describe(const struct fun_config *fc, struct slice parameters)
{
    return narrow_all(fc, parameters, true);
}

void arg_shapes_free(struct arg_shapes *shapes)
{
    if (shapes)
        arena_fini(&shapes->memory);
    free(shapes);
}
