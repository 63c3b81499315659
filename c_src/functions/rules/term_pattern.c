/* term_pattern.c: matches a term against the alternatives of a type, without recursion. See term_pattern.h. */
#include "functions/rules/term_pattern.h"

#include <math.h>

#include "codec/json/json.h"

enum { PATTERN_DEPTH_MAX = 8, SMALL_INTEGER_TAG = 97 };

enum member { KIND, ITEMS, FIELDS, REQUIRED, NAMES, MIN, MAX, KEYS, VALUES, MEMBERS };

/* One alternative of a type. A member that it lacks is empty. */
struct pattern {
    struct slice member[MEMBERS];
};

/* One term that is tried against one alternative after another. */
struct trial {
    struct slice term;
    struct json_iter untried; /* the alternatives after the present one */
    struct pattern pattern;   /* the present alternative */
    struct term_reader parts; /* the parts of the term that are still to match */
    uint64_t parts_left;      /* their number, with a map's keys and values counted apart */
    uint8_t byte[2];          /* the present element of a list of bytes, as a term */
};

/* Reads all members in one pass, since each search for one would skip the types of all parts again. */
static void read_pattern(struct slice json, struct pattern *pattern)
{
    static const struct slice names[MEMBERS] = {
        [KIND] = SLICE_LIT("kind"),         [ITEMS] = SLICE_LIT("items"), [FIELDS] = SLICE_LIT("fields"),
        [REQUIRED] = SLICE_LIT("required"), [NAMES] = SLICE_LIT("names"), [MIN] = SLICE_LIT("min"),
        [MAX] = SLICE_LIT("max"),           [KEYS] = SLICE_LIT("keys"),   [VALUES] = SLICE_LIT("values")};
    struct json_iter it;
    struct slice key, value;
    *pattern = (struct pattern){0};
    if (json_kind(json) != JSON_OBJECT)
        return;
    for (json_iter_init(&it, json); json_iter_next(&it, &key, &value);) {
        unsigned i = 0;
        while (i < MEMBERS && !json_string_is(key, names[i]))
            i++;
        if (i < MEMBERS && !pattern->member[i].len)
            pattern->member[i] = value;
    }
}

static struct json_iter items_of(struct slice json)
{
    struct json_iter it;
    json_iter_init(&it, json_kind(json) == JSON_ARRAY ? json : SLICE_LIT("[]"));
    return it;
}

static bool has_kind(const struct pattern *pattern, const char *name)
{
    const struct slice kind = pattern->member[KIND];
    return json_kind(kind) == JSON_STRING && json_string_is(kind, slice_str(name));
}

static bool is_named(const struct pattern *pattern, struct slice atom)
{
    const struct slice names = pattern->member[NAMES];
    struct slice key, name, text;
    if (!term_as_atom(atom, &text))
        return false;
    for (struct json_iter it = items_of(names); json_iter_next(&it, &key, &name);)
        if (json_kind(name) == JSON_STRING && json_string_is(name, text))
            return true;
    return !names.len;
}

/* NAN is within no bound. */
static bool is_within(const struct pattern *pattern, double value)
{
    const struct slice min = pattern->member[MIN], max = pattern->member[MAX];
    return (!min.len || (json_kind(min) == JSON_NUMBER && value >= json_number_double(min))) &&
           (!max.len || (json_kind(max) == JSON_NUMBER && value <= json_number_double(max)));
}

static bool has_required(const struct pattern *pattern, struct slice map)
{
    struct slice key, name, value;
    struct buf room = {0};
    bool has_all = true;
    for (struct json_iter it = items_of(pattern->member[REQUIRED]); has_all && json_iter_next(&it, &key, &name);)
        has_all = json_kind(name) == JSON_STRING && term_map_find(map, json_string_in(name, &room), &value);
    buf_fini(&room);
    return has_all;
}

static bool open_map(struct trial *t)
{
    struct slice module;
    uint32_t pairs;
    if (term_map_get(t->term, "__struct__", &module))
        return has_kind(&t->pattern, "struct") && is_named(&t->pattern, module);
    if (!has_kind(&t->pattern, "map") || term_read_map(&t->parts, &pairs) != BG_OK)
        return false;
    t->parts_left = (uint64_t)pairs * 2;
    return has_required(&t->pattern, t->term);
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
    return has_kind(&t->pattern, "list") && is_within(&t->pattern, (double)t->parts_left);
}

/* Goes to the first part of the term. Returns false if the present alternative fails whatever the parts are. */
static bool open_term(struct trial *t)
{
    struct slice bytes;
    int64_t integer;
    t->parts = term_reader(t->term);
    t->parts_left = 0;
    switch (term_kind(t->term)) {
    case TERM_ATOM:
        return has_kind(&t->pattern, "atom") && is_named(&t->pattern, t->term);
    case TERM_INT:
    case TERM_BIG:
        return (has_kind(&t->pattern, "integer") || has_kind(&t->pattern, "number")) &&
               is_within(&t->pattern, term_as_int(t->term, &integer) ? (double)integer : (double)NAN);
    case TERM_FLOAT:
        return has_kind(&t->pattern, "float") || has_kind(&t->pattern, "number");
    case TERM_BINARY:
        return has_kind(&t->pattern, "binary") && term_as_binary(t->term, &bytes) &&
               is_within(&t->pattern, (double)bytes.len);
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
    struct slice key, json;
    while (json_iter_next(&t->untried, &key, &json)) {
        read_pattern(json, &t->pattern);
        if (open_term(t))
            return true;
    }
    return false;
}

/* Moves past a map's key if it names a field. Returns the type of the part that then follows. */
static struct slice type_in_map(struct trial *t)
{
    const struct slice fields = t->pattern.member[FIELDS];
    struct term_reader ahead = t->parts;
    struct slice name;
    if (t->parts_left % 2 == 1)
        return t->pattern.member[VALUES];
    const bool may_be_named = json_kind(fields) == JSON_OBJECT && term_read_atom(&ahead, &name) == BG_OK;
    const struct slice field = may_be_named ? json_member(fields, name) : SLICE_NONE;
    if (!field.len)
        return t->pattern.member[KEYS];
    t->parts = ahead;
    t->parts_left--;
    return field;
}

/* Takes the next part of a term. One that cannot be read has no alternatives. */
static struct trial next_part(struct trial *t)
{
    const struct slice type = term_kind(t->term) == TERM_MAP ? type_in_map(t) : t->pattern.member[ITEMS];
    struct trial part = {.untried = items_of(type)};
    t->parts_left--;
    if (term_kind(t->term) == TERM_STRING) {
        t->byte[0] = SMALL_INTEGER_TAG;
        t->byte[1] = *t->parts.p++;
        part.term = slice_make(t->byte, sizeof(t->byte));
    } else if (term_skip(&t->parts, &part.term) != BG_OK) {
        part.untried = items_of(SLICE_NONE);
    }
    return part;
}

/* Returns false for a list that ends in something else than []. */
static bool close_term(struct trial *t)
{
    return term_kind(t->term) != TERM_LIST || term_read_tail(&t->parts) == BG_OK;
}

bool term_matches(struct slice term, struct slice patterns)
{
    struct trial open[PATTERN_DEPTH_MAX] = {{.term = term, .untried = items_of(patterns)}};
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
                open[++depth] = next_part(t);
        }
    }
    return holds;
}
