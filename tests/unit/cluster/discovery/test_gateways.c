/* test_gateways.c: how gateways find each other (B-107), and how their parts reach each other. */
#include "dist_world.h"

#include "cluster/discovery/gateways.h"
#include "cluster/discovery/node_set.h"

static char heard[256];

static void on_message(void *ctx, struct slice node, struct slice msg)
{
    size_t at = strlen(heard);
    struct term_reader r = term_reader(msg);
    struct slice word = SLICE_NONE;
    (void)ctx;
    assert_int_equal(term_read_atom(&r, &word), BG_OK);
    snprintf(heard + at, sizeof(heard) - at, " %.*s:%.*s", (int)node.len, node.ptr, (int)word.len, word.ptr);
}

static void on_met(void *ctx, struct slice node, bool up)
{
    size_t at = strlen(heard);
    (void)ctx;
    snprintf(heard + at, sizeof(heard) - at, " %c%.*s", up ? '+' : '-', (int)node.len, node.ptr);
}

#define expect_heard(want)                \
    do {                                  \
        assert_string_equal(heard, want); \
        heard[0] = '\0';                  \
    } while (0)

static struct gateways *new_gateways(void)
{
    struct err e = {0};
    const struct gateways_options o = {&fake_self, &fake_cluster, world.pt, &world.timers, world.rc, NULL, NULL, NULL, false};
    struct gateways *g = gateways_new(&o, &e);
    if (!g)
        fail_msg("%s", e.text);
    heard[0] = '\0';
    return g;
}

/* The next call of ours that rex gets on l; answers it with value. */
static void expect_call(struct dist_link *l, const char *what, const char *value)
{
    char *sent = fake_sent(l);
    char tag[128];
    assert_non_null(sent);
    if (!strstr(sent, what))
        fail_msg("sent %s; want %s", sent, what);
    const char *from = strstr(sent, "{'$gen_call',{");
    assert_non_null(from);
    from = strchr(from, '>') + 2; /* behind the pid and the comma */
    slice_cstr(slice_make(from, strcspn(from, "}")), tag, sizeof(tag));
    feed_from(l, textf("{2,'',%s}", calls_pid()), textf("{%s,%s}", tag, value));
    free(sent);
}

static void wait_us(uint64_t us)
{
    timers_run(&world.timers, world.timers.now_us + us, 0);
}

static void a_hidden_node_that_is_a_gateway_is_connected_to_and_greeted(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    gateways_link_up(g, world.l);
    expect_call(world.l, "erlang,nodes,[hidden]", "['" GW "','gw2@h']");
    expect_call(world.l, "rpc,call,[gw2@h,'Elixir.Beamgate',gateway,[],2000]", "true");
    expect_nothing(world.l);
    assert_string_equal(fake_cluster.wanted, "gw2@h");
    struct dist_link *two = fake_link_up(1, "gw2@h");
    two->hidden = true;
    gateways_link_up(g, two);
    char *monitor = fake_sent(two), *discover = fake_sent(two);
    assert_non_null(strstr(monitor, "'Elixir.Beamgate'"));
    assert_non_null(strstr(discover, "{discover,"));
    free(monitor);
    free(discover);
    expect_nothing(two); /* hidden nodes are not asked for others */
    fake_cluster.wanted[0] = '\0';
    wait_us(30000000);
    expect_call(world.l, "erlang,nodes,[hidden]", "['gw2@h']");
    expect_nothing(world.l);
    assert_string_equal(fake_cluster.wanted, "gw2@h");
    gateways_free(g);
}

static void other_hidden_nodes_are_asked_about_rarely_and_left_alone(void **state)
{
    static const char *const noes[] = {"false", "{badrpc,{'EXIT',{undef,[]}}}", "{badrpc,timeout}"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(noes); i++) {
        struct gateways *g = new_gateways();
        gateways_link_up(g, world.l);
        expect_call(world.l, "nodes", "['rem-12@h']");
        expect_call(world.l, "rpc,call,['rem-12@h'", noes[i]);
        for (int again = 0; strstr(noes[i], "timeout") && again < 2; again++) { /* */
            assert_false(gateways_all_met(g, "part"));
            expect_call(world.l, "rpc,call,['rem-12@h'", noes[i]);
        }
        assert_true(gateways_all_met(g, "part"));
        for (uint64_t s = 30; s < 600; s += 30) {
            wait_us(30000000);
            expect_call(world.l, "nodes", "['rem-12@h']");
            expect_nothing(world.l);
        }
        wait_us(30000000);
        expect_call(world.l, "nodes", "['rem-12@h']");
        expect_call(world.l, "rpc,call,['rem-12@h'", "true");
        assert_string_equal(fake_cluster.wanted, "rem-12@h");
        fake_cluster.wanted[0] = '\0';
        gateways_free(g);
    }
}

static void one_that_was_gone_is_asked_about_when_it_is_listed_again(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    gateways_link_up(g, world.l);
    expect_call(world.l, "nodes", "['gw2@h']");
    expect_call(world.l, "rpc,call,", "{badrpc,nodedown}");
    wait_us(30000000);
    expect_call(world.l, "nodes", "['gw2@h']");
    expect_call(world.l, "rpc,call,", "true");
    gateways_free(g);
}

static void a_named_node_is_in_question_until_it_is_visible_or_has_answered(void **state) /* N-057 */
{
    (void)state;
    struct gateways *g = new_gateways();
    gateways_ask_if_hidden(g, SLICE_LIT("app@h"), world.l);
    gateways_ask_if_hidden(g, SLICE_LIT("app@h"), world.l);
    gateways_call_others(g, "part", "f", SLICE_LIT("j"));
    assert_true(gateways_is_asking(g, SLICE_LIT("app@h")));
    expect_call(world.l, "erlang,nodes,[hidden]", "[]");
    expect_nothing(world.l);
    assert_false(gateways_is_asking(g, SLICE_LIT("app@h")));

    gateways_ask_if_hidden(g, SLICE_LIT("gw2@h"), world.l);
    expect_call(world.l, "erlang,nodes,[hidden]", "['gw2@h']");
    assert_true(gateways_is_asking(g, SLICE_LIT("gw2@h")));
    expect_call(world.l, "rpc,call,[gw2@h", "true");
    assert_false(gateways_is_asking(g, SLICE_LIT("gw2@h")));
    assert_int_equal(gateways_listing(g, SLICE_LIT("gw2@h")), LISTING_CURRENT);

    gateways_ask_if_hidden(g, SLICE_LIT("app@h"), world.l);
    assert_true(gateways_is_asking(g, SLICE_LIT("app@h")));
    link_down(world.l);
    wait_us(10000000);
    assert_false(gateways_is_asking(g, SLICE_LIT("app@h")));
    gateways_free(g);
}

static void a_gateway_that_nobody_lists_any_more_is_forgotten(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    gateways_link_up(g, world.l);
    expect_call(world.l, "nodes", "['gw2@h']");
    expect_call(world.l, "rpc,call,", "true");
    for (int i = 0; i < 11; i++) {
        wait_us(30000000);
        expect_call(world.l, "nodes", "[]");
    }
    wait_us(30000000);
    expect_call(world.l, "nodes", "['gw2@h']");
    expect_call(world.l, "rpc,call,", "true"); /* as if it had never been there */
    gateways_free(g);
}

static void questions_are_taken_back_when_nobody_waits_any_more(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    gateways_link_up(g, world.l);
    expect_call(world.l, "nodes", "['gw2@h']");
    gateways_link_up(g, world.l);
    assert_int_equal(remote_calls_in_flight(world.rc), 2);
    gateways_free(g);
    assert_int_equal(remote_calls_in_flight(world.rc), 0);
    link_down(world.l);
    wait_us(10000000);
}

static void nonsense_in_place_of_a_list_does_no_harm(void **state)
{
    static const char *const odd[] = {"17", "[a|b]", "[{x}]", "['no node']", "{badrpc,x}", "[<<\"gw@h\">>]"};
    (void)state;
    struct gateways *g = new_gateways();
    for (size_t i = 0; i < ARRAY_SIZE(odd); i++) {
        gateways_link_up(g, world.l);
        expect_call(world.l, "nodes", odd[i]);
        expect_nothing(world.l);
    }
    gateways_free(g);
}

static void parts_of_one_name_reach_each_other(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    struct dist_link *two = fake_link_up(1, "gw2@h");
    two->hidden = true;
    assert_int_equal(gateways_listen(g, "relay", on_message, on_met, NULL), BG_OK);
    assert_int_equal(gateways_add(g, SLICE_LIT("gw2@h")), BG_OK);
    gateways_link_up(g, two);
    const char *us = pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Beamgate")));
    feed_from(two, textf("{2,'',%s}", us), "{'$gen_cast',{sync,<gw2@h:1.0>,[{relay,[<gw2@h:7.0>]},{other,[<gw2@h:8.0>]}]}}");
    expect_heard(" +gw2@h");
    for (char *t; (t = fake_sent(two));)
        free(t);
    assert_int_equal(gateways_send(g, "relay", SLICE_LIT("w\2hi")), 1);
    expect_sent(two, "{2,'',<gw2@h:7.0>} | hi");
    assert_true(gateways_send_to(g, SLICE_LIT("gw2@h"), "other", SLICE_LIT("w\2yo")));
    expect_sent(two, "{2,'',<gw2@h:8.0>} | yo");
    assert_true(gateways_has(g, SLICE_LIT("gw2@h"), "other") && !gateways_has(g, SLICE_LIT("gw2@h"), "none"));
    feed_from(two, textf("{2,'',%s}", us), "{discover,<gw2@h:1.0>}");
    char *sync = fake_sent(two), member[64];
    assert_non_null(strstr(sync, "{relay,["));
    slice_cstr(slice_make(strstr(sync, "{relay,[") + 8, strcspn(strstr(sync, "{relay,[") + 8, "]")), member, sizeof(member));
    feed_from(two, textf("{2,'',%s}", member), "hello");
    expect_heard(" gw2@h:hello");
    link_down(two);
    expect_heard(" -gw2@h");
    free(sync);
    gateways_free(g);
}

/* Histories wait for a first attempt, a fleet for a connection, and relay groups until a node has answered. */
static void without_a_node_the_waits_for_other_gateways_differ(void **state)
{
    static const struct {
        const char *missing; /* why a listed node is not connected; "" during the first attempt */
        bool has_pattern, after_first_attempt, after_connection;
    } rows[] = {{NULL, false, true, true}, {"", false, false, false}, {"refused", false, true, false},
                {NULL, true, false, false}, {"refused", true, false, false}};
    char pattern[] = "app*@*";
    struct err e = {0};
    (void)state;
    world.l->up = false;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct gateways *g = new_gateways();
        struct node_registry nodes;
        node_registry_init(&nodes, NULL, NULL, NULL);
        if (rows[i].has_pattern)
            assert_non_null(node_set_of(&nodes, "nodes", (char *[]){pattern}, 1, &e));
        fake_cluster.missing =
            (struct missing_node){.node = rows[i].missing ? SLICE_LIT("app@h") : SLICE_NONE, .reason = rows[i].missing};
        assert_int_equal(gateways_none_to_come(g, &nodes, WAIT_FOR_FIRST_ATTEMPT), rows[i].after_first_attempt);
        assert_int_equal(gateways_none_to_come(g, &nodes, WAIT_FOR_CONNECTION), rows[i].after_connection);
        assert_false(gateways_all_met(g, "relay"));
        node_registry_fini(&nodes);
        gateways_free(g);
    }
}

static void with_a_node_only_its_answers_count(void **state)
{
    (void)state;
    struct gateways *g = new_gateways();
    struct node_registry nodes;
    node_registry_init(&nodes, NULL, NULL, NULL);
    fake_cluster.missing = (struct missing_node){.node = SLICE_LIT("app@h"), .reason = ""};
    gateways_link_up(g, world.l);
    assert_false(gateways_none_to_come(g, &nodes, WAIT_FOR_FIRST_ATTEMPT));
    expect_call(world.l, "nodes", "[]");
    assert_true(gateways_none_to_come(g, &nodes, WAIT_FOR_CONNECTION));
    assert_int_equal(gateways_add(g, SLICE_LIT("gw2@h")), BG_OK);
    assert_false(gateways_none_to_come(g, &nodes, WAIT_FOR_FIRST_ATTEMPT));
    node_registry_fini(&nodes);
    gateways_free(g);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_hidden_node_that_is_a_gateway_is_connected_to_and_greeted),
        TEST(other_hidden_nodes_are_asked_about_rarely_and_left_alone),
        TEST(one_that_was_gone_is_asked_about_when_it_is_listed_again),
        TEST(a_named_node_is_in_question_until_it_is_visible_or_has_answered),
        TEST(a_gateway_that_nobody_lists_any_more_is_forgotten),
        TEST(questions_are_taken_back_when_nobody_waits_any_more),
        TEST(nonsense_in_place_of_a_list_does_no_harm),
        TEST(parts_of_one_name_reach_each_other),
        TEST(without_a_node_the_waits_for_other_gateways_differ),
        TEST(with_a_node_only_its_answers_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
