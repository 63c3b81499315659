/* test_request_hook.c: where a before hook may lead a request, and when a hook or callback has said yes. */
#include "unit.h"

#include "fake_world.h"
#include "functions/rules/function_list.h"

static struct fake_world world;

static int setup(void **state)
{
    (void)state;
    log_set_level(LOG_ERROR);
    fake_world_init(&world, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_world_fini(&world);
    return 0;
}

/* Sends a request, and ends the question to its hook or callback. Tells whether the function is called then. */
static bool runs_after(enum call_outcome outcome, const char *answer)
{
    fake_request(&world, "1", "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}");
    const uint32_t question = world.calls - 1;
    assert_string_equal(world.call[question].function, "Elixir.H:ask");
    fake_answer(&world, question, outcome, answer);
    if (world.calls == question + 1)
        return false;
    const bool runs = strcmp(world.call[question + 1].function, "Elixir.M:f") == 0;
    fake_answer(&world, question + 1, CALL_RETURN, "\"500\""); /* Or else the node is asked for a status (E-2300). */
    return runs;
}

#define LEADS_TO(service, type)                                                                                        \
    "{:ok, %{request_id: \"r\", service: \"svc\", request_type: \"f\"}, %{service: \"" service                         \
    "\", request_type: \"" type "\", nodes: [:svc@localhost], mfa: {M, :f, []}}}"

/* F-5701 */
static void a_hook_leads_to_no_unlisted_function_by_either_part_of_its_name(void **state)
{
    static char first[] = "svc/f", second[] = "svc/g", *patterns[] = {first, second};
    static const struct function_list list = {patterns, ARRAY_SIZE(patterns)};
    (void)state;
    world.rules.functions = &list;
    fake_function(&world, "f", ", before_execute: {H, :ask}");
    assert_true(runs_after(CALL_RETURN, LEADS_TO("svc", "g")));
    assert_false(runs_after(CALL_RETURN, LEADS_TO("svc2", "f")));
    assert_false(runs_after(CALL_RETURN, LEADS_TO("svc", "f2")));
}

static void with_bare_ok(struct gateway_options *o)
{
    o->set.before_hook_ok = TOGGLE_ON;
}

/* E-183 */
static void only_a_yes_that_was_returned_is_one(void **state)
{
    static const struct {
        const char *fields, *yes, *near_misses[3];
    } guards[] = {
        {", permission_callback: {H, :ask, []}", "true", {"\"true\"", ":true_", "1"}},
        {", before_execute: {H, :ask}", ":ok", {"\"ok\"", ":okay", "{:ok}"}},
        {", before_execute: {H, :ask}", LEADS_TO("svc", "f"), {"{:error, 1, 2}", ":error", "false"}},
    };
    (void)state;
    fake_world_fini(&world);
    fake_world_init(&world, with_bare_ok);
    for (size_t i = 0; i < ARRAY_SIZE(guards); i++) {
        fake_function(&world, "f", guards[i].fields);
        assert_true(runs_after(CALL_RETURN, guards[i].yes));
        assert_false(runs_after(CALL_EXIT, guards[i].yes));
        assert_false(runs_after(CALL_ABSENT, guards[i].yes));
        for (size_t k = 0; k < ARRAY_SIZE(guards[i].near_misses); k++)
            assert_false(runs_after(CALL_RETURN, guards[i].near_misses[k]));
    }
}

/* E-185 */
static void the_minute_of_a_missing_hook_begins_anew_once_it_has_answered(void **state)
{
    static const char *const guards[] = {", before_execute: {H, :ask}", ", permission_callback: {H, :ask, []}"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(guards); i++) {
        fake_function(&world, "f", guards[i]);
        assert_false(runs_after(CALL_ABSENT, "{:undef, []}"));
        assert_false(runs_after(CALL_RETURN, "false"));
        timers_run(&world.timers, world.timers.now_us + 60000000, 0);
        assert_false(runs_after(CALL_ABSENT, "{:undef, []}"));
        assert_non_null(strstr(world.frame[world.frames - 2], "\"can_retry\":true"));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_hook_leads_to_no_unlisted_function_by_either_part_of_its_name),
        TEST(only_a_yes_that_was_returned_is_one),
        TEST(the_minute_of_a_missing_hook_begins_anew_once_it_has_answered),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
