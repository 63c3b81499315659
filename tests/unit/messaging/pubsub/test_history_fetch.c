/* test_history_fetch.c: how long a gateway that starts waits for another one with histories (B-211). */
#include "dist_world.h"

#include "cluster/discovery/node_set.h"
#include "messaging/pubsub/history_fetch.h"

struct start {
    bool has_node;       /* whether a node is connected; it never says which gateways it knows */
    const char *missing; /* why a listed node is not connected; "" during the first attempt; NULL: none is listed */
    bool has_pattern;
};

static bool waits_after_a_second(struct start start)
{
    struct err e = {0};
    struct node_registry nodes;
    char pattern[] = "app*@*";
    const struct gateways_options o = {.self = &fake_self,
                                       .cluster = &fake_cluster,
                                       .processes = world.pt,
                                       .timers = &world.timers,
                                       .calls = world.rc};
    struct gateways *g = gateways_new(&o, &e);
    node_registry_init(&nodes, NULL, NULL, NULL);
    if (start.has_pattern)
        assert_non_null(node_set_of(&nodes, "nodes", (char *[]){pattern}, 1, &e));
    world.l->up = start.has_node;
    fake_cluster.missing =
        (struct missing_node){.node = start.missing ? SLICE_LIT("app@h") : SLICE_NONE, .reason = start.missing};
    const struct history_fetch_options fetch = {NULL, g, &world.timers, &nodes};
    struct history_fetch *f = history_fetch_new(&fetch, &e);
    assert_non_null(f);
    timers_run(&world.timers, world.timers.now_us + 1000000, 0);
    bool waits = !history_fetch_is_over(f);
    gateways_free(g);
    history_fetch_free(f);
    node_registry_fini(&nodes);
    return waits;
}

static void a_start_waits_only_while_a_node_may_yet_name_a_gateway(void **state)
{
    (void)state;
    assert_false(waits_after_a_second((struct start){0}));
    assert_false(waits_after_a_second((struct start){.missing = "refused"}));
    assert_true(waits_after_a_second((struct start){.missing = ""}));
    assert_true(waits_after_a_second((struct start){.has_pattern = true}));
    assert_true(waits_after_a_second((struct start){.has_node = true}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_start_waits_only_while_a_node_may_yet_name_a_gateway, world_setup,
                                        world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
