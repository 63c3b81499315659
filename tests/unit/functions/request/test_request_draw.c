/* test_request_draw.c: which requests share the draw of a node (E-1631), with a held clock and a fixed seed. */
#include "unit.h"

#include "fake_world.h"
#include "functions/routes/node_selector.h"

#define NODES ", nodes: [:a@h, :b@h, :c@h]"

static struct fake_world world;
static uint64_t seed;
static const char *result;

static uint64_t next_random(void *ctx)
{
    (void)ctx;
    seed = seed * 6364136223846793005U + 1;
    return seed >> 33U;
}

static int setup(void **state)
{
    (void)state;
    seed = 1;
    result = "{:ok, 1}";
    fake_world_init(&world, NULL);
    world.up[0] = "a@h";
    world.up[1] = "b@h";
    world.up[2] = "c@h";
    node_selector_set_random(gateway_node_selector(world.gw), next_random, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_world_fini(&world);
    return 0;
}

/* Makes calls in a new turn, within which the clock moves as it does when a link is read. Returns a bit for each node.
 */
static unsigned run_turn(int calls, uint32_t took_us)
{
    unsigned reached = 0;
    timers_run(&world.timers, world.timers.now_us, 0);
    while (calls-- > 0) {
        uint32_t n = world.calls;
        fake_request(&world, "1", "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}");
        world.timers.now_us += took_us;
        fake_answer(&world, n, CALL_RETURN, result);
        reached |= 1U << (unsigned)(world.call[n % FAKE_CALLS].node[0] - 'a');
    }
    return reached;
}

static void calls_share_a_node_while_they_are_quick(void **state)
{
    (void)state;
    fake_function(&world, "f", NODES);
    assert_true(__builtin_popcount(run_turn(8, 100)) > 1);
    assert_int_equal(__builtin_popcount(run_turn(16, 100)), 1);
    run_turn(1, 300000);
    assert_int_equal(__builtin_popcount(run_turn(16, 5000)), 3);
}

static void a_quiet_gateway_draws_for_each_call(void **state)
{
    unsigned reached = 0;
    (void)state;
    fake_function(&world, "f", NODES);
    run_turn(8, 100);
    for (int i = 0; i < 16; i++)
        reached |= run_turn(1, 0);
    assert_int_equal(__builtin_popcount(reached), 3);
}

static void streams_spread_although_they_start_quickly(void **state)
{
    (void)state;
    fake_function(&world, "f", NODES ", response_type: :stream, request_info: true");
    run_turn(8, 100);
    assert_true(__builtin_popcount(run_turn(8, 100)) > 1);
}

static void quick_refusals_do_not_make_a_function_quick(void **state)
{
    (void)state;
    fake_function(&world, "f", NODES);
    result = "{:error, :not_found}";
    run_turn(30, 100);
    assert_int_equal(__builtin_popcount(run_turn(16, 100)), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(calls_share_a_node_while_they_are_quick, setup, teardown),
        cmocka_unit_test_setup_teardown(a_quiet_gateway_draws_for_each_call, setup, teardown),
        cmocka_unit_test_setup_teardown(streams_spread_although_they_start_quickly, setup, teardown),
        cmocka_unit_test_setup_teardown(quick_refusals_do_not_make_a_function_quick, setup, teardown),
    };
    return cmocka_run_group_tests_name("request_draw", tests, NULL, NULL);
}
