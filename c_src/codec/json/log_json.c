/* log_json.c: writes the fields of a log line as a JSON object. */
#include "codec/json/log_json.h"

#include <stdio.h>

#include "base/hex.h"
#include "base/text.h"
#include "codec/json/json.h"

/* Numbers, true and false. */
static bool is_plain(struct slice value)
{
    struct json_reader r = json_reader(value);
    struct slice raw;
    enum json_kind kind = json_peek(&r);
    return (kind == JSON_NUMBER || kind == JSON_TRUE || kind == JSON_FALSE) &&
           json_value(&r, &json_limits_default, &raw, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK;
}

/* Returns the length of a DEL or a C1 control at the start of the text, or 0. JSON allows them, but terminals obey them. */
static size_t control_length(const uint8_t *text, size_t len)
{
    if (text[0] == 0x7f)
        return 1;
    return len > 1 && text[0] == 0xc2 && text[1] >= 0x80 && text[1] <= 0x9f ? 2 : 0;
}

/* Replaces those controls with escapes, from an offset of the JSON on. */
static void escape_controls(struct buf *json, size_t from)
{
    enum { ESCAPE_BYTES = 6 };
    char escape[ESCAPE_BYTES + 1];
    for (size_t at = from; at < json->len; at++) {
        size_t n = control_length(json->data + at, json->len - at);
        if (n == 0 || !buf_reserve(json, ESCAPE_BYTES - n))
            continue;
        snprintf(escape, sizeof(escape), "\\u%04x", json->data[at + n - 1]);
        memmove(json->data + at + ESCAPE_BYTES, json->data + at + n, json->len - at - n);
        memcpy(json->data + at, escape, ESCAPE_BYTES);
        json->len += ESCAPE_BYTES - n;
    }
}

/* A value that was cut has no closing quote. What log_text() has escaped becomes what it was. */
static void put_quoted(const struct log_field *f, struct buf *out)
{
    char text[LOG_LINE_MAX];
    size_t n = 0, start = out->len;
    for (const char *p = f->value.ptr + 1, *end = slice_end(f->value); p < end && !(*p == '"' && p + 1 == end); p++) {
        bool is_escape = f->escaped && *p == '\\' && p + 1 < end;
        p += is_escape;
        if (is_escape && *p == 'x' && p + 2 < end) {
            text[n++] = (char)hex_byte(p + 1);
            p += 2;
        } else {
            text[n++] = *p;
        }
    }
    json_put_text(out, n ? slice_make(text, n) : SLICE_LIT(""));
    escape_controls(out, start);
}

/* The report of a crash comes through here, so nothing may allocate. A buffer that has reached its limit never grows. */
size_t log_json(const struct log_line *line, char *out, size_t size)
{
    struct buf b = {.data = (uint8_t *)out, .cap = size, .limit = size};
    buf_printf(&b, "%s{", log_priority(line->level));
    if (line->time.len)
        buf_printf(&b, "\"time\":\"%.*s\",", (int)line->time.len, line->time.ptr);
    for (const struct log_field *f = line->fields; f < line->fields + line->count; f++) {
        json_put_text(&b, f->key);
        buf_putc(&b, ':');
        if (slice_begins(f->value, SLICE_LIT("\"")))
            put_quoted(f, &b);
        else if (is_plain(f->value))
            buf_add_slice(&b, f->value);
        else
            json_put_text(&b, f->value);
        buf_putc(&b, f + 1 < line->fields + line->count ? ',' : '}');
    }
    return buf_ok(&b) ? b.len : 0;
}
