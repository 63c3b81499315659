/*
 * toon_write.c: JSON to TOON; see toon.h. The form of a container depends on all that is in it, so a first pass over
 * the tokens notes the facts of each container, and a second one writes.
 */
#include "codec/json/toon.h"

#include "base/hex.h"
#include "base/text.h"

/* DIALECT_COMMON is what both ToonEx 1.1 and readers of TOON 4 understand (P-3500). */
enum dialect { DIALECT_COMMON, DIALECT_CANONICAL };

struct container {
    uint32_t count;   /* elements or members */
    uint32_t nested;  /* containers inside, at any depth */
    uint32_t scalars; /* scalars inside, at any depth */
    bool is_row;      /* an object without arrays and empty objects at any depth */
    bool is_table;    /* with values that are rows with the same keys in the same order */
};

struct scanner {
    const char *p;
    const char *end;
    struct slice key; /* raw key of the last token, or empty */
};

/* Returns the next scalar or bracket; it is empty at the end. */
static struct slice next_token(struct scanner *s)
{
    s->key = SLICE_NONE;
    for (;;) {
        const char *start = json_skip_space(s->p, s->end);
        if (start == s->end)
            return SLICE_NONE;
        bool is_mark = *start == ',' || (*start | 0x20) == '{' || (*start | 0x20) == '}';
        const char *stop = is_mark ? start + 1 : json_skip(start, s->end);
        struct slice token = slice_make(start, (size_t)(stop - start));
        s->p = json_skip_space(stop, s->end);
        if (s->p < s->end && *s->p == ':') {
            s->key = token;
            s->p++;
        } else if (*start != ',') {
            return token;
        }
    }
}

static bool opens(struct slice token)
{
    return token.ptr[0] == '{' || token.ptr[0] == '[';
}

static bool closes(struct slice token)
{
    return token.ptr[0] == '}' || token.ptr[0] == ']';
}

/* ---- the first pass ---- */

struct level {
    struct container facts;
    size_t index;
    const char *start;
    struct slice last_row;
    uint32_t last_scalars;
};

static bool same_shape(struct slice row, struct slice other)
{
    struct scanner a = {.p = row.ptr, .end = slice_end(row)};
    struct scanner b = {.p = other.ptr, .end = slice_end(other)};
    for (;;) {
        struct slice x = next_token(&a);
        struct slice y = next_token(&b);
        if (!x.len || !y.len)
            return x.len == y.len;
        if (!slice_eq(a.key, b.key) || opens(x) != opens(y) || closes(x) != closes(y))
            return false;
    }
}

/* Only neighbours of one size are compared, which keeps the work near linear however the rows nest. */
static void add_child(struct level *parent, const struct container *child, struct slice text)
{
    struct container *c = &parent->facts;
    c->is_table = c->is_table && child->is_row &&
                  (c->count == 0 || (parent->last_scalars == child->scalars && same_shape(parent->last_row, text)));
    c->is_row = c->is_row && child->is_row;
    c->count++;
    c->nested += 1 + child->nested;
    c->scalars += child->scalars;
    parent->last_row = text;
    parent->last_scalars = child->scalars;
}

/* Appends a struct container for each container, in the order in which they open. */
static int survey(struct slice json, struct buf *facts)
{
    struct level stack[JSON_DEPTH_MAX + 1];
    struct level *top = stack;
    struct scanner s = {.p = json.ptr, .end = slice_end(json)};
    *top = (struct level){0};
    for (struct slice token; (token = next_token(&s)).len;) {
        if (opens(token)) {
            if (top == stack + JSON_DEPTH_MAX || !buf_reserve(facts, sizeof(struct container)))
                return BG_ELIMIT;
            *++top = (struct level){
                .facts = {.is_row = token.ptr[0] == '{', .is_table = true}, .index = facts->len, .start = token.ptr};
            facts->len += sizeof(struct container);
        } else if (closes(token) && top > stack) {
            top->facts.is_row = top->facts.is_row && top->facts.count > 0;
            memcpy(facts->data + top->index, &top->facts, sizeof(top->facts));
            add_child(top - 1, &top->facts, slice_make(top->start, (size_t)(slice_end(token) - top->start)));
            top--;
        } else {
            top->facts.count++;
            top->facts.scalars++;
            top->facts.is_table = false;
        }
    }
    return BG_OK;
}

/* ---- scalars ---- */

struct writer {
    struct scanner s;
    struct buf *out;
    struct buf room; /* for a string whose escapes have been resolved */
    const uint8_t *facts;
    enum dialect dialect;
};

static bool is_digit(int c)
{
    return c >= '0' && c <= '9';
}

static bool take_digits(struct slice *s)
{
    size_t n = 0;
    while (n < s->len && is_digit(s->ptr[n]))
        n++;
    *s = slice_drop(*s, n);
    return n > 0;
}

static bool take_one_of(struct slice *s, const char two[2])
{
    return slice_take(s, slice_make(two, 1)) || slice_take(s, slice_make(two + 1, 1));
}

static bool looks_like_number(struct slice s)
{
    take_one_of(&s, "+-");
    if (!take_digits(&s) || (slice_take(&s, SLICE_LIT(".")) && !take_digits(&s)))
        return false;
    if (!take_one_of(&s, "eE"))
        return s.len == 0;
    take_one_of(&s, "+-");
    return take_digits(&s) && s.len == 0;
}

static bool is_free_of_syntax(struct slice s)
{
    static const bool special[256] = {[0 ... 31] = true, [':'] = true, ['"'] = true, ['\\'] = true, ['['] = true,
                                      [']'] = true,      ['{'] = true, ['}'] = true, [','] = true};
    for (size_t i = 0; i < s.len; i++)
        if (special[(uint8_t)s.ptr[i]])
            return false;
    return s.len > 0 && !strchr(" -#", s.ptr[0]) && s.ptr[s.len - 1] != ' ';
}

static bool is_bare_value(struct slice s)
{
    static const char *const words[] = {"true", "false", "null"};
    return is_free_of_syntax(s) && !looks_like_number(s) && !slice_among(s, words, ARRAY_SIZE(words));
}

/* A reader drops a byte order mark at the start of a document. */
static bool is_bare_root(struct slice s)
{
    return is_bare_value(s) && !slice_begins(s, SLICE_LIT("\xef\xbb\xbf"));
}

static bool is_bare_key(struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        int c = (uint8_t)s.ptr[i];
        bool is_letter = c == '_' || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
        if (!is_letter && (i == 0 || !(is_digit(c) || c == '.')))
            return false;
    }
    return s.len > 0;
}

/* TOON has fewer escapes than JSON, and before version 4 none by number. */
static void put_string(struct writer *w, struct slice raw, bool (*is_bare)(struct slice s))
{
    static const char escapes[256] = {['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't', ['"'] = '"', ['\\'] = '\\'};
    struct slice text = json_string_in(raw, &w->room);
    w->out->failed |= !buf_ok(&w->room);
    if (is_bare(text)) {
        buf_add_slice(w->out, text);
        return;
    }
    buf_putc(w->out, '"');
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = (uint8_t)text.ptr[i];
        if (escapes[c]) {
            buf_putc(w->out, '\\');
            buf_putc(w->out, escapes[c]);
        } else if (c < ' ' && w->dialect == DIALECT_CANONICAL) {
            buf_puts(w->out, c < 16 ? "\\u000" : "\\u001");
            buf_putc(w->out, hex_char(c));
        } else {
            buf_putc(w->out, c);
        }
    }
    buf_putc(w->out, '"');
}

/* Writes 0.DIGITS times ten to the power of point, with an exponent only below 1e-6 and from 1e21 on. */
static void put_decimal(struct buf *out, struct slice digits, long point)
{
    bool is_plain = point > -6 && point <= 21;
    long whole = is_plain ? point : 1;
    for (long i = whole > 0 ? 0 : whole - 1; i < whole || i < (long)digits.len; i++) {
        if (i == whole)
            buf_putc(out, '.');
        buf_putc(out, i >= 0 && i < (long)digits.len ? digits.ptr[i] : '0');
    }
    if (!is_plain)
        buf_printf(out, "e%+ld", point - 1);
}

/* The canonical form has no needless zero, point or exponent. An integer keeps all its digits. */
static void put_number(struct writer *w, struct slice raw)
{
    enum { EXPONENT_MAX = 100000 };
    struct slice rest = raw;
    bool negative = slice_take(&rest, SLICE_LIT("-"));
    const char *p = rest.ptr;
    take_digits(&rest);
    long point = rest.ptr - p;
    if (rest.len == 0 && *p != '0') {
        buf_add_slice(w->out, raw);
        return;
    }
    buf_reset(&w->room);
    for (; p < slice_end(raw) && (*p | 0x20) != 'e'; p++) {
        if (*p == '0' && w->room.len == 0)
            point--;
        else if (*p != '.')
            buf_putc(&w->room, *p);
    }
    long exponent = 0;
    bool is_small = p + 1 < slice_end(raw) && p[1] == '-';
    for (; p < slice_end(raw) && exponent < EXPONENT_MAX; p++)
        exponent = is_digit(*p) ? exponent * 10 + (*p - '0') : 0;
    struct slice digits = buf_slice(&w->room);
    while (digits.len > 0 && digits.ptr[digits.len - 1] == '0')
        digits.len--;
    w->out->failed |= !buf_ok(&w->room);
    buf_puts(w->out, negative && digits.len ? "-" : "");
    put_decimal(w->out, digits, digits.len ? point + (is_small ? -exponent : exponent) : 1);
}

static void put_scalar(struct writer *w, struct slice raw)
{
    if (json_kind(raw) == JSON_STRING)
        put_string(w, raw, is_bare_value);
    else if (json_kind(raw) == JSON_NUMBER)
        put_number(w, raw);
    else
        buf_add_slice(w->out, raw);
}

/* ---- the second pass ---- */

static void new_line(struct writer *w, unsigned indent)
{
    size_t n = 1 + 2 * (size_t)indent;
    uint8_t *line = buf_room(w->out, n);
    if (!line)
        return;
    memset(line, ' ', n);
    line[0] = '\n';
    w->out->len += n;
}

/* Writes the scalars of the container that has just opened, at any depth, and consumes its end. */
static void put_cells(struct writer *w)
{
    const char *comma = "";
    for (unsigned depth = 1; depth > 0;) {
        struct slice token = next_token(&w->s);
        if (opens(token)) {
            depth++;
        } else if (closes(token)) {
            depth--;
        } else {
            buf_puts(w->out, comma);
            put_scalar(w, token);
            comma = ",";
        }
    }
}

/* Writes the keys of the first row, as in {id,address{city,zip}}. */
static void put_fields(struct writer *w)
{
    struct scanner s = w->s;
    unsigned depth = 0;
    bool first = true;
    do {
        struct slice token = next_token(&s);
        if (depth > 0 && s.key.len) {
            buf_puts(w->out, first ? "" : ",");
            put_string(w, s.key, is_bare_key);
        }
        first = opens(token);
        if (opens(token) || closes(token))
            buf_add_slice(w->out, token);
        depth = depth + opens(token) - closes(token);
    } while (depth > 0);
}

static void put_table(struct writer *w, const struct container *c, bool keyed, const char *colon, unsigned indent)
{
    buf_printf(w->out, keyed ? "[%u:]" : "[%u]", c->count);
    put_fields(w);
    buf_puts(w->out, colon);
    while (opens(next_token(&w->s))) {
        new_line(w, indent);
        if (keyed) {
            put_string(w, w->s.key, is_bare_key);
            buf_puts(w->out, ": ");
        }
        put_cells(w);
    }
    w->facts += c->nested * sizeof(*c);
}

/* AFTER_HYPHEN is the place of the first member of an object in a list. */
enum place { AT_ROOT, IN_OBJECT, AFTER_HYPHEN, IN_LIST };

static bool has_key(enum place place)
{
    return place == IN_OBJECT || place == AFTER_HYPHEN;
}

static bool becomes_table(const struct writer *w, const struct container *c, bool is_object)
{
    bool is_flat_array = !is_object && c->nested == c->count;
    return c->is_table && c->count >= (is_object ? 2U : 1U) && (is_flat_array || w->dialect == DIALECT_CANONICAL);
}

/* ToonEx misreads an array's header after a hyphen if its key is quoted, or if its colon ends the line. */
static bool needs_care(const struct writer *w, enum place place)
{
    return w->dialect == DIALECT_COMMON && place == AFTER_HYPHEN;
}

/* Writes what follows the key or the hyphen of a container. Returns true if its values follow one by one. */
static bool open_container(struct writer *w, bool is_object, enum place place, unsigned indent)
{
    const char *last_colon = needs_care(w, place) ? ": " : ":";
    struct container c;
    memcpy(&c, w->facts, sizeof(c));
    w->facts += sizeof(c);
    if (place != IN_LIST && becomes_table(w, &c, is_object)) {
        /* ToonEx does read a table after a quoted key, but only without the space. */
        bool has_quoted_key = w->out->len > 0 && w->out->data[w->out->len - 1] == '"';
        put_table(w, &c, is_object, has_quoted_key ? ":" : last_colon, indent);
        return false;
    }
    if (is_object) {
        buf_puts(w->out, has_key(place) ? ":" : "");
        return true;
    }
    if (c.count == 0 && place != IN_LIST && w->dialect == DIALECT_CANONICAL) {
        buf_puts(w->out, has_key(place) ? ": []" : "[]");
        return true;
    }
    buf_puts(w->out, place == IN_LIST ? " [" : "[");
    json_put_int(w->out, c.count);
    buf_putc(w->out, ']');
    buf_puts(w->out, c.nested || !c.count ? last_colon : ": ");
    if (!c.nested)
        put_cells(w);
    return c.nested > 0;
}

/* Writes the key or the hyphen of the value that begins with the token. */
static void put_label(struct writer *w, struct slice token, enum place place)
{
    if (has_key(place))
        put_string(w, w->s.key, token.ptr[0] == '[' && needs_care(w, place) ? is_free_of_syntax : is_bare_key);
    else if (place == IN_LIST)
        buf_putc(w->out, '-');
}

static void put_document(struct writer *w)
{
    static const char *const before_scalar[] = {
        [AT_ROOT] = "", [IN_OBJECT] = ": ", [AFTER_HYPHEN] = ": ", [IN_LIST] = " "};
    unsigned depth = 0;
    unsigned flat = 0;            /* 1 under an object at the root, whose members are not indented */
    const char *same_line = NULL; /* The first member of some objects begins no line, but follows this text. */
    for (struct slice token; buf_ok(w->out) && (token = next_token(&w->s)).len;) {
        if (closes(token)) {
            depth--;
            same_line = NULL;
            continue;
        }
        enum place place = w->s.key.len ? IN_OBJECT : IN_LIST;
        if (same_line && same_line[0] == ' ')
            place = AFTER_HYPHEN;
        if (depth == 0)
            place = AT_ROOT;
        else if (same_line)
            buf_puts(w->out, same_line);
        else
            new_line(w, depth - flat);
        same_line = NULL;
        put_label(w, token, place);
        bool is_object = token.ptr[0] == '{';
        if (!opens(token)) {
            buf_puts(w->out, before_scalar[place]);
            put_scalar(w, token);
        } else if (open_container(w, is_object, place, depth + 1 - flat)) {
            depth++;
            flat |= is_object && place == AT_ROOT;
            if (is_object && !has_key(place))
                same_line = place == IN_LIST ? " " : "";
        }
    }
}

static int convert(struct slice json, enum dialect dialect, struct buf *out)
{
    struct buf facts;
    buf_init(&facts, 0);
    int rc = json.len < UINT32_MAX && buf_reserve(&facts, 1) ? survey(json, &facts) : BG_ELIMIT;
    struct writer w = {
        .s = {.p = json.ptr, .end = slice_end(json)}, .out = out, .facts = facts.data, .dialect = dialect};
    struct scanner start = w.s;
    struct slice first = next_token(&start);
    if (json_kind(first) == JSON_STRING)
        put_string(&w, first, is_bare_root);
    else if (rc == BG_OK)
        put_document(&w);
    buf_fini(&w.room);
    buf_fini(&facts);
    return rc == BG_OK && buf_ok(out) ? BG_OK : BG_ELIMIT;
}

int toon_from_json(struct slice json, struct buf *out)
{
    return convert(json, DIALECT_COMMON, out);
}

int toon_canonical_from_json(struct slice json, struct buf *out)
{
    return convert(json, DIALECT_CANONICAL, out);
}
