/* log_json.c: writes the fields of a log line as a JSON object. */
#include "codec/log_json.h"

#include <stdlib.h>

#include "base/text.h"
#include "codec/json.h"

/* Numbers, true and false. */
static bool is_plain(struct slice value)
{
    struct json_reader r = json_reader(value);
    struct slice raw;
    enum json_kind kind = json_peek(&r);
    return (kind == JSON_NUMBER || kind == JSON_TRUE || kind == JSON_FALSE) &&
           json_value(&r, &json_limits_default, &raw, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK;
}

/* A value that was cut has no closing quote. What log_text() has escaped becomes what it was. */
static void put_quoted(const struct log_field *f, struct buf *out)
{
    char text[LOG_LINE_MAX];
    size_t n = 0;
    for (const char *p = f->value.ptr + 1, *end = slice_end(f->value); p < end && !(*p == '"' && p + 1 == end); p++) {
        bool is_escape = f->escaped && *p == '\\' && p + 1 < end;
        p += is_escape;
        if (is_escape && *p == 'x' && p + 2 < end) {
            text[n++] = (char)strtoul((const char[]){p[1], p[2], '\0'}, NULL, 16);
            p += 2;
        } else {
            text[n++] = *p;
        }
    }
    json_put_text(out, n ? slice_make(text, n) : SLICE_LIT(""));
}

size_t log_json(const struct log_line *line, char *out, size_t size)
{
    struct buf b;
    buf_init(&b, size);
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
    size_t n = buf_ok(&b) ? b.len : 0;
    if (n)
        memcpy(out, b.data, n);
    buf_fini(&b);
    return n;
}
