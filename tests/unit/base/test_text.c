/* test_text.c: slices of text are taken apart, also empty ones that point nowhere. */
#include "unit.h"

#include "base/text.h"

static void splitting_tells_an_empty_rest_from_none(void **state)
{
    (void)state;
    struct slice rest = SLICE_LIT("a,,b,");
    assert_slice_is(slice_split(&rest, ','), "a");
    assert_slice_is(slice_split(&rest, ','), "");
    assert_false(slice_take(&rest, SLICE_LIT("b,c")));
    assert_slice_is(slice_split(&rest, ','), "b");
    assert_non_null(rest.ptr);
    assert_int_equal(slice_split(&rest, ',').len, 0);
    assert_null(rest.ptr);
    assert_int_equal(slice_split(&rest, ',').len, 0);
    assert_true(slice_take(&rest, SLICE_NONE));
}

static void a_decimal_number_has_one_spelling_and_a_bound(void **state)
{
    (void)state;
    static const char *const refused[] = {"", "00", "01", "+1", "1 ", "65536", "4294967297"};
    unsigned v;
    assert_true(slice_decimal(SLICE_LIT("0"), 0, &v) && v == 0);
    assert_true(slice_decimal(SLICE_LIT("65535"), UINT16_MAX, &v) && v == UINT16_MAX);
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
        assert_false(slice_decimal(slice_str(refused[i]), UINT16_MAX, &v));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(splitting_tells_an_empty_rest_from_none),
                                       cmocka_unit_test(a_decimal_number_has_one_spelling_and_a_bound)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
