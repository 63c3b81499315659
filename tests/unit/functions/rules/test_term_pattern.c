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
        cmocka_unit_test(each_item_of_a_list_must_match),
        cmocka_unit_test(a_map_has_only_what_its_type_names),
        cmocka_unit_test(a_later_alternative_is_tried_after_a_part_has_failed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
