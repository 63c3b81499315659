/*
 * term_pattern.c: matches a term against the alternatives of a type, without recursion. See term_pattern.h.
 *
 * A type's JSON is read when the first term meets it, and then serves all further ones, such as the rows of a list.
 */
#include "functions/rules/term_pattern.h"

#include <math.h>

#include "base/arena.h"
#include "codec/json/json.h"

enum { PATTERN_DEPTH_MAX = 8, SMALL_INTEGER_TAG = 97, SMALL_BIG_TAG = 110 };

enum member { KIND, ITEMS, FIELDS, REQUIRED, NAMES, MIN, MAX, KEYS, VALUES, MEMBERS };
enum kind { ATOM, INTEGER, FLOAT, NUMBER, BINARY, LIST, MAP, STRUCT, UNKNOWN };

struct type {
    struct slice unread;   /* its JSON, until that is read */
    struct pattern *first; /* its alternatives */
};

struct name {
    struct name *next;
    struct slice text;
    /* Only a map's field has the rest. */
    struct type type;
    bool is_required;
    uint64_t seen_in; /* the last of its pattern's maps that had it */
};

/* One alternative of a type. */
struct pattern {
    struct pattern *next;
    enum kind kind;
    bool has_names;
    double min, max;
    struct name *names; /* of atoms, of structs, or of a map's fields */
    uint32_t required;  /* number of fields that a map must have */
    uint64_t maps;      /* number of maps that have been tried */
    struct type items, keys, values;
};

/* One term that is tried against one alternative after another. */
struct trial {
    struct slice term;
    enum term_kind kind;
    struct pattern *pattern;  /* the present alternative */
    struct pattern *untried;  /* the one after it */
    struct term_reader parts; /* the parts of the term that are still to match */
    uint64_t parts_left;      /* their number, with a map's keys and values counted apart */
    uint32_t required_left;
    uint8_t byte[2]; /* the present element of a list of bytes, as a term */
};

/* ---- reading types ---- */

/* Anything else than the expected container is taken for an empty one. */
static struct json_iter parts_of(struct slice json, enum json_kind kind)
{
    struct json_iter it;
    json_iter_init(&it, json_kind(json) == kind ? json : SLICE_LIT("[]"));
    return it;
}

/* Returns the place of a JSON string among the names, or their count. */
static unsigned place_of(struct slice json, const struct slice *names, unsigned count)
{
    struct slice text;
    unsigned i = json_kind(json) == JSON_STRING && json_string_plain(json, &text) ? 0 : count;
    while (i < count && !slice_eq(text, names[i]))
        i++;
    return i;
}

/* No value is within a bound that is no number. */
static double read_bound(struct slice json, double absent)
{
    return !json.len ? absent : json_kind(json) == JSON_NUMBER ? json_number_double(json) : (double)NAN;
}

static void add_name(struct arena *a, struct pattern *pattern, struct slice json, struct slice type)
{
    struct buf room = {0};
    struct name *name = json_kind(json) == JSON_STRING ? arena_alloc(a, sizeof(*name)) : NULL;
    if (!name)
        return;
    *name = (struct name){.next = pattern->names, .type.unread = type};
    if (!json_string_plain(json, &name->text))
        name->text = arena_copy(a, json_string_in(json, &room));
    a->failed |= !buf_ok(&room);
    pattern->names = name;
    buf_fini(&room);
}

static struct name *find_name(const struct pattern *pattern, struct slice text)
{
    struct name *name = pattern->names;
    while (name && !slice_eq(name->text, text))
        name = name->next;
    return name;
}

static void read_fields(struct arena *a, struct pattern *pattern, struct slice fields, struct slice required)
{
    struct slice key, value;
    for (struct json_iter it = parts_of(fields, JSON_OBJECT); json_iter_next(&it, &key, &value);)
        add_name(a, pattern, key, value);
    for (struct json_iter it = parts_of(required, JSON_ARRAY); json_iter_next(&it, &key, &value);) {
        struct name *name = json_kind(value) == JSON_STRING ? pattern->names : NULL;
        while (name && !json_string_is(value, name->text))
            name = name->next;
        pattern->required += !name || !name->is_required;
        if (name)
            name->is_required = true;
    }
}

static void read_pattern(struct arena *a, struct slice json, struct pattern *pattern)
{
    static const struct slice members[MEMBERS] = {
        [KIND] = SLICE_LIT("kind"),         [ITEMS] = SLICE_LIT("items"), [FIELDS] = SLICE_LIT("fields"),
        [REQUIRED] = SLICE_LIT("required"), [NAMES] = SLICE_LIT("names"), [MIN] = SLICE_LIT("min"),
        [MAX] = SLICE_LIT("max"),           [KEYS] = SLICE_LIT("keys"),   [VALUES] = SLICE_LIT("values")};
    static const struct slice kinds[UNKNOWN] = {
        [ATOM] = SLICE_LIT("atom"),     [INTEGER] = SLICE_LIT("integer"), [FLOAT] = SLICE_LIT("float"),
        [NUMBER] = SLICE_LIT("number"), [BINARY] = SLICE_LIT("binary"),   [LIST] = SLICE_LIT("list"),
        [MAP] = SLICE_LIT("map"),       [STRUCT] = SLICE_LIT("struct")};
    struct slice member[MEMBERS + 1] = {0};
    struct slice key, value;
    for (struct json_iter it = parts_of(json, JSON_OBJECT); json_iter_next(&it, &key, &value);)
        member[place_of(key, members, MEMBERS)] = value;
    *pattern = (struct pattern){.kind = (enum kind)place_of(member[KIND], kinds, UNKNOWN),
                                .has_names = member[NAMES].len > 0,
                                .min = read_bound(member[MIN], -(double)INFINITY),
                                .max = read_bound(member[MAX], (double)INFINITY),
                                .items.unread = member[ITEMS],
                                .keys.unread = member[KEYS],
                                .values.unread = member[VALUES]};
    if (pattern->kind == MAP) {
        read_fields(a, pattern, member[FIELDS], member[REQUIRED]);
        return;
    }
    for (struct json_iter it = parts_of(member[NAMES], JSON_ARRAY); json_iter_next(&it, &key, &value);)
        add_name(a, pattern, value, SLICE_NONE);
}

static struct pattern *alternatives(struct arena *a, struct type *type)
{
    struct slice key, json;
    struct pattern **last = &type->first;
    if (!type->unread.len)
        return type->first;
    struct json_iter it = parts_of(type->unread, JSON_ARRAY);
    while (json_iter_next(&it, &key, &json) && (*last = arena_alloc(a, sizeof(**last))) != NULL) {
        read_pattern(a, json, *last);
        last = &(*last)->next;
    }
    type->unread = SLICE_NONE;
    return type->first;
}

/* ---- matching ---- */

static bool is_named(const struct pattern *pattern, struct slice atom)
{
    struct slice text;
    return term_as_atom(atom, &text) && (!pattern->has_names || find_name(pattern, text));
}

static bool is_within(const struct pattern *pattern, double value)
{
    return value >= pattern->min && value <= pattern->max;
}

/* Returns an integer's value, rounded as its bounds are. A big one has its length, a sign, and its lowest byte first.
 */
static double value_of(struct slice integer)
{
    const uint8_t *bytes = (const uint8_t *)integer.ptr;
    int64_t small;
    double value = 0;
    if (term_as_int(integer, &small))
        return (double)small;
    const size_t sign = bytes[0] == SMALL_BIG_TAG ? 2 : 5;
    for (size_t i = integer.len - 1; i > sign; i--)
        value = value * 256 + bytes[i];
    return bytes[sign] ? -value : value;
}

static bool open_map(struct trial *t)
{
    struct slice module;
    uint32_t pairs;
    if (t->pattern->kind == STRUCT)
        return term_map_get(t->term, "__struct__", &module) && is_named(t->pattern, module);
    if (t->pattern->kind != MAP || term_read_map(&t->parts, &pairs) != BG_OK)
        return false;
    t->parts_left = (uint64_t)pairs * 2;
    t->required_left = t->pattern->required;
    t->pattern->maps++;
    return true;
}

static bool open_list(struct trial *t)
{
    struct slice bytes;
    uint32_t count;
    if (term_read_string(&t->parts, &bytes) == BG_OK) {
        t->parts = term_reader(bytes);
        t->parts_left = bytes.len;
    } else if (term_read_list(&t->parts, &count) == BG_OK) {
        t->parts_left = count;
    }
    return t->pattern->kind == LIST && is_within(t->pattern, (double)t->parts_left);
}

/* Goes to the first part of the term. Returns false if the present alternative fails whatever the parts are. */
static bool open_term(struct trial *t)
{
    const enum kind kind = t->pattern->kind;
    struct slice bytes;
    t->parts = term_reader(t->term);
    t->parts_left = t->required_left = 0;
    switch (t->kind) {
    case TERM_ATOM:
        return kind == ATOM && is_named(t->pattern, t->term);
    case TERM_INT:
    case TERM_BIG:
        return (kind == INTEGER || kind == NUMBER) && is_within(t->pattern, value_of(t->term));
    case TERM_FLOAT:
        return kind == FLOAT || kind == NUMBER;
    case TERM_BINARY:
        return kind == BINARY && term_as_binary(t->term, &bytes) && is_within(t->pattern, (double)bytes.len);
    case TERM_NIL:
    case TERM_STRING:
    case TERM_LIST:
        return open_list(t);
    case TERM_MAP:
        return open_map(t);
    default:
        return false;
    }
}

/* Returns false if no alternative is left that the term can match. */
static bool next_alternative(struct trial *t)
{
    while ((t->pattern = t->untried) != NULL) {
        t->untried = t->pattern->next;
        if (open_term(t))
            return true;
    }
    return false;
}

/* Moves past a map's key if it names a field. Returns the type of the part that then follows, or NULL for a struct. */
static struct type *type_in_map(struct trial *t)
{
    struct term_reader ahead = t->parts;
    struct slice text;
    if (t->parts_left % 2 == 1)
        return &t->pattern->values;
    if (term_read_atom(&ahead, &text) != BG_OK)
        return &t->pattern->keys;
    if (slice_eq(text, SLICE_LIT("__struct__")))
        return NULL;
    struct name *field = find_name(t->pattern, text);
    if (!field)
        return &t->pattern->keys;
    t->required_left -= field->is_required && field->seen_in != t->pattern->maps;
    field->seen_in = t->pattern->maps;
    t->parts = ahead;
    t->parts_left--;
    return &field->type;
}

/* Takes the next part of a term. One that cannot be read has no alternatives. */
static void next_part(struct arena *a, struct trial *t, struct trial *part)
{
    struct type *type = t->kind == TERM_MAP ? type_in_map(t) : &t->pattern->items;
    part->untried = NULL;
    t->parts_left--;
    if (t->kind == TERM_STRING) {
        t->byte[0] = SMALL_INTEGER_TAG;
        t->byte[1] = *t->parts.p++;
        part->term = slice_make(t->byte, sizeof(t->byte));
    } else if (!type || term_skip(&t->parts, &part->term) != BG_OK) {
        return;
    }
    part->kind = term_kind(part->term);
    part->untried = alternatives(a, type);
}

/* Returns false for a map that lacks a field, and for a list that ends in something else than []. */
static bool close_term(struct trial *t)
{
    return t->kind == TERM_LIST ? term_read_tail(&t->parts) == BG_OK : t->required_left == 0;
}

bool term_matches(struct slice term, struct slice patterns)
{
    struct arena a = {0};
    struct type type = {.unread = patterns};
    struct trial open[PATTERN_DEPTH_MAX] = {
        {.term = term, .kind = term_kind(term), .untried = alternatives(&a, &type)}};
    bool holds = false; /* whether the innermost term has matched its present alternative so far */
    for (int depth = 0; depth >= 0;) {
        struct trial *t = &open[depth];
        holds = holds || next_alternative(t);
        if (!holds) {
            depth--;
        } else if (t->parts_left == 0) {
            holds = close_term(t);
            depth -= holds ? 1 : 0;
        } else {
            holds = false;
            if (depth + 1 < PATTERN_DEPTH_MAX)
                next_part(&a, t, &open[++depth]);
        }
    }
    holds = holds && !a.failed;
    arena_fini(&a);
    return holds;
}
