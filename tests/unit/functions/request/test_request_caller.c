/* test_request_caller.c: what request_info tells of the caller (E-1321). */
#include "unit.h"

#include "fake_world.h"

#define ASK "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}"
#define INFO                                                                                                           \
    "[%{roles: [], assigns: %{plan: :free}, ip_address: nil, claims: %{\"org.id\" => 7}, request_id: \"r\", "          \
    "user_id: \"u1\", device_id: nil}]"

static struct fake_world world;

static void tell_all(struct gateway_options *o)
{
    static char path[] = "org.id", missing[] = "tenant";
    static char *claims[] = {path, missing};
    o->request_info = INFO_ROLES | INFO_ASSIGNS | INFO_IP_ADDRESS;
    o->set.claims = claims;
    o->set.claims_count = ARRAY_SIZE(claims);
    o->calls_run_on = true;
}

static void on_ended(const struct line_owner *owner)
{
    (void)owner;
}

/* E-012 */
static void test_a_request_that_outlives_its_channel_keeps_its_caller(void **state)
{
    const struct line_owner owner = {.ended = on_ended};
    struct buf claims = {0}, assigns = {0};
    (void)state;
    fake_world_init(&world, tell_all);
    world.rules.in_order = true;
    world.session.claims = term_of(&claims, "%{\"org\" => %{\"id\" => 7}, \"other\" => 1}");
    world.session.assigns = term_of(&assigns, "%{plan: :free}");
    fake_function(&world, "f", ", request_info: true");
    fake_request(&world, "\"1\"", ASK);
    fake_request(&world, "\"2\"", ASK);
    assert_call_args(&world, 0, INFO);

    assert_int_equal(gateway_channel_left(world.gw, &world.waiting, &owner), 2);
    world.session = (struct session){0};
    memset(claims.data, 0, claims.len);
    memset(assigns.data, 0, assigns.len);
    fake_answer(&world, 0, CALL_RETURN, "1");
    timers_run(&world.timers, world.timers.now_us + 1, 0);
    assert_call_args(&world, 1, INFO);
    fake_answer(&world, 1, CALL_RETURN, "1");
    fake_world_fini(&world);
    buf_fini(&claims);
    buf_fini(&assigns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_request_that_outlives_its_channel_keeps_its_caller)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
