/* test_twin.c: the twin of a live function in the store (F-5805). */
#include "unit.h"

#include "functions/rules/mfa_rules.h"
#include "functions/rules/twin.h"
#include "term_text.h"

#define SERVICE SLICE_LIT("posts")
#define LIST SLICE_LIT("list")
#define TWIN SLICE_LIT("list:changes")
#define V1 SLICE_LIT("1.0.0")
#define V2 SLICE_LIT("2.0.0")

static struct config_db *db;

static int setup(void **state)
{
    static struct metrics metrics;
    (void)state;
    db = config_db_new(&metrics, 100);
    return db ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    config_db_free(db);
    return 0;
}

/* All arguments are Elixir's texts. */
static void put(const char *name, const char *version, const char *type, const char *mark)
{
    static struct fun_config_reasons why;
    struct buf b = {0};
    const struct slice term =
        config_term(&b, "request_type", name, "version", version, "response_type", type, TWIN_MARK, mark, NULL);
    struct fun_config *fc = fun_config_from_term(term, SERVICE, &why);
    assert_non_null(fc);
    assert_int_equal(fc->unknown.len, 0);
    assert_int_equal(config_db_put(db, fc, SERVICE), BG_OK);
    fun_config_unref(fc);
    buf_fini(&b);
}

static void put_live(const char *version)
{
    put("\"list\"", version, ":sync", "nil");
    put("\"list:changes\"", version, ":stream", "true");
}

static bool is_live(struct slice version)
{
    return twin_is_offered(db, config_db_get(db, SERVICE, LIST, version));
}

static void set_disabled(struct slice name, struct slice version, bool disabled)
{
    assert_int_equal(config_db_set_disabled(db, SERVICE, name, version, disabled), BG_OK);
}

static void a_twin_follows_each_version_of_its_function(void **state)
{
    (void)state;
    put_live("\"1.0.0\"");
    put_live("\"2.0.0\"");
    set_disabled(LIST, V2, true);
    assert_true(is_live(V1) && !is_live(V2));
    set_disabled(LIST, SLICE_NONE, true);
    put_live("\"1.0.0\"");
    set_disabled(TWIN, SLICE_NONE, false);
    assert_false(is_live(V1) || is_live(V2));
    set_disabled(LIST, SLICE_NONE, false);
    assert_true(is_live(V1) && is_live(V2));
}

static void a_twin_can_be_disabled_alone(void **state)
{
    (void)state;
    put_live("nil");
    set_disabled(TWIN, SLICE_NONE, true);
    assert_false(is_live(SLICE_NONE));
    assert_false(config_db_get(db, SERVICE, LIST, SLICE_NONE)->disabled);
}

static void deleting_a_function_forgets_the_word_for_its_twin_too(void **state)
{
    (void)state;
    put_live("nil");
    set_disabled(LIST, SLICE_NONE, true);
    assert_int_equal(config_db_delete(db, SERVICE, LIST, SLICE_NONE), BG_OK);
    put("\"list\"", "nil", ":sync", "nil");
    assert_true(is_live(SLICE_NONE));
}

static void only_the_mark_makes_a_stored_stream_a_twin(void **state)
{
    (void)state;
    assert_true(slice_eq(twin_listed_name_in(db, SERVICE, TWIN, SLICE_NONE), LIST));
    put("\"list\"", "\"1.0.0\"", ":sync", "nil");
    put("\"list:changes\"", "\"1.0.0\"", ":stream", "nil");
    put_live("\"2.0.0\"");
    assert_true(slice_eq(twin_listed_name_in(db, SERVICE, TWIN, SLICE_NONE), LIST));
    assert_true(slice_eq(twin_listed_name_in(db, SERVICE, TWIN, V1), TWIN));
    assert_false(is_live(V1));
    set_disabled(LIST, SLICE_NONE, true);
    assert_false(config_db_get(db, SERVICE, TWIN, V1)->disabled);
}

static void the_allow_list_covers_the_twin_of_a_wrapper(void **state)
{
    (void)state;
    const struct slice module = SLICE_LIT("Elixir.Posts");
    struct mfa_rule rule = {.module = module, .function = SLICE_LIT("exposed_list")};
    const struct mfa_rules rules = {.restricted = true, .allow = &rule, .allow_count = 1};
    assert_true(mfa_rules_allow(&rules, module, SLICE_LIT("exposed_list+changes")));
    assert_true(mfa_rules_allow(&rules, module, SLICE_LIT("exposed_list+scope(team)+changes")));
    assert_false(mfa_rules_allow(&rules, module, SLICE_LIT("exposed_get+changes")));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_twin_follows_each_version_of_its_function),           TEST(a_twin_can_be_disabled_alone),
        TEST(deleting_a_function_forgets_the_word_for_its_twin_too), TEST(only_the_mark_makes_a_stored_stream_a_twin),
        TEST(the_allow_list_covers_the_twin_of_a_wrapper),
    };
    return cmocka_run_group_tests_name("twin", tests, NULL, NULL);
}
