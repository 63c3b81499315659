/* test_mfa_rules.c: which functions a config may name (S-081..S-083). */
#include "unit.h"

#include "functions/rules/mfa_rules.h"
#include "term_text.h"

/* S-081: allow-listed or not. */
static void dangerous_modules_are_never_allowed(void **state)
{
    (void)state;
    static const char *const never[] = {"os", "file", "code", "erlang", "net", "rpc", "global", "inet"};
    for (size_t i = 0; i < ARRAY_SIZE(never); i++) {
        struct mfa_rule rule = {slice_str(never[i]), SLICE_NONE};
        struct mfa_rules rules = {true, &rule, 1};
        assert_false(mfa_rules_allow(NULL, slice_str(never[i]), SLICE_LIT("f")));
        assert_false(mfa_rules_allow(&rules, slice_str(never[i]), SLICE_LIT("f")));
    }
    assert_true(mfa_rules_allow(NULL, SLICE_LIT("Elixir.Users"), SLICE_LIT("f")));
    assert_true(mfa_rules_allow(NULL, SLICE_LIT("os_mon"), SLICE_LIT("f")));
}

/* S-081: whatever reads files, runs code or changes the node, also under Elixir's name. */
static void modules_that_could_take_over_a_node_must_be_listed(void **state)
{
    (void)state;
    static const char *const modules[] = {
        "Elixir.Code", "Elixir.File", "Elixir.System", "Elixir.Node", "Elixir.IO", "Elixir.Application", "Elixir.EEx",
        "Elixir.GenServer", "Elixir.Supervisor", "Elixir.Process", "Elixir.Port", "Elixir.Kernel", "ets", "application",
        "persistent_term", "logger", "gen_server", "supervisor", "process", "erpc", "erl_eval", "prim_file", "init", "gen_tcp"};
    for (size_t i = 0; i < ARRAY_SIZE(modules); i++) {
        const struct mfa_rule rule = {slice_str(modules[i]), SLICE_LIT("f")};
        const struct mfa_rules rules = {true, &rule, 1}, open = {.restricted = false};
        if (mfa_rules_allow(NULL, rule.module, rule.function) || mfa_rules_allow(&open, rule.module, rule.function))
            fail_msg("%s is allowed", modules[i]);
        assert_true(mfa_rules_allow(&rules, rule.module, rule.function));
        assert_false(mfa_rules_allow(&rules, rule.module, SLICE_LIT("g")));
    }
}

/* S-082. */
static void list_restricts_to_modules_and_functions(void **state)
{
    (void)state;
    const struct mfa_rule allow[] = {{SLICE_LIT("Elixir.Users"), SLICE_NONE},
                                     {SLICE_LIT("Elixir.Chat"), SLICE_LIT("send")}};
    struct mfa_rules rules = {true, allow, 2};
    assert_true(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Users"), SLICE_LIT("any")));
    assert_true(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Chat"), SLICE_LIT("send")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Chat"), SLICE_LIT("delete")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Other"), SLICE_LIT("send")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Users.Admin"), SLICE_LIT("any")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.User"), SLICE_LIT("any")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Chat"), SLICE_LIT("send_to_all")));
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Chat"), SLICE_LIT("sen")));
    rules = (struct mfa_rules){.restricted = true};
    assert_false(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Users"), SLICE_LIT("any")));
    rules.restricted = false;
    assert_true(mfa_rules_allow(&rules, SLICE_LIT("Elixir.Users"), SLICE_LIT("any")));
}

/* F-215. */
static void a_listed_wrapper_stays_allowed_with_its_protections(void **state)
{
    (void)state;
    const struct mfa_rule rule = {SLICE_LIT("Elixir.Staff"), SLICE_LIT("exposed_rows")};
    const struct mfa_rules rules = {true, &rule, 1};
    assert_true(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+encoder")));
    assert_true(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+fields+scope")));
    assert_true(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+scope(org,project)")));
    assert_true(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+scope(org)+changes")));
    assert_true(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+scope+changes+guards(4711)")));
    assert_false(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+scope(org")));
    assert_false(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows(org)")));
    assert_false(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows+all")));
    assert_false(mfa_rules_allow(&rules, rule.module, SLICE_LIT("exposed_rows2+fields")));
}

/* S-083 want: hooks, callbacks and node functions are functions too. */
static void every_function_of_a_config_is_checked(void **state)
{
    (void)state;
    static struct fun_config_reasons why;
    static const struct {
        const char *key, *value;
        bool allowed;
    } configs[] = {{"mfa", "{MyApp.Users, :get, []}", true},
                   {"mfa", "{:os, :cmd, []}", false},
                   {"before_execute", "{:code, :load_binary}", false},
                   {"after_execute", "{:file, :write_file, []}", false},
                   {"permission_callback", "{:erlang, :is_atom, []}", false},
                   {"mfa", "{File, :read, []}", false},
                   {"before_execute", "{Code, :eval_string}", false},
                   {"after_execute", "{:ets, :insert, []}", false},
                   {"permission_callback", "{System, :cmd, []}", false},
                   {"check_permission", "{:callback, {System, :cmd, []}}", false},
                   {"result_encoder", "{:erlang, :binary_to_term}", false},
                   {"result_encoder", "{Code, :eval_string, [[]]}", false},
                   {"result_encoder", "{MyApp.Users, :public, []}", true},
                   {"nodes", "{Node, :spawn, []}", false},
                   {"nodes", "{Node, :list, []}", true},
                   {"nodes", "{:inet, :gethostname, []}", false},
                   {"nodes", "{:erlang, :nodes, []}", true},
                   {"nodes", "{ClusterHelper, :get_nodes, [:user]}", true}};
    struct buf b;
    buf_init(&b, 0);
    for (size_t i = 0; i < ARRAY_SIZE(configs); i++) {
        struct fun_config *fc =
            fun_config_from_term(config_term(&b, configs[i].key, configs[i].value, NULL), SLICE_NONE, &why);
        assert_non_null(fc);
        if ((mfa_rules_refused(NULL, fc) == NULL) != configs[i].allowed)
            fail_msg("%s: %s", configs[i].key, configs[i].value);
        fun_config_unref(fc);
    }
    buf_fini(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dangerous_modules_are_never_allowed),
        cmocka_unit_test(modules_that_could_take_over_a_node_must_be_listed),
        cmocka_unit_test(list_restricts_to_modules_and_functions),
        cmocka_unit_test(a_listed_wrapper_stays_allowed_with_its_protections),
        cmocka_unit_test(every_function_of_a_config_is_checked),
    };
    return cmocka_run_group_tests_name("mfa_rules", tests, NULL, NULL);
}
