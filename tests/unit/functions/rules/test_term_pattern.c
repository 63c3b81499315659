/* Whether a term is of a declared type (E-3202). */
#include "unit.h"

#include "functions/rules/term_pattern.h"
#include "term_text.h"

#define INTEGERS "[{\"kind\":\"integer\"}]"
#define SMALL_LIST "[{\"kind\":\"list\",\"min\":1,\"max\":2,\"items\":[{\"kind\":\"integer\",\"max\":100}]}]"
#define RECORD "[{\"kind\":\"map\",\"fields\":{\"id\":" INTEGERS ",\"n\":" INTEGERS "},\"required\":[\"id\"]}]"

static bool matches(const char *text, const char *patterns)
{
    struct buf room = {0};
    bool holds = term_matches(term_of(&room, text), slice_str(patterns));
    buf_fini(&room);
    return holds;
}

static void a_leaf_needs_its_kind_and_its_bounds(void **state)
{
    (void)state;
    const char *either = "[{\"kind\":\"atom\",\"names\":[\"low\"]},{\"kind\":\"integer\",\"min\":1,\"max\":3}]";
    assert_true(matches(":low", either));
    assert_true(matches("3", either));
    assert_false(matches(":high", either));
    assert_false(matches("4", either));
    assert_false(matches("\"low\"", either));
    assert_false(matches("1", "[]"));
    assert_false(matches("1", "[{\"kind\":\"unheard_of\"}]"));
}

/* Returns whether 2 to the power of 8 * bytes, with that sign, is within the bounds. */
static bool big_matches(bool is_negative, uint32_t bytes, const char *bounds)
{
    struct buf term = {0}, patterns = {0};
    uint8_t length[4];
    put_be32(length, bytes + 1);
    buf_putc(&term, bytes < UINT8_MAX ? 'n' : 'o');
    buf_add(&term, length + (bytes < UINT8_MAX ? 3 : 0), bytes < UINT8_MAX ? 1 : 4);
    buf_putc(&term, is_negative);
    for (uint32_t i = 0; i <= bytes; i++)
        buf_putc(&term, i == bytes);
    buf_printf(&patterns, "[{\"kind\":\"integer\",%s}]", bounds);
    bool holds = term_matches(buf_slice(&term), buf_slice(&patterns));
    buf_fini(&term);
    buf_fini(&patterns);
    return holds;
}

static void an_integer_of_any_size_is_compared_with_its_bounds(void **state)
{
    (void)state;
    static const uint32_t sizes[] = {8, 300};
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        assert_true(big_matches(false, sizes[i], "\"min\":1"));
        assert_true(big_matches(true, sizes[i], "\"max\":-1"));
        assert_false(big_matches(true, sizes[i], "\"min\":0"));
        assert_false(big_matches(false, sizes[i], "\"max\":255"));
        assert_int_equal(big_matches(false, sizes[i], "\"max\":99999999999999999999"), i == 0);
    }
}

static void each_row_needs_its_own_required_fields(void **state)
{
    (void)state;
    const char *rows = "[{\"kind\":\"list\",\"items\":" RECORD "}]";
    assert_true(matches("[%{id: 1}, %{n: 1, id: 2}]", rows));
    assert_false(matches("[%{id: 1}, %{n: 1}]", rows));
}

static void a_struct_is_no_map_with_any_keys(void **state)
{
    (void)state;
    const char *open = "[{\"kind\":\"map\",\"keys\":[{\"kind\":\"atom\"}],\"values\":[{\"kind\":\"atom\"}]}]";
    assert_true(matches("%{a: :b}", open));
    assert_false(matches("%{a: :b, __struct__: :user}", open));
}

static void each_item_of_a_list_must_match(void **state)
{
    (void)state;
    assert_true(matches("[1, 100]", SMALL_LIST));
    assert_true(matches("'ab'", SMALL_LIST));
    assert_false(matches("'az'", SMALL_LIST));
    assert_false(matches("[1, :a]", SMALL_LIST));
    assert_false(matches("[]", SMALL_LIST));
    assert_false(matches("[1, 2, 3]", SMALL_LIST));
}

static void a_map_has_only_what_its_type_names(void **state)
{
    (void)state;
    assert_true(matches("%{id: 1}", RECORD));
    assert_true(matches("%{id: 1, n: 2}", RECORD));
    assert_false(matches("%{n: 2}", RECORD));
    assert_false(matches("%{id: 1, password: 2}", RECORD));
    assert_false(matches("%{id: 1, __struct__: :user}", RECORD));
}

static void a_later_alternative_is_tried_after_a_part_has_failed(void **state)
{
    (void)state;
    const char *lists =
        "[{\"kind\":\"list\",\"items\":" INTEGERS "},{\"kind\":\"list\",\"items\":[{\"kind\":\"atom\"}]}]";
    assert_true(matches("[:a, :b]", lists));
    assert_false(matches("[1, :b]", lists));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leaf_needs_its_kind_and_its_bounds),
        cmocka_unit_test(an_integer_of_any_size_is_compared_with_its_bounds),
        cmocka_unit_test(each_row_needs_its_own_required_fields),
        cmocka_unit_test(a_struct_is_no_map_with_any_keys),
        cmocka_unit_test(each_item_of_a_list_must_match),
        cmocka_unit_test(a_map_has_only_what_its_type_names),
        cmocka_unit_test(a_later_alternative_is_tried_after_a_part_has_failed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
