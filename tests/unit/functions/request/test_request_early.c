/* test_request_early.c: a sync call that takes its place before its hook or callback (E-3104). */
#include "route_rig.h"

#include "functions/request/request_load.h"

#define ON_A "nodes: [:a@h], timeout: 20000"
#define ON_B "nodes: [:b@h], timeout: 20000"
#define GUARDED ", permission_callback: {M, :check, []}"
#define HOOKED ", before_execute: {M, :check}"

static void adjust(struct gateway_options *o)
{
    rig_adjust(o);
    o->calls_run_on = true;
}

static int setup(void **state)
{
    (void)state;
    fake_world_init(&world, adjust);
    service = offer_service_open(&store, SLICE_LIT("svc"));
    set_linked('a', NODE_RANK_READY);
    set_linked('b', NODE_RANK_READY);
    return gateway_set_bounds(world.gw, &(struct bound_settings){{.match = "svc/*"}, 1, true}, 1) ? 0 : -1;
}

static void both_offer(const char *fields)
{
    offers('a', 1, fields);
    offers('b', 1, fields);
}

static void wait_through_a_deploy(void)
{
    both_offer(ON_B GUARDED);
    ask_for(1);
    ask_for(2);
    ask_for(3);
    assert_string_equal(open_on("M:check"), "b");
    both_offer(ON_A GUARDED);
}

static void a_waiting_call_finds_a_new_node_and_keeps_its_deadline(void **state)
{
    (void)state;
    wait_through_a_deploy();
    pass_ms(1100);
    assert_string_equal(open_on("M:check"), "ba");
    ends('a', "M:check", CALL_RETURN, "true");
    assert_string_equal(open_on("M:f"), "a");
    pass_ms(9000);
    assert_int_equal(refusals(), 1);
}

static void a_callback_is_not_asked_on_a_former_node(void **state)
{
    (void)state;
    wait_through_a_deploy();
    ends('b', "M:check", CALL_RETURN, "false");
    pass_ms(10);
    assert_string_equal(open_on("M:check"), "a");
}

static void a_callback_keeps_its_place_when_its_client_leaves(void **state)
{
    static const char *const ways[] = {ON_A GUARDED, ON_A HOOKED};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
        both_offer(ways[i]);
        ask_for(1);
        uint32_t calls = world.calls;
        gateway_channel_closed(world.gw, &world.waiting);
        ask_for(2);
        pass_ms(100);
        assert_int_equal(world.calls, calls);
        ends('a', "M:check", CALL_RETURN, "true");
        pass_ms(1);
        assert_string_equal(open_on("M:f"), "");
        ends('a', "M:check", CALL_RETURN, "false");
        assert_int_equal(world.metrics.value[METRIC_REQUESTS_ABANDONED], 0);
    }
}

#define EARLY_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        EARLY_TEST(a_waiting_call_finds_a_new_node_and_keeps_its_deadline),
        EARLY_TEST(a_callback_is_not_asked_on_a_former_node),
        EARLY_TEST(a_callback_keeps_its_place_when_its_client_leaves),
    };
    return cmocka_run_group_tests_name("request_early", tests, NULL, NULL);
}
