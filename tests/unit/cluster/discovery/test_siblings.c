/* test_siblings.c: the lists of workers that gateways send each other (N-057). */
#include "dist_world.h"

#include "cluster/discovery/siblings.h"

/* The fake cluster has no ports, as if epmd knew them all. */
uint16_t cluster_unlisted_port(const struct cluster *c)
{
    (void)c;
    return 0;
}

void cluster_set_port(struct cluster *c, struct slice node, uint16_t port)
{
    (void)c;
    (void)node;
    assert_int_equal(port, 0);
}

/* Connects gw2@h, and writes the pid of our part to `part`. */
static struct dist_link *meet(struct gateways *g, char *part, size_t size)
{
    static const char group[] = "{siblings,[";
    struct dist_link *l = fake_link_up(1, "gw2@h");
    l->hidden = true;
    assert_int_equal(gateways_introduce(g, SLICE_LIT("gw2@h")), BG_OK);
    for (char *sent = fake_sent(l); sent; sent = fake_sent(l))
        free(sent);
    feed_from(l, textf("{2,'',%s}", pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate")))),
              "{discover,<gw2@h:1.0>}");
    char *sync = fake_sent(l);
    const char *found = sync ? strstr(sync, group) : NULL;
    assert_non_null(found);
    const char *pid = found ? found + strlen(group) : "";
    slice_cstr(slice_make(pid, strcspn(pid, "]")), part, size);
    free(sync);
    return l;
}

/* A sibling sends its list only until it knows us, so the list would name a worker long after that has ended. */
static void the_list_of_a_sibling_is_not_kept(void **state)
{
    (void)state;
    char part[64];
    struct gateways *g = gateways_new(&(struct gateways_options){.self = &fake_self,
                                                                 .cluster = &fake_cluster,
                                                                 .processes = world.pt,
                                                                 .timers = &world.timers,
                                                                 .calls = world.rc},
                                      NULL);
    struct siblings *s = siblings_new(&(struct siblings_options){
        .self = &fake_self, .cluster = &fake_cluster, .timers = &world.timers, .calls = world.rc, .gateways = g});
    struct dist_link *l = meet(g, part, sizeof(part));
    feed_from(l, textf("{2,'',%s}", part), "[{'gw3@h',0}]");
    assert_string_equal(fake_cluster.wanted, "gw3@h");

    assert_int_equal(siblings_add(s, SLICE_LIT("gw2@h"), 6790), BG_OK);
    assert_int_equal(siblings_port(s, SLICE_LIT("gw2@h")), 6790);
    assert_false(siblings_of_others_have(s, SLICE_LIT("gw3@h")));
    fake_cluster.wanted[0] = '\0';
    feed_from(l, textf("{2,'',%s}", part), "[{'gw3@h',0}]");
    timers_run(&world.timers, world.timers.now_us + UINT64_C(11000000), 0);
    assert_string_equal(fake_cluster.wanted, "");
    siblings_free(s);
    gateways_free(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_list_of_a_sibling_is_not_kept, world_setup, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
