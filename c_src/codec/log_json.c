/*
 * log_json.c: see log_json.h. The one who writes a line does not know the form it will have: the fields are taken out of
 * the text again, which costs a microsecond or two a line, and only who wants JSON pays it.
 *
 * Texts with quotes of their own may stand between quotes (reason="\"%s\""): a text ends at a quote behind which there is
 * the next field, or nothing.
 */
#include "codec/log_json.h"

#include "codec/json.h"

static bool is_key_char(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

/* The key at p with its =; empty when there is none. */
static struct slice key_at(const char *p, const char *end)
{
    const char *q = p;
    while (q < end && is_key_char(*q))
        q++;
    return slice_make(p, q > p && q < end && *q == '=' ? (size_t)(q - p) : 0);
}

static bool ends_text(const char *quote, const char *end)
{
    return quote + 1 == end || (quote[1] == ' ' && key_at(quote + 2, end).len > 0);
}

static int hex_digit(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* What log_text() has escaped becomes what it was: \" \\ \xNN. p: behind the quote; returns the one at the end, or end. */
static const char *take_text(const char *p, const char *end, struct buf *text)
{
    for (; p < end && !(*p == '"' && ends_text(p, end)); p++) {
        if (*p != '\\' || p + 1 == end) {
            buf_putc(text, *p);
        } else if (p + 3 < end && p[1] == 'x' && hex_digit(p[2]) >= 0 && hex_digit(p[3]) >= 0) {
            buf_putc(text, hex_digit(p[2]) << 4 | hex_digit(p[3]));
            p += 3;
        } else {
            buf_putc(text, *++p);
        }
    }
    return p;
}

/* Numbers, true and false. */
static bool is_plain(struct slice value)
{
    struct json_reader r = json_reader(value);
    struct slice raw;
    enum json_kind kind = json_peek(&r);
    return (kind == JSON_NUMBER || kind == JSON_TRUE || kind == JSON_FALSE) &&
           json_value(&r, &json_limits_default, &raw, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK;
}

/* Returns what is behind the value. */
static const char *put_value(const char *p, const char *end, struct buf *out)
{
    struct buf text;
    if (p < end && *p == '"') {
        buf_init(&text, 0);
        p = take_text(p + 1, end, &text);
        json_put_text(out, buf_slice(&text));
        buf_fini(&text);
        return p < end ? p + 1 : end;
    }
    const char *blank = p < end ? memchr(p, ' ', (size_t)(end - p)) : NULL;
    struct slice value = slice_make(p, (size_t)((blank ? blank : end) - p));
    if (is_plain(value))
        buf_add_slice(out, value);
    else
        json_put_text(out, value);
    return p + value.len;
}

static void put_fields(const char *p, const char *end, struct buf *out)
{
    while (p < end) {
        struct slice key = key_at(p, end);
        if (key.len) {
            buf_printf(out, "%s\"%.*s\":", out->data[out->len - 1] == '{' ? "" : ",", (int)key.len, key.ptr);
            p = put_value(p + key.len + 1, end, out);
        } else {
            p++; /* a blank, or a word that is no field */
        }
    }
}

size_t log_json(const char *line, size_t n, char *out, size_t size)
{
    const char *end = line + n;
    struct buf b;
    buf_init(&b, size);
    if (n > 3 && line[0] == '<') { /* a priority for the journal */
        buf_add(&b, line, 3);
        line += 3;
    }
    buf_putc(&b, '{');
    if (key_at(line, end).len == 0) {
        const char *blank = memchr(line, ' ', (size_t)(end - line));
        buf_printf(&b, "\"time\":\"%.*s\"", (int)((blank ? blank : end) - line), line);
        line = blank ? blank : end;
    }
    put_fields(line, end, &b);
    buf_putc(&b, '}');
    n = buf_ok(&b) ? b.len : 0;
    if (n)
        memcpy(out, b.data, n);
    buf_fini(&b);
    return n;
}
