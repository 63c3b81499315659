/* fuzz_plain_schema.c: the input is a schema, whose members are also the named schemas. Its plain form is JSON. */
#include "codec/json/plain_schema.h"
#include "fuzz.h"

enum { OUTPUT_MAX = 1 << 22 };

static struct slice find(const void *ctx, struct slice name)
{
    const struct slice *all = ctx;
    return json_kind(*all) == JSON_OBJECT ? json_member(*all, name) : SLICE_NONE;
}

static bool is_json(struct slice text, const struct json_limits *limits, struct slice *raw)
{
    struct json_reader r = json_reader(text);
    return json_value(&r, limits, raw, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf plain = {.limit = OUTPUT_MAX};
    struct slice schema, raw;
    if (!is_json(slice_make(data, size), &json_limits_default, &schema))
        return 0;
    plain_schema_put(&plain, schema, &(struct schema_names){find, &schema});
    assert_always(!buf_ok(&plain) || is_json(buf_slice(&plain), &json_limits_checked, &raw));
    buf_fini(&plain);
    return 0;
}
