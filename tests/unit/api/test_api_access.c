/* test_api_access.c: which functions count as read-only, so that a GET, which any page can cause, may call them. */
#include "unit.h"

#include "c_src/api/api_internal.h"

static void one_false_wins_in_any_order_and_names_are_compared_whole(void **state)
{
    static const char text[] = "node: {name: gw@127.0.0.1}\nlisten: {port: 0}\n"
                               "sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]\n"
                               "functions:\n"
                               "  - {match: shop/earlier, read_only: false}\n"
                               "  - {match: 'shop/*', except: [shop/buy, shop/pay], read_only: true}\n"
                               "  - {match: shop/later, read_only: false}\n"
                               "  - {match: 'shop/*', description: Without a mark.}\n";
    static const struct {
        const char *service, *function;
        enum toggle on_node, counts_as;
    } rows[] = {
        {"shop", "list", TOGGLE_UNSET, TOGGLE_ON},   {"shop", "list", TOGGLE_OFF, TOGGLE_OFF},
        {"shop", "earlier", TOGGLE_ON, TOGGLE_OFF},  {"shop", "later", TOGGLE_ON, TOGGLE_OFF},
        {"shop", "buy", TOGGLE_UNSET, TOGGLE_UNSET}, {"shop", "pay", TOGGLE_UNSET, TOGGLE_UNSET},
        {"shop", "buyers", TOGGLE_UNSET, TOGGLE_ON}, {"shop2", "list", TOGGLE_UNSET, TOGGLE_UNSET},
    };
    struct config_report report;
    (void)state;
    config_report_init(&report);
    struct server_config *config = config_parse("test", SLICE_LIT(text), &report);
    config_report_fini(&report);
    assert_non_null(config);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct fun_config fc = {.service = slice_str(rows[i].service),
                                      .request_type = slice_str(rows[i].function),
                                      .read_only = rows[i].on_node};
        assert_int_equal(api_read_only(config, &fc), rows[i].counts_as);
    }
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_false_wins_in_any_order_and_names_are_compared_whole)};
    return cmocka_run_group_tests_name("api_access", tests, NULL, NULL);
}
