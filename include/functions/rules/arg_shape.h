/*
 * arg_shape.h: what a function's `@spec` adds to the types that its FunConfig declares (E-1291). The checks and all
 * descriptions read the same shapes, so a description allows nothing that a check refuses.
 *
 * Invariant: a shape allows nothing that the declared type refuses.
 */
#ifndef BEAMGATE_ARG_SHAPE_H
#define BEAMGATE_ARG_SHAPE_H

#include "functions/rules/args.h"

enum shape_kind {
    SHAPE_STRING = 1,
    SHAPE_INTEGER = 2,
    SHAPE_FLOAT = 4,
    SHAPE_BOOLEAN = 8,
    SHAPE_ARRAY = 16,
    SHAPE_OBJECT = 32,
    SHAPE_NULL = 64,
    SHAPE_NUMBER = SHAPE_INTEGER | SHAPE_FLOAT,
    SHAPE_ANY = 127
};

enum { SHAPE_DEPTH_MAX = 8 };

/* The values that may stand in one place of an argument. */
struct arg_shape {
    unsigned kinds; /* bits of enum shape_kind */
    bool nonempty_string;
    bool nonempty_list;
    int64_t min, max; /* bounds of an integer; INT64_MIN and INT64_MAX: none */
    int64_t *values;  /* the only integers allowed, unless values_count is 0 */
    uint32_t values_count;
    struct slice words; /* JSON array of the strings that a description lists, or empty; no check reads it */
    struct arg_shape *items;
    struct arg_shape *fields; /* the first named field of an object */
    struct arg_shape *others; /* the values of its other keys; NULL: no other keys */
    uint32_t required_count;

    struct slice name; /* the key of a field */
    bool required;
    struct arg_shape *next_field;
};

/* Tells whether the shape has no rules at all. */
static inline bool arg_shape_is_any(const struct arg_shape *shape)
{
    return shape->kinds == SHAPE_ANY && !shape->items;
}

/* Where the type of an argument comes from. All but the first leave it as declared. */
enum arg_source {
    ARG_NARROWED,
    ARG_NO_SPEC,
    ARG_ADDS_NOTHING,
    ARG_CONTRADICTED,
    ARG_DEFAULT_CONTRADICTED,
    ARG_TOO_LARGE,
};

struct narrowed_arg {
    enum arg_source source;
    const struct arg_shape *shape; /* NULL unless the source is ARG_NARROWED */
};

struct arg_shapes {
    struct arena memory;
    bool narrow;              /* whether any argument has a shape */
    struct narrowed_arg of[]; /* in the order of fun_config.args */
};

/* Narrows the arguments of fc. parameters is the checked JSON that beamgate_docs_args.erl has made of its spec, or
 * empty. Neither is borrowed. Returns NULL without memory. */
struct arg_shapes *arg_shapes_new(const struct fun_config *fc, struct slice parameters) MUST_CHECK;
/* Does the same for a description, which also lists the atoms of a literal union as the only strings. */
struct arg_shapes *arg_shapes_describe(const struct fun_config *fc, struct slice parameters) MUST_CHECK;
/* NULL is allowed. */
void arg_shapes_free(struct arg_shapes *shapes);

/* Returns the JSON Schema that a wrapper of @expose has given for fc->args[index], as a part of parameters, or nothing.
 * It is an object, and lacks the gateway's limits (F-222). */
struct slice arg_exposed_schema(const struct fun_config *fc, uint32_t index, struct slice parameters, bool for_tool);

/* Checks one term. If a number in it must change between integer and float, the whole term is appended to converted in
 * its new form. Returns BG_OK, or BG_EINVAL with the text for the client in message. */
int arg_shape_check(const struct arg_shape *shape, const struct fun_config *fc, struct slice name, struct slice term,
                    struct buf *converted, struct buf *message) MUST_CHECK;

/* Checks the argument terms of a call, which begin with those of the MFA and have passed args_build(), and converts
 * their numbers. With null_is_absent, an optional field that may not be nil is removed if it is. Returns BG_OK,
 * BG_ENOMEM, or BG_EINVAL with the first fault in message, its argument's name in *wrong, and terms unchanged. Unless
 * details is NULL, it then gets a JSON object with one message for each wrong argument (E-208). */
int arg_shapes_check(const struct arg_shapes *shapes, const struct fun_config *fc, bool null_is_absent,
                     struct buf *terms, struct buf *message, struct slice *wrong, struct buf *details) MUST_CHECK;

/* Appends the members of the JSON Schema of a narrowed argument, without braces and without its default. limits may be
 * NULL for ARG_ANY, which has no sizes. A limit of 0 is left out. With for_tool, a choice of integers is given by its
 * bounds and in words. */
void arg_shape_put_schema(struct buf *out, const struct arg_shape *shape, const struct arg_spec *arg,
                          const struct args_limits *limits, bool for_tool);

/* Appends what a shape allows at its top in a few words, such as "integer from 1 to 100". */
void arg_shape_put_words(struct buf *out, const struct arg_shape *shape);

typedef void arg_place_fn(void *ctx, struct slice path, struct slice words);
/* Calls fn for each place below the top of a shape that has a rule, with a path such as "lines[].sku" and words such as
 * "string, required". The other keys of a map are "*". The slices last for the call. Returns false without memory. */
bool arg_shape_each_place(const struct arg_shape *shape, struct slice name, arg_place_fn *fn, void *ctx) MUST_CHECK;

#endif
