/*
 * arg_shape_check.c: checks argument terms against their shapes (E-1292). It reads the terms that are about to be sent,
 * so it is the same for what a client has sent and what a hook has put in its place.
 */
#include "functions/rules/arg_shape.h"

#include <inttypes.h>

#include "arg_value.h"
#include "base/text.h"

enum { INSPECT_MAX = 2048, MAP_HEAD_BYTES = 5 };

/* Up to this, a float stands for one integer. */
static const double exact_max = 9007199254740992.0;

/* A list or a map that is being read. */
struct level {
    const struct arg_shape *shape;
    struct slice term;
    struct arg_items items;
    uint32_t read;
    uint32_t required;            /* the number of required fields that were met */
    const struct arg_shape *part; /* the shape of the part that was read last */
    struct slice key;             /* the key of that part */
};

struct check {
    const struct fun_config *fc;
    struct slice name;
    struct buf *converted;
    const char *copied; /* the end of what converted has of the term */
    struct buf *message;
    bool null_is_absent;
    unsigned depth;
    struct level levels[SHAPE_DEPTH_MAX];
};

/* ---- texts ---- */

static void put_quoted(struct buf *out, struct slice text)
{
    struct buf term = {0};
    term_put_binary(&term, text);
    if (buf_ok(&term))
        term_inspect(buf_slice(&term), out, INSPECT_MAX);
    buf_fini(&term);
}

/* The log shows a message up to the end of its path, so a key that the client has chosen is a star there. */
static void put_path(const struct check *c, const char *head, struct slice last)
{
    struct buf path = {0};
    buf_add_slice(&path, c->name);
    for (const struct level *l = c->levels; l < c->levels + c->depth; l++) {
        if (l->part == l->shape->items)
            buf_printf(&path, "[%" PRIu32 "]", l->read - 1);
        else if (l->part == l->shape->others)
            buf_puts(&path, ".*");
        else
            buf_printf(&path, ".%.*s", (int)l->part->name.len, l->part->name.ptr);
    }
    if (last.ptr)
        buf_printf(&path, ".%.*s", (int)last.len, last.ptr);
    buf_puts(c->message, head);
    put_quoted(c->message, buf_slice(&path));
    buf_fini(&path);
}

static int fail_value(const struct check *c, const struct arg_shape *shape, struct slice term, const char *head)
{
    put_path(c, head, SLICE_NONE);
    buf_puts(c->message, ", expected ");
    arg_shape_put_words(c->message, shape);
    buf_puts(c->message, ", got ");
    term_inspect_as(TERM_SHOWN_CLOSED, term, c->message, INSPECT_MAX);
    for (const struct level *l = c->levels; l < c->levels + c->depth; l++) {
        if (l->part != l->shape->others)
            continue;
        buf_puts(c->message, " for key ");
        term_inspect_as(TERM_SHOWN_CLOSED, l->key, c->message, INSPECT_MAX);
    }
    return BG_EINVAL;
}

static int fail_in_request(const struct check *c)
{
    buf_puts(c->message, " in ");
    put_quoted(c->message, c->fc->request_type);
    return BG_EINVAL;
}

static int fail_key(struct check *c, struct slice key)
{
    c->depth--;
    put_path(c, "map argument ", SLICE_NONE);
    buf_puts(c->message, " contains rejected keys: [");
    term_inspect_as(TERM_SHOWN_CLOSED, key, c->message, INSPECT_MAX);
    buf_putc(c->message, ']');
    return fail_in_request(c);
}

/* ---- values ---- */

static const char wrong_type[] = "invalid argument type for ", wrong_value[] = "invalid argument value for ";

/* Returns the buffer to which the caller appends what takes the term's place. */
static struct buf *replace(struct check *c, struct slice term)
{
    buf_add(c->converted, c->copied, (size_t)(term.ptr - c->copied));
    c->copied = slice_end(term);
    return c->converted;
}

/* Returns the nearest double of an integer beyond 64 bits, which may be infinite. */
static double big_value(struct slice term)
{
    enum { SMALL_BIG_TAG = 110 };
    const uint8_t *bytes = (const uint8_t *)term.ptr;
    size_t digits_at = bytes[0] == SMALL_BIG_TAG ? 3 : 6;
    double value = 0;
    for (size_t i = term.len; i > digits_at; i--)
        value = value * 256 + bytes[i - 1];
    return bytes[digits_at - 1] ? -value : value;
}

static bool allows_integer(const struct arg_shape *s, int64_t value)
{
    for (uint32_t i = 0; i < s->values_count; i++)
        if (s->values[i] == value)
            return true;
    return s->values_count == 0 && value >= s->min && value <= s->max;
}

static int check_integer(struct check *c, const struct arg_shape *s, struct slice term)
{
    struct term_reader t = term_reader(term);
    int64_t value;
    double real;
    if (term_read_float(&t, &real) == BG_OK) {
        if (real < -exact_max || real > exact_max || real != (double)(int64_t)real)
            return fail_value(c, s, term, wrong_type);
        value = (int64_t)real;
        term_put_int(replace(c, term), value);
    } else if (term_read_int(&t, &value) != BG_OK) {
        value = big_value(term) < 0 ? INT64_MIN : INT64_MAX;
    }
    return allows_integer(s, value) ? BG_OK : fail_value(c, s, term, wrong_value);
}

/* JavaScript writes the float 1.0 as 1. */
static int check_float(struct check *c, const struct arg_shape *s, struct slice term)
{
    int64_t value;
    if (term_kind(term) == TERM_FLOAT)
        return BG_OK;
    double real = term_as_int(term, &value) ? (double)value : big_value(term);
    if (real < -1e308 || real > 1e308)
        return fail_value(c, s, term, wrong_value);
    term_put_float(replace(c, term), real);
    return BG_OK;
}

/* A list of bytes has no terms that could be replaced one by one. */
static bool convert_bytes(struct check *c, const struct arg_shape *s, struct slice term)
{
    struct term_reader t = term_reader(term);
    struct slice bytes;
    if ((s->items->kinds & SHAPE_NUMBER) != SHAPE_FLOAT || term_read_string(&t, &bytes) != BG_OK || !bytes.len)
        return false;
    term_put_list(replace(c, term), (uint32_t)bytes.len);
    for (size_t i = 0; i < bytes.len; i++)
        term_put_float(c->converted, (uint8_t)bytes.ptr[i]);
    term_put_nil(c->converted);
    return true;
}

static bool is_struct(struct slice map)
{
    struct slice module;
    return term_map_get(map, "__struct__", &module);
}

static const struct arg_shape *shape_under(const struct arg_shape *object, struct slice key)
{
    struct slice name;
    if (!term_text(key, &name))
        return object->others;
    for (const struct arg_shape *field = object->fields; field; field = field->next_field)
        if (slice_eq(field->name, name))
            return field;
    return object->others;
}

static bool counts_as_absent(const struct check *c, const struct arg_shape *object, const struct arg_shape *part,
                             struct slice value)
{
    return c->null_is_absent && part && part != object->others && !part->required && !(part->kinds & SHAPE_NULL) &&
           term_is_nil(value);
}

/* The head of a map comes before its pairs, so those that will be removed are counted first. */
static void shorten_map(struct check *c, const struct level *l)
{
    struct arg_items it = l->items;
    struct slice key, value;
    uint32_t kept = 0;
    while (arg_terms_next(&it, &key, &value))
        kept += !counts_as_absent(c, l->shape, shape_under(l->shape, key), value);
    if (kept < l->items.left)
        term_put_map(replace(c, slice_make(l->term.ptr, MAP_HEAD_BYTES)), kept);
}

static int open_level(struct check *c, const struct arg_shape *s, struct slice term)
{
    struct level *l = &c->levels[c->depth];
    l->shape = s;
    l->term = term;
    l->read = l->required = 0;
    arg_items_init(&l->items, true, term);
    if (l->items.kind != TERM_MAP && l->items.left == 0 && s->nonempty_list)
        return fail_value(c, s, term, wrong_value);
    if (l->items.kind == TERM_MAP && c->null_is_absent)
        shorten_map(c, l);
    c->depth++;
    return BG_OK;
}

/* Atoms, tuples and structs come from a hook or a default, never from a client, and shapes say nothing about them. */
static int check_value(struct check *c, const struct arg_shape *s, struct slice term)
{
    static const uint8_t kinds[] = {
        [JSON_NULL] = SHAPE_NULL,     [JSON_FALSE] = SHAPE_BOOLEAN, [JSON_TRUE] = SHAPE_BOOLEAN,
        [JSON_NUMBER] = SHAPE_NUMBER, [JSON_STRING] = SHAPE_STRING, [JSON_ARRAY] = SHAPE_ARRAY,
        [JSON_OBJECT] = SHAPE_OBJECT};
    struct slice text;
    unsigned kind = arg_shape_is_any(s) ? 0 : kinds[arg_term_kind(term)];
    if (!kind || (kind == SHAPE_NULL && c->depth == 0) || (kind == SHAPE_OBJECT && is_struct(term)))
        return BG_OK;
    switch (kind & s->kinds) {
    case 0:
        return fail_value(c, s, term, wrong_type);
    case SHAPE_INTEGER:
        return check_integer(c, s, term);
    case SHAPE_FLOAT:
        return check_float(c, s, term);
    case SHAPE_STRING:
        return s->nonempty_string && term_as_binary(term, &text) && !text.len ? fail_value(c, s, term, wrong_value) : 0;
    case SHAPE_ARRAY:
        return convert_bytes(c, s, term) ? BG_OK : open_level(c, s, term);
    case SHAPE_OBJECT:
        return open_level(c, s, term);
    default:
        return BG_OK;
    }
}

static int close_level(struct check *c)
{
    const struct level *l = &c->levels[--c->depth];
    struct slice value;
    if (l->items.kind != TERM_MAP || l->required >= l->shape->required_count)
        return BG_OK;
    for (const struct arg_shape *field = l->shape->fields; field; field = field->next_field) {
        if (field->required && !term_map_find(l->term, field->name, &value)) {
            put_path(c, "missing or nil argument ", field->name);
            return fail_in_request(c);
        }
    }
    return BG_OK;
}

static int check_next_part(struct check *c)
{
    struct level *l = &c->levels[c->depth - 1];
    struct slice value;
    if (!arg_terms_next(&l->items, &l->key, &value))
        return close_level(c);
    l->read++;
    l->part = l->key.ptr ? shape_under(l->shape, l->key) : l->shape->items;
    if (!l->part)
        return fail_key(c, l->key);
    if (l->key.ptr && counts_as_absent(c, l->shape, l->part, value)) {
        (void)replace(c, slice_make(l->key.ptr, l->key.len + value.len));
        return BG_OK;
    }
    l->required += l->part->required;
    return check_value(c, l->part, value);
}

static int check_term(const struct arg_shape *shape, const struct fun_config *fc, bool null_is_absent,
                      struct slice name, struct slice term, struct buf *converted, struct buf *message)
{
    struct check c; /* not zeroed: the levels are large, and are filled when they are opened */
    c.fc = fc;
    c.name = name;
    c.converted = converted;
    c.copied = term.ptr;
    c.message = message;
    c.null_is_absent = null_is_absent;
    c.depth = 0;
    int rc = check_value(&c, shape, term);
    while (rc == BG_OK && c.depth > 0)
        rc = check_next_part(&c);
    if (c.copied != term.ptr)
        buf_add(converted, c.copied, (size_t)(slice_end(term) - c.copied));
    return rc;
}

int arg_shape_check(const struct arg_shape *shape, const struct fun_config *fc, struct slice name, struct slice term,
                    struct buf *converted, struct buf *message)
{
    return check_term(shape, fc, false, name, term, converted, message);
}

/* ---- the arguments of a call ---- */

/* The faults of a call, and its terms as far as they have been converted. */
struct verdict {
    struct buf *message;
    struct slice *wrong;
    struct buf *details;
    struct buf terms;
    const char *copied;
    bool null_is_absent;
    bool is_wrong;
};

static void note_fault(struct verdict *v, struct slice name, struct slice text)
{
    if (!v->is_wrong) {
        buf_add_slice(v->message, text);
        *v->wrong = name;
    }
    if (v->details) {
        buf_putc(v->details, v->is_wrong ? ',' : '{');
        json_put_text(v->details, name);
        buf_puts(v->details, ":[");
        json_put_text(v->details, text);
        buf_putc(v->details, ']');
    }
    v->is_wrong = true;
}

static void check_argument(struct verdict *v, const struct arg_shape *shape, const struct fun_config *fc,
                           struct slice name, struct slice term)
{
    struct buf converted = {0}, text = {0};
    if (check_term(shape, fc, v->null_is_absent, name, term, &converted, &text) != BG_OK) {
        note_fault(v, name, buf_slice(&text));
    } else if (converted.len || !buf_ok(&converted)) {
        buf_add(&v->terms, v->copied, (size_t)(term.ptr - v->copied));
        buf_add_slice(&v->terms, buf_slice(&converted));
        v->terms.failed |= !buf_ok(&converted);
        v->copied = slice_end(term);
    } else {
        return;
    }
    buf_fini(&converted);
    buf_fini(&text);
}

int arg_shapes_check(const struct arg_shapes *shapes, const struct fun_config *fc, bool null_is_absent,
                     struct buf *terms, struct buf *message, struct slice *wrong, struct buf *details)
{
    const struct slice all = buf_slice(terms);
    struct verdict v = {.message = message,
                        .wrong = wrong,
                        .details = details,
                        .terms.limit = terms->limit,
                        .copied = all.ptr,
                        .null_is_absent = null_is_absent};
    struct term_reader t = term_reader(slice_drop(all, fc->mfa.args.len));
    struct slice key, term;
    bool in_order = !fc->order_map && fc->args_count > 1;
    uint32_t count = in_order ? fc->order_count : fc->args_count;
    if (fc->order_map && term_read_map(&t, &count) != BG_OK)
        return BG_OK;
    while (count > 0 && !shapes->of[in_order ? fc->order[count - 1] : count - 1].shape)
        count--;
    for (uint32_t i = 0; i < count && (!fc->order_map || term_skip(&t, &key) == BG_OK); i++) {
        uint32_t index = in_order ? fc->order[i] : i;
        if (term_skip(&t, &term) == BG_OK && shapes->of[index].shape)
            check_argument(&v, shapes->of[index].shape, fc, fc->args[index].name, term);
    }
    if (!v.is_wrong && v.copied == all.ptr)
        return BG_OK;
    if (v.is_wrong && details)
        buf_putc(details, '}');
    buf_add(&v.terms, v.copied, v.is_wrong ? 0 : (size_t)(slice_end(all) - v.copied));
    if (v.is_wrong || !buf_ok(&v.terms)) {
        buf_fini(&v.terms);
        return v.is_wrong ? BG_EINVAL : BG_ENOMEM;
    }
    buf_fini(terms);
    *terms = v.terms;
    return BG_OK;
}
