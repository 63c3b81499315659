/* test_baggage.c: lists of names and values are read as OpenTelemetry's other programs read them. */
#include "unit.h"

#include "codec/http/baggage.h"

/* The pairs as "name:value;", and how the list ended. */
static int read_all(const char *text, char *out, size_t size)
{
    struct slice rest = slice_str(text), key;
    struct buf value;
    size_t n = 0;
    int rc;
    buf_init(&value, 0);
    out[0] = '\0';
    while ((rc = baggage_next(&rest, &key, &value)) == BG_OK) {
        n += (size_t)snprintf(out + n, size - n, "%.*s:%.*s;", (int)key.len, key.ptr, (int)value.len, (const char *)value.data);
        buf_reset(&value);
    }
    buf_fini(&value);
    return rc;
}

static void pairs_are_read(void **state)
{
    static const struct {
        const char *text, *pairs;
        int rc;
    } cases[] = {
        {"", "", BG_EGONE},
        {"a=b", "a:b;", BG_EGONE},
        {" a = b c , d.e=%2C%3d+1+,f=,", "a:b c;d.e:,=+1+;f:;", BG_EGONE},
        {"a=b=c", "a:b=c;", BG_EGONE},
        {"a=b,c", "a:b;", BG_EINVAL},
        {"=b", "", BG_EINVAL},
        {",a=b", "", BG_EINVAL},
        {"a=%2", "", BG_EINVAL},
        {"a=%ff", "", BG_EINVAL},
        {"a\"=b", "", BG_EINVAL},
    };
    char got[128];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(read_all(cases[i].text, got, sizeof(got)), cases[i].rc);
        assert_string_equal(got, cases[i].pairs);
    }
}

static void a_value_is_found_by_its_name(void **state)
{
    struct buf value;
    (void)state;
    buf_init(&value, 0);
    assert_true(baggage_get(SLICE_LIT("aa=1,a=2,b=3"), SLICE_LIT("a"), &value));
    assert_true(slice_is(buf_slice(&value), "2"));
    assert_false(baggage_get(SLICE_LIT("aa=1,b=3"), SLICE_LIT("a"), &value));
    assert_int_equal(value.len, 1);
    buf_fini(&value);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(pairs_are_read), cmocka_unit_test(a_value_is_found_by_its_name)};
    return cmocka_run_group_tests_name("baggage", tests, NULL, NULL);
}
