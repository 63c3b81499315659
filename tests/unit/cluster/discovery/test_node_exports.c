/* test_node_exports.c: the cache of what nodes export (N-030, N-047). test_starting_node.c tests its use by calls. */
#include "unit.h"

#include "cluster/discovery/node_exports.h"
#include "fake_world.h"

#define NODE "svc@localhost"

static struct fake_world world;
static struct node_exports *cache;
static struct export_waiter waiter;
static uint32_t woken;

static void count_waking(struct export_waiter *w)
{
    (void)w;
    woken++;
}

static void share_cache(struct gateway_options *o)
{
    o->exports = cache = node_exports_new(&o->call, o->timers);
}

static int setup(void **state)
{
    *state = &world;
    woken = 0;
    waiter = (struct export_waiter){.fn = count_waking};
    fake_world_init(&world, share_cache);
    world.tells_exports = true;
    return 0;
}

static int teardown(void **state)
{
    gateway_node_down(world.gw, SLICE_LIT(NODE));
    fake_world_fini(*state);
    node_exports_free(cache);
    return 0;
}

static enum export_state find(const char *function, int arity, uint64_t after)
{
    struct export_query q = {SLICE_LIT(NODE), SLICE_LIT("m"), slice_str(function), arity, after, .waiter = &waiter};
    return node_exports_find(cache, &q);
}

static void answer(const char *question, enum call_outcome outcome, const char *value)
{
    assert_string_equal(world.call[(world.calls - 1) % FAKE_CALLS].function, question);
    fake_answer(&world, world.calls - 1, outcome, value);
}

static void pass_s(uint64_t seconds)
{
    timers_run(&world.timers, world.timers.now_us + seconds * 1000000, 0);
}

static void learn(const char *exports)
{
    assert_int_equal(find("f", 1, 0), EXPORT_PENDING);
    answer("code:ensure_loaded", CALL_RETURN, "{:module, :m}");
    assert_int_equal(find("f", 1, 0), EXPORT_PENDING);
    answer("m:module_info", CALL_RETURN, exports);
}

static void all_lookups_of_a_module_share_its_answer(void **state)
{
    (void)state;
    assert_int_equal(find("", 0, 0), EXPORT_PENDING);
    learn("[f: 1, f: 3, g: 0]");
    assert_int_equal(woken, 2);
    assert_int_equal(find("", 0, 0), EXPORT_PRESENT);
    assert_int_equal(find("f", 3, 0), EXPORT_PRESENT);
    assert_int_equal(find("f", 2, 0), EXPORT_NO_FUNCTION);
    assert_int_equal(find("f", 257, 0), EXPORT_NO_FUNCTION);
    assert_int_equal(find("g", EXPORT_ANY_ARITY, 0), EXPORT_PRESENT);
    assert_int_equal(find("h", EXPORT_ANY_ARITY, 0), EXPORT_NO_FUNCTION);
    assert_int_equal(world.calls, 2);
}

static void code_that_is_loaded_or_removed_later_is_noticed(void **state)
{
    (void)state;
    learn("[f: 1]");
    pass_s(1);
    assert_int_equal(find("g", 0, 0), EXPORT_NO_FUNCTION);
    answer("m:module_info", CALL_RETURN, "[f: 1, g: 0]");
    assert_int_equal(find("g", 0, 0), EXPORT_PRESENT);
    pass_s(60);
    assert_int_equal(find("g", 0, 0), EXPORT_PRESENT);
    answer("m:module_info", CALL_EXIT, "{:undef, []}");
    assert_int_equal(find("g", 0, 0), EXPORT_NO_MODULE);
    pass_s(15);
    learn("[f: 1]");
}

static void a_mark_rules_out_earlier_questions(void **state)
{
    (void)state;
    assert_int_equal(find("", 0, 0), EXPORT_PENDING);
    uint64_t mark = node_exports_mark(cache);
    answer("code:ensure_loaded", CALL_RETURN, "{:error, :nofile}");
    assert_int_equal(find("", 0, mark), EXPORT_PENDING);
    answer("code:ensure_loaded", CALL_RETURN, "{:module, :m}");
    assert_int_equal(find("", 0, mark), EXPORT_PRESENT);
}

static void a_node_that_restarts_is_asked_again(void **state)
{
    (void)state;
    learn("[f: 1]");
    assert_int_equal(find("f", 1, node_exports_mark(cache)), EXPORT_PENDING);
    world.up[0] = NULL;
    gateway_node_down(world.gw, SLICE_LIT(NODE));
    assert_int_equal(woken, 3);
    assert_int_equal(find("f", 1, 0), EXPORT_UNKNOWN);
    world.up[0] = NODE;
    gateway_node_up(world.gw, SLICE_LIT(NODE));
    learn("[g: 1]");
    assert_int_equal(find("f", 1, 0), EXPORT_NO_FUNCTION);
}

static void a_first_call_does_not_fail_on_an_older_answer(void **state)
{
    enum call_outcome why = CALL_RETURN;
    (void)state;
    gateway_node_up(world.gw, SLICE_LIT(NODE));
    assert_int_equal(find("", 0, 0), EXPORT_PENDING);
    answer("code:ensure_loaded", CALL_RETURN, "{:error, :nofile}");
    assert_false(node_exports_may_call(cache, SLICE_LIT(NODE), SLICE_LIT("m"), &why));
    assert_int_equal(why, CALL_CONNECTING);
    answer("code:ensure_loaded", CALL_RETURN, "{:module, :m}");
    assert_true(node_exports_may_call(cache, SLICE_LIT(NODE), SLICE_LIT("m"), &why));
}

static void odd_answers_tell_nothing(void **state)
{
    static const char *const odd[] = {"[]", ":ok", "[{:f, :x}]", "[f: 1, g: 2.0]", "[{\"f\", 1}]"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(odd); i++) {
        gateway_node_down(world.gw, SLICE_LIT(NODE));
        learn(odd[i]);
        assert_int_equal(find("f", 1, 0), EXPORT_UNKNOWN);
    }
}

static void answers_are_dropped_when_a_node_has_too_many(void **state)
{
    char name[250];
    (void)state;
    learn("[f: 1]");
    world.up[0] = NULL;
    for (int i = 0; i < 20000; i++) {
        snprintf(name, sizeof(name), "%0200d", i);
        struct export_query q = {.node = SLICE_LIT(NODE), .module = slice_str(name)};
        assert_int_equal(node_exports_find(cache, &q), EXPORT_UNKNOWN);
    }
    world.up[0] = NODE;
    learn("[f: 1]");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(all_lookups_of_a_module_share_its_answer),
        TEST(code_that_is_loaded_or_removed_later_is_noticed),
        TEST(a_mark_rules_out_earlier_questions),
        TEST(a_node_that_restarts_is_asked_again),
        TEST(a_first_call_does_not_fail_on_an_older_answer),
        TEST(odd_answers_tell_nothing),
        TEST(answers_are_dropped_when_a_node_has_too_many),
    };
    return cmocka_run_group_tests_name("node_exports", tests, NULL, NULL);
}
