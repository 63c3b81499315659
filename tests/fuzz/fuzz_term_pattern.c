/*
 * fuzz_term_pattern.c: the input is a JSON array of patterns, and right behind it a term. The term matches the array
 * exactly if it matches one of the patterns alone.
 */
#include "codec/json/json.h"
#include "functions/rules/term_pattern.h"
#include "fuzz.h"

static bool matches_alone(struct slice term, struct slice pattern)
{
    struct buf one = {0};
    buf_putc(&one, '[');
    buf_add_slice(&one, pattern);
    buf_putc(&one, ']');
    bool holds = term_matches(term, buf_slice(&one));
    buf_fini(&one);
    return holds;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_reader reader = json_reader(slice_make(data, size));
    struct slice patterns, key, pattern;
    struct json_iter it;
    size_t used;
    if (json_value(&reader, &(struct json_limits){.max_depth = 64}, &patterns, NULL) != BG_OK ||
        json_kind(patterns) != JSON_ARRAY)
        return 0;
    const uint8_t *rest = (const uint8_t *)patterns.ptr + patterns.len;
    if (term_check(rest, (size_t)(data + size - rest), TERM_DEPTH_DEFAULT, &used, NULL) != BG_OK)
        return 0;
    const struct slice term = slice_make(rest, used);
    bool matches_one = false;
    json_iter_init(&it, patterns);
    while (!matches_one && json_iter_next(&it, &key, &pattern))
        matches_one = matches_alone(term, pattern);
    assert_always(term_matches(term, patterns) == matches_one);
    return 0;
}
