/*
 * json_skim.c: finds one member of a very long JSON object. One pass that counts brackets; it converts no number and
 * validates no text.
 */
#include "codec/json/json_skim.h"

enum { ESCAPE_BYTES = 6 }; /* that one character of a key can take */

/* p stands behind the opening quote. Returns what follows the closing one, or end. */
static const char *skip_string(const char *p, const char *end)
{
    while (p < end) {
        char c = *p++;
        if (c == '"')
            break;
        if (c == '\\' && p < end)
            p++;
    }
    return p;
}

/* p stands inside a member. Returns what follows the comma behind it, or end if it is the last one. */
static const char *skip_member(const char *p, const char *end)
{
    size_t depth = 0;
    while (p < end) {
        char c = *p++;
        if (c == '"')
            p = skip_string(p, end);
        else if (c == '[' || c == '{')
            depth++;
        else if ((c == ']' || c == '}') && depth-- == 0)
            return end;
        else if (c == ',' && depth == 0)
            break;
    }
    return p;
}

/* The checked value that begins at p and has at most so many bytes, or none. */
static struct slice short_value(const char *p, const char *end, size_t most)
{
    struct json_reader r = json_reader(slice_make(p, (size_t)(end - p) < most ? (size_t)(end - p) : most));
    struct slice raw = SLICE_NONE;
    return json_value(&r, &json_limits_default, &raw, NULL) == BG_OK ? raw : SLICE_NONE;
}

struct slice json_skim(struct slice text, struct slice name)
{
    const char *end = slice_end(text);
    const char *p = json_skip_space(text.ptr, end);
    if (p == end || *p != '{')
        return SLICE_NONE;
    p++;
    for (unsigned keys = 0; keys < JSON_SKIM_KEYS && p < end; keys++) {
        p = json_skip_space(p, end);
        struct slice key = short_value(p, end, ESCAPE_BYTES * name.len + 2);
        if (json_kind(key) == JSON_STRING && json_string_is(key, name)) {
            p = json_skip_space(slice_end(key), end);
            if (p == end || *p != ':')
                break;
            return short_value(json_skip_space(p + 1, end), end, JSON_SKIM_VALUE_BYTES);
        }
        p = skip_member(p, end);
    }
    return SLICE_NONE;
}
