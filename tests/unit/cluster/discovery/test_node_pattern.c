/* Patterns for node names, and the list of names that an epmd gives. */
#include "cluster/discovery/node_pattern.h"
#include "cluster/dist/epmd.h"
#include "unit.h"

/* N-040 */
static void a_pattern_has_only_what_a_name_can_have(void **state)
{
    static const char *const good[] = {"*", "myapp*", "myapp*@*", "*@10.0.*", "app@fd00::*", "app@*::1", "app@fdaa:*"};
    static const char *const bad[] = {"a*@h:9100", "a@*:9100", "*@*@*", "@*", "*@", "a b*@*", "a?*@*", "*@[::1]"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(good); i++)
        assert_true(node_pattern_is_valid(slice_str(good[i])));
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(node_pattern_is_valid(slice_str(bad[i])));
}

/* N-041 */
static void the_part_before_the_at_decides_who_is_probed(void **state)
{
    (void)state;
    assert_true(node_pattern_fits_alive(SLICE_LIT("myapp-*@10.*"), SLICE_LIT("myapp-7")));
    assert_false(node_pattern_fits_alive(SLICE_LIT("myapp@*"), SLICE_LIT("myapp-7")));
    assert_true(node_pattern_fits_alive(SLICE_LIT("my*.internal"), SLICE_LIT("myapp")));
    assert_false(node_pattern_fits_alive(SLICE_LIT("*@*"), SLICE_LIT("rpc-12ab-myapp")));
}

/* N-022 */
static void lines_of_an_epmd_that_are_not_understood_are_passed_over(void **state)
{
    struct slice names;
    struct slice alive;
    uint16_t port = 0;
    (void)state;
    assert_int_equal(epmd_parse_names(SLICE_LIT("\0\0\21\21name a b at port 1\nname c at port 65536\n"
                                                "name d@e at port 2\nname myapp at port 4711\n"),
                                      &names),
                     BG_OK);
    assert_int_equal(epmd_next_name(&names, &alive, &port), BG_OK);
    assert_slice_is(alive, "myapp");
    assert_int_equal(port, 4711);
    assert_int_equal(epmd_next_name(&names, &alive, &port), BG_EGONE);
    assert_int_equal(epmd_parse_names(SLICE_LIT("\0\0\21\21"), &names), BG_OK);
    assert_int_equal(epmd_parse_names(SLICE_LIT("\0\0\21\21name myapp at port 47"), &names), BG_EINVAL);
    assert_int_equal(epmd_parse_names(SLICE_LIT("HTTP/1.1 400 Bad Request\r\n\r\n"), &names), BG_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pattern_has_only_what_a_name_can_have),
        cmocka_unit_test(the_part_before_the_at_decides_who_is_probed),
        cmocka_unit_test(lines_of_an_epmd_that_are_not_understood_are_passed_over),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
