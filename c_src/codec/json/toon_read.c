/* toon_read.c: TOON to JSON, line by line; see toon.h. Of repeated keys the first counts later, as in JSON (E-234). */
#include "codec/json/toon.h"

#include "base/hex.h"
#include "base/text.h"

enum { CELL = 1 }; /* placeholder for a value in the JSON of a table's row; JSON has no raw control characters */

/* An object or a list whose lines are being read. */
struct scope {
    unsigned indent; /* indentation level of its lines */
    bool is_list;
    size_t count;
    size_t declared; /* number of items that a list must have */
};

struct header {
    size_t length;
    bool keyed;
    char delimiter;
};

struct reader {
    struct slice rest;
    size_t line;
    struct buf *out;
    struct buf row; /* JSON of the current table's row, with CELL for each value */
    struct err *e;
    unsigned max_depth;
    unsigned depth;
    bool is_strict; /* TOON 4: a line that begins with # is a comment, and no level of indentation is skipped */
    struct scope stack[JSON_DEPTH_MAX];
};

static int fail(const struct reader *r, const char *why)
{
    return err_set(r->e, BG_EINVAL, r->line, "TOON: %s", why);
}

/* Takes off *s what precedes the first of the stops outside quotes, or all of it. */
static struct slice take_until(struct slice *s, const char *stops)
{
    bool quoted = false;
    size_t n = 0;
    for (; n < s->len; n++) {
        char c = s->ptr[n];
        const char *stop = stops;
        while (!quoted && *stop && *stop != c)
            stop++;
        if (!quoted && *stop)
            break;
        quoted ^= c == '"';
        n += quoted && c == '\\' && n + 1 < s->len;
    }
    struct slice head = slice_make(s->ptr, n);
    *s = slice_drop(*s, n);
    return head;
}

static bool take_char(struct slice *s, char c)
{
    return slice_take(s, slice_make(&c, 1));
}

/* Reads the next line that is neither blank nor a comment. Returns BG_EGONE at the end. */
static int next_line(struct reader *r, struct slice *text, unsigned *indent)
{
    while (r->rest.len > 0) {
        struct slice line = slice_split(&r->rest, '\n');
        r->line++;
        line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
        *text = slice_trim(line);
        if (text->len == 0 || (r->is_strict && text->ptr[0] == '#'))
            continue;
        size_t spaces = (size_t)(text->ptr - line.ptr);
        if (spaces % 2 || text->ptr[0] == '\t' || spaces > 2 * (size_t)JSON_DEPTH_MAX)
            return fail(r, "each level must be indented by two spaces");
        *indent = (unsigned)(spaces / 2);
        return BG_OK;
    }
    return BG_EGONE;
}

/* ---- scalars ---- */

static bool is_escape(struct slice s)
{
    if (s.len > 0 && s.ptr[0] && strchr("\\\"nrt", s.ptr[0]))
        return true;
    if (s.len < 5 || s.ptr[0] != 'u')
        return false;
    for (size_t i = 1; i < 5; i++)
        if (hex_digit(s.ptr[i]) < 0)
            return false;
    return (s.ptr[1] | 0x20) != 'd' || s.ptr[2] < '8'; /* Surrogates are not allowed. */
}

/* Writes a key or a string, with or without quotes. The escapes of TOON mean the same in JSON. */
static int put_string(const struct reader *r, struct slice token, struct buf *out)
{
    if (!take_char(&token, '"')) {
        json_put_text(out, token);
        return BG_OK;
    }
    buf_putc(out, '"');
    size_t i = 0;
    for (; i < token.len && token.ptr[i] != '"'; i++) {
        uint8_t c = (uint8_t)token.ptr[i];
        if (c == '\\' && !is_escape(slice_drop(token, i + 1)))
            return fail(r, "a string has an invalid escape");
        if (c < ' ')
            buf_puts(out, c < 16 ? "\\u000" : "\\u001");
        buf_putc(out, c < ' ' ? hex_char(c) : c);
        if (c == '\\')
            buf_putc(out, token.ptr[++i]);
    }
    buf_putc(out, '"');
    return i + 1 == token.len ? BG_OK : fail(r, "a quoted string must end with its closing quote");
}

/* Numbers, true, false and null are spelled as in JSON. */
static int put_scalar(const struct reader *r, struct slice token)
{
    token = slice_trim(token);
    enum json_kind kind = json_kind(token);
    struct json_reader json = json_reader(token);
    struct slice raw;
    if (kind < JSON_NULL || kind > JSON_NUMBER || json_value(&json, &json_limits_checked, &raw, NULL) != BG_OK ||
        raw.len != token.len)
        return put_string(r, token, r->out);
    buf_add_slice(r->out, raw);
    return BG_OK;
}

static int put_key(const struct reader *r, struct slice token, struct buf *out)
{
    int rc = put_string(r, slice_trim(token), out);
    buf_putc(out, ':');
    return rc;
}

/* ---- arrays and tables ---- */

static int open_scope(struct reader *r, struct scope scope)
{
    if (r->depth >= r->max_depth)
        return err_set(r->e, BG_ELIMIT, r->line, "%s", json_too_deep);
    r->stack[r->depth++] = scope;
    buf_putc(r->out, scope.is_list ? '[' : '{');
    return BG_OK;
}

static int close_scope(struct reader *r)
{
    const struct scope *s = &r->stack[--r->depth];
    buf_putc(r->out, s->is_list ? ']' : '}');
    return !s->is_list || s->count == s->declared ? BG_OK : fail(r, "a list does not have its declared length");
}

/* Reads [3], [3|] or [3:] off the text. */
static int read_header(const struct reader *r, struct slice *text, struct header *h)
{
    enum { DIGITS_MAX = 9 };
    size_t digits = 0;
    *h = (struct header){.delimiter = ','};
    *text = slice_drop(*text, 1);
    for (; digits < text->len && digits < DIGITS_MAX && text->ptr[digits] >= '0' && text->ptr[digits] <= '9'; digits++)
        h->length = h->length * 10 + (size_t)(text->ptr[digits] - '0');
    bool has_length = digits == 1 || (digits > 1 && text->ptr[0] != '0');
    *text = slice_drop(*text, digits);
    h->keyed = take_char(text, ':');
    if (take_char(text, '|'))
        h->delimiter = '|';
    else if (take_char(text, '\t'))
        h->delimiter = '\t';
    return has_length && take_char(text, ']') ? BG_OK : fail(r, "the brackets must hold a length");
}

/* Makes r->row of the fields that follow the opening brace, as in id,address{city,zip}}. */
static int read_fields(struct reader *r, struct slice *text, char delimiter)
{
    buf_reset(&r->row);
    buf_putc(&r->row, '{');
    for (unsigned depth = 1; depth > 0;) {
        struct slice name = slice_trim(take_until(text, ",|\t{}"));
        if (name.len == 0)
            return fail(r, "a field has no name");
        if (put_key(r, name, &r->row) != BG_OK)
            return BG_EINVAL;
        bool is_group = take_char(text, '{');
        buf_putc(&r->row, is_group ? '{' : CELL);
        depth += is_group;
        if (r->depth + depth >= r->max_depth)
            return err_set(r->e, BG_ELIMIT, r->line, "%s", json_too_deep);
        for (; !is_group && depth > 0 && take_char(text, '}'); depth--) {
            buf_putc(&r->row, '}');
            *text = slice_trim(*text);
        }
        if (is_group || depth == 0)
            continue;
        if (!take_char(text, delimiter))
            return fail(r, "the fields must be separated by the declared delimiter, and end with a brace");
        buf_putc(&r->row, ',');
    }
    return buf_ok(&r->row) ? BG_OK : err_set(r->e, BG_ELIMIT, r->line, "TOON: the fields are too long");
}

static int put_row(const struct reader *r, struct slice cells, char delimiter)
{
    struct slice row = buf_slice(&r->row);
    bool more = cells.len > 0;
    buf_add_slice(r->out, slice_split(&row, CELL));
    while (row.len > 0 && more) {
        if (put_scalar(r, take_until(&cells, (char[]){delimiter, 0})) != BG_OK)
            return BG_EINVAL;
        more = take_char(&cells, delimiter);
        buf_add_slice(r->out, slice_split(&row, CELL));
    }
    return row.len == 0 && !more ? BG_OK : fail(r, "a row does not have one value for each field");
}

/* An encoder puts quotes around a value with a colon, so `x: 2` is a member, and the table has ended too early. */
static bool is_member(struct slice text, char delimiter)
{
    take_until(&text, (char[]){':', delimiter, 0});
    return take_char(&text, ':') && (text.len == 0 || text.ptr[0] == ' ');
}

static int put_table(struct reader *r, const struct header *h, unsigned indent)
{
    buf_putc(r->out, h->keyed ? '{' : '[');
    for (size_t i = 0; i < h->length && buf_ok(r->out); i++) {
        struct slice text = SLICE_NONE;
        unsigned at = 0;
        int rc = next_line(r, &text, &at);
        if (rc != BG_OK || at != indent || (!h->keyed && is_member(text, h->delimiter)))
            return rc == BG_EINVAL ? rc : fail(r, "a table does not have its declared length");
        buf_puts(r->out, i ? "," : "");
        if (h->keyed && put_key(r, take_until(&text, ":"), r->out) != BG_OK)
            return BG_EINVAL;
        if (h->keyed && !take_char(&text, ':'))
            return fail(r, "a row has no key");
        if (put_row(r, text, h->delimiter) != BG_OK)
            return BG_EINVAL;
    }
    buf_putc(r->out, h->keyed ? '}' : ']');
    return BG_OK;
}

/* Reads a value that begins with a header. Its rows or items are indented so many times. */
static int put_array(struct reader *r, struct slice text, unsigned indent)
{
    struct header h;
    int rc = read_header(r, &text, &h);
    bool is_table = rc == BG_OK && take_char(&text, '{');
    if (is_table)
        rc = read_fields(r, &text, h.delimiter);
    if (rc != BG_OK)
        return rc;
    if (!take_char(&text, ':') || (is_table ? text.len > 0 : h.keyed))
        return fail(r, "a header is malformed");
    if (is_table)
        return put_table(r, &h, indent);
    rc = open_scope(r, (struct scope){.indent = indent, .is_list = true, .declared = h.length});
    if (rc != BG_OK || text.len == 0)
        return rc;
    do {
        buf_puts(r->out, r->stack[r->depth - 1].count++ ? "," : "");
        rc = put_scalar(r, take_until(&text, (char[]){h.delimiter, 0}));
    } while (rc == BG_OK && take_char(&text, h.delimiter));
    return rc == BG_OK ? close_scope(r) : rc;
}

/* ---- lines ---- */

static int put_simple(const struct reader *r, struct slice text)
{
    if (!slice_is(text, "[]"))
        return put_scalar(r, text);
    buf_puts(r->out, "[]");
    return BG_OK;
}

static bool has_colon(struct slice text)
{
    take_until(&text, ":");
    return text.len > 0;
}

/* Reads a member of the innermost object. */
static int put_member(struct reader *r, struct slice text)
{
    struct scope *object = &r->stack[r->depth - 1];
    if (text.ptr[0] == '[' || !has_colon(text))
        return fail(r, "a key and a colon are expected");
    buf_puts(r->out, object->count++ ? "," : "");
    if (put_key(r, take_until(&text, ":["), r->out) != BG_OK)
        return BG_EINVAL;
    if (!take_char(&text, ':'))
        return put_array(r, text, object->indent + 1);
    return text.len ? put_simple(r, slice_trim(text)) : open_scope(r, (struct scope){.indent = object->indent + 1});
}

/* Reads the root, or what follows a hyphen. The members of an object and the items of an array have these indents. */
static int put_value(struct reader *r, struct slice text, unsigned members, unsigned items)
{
    if (text.len > 0 && !has_colon(text))
        return put_simple(r, text);
    if (text.len > 0 && text.ptr[0] == '[')
        return put_array(r, text, items);
    int rc = open_scope(r, (struct scope){.indent = members});
    if (rc != BG_OK)
        return rc;
    return text.len ? put_member(r, text) : close_scope(r);
}

static int put_line(struct reader *r, struct slice text, unsigned indent)
{
    struct scope *inner = r->depth > 0 ? &r->stack[r->depth - 1] : NULL;
    if (!r->is_strict && inner && inner->count == 0 && inner->indent < indent)
        inner->indent = indent;
    while (r->depth > 0 && r->stack[r->depth - 1].indent > indent)
        if (close_scope(r) != BG_OK)
            return BG_EINVAL;
    if (r->depth == 0 || r->stack[r->depth - 1].indent != indent)
        return fail(r, "this line belongs to no object or list");
    struct scope *s = &r->stack[r->depth - 1];
    if (!s->is_list)
        return put_member(r, text);
    if (!take_char(&text, '-') || (text.len > 0 && text.ptr[0] != ' '))
        return fail(r, "an item of a list must begin with a hyphen");
    buf_puts(r->out, s->count++ ? "," : "");
    return put_value(r, slice_trim(text), indent + 1, indent + 1);
}

static int put_document(struct reader *r)
{
    struct slice text = SLICE_NONE;
    unsigned indent = 0;
    int rc = next_line(r, &text, &indent);
    if (rc == BG_EGONE)
        return put_value(r, SLICE_NONE, 0, 1);
    if (rc == BG_OK)
        rc = indent ? fail(r, "the first line is indented") : put_value(r, text, 0, 1);
    while (rc == BG_OK && buf_ok(r->out) && (rc = next_line(r, &text, &indent)) == BG_OK)
        rc = put_line(r, text, indent);
    while (rc == BG_EGONE && r->depth > 0)
        if (close_scope(r) != BG_OK)
            return BG_EINVAL;
    return rc == BG_EGONE ? BG_OK : rc;
}

static int convert(struct slice toon, bool is_strict, unsigned max_depth, struct buf *out, struct err *e)
{
    struct reader r = {.rest = toon, .out = out, .e = e, .is_strict = is_strict};
    r.max_depth = max_depth < JSON_DEPTH_MAX ? max_depth : JSON_DEPTH_MAX;
    buf_init(&r.row, out->limit);
    int rc = put_document(&r);
    buf_fini(&r.row);
    return buf_ok(out) ? rc : err_set(e, BG_ELIMIT, r.line, "TOON: the document is too large");
}

/* Encoders before TOON 4 write rows such as `#fff,1`. With that as a comment, the table lacks a row and is invalid.
 * ToonEx 1.1 also indents an object too far if it lies within two lists. */
int toon_to_json(struct slice toon, unsigned max_depth, struct buf *out, struct err *e)
{
    if (utf8_valid_prefix(toon.ptr, toon.len) != toon.len)
        return err_set(e, BG_EINVAL, 0, "TOON: the text is not UTF-8");
    slice_take(&toon, SLICE_LIT("\xef\xbb\xbf"));
    size_t start = out->len;
    int rc = convert(toon, true, max_depth, out, e);
    if (rc != BG_EINVAL)
        return rc;
    buf_truncate(out, start);
    return convert(toon, false, max_depth, out, NULL) == BG_OK ? BG_OK : rc;
}
