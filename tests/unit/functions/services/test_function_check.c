/* test_function_check.c: how long the gateway keeps looking for a function that a node lacks (E-047). */
#include "unit.h"

#include "cluster/discovery/node_exports.h"
#include "fake_world.h"
#include "functions/services/function_check.h"
#include "thresholds.h"

#define NODE "svc@localhost"

static struct fake_world world;
static struct node_exports *cache;
static struct function_checks *checks;
static uint32_t answered;

static void share_cache(struct gateway_options *o)
{
    o->exports = cache = node_exports_new(&o->call, o->timers);
}

static int setup(void **state)
{
    *state = &world;
    answered = 0;
    fake_world_init(&world, share_cache);
    world.tells_exports = true;
    checks = function_checks_new(
        &(struct function_check_options){.db = world.db, .exports = cache, .timers = &world.timers});
    return 0;
}

static int teardown(void **state)
{
    function_checks_free(checks);
    gateway_node_down(world.gw, SLICE_LIT(NODE));
    fake_world_fini(*state);
    node_exports_free(cache);
    return 0;
}

/* Lets time pass, in which each module has these exports. With NULL the node is away. */
static void pass_s(uint32_t seconds, const char *exports)
{
    for (uint32_t i = 0; i < seconds; i++) {
        timers_run(&world.timers, world.timers.now_us + 1000000, 0);
        while (answered < world.calls) {
            bool loads = strcmp(world.call[answered % FAKE_CALLS].function, "code:ensure_loaded") == 0;
            fake_answer(&world, answered++, exports ? CALL_RETURN : CALL_NODEDOWN,
                        exports && loads ? "{:module, M}" : exports);
        }
    }
}

static void what_a_node_still_lacks_after_an_outage_is_found_again(void **state)
{
    static const char *const lacking[] = {"[f: 0]", "[check: 2]"};
    fake_function(*state, "f", ", before_execute: {M, :check}");
    for (size_t i = 0; i < ARRAY_SIZE(lacking); i++) {
        function_check(checks, SLICE_LIT("svc"));
        pass_s(1, lacking[i]);
        assert_non_null(function_checks_missing(checks, 0));
        pass_s(200, NULL);
        assert_null(function_checks_missing(checks, 0));
        pass_s(61, lacking[i]);
        assert_non_null(function_checks_missing(checks, 0));
        pass_s(61, "[f: 0, check: 2]");
        assert_null(function_checks_missing(checks, 0));
        assert_int_equal(timers_next(&world.timers), UINT64_MAX);
    }
}

static void a_service_that_has_never_answered_is_given_up(void **state)
{
    fake_function(*state, "f", ", before_execute: {M, :check}");
    function_check(checks, SLICE_LIT("svc"));
    pass_s(20, NULL);
    assert_int_equal(timers_next(&world.timers), UINT64_MAX);
}

static void a_hook_that_a_restart_has_removed_is_found(void **state)
{
    fake_function(*state, "f", ", before_execute: {M, :check}");
    function_check(checks, SLICE_LIT("svc"));
    pass_s(1, "[f: 0, check: 2]");
    function_checks_node_up(checks, SLICE_LIT("other@localhost"));
    assert_int_equal(timers_next(&world.timers), UINT64_MAX);
    function_checks_node_up(checks, SLICE_LIT(NODE));
    pass_s(61, "[f: 0]");
    assert_string_equal(function_checks_missing(checks, 0)->field, "before_execute");
}

/* One function at a time lacks its hook. */
static void a_missing_hook_is_found_on_both_sides_of_a_turn_s_end(void **state)
{
    const size_t turn = threshold("c_src/functions/services/function_check.c", "CONFIGS_PER_TURN");
    char type[16];
    for (size_t i = 0; i <= turn + 1; i++) {
        (void)snprintf(type, sizeof(type), "f%05u", (unsigned)i);
        fake_function(*state, type, "");
    }
    for (size_t i = turn - 1; i <= turn + 1; i++) {
        (void)snprintf(type, sizeof(type), "f%05u", (unsigned)i);
        fake_function(*state, type, ", before_execute: {M, :check}");
        function_check(checks, SLICE_LIT("svc"));
        pass_s(70, "[f: 0]");
        assert_non_null(function_checks_missing(checks, 0));
        fake_function(*state, type, "");
        function_check(checks, SLICE_LIT("svc"));
        pass_s(70, "[f: 0]");
        assert_null(function_checks_missing(checks, 0));
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_a_node_still_lacks_after_an_outage_is_found_again),
        TEST(a_hook_that_a_restart_has_removed_is_found),
        TEST(a_service_that_has_never_answered_is_given_up),
        TEST(a_missing_hook_is_found_on_both_sides_of_a_turn_s_end),
    };
    return cmocka_run_group_tests_name("function_check", tests, NULL, NULL);
}
