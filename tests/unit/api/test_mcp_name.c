/* test_mcp_name.c: portable names of tools fit every assistant, stay as they are, and belong to one function each. */
#include "unit.h"

#include "c_src/api/mcp_name.h"

#define LONG "abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefghij"

static void names_are_as_released(void **state)
{
    static const char *const cases[][3] = {
        {"shop", "get_user", "shop_get_user"},
        {"shop_get", "user", "shop-get_user"},
        {"s", LONG, "s_" LONG},
        {"shop", "valid?", "shop_valid_-8f97e760569e"},
        {"My.Shop", "save!", "My-Shop_save_-9fd7629aff65"},
        {"s", LONG "k", "s_abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvw-a5a4026a3368"},
    };
    struct mcp_name name;
    char text[MCP_NAME_MAX + 1];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        mcp_name_portable(slice_str(cases[i][0]), slice_str(cases[i][1]), &name);
        assert_string_equal(slice_cstr(mcp_name_text(&name), text, sizeof(text)), cases[i][2]);
    }
}

static void no_two_functions_share_a_name(void **state)
{
    static const char *const parts[] = {"a",  "b",   "a_b",      "a-b", "a.b",       "a_",        "_a",       "a?",
                                        "a!", "a_a", "\xc3\xa4", LONG,  (LONG "kl"), (LONG "km"), (LONG "_a")};
    enum { N = ARRAY_SIZE(parts) };
    static struct mcp_name names[N * N];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        struct slice service = slice_str(parts[i / N]), function = slice_str(parts[i % N]), second;
        struct mcp_name first;
        mcp_name_portable(service, function, &names[i]);
        struct slice text = mcp_name_text(&names[i]);
        assert_in_range(text.len, 1, MCP_NAME_MAX);
        assert_true(mcp_name_is_valid(text));
        assert_true(mcp_name_of_service(text, service));
        if (mcp_name_split(text, &first, &second))
            assert_true(slice_eq(mcp_name_text(&first), service) && slice_eq(second, function));
        for (size_t k = 0; k < i; k++)
            assert_false(slice_eq(mcp_name_text(&names[k]), text));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(names_are_as_released),
                                       cmocka_unit_test(no_two_functions_share_a_name)};
    return cmocka_run_group_tests_name("mcp_name", tests, NULL, NULL);
}
