/* test_hook_answer.c: what permission checks and rate limits see of the Request that a hook has returned. */
#include "unit.h"

#include "c_src/functions/request/checks/hook_answer.h"
#include "codec/json/json.h"
#include "term_text.h"

/* Returns the first member of that name in the view's args, as a check finds it. The result points into view. */
static struct slice argument(const char *request, const char *name, struct buf *view)
{
    struct buf term = {0};
    buf_reset(view);
    (void)hook_view_put(term_of(&term, request), view);
    buf_fini(&term);
    return json_member(json_member(buf_slice(view), SLICE_LIT("args")), slice_str(name));
}

/* The function reads the string key, so an atom key must not stand in for it. */
static void a_string_key_hides_the_atom_key_of_its_name(void **state)
{
    struct buf view = {0};
    (void)state;
    assert_slice_is(argument("%{args: %{:id => 1, \"id\" => 2}}", "id", &view), "2");
    assert_slice_is(argument("%{args: %{\"id\" => 2, :id => 1}}", "id", &view), "2");
    struct slice post = argument("%{args: %{\"post\" => %{:id => 1, \"id\" => 2}}}", "post", &view);
    assert_slice_is(json_member(post, SLICE_LIT("id")), "2");
    buf_fini(&view);
}

static void values_without_json_stay_apart_and_are_no_user_id(void **state)
{
    struct buf one = {0}, other = {0};
    (void)state;
    struct slice first = argument("%{args: %{\"key\" => [1 | 2]}}", "key", &one);
    struct slice second = argument("%{args: %{\"key\" => [1 | 3]}}", "key", &other);
    assert_int_equal(json_kind(first), JSON_ARRAY);
    assert_false(slice_eq(first, second));
    buf_fini(&one);
    buf_fini(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_string_key_hides_the_atom_key_of_its_name),
                                       cmocka_unit_test(values_without_json_stay_apart_and_are_no_user_id)};
    return cmocka_run_group_tests_name("hook_answer", tests, NULL, NULL);
}
