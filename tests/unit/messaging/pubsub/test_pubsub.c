/* test_pubsub.c: the gateway among the members of Phoenix.PubSub (B-001 to B-030, B-108). */
#include "dist_world.h"

#include "messaging/pubsub/pubsub.h"

#define SCOPE "<svc@h:9.0>"
#define WORKER "<svc@h:20.0>"
#define GROUP "'Elixir.MyApp.PubSub.Adapter"

static char heard[512];

#define expect_heard(want)                \
    do {                                  \
        assert_string_equal(heard, want); \
        heard[0] = '\0';                  \
    } while (0)

static void on_message(void *ctx, struct slice node, struct slice topic, struct slice message)
{
    size_t at = strlen(heard);
    assert_true(term_kind(message) != TERM_INVALID);
    snprintf(heard + at, sizeof(heard) - at, " %s:%.*s:%.*s", (const char *)ctx, (int)node.len, node.ptr, (int)topic.len,
             topic.ptr);
}

static void on_node(void *ctx, struct slice node, bool up)
{
    size_t at = strlen(heard);
    (void)ctx;
    snprintf(heard + at, sizeof(heard) - at, " %c%.*s", up ? '+' : '-', (int)node.len, node.ptr);
}

static struct pubsub *new_pubsub(void)
{
    static char mine[] = "MyApp.PubSub", others[] = "Other.PubSub", *names[] = {mine, others};
    static const struct pubsub_settings set = {.names = names, .names_count = 2};
    const struct pubsub_options o = {&set, &fake_self, &fake_cluster, world.pt, &world.timers, world.rc, NULL, NULL, NULL};
    struct err e = {0};
    struct pubsub *p = pubsub_new(&o, &e);
    if (!p)
        fail_msg("%s", e.text);
    heard[0] = '\0';
    return p;
}

static const char *scope_pid(void)
{
    return pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.Phoenix.PubSub")));
}

static void drop_sent(struct dist_link *l)
{
    for (char *t; (t = fake_sent(l));)
        free(t);
}

/* svc@h has a pool of that many groups. */
static void node_has(struct pubsub *p, unsigned pool)
{
    char groups[512] = "{" GROUP "',[" WORKER "]}";
    for (unsigned i = 2; i <= pool; i++)
        snprintf(groups + strlen(groups), sizeof(groups) - strlen(groups), ",{" GROUP "_%u',[" WORKER "]}", i);
    pubsub_link_up(p, world.l);
    feed(textf("{2,'',%s}", scope_pid()), textf("{'$gen_cast',{sync," SCOPE ",[%s]}}", groups));
}

/* B-020: whoever is in a group is reached by its name, and sent to by its pid. */
static void the_groups_of_others_are_joined_and_their_names_taken(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    handle_t member = process_whereis(world.pt, SLICE_LIT("Elixir.MyApp.PubSub.Adapter"));
    assert_true(member != HANDLE_NONE);
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.Other.PubSub.Adapter")) != member); /* B-026 */
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.Other.PubSub.Adapter")) != HANDLE_NONE);
    node_has(p, 3);
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.MyApp.PubSub.Adapter_3")) == member);
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.MyApp.PubSub.Adapter_4")) == HANDLE_NONE);
    drop_sent(world.l);
    feed(textf("{2,'',%s}", scope_pid()), "{discover," SCOPE "}");
    char *sync = fake_sent(world.l);
    assert_non_null(strstr(sync, textf("{" GROUP "_3',[%s]}", pid_text(member))));
    free(sync);
    pubsub_free(p);
}

static void groups_of_others_and_odd_numbers_are_left_alone(void **state)
{
    static const char *const odd[] = {"Elixir.MyApp.PubSub.Adapter_", "Elixir.MyApp.PubSub.Adapter_2x", "Elixir.MyApp.PubSub.Adapterx",
                                      "Elixir.MyApp.PubSub", "Elixir.Foreign.PubSub.Adapter", "Elixir.MyApp.PubSub.Adapter.2"};
    (void)state;
    struct pubsub *p = new_pubsub();
    node_has(p, 1);
    for (size_t i = 0; i < ARRAY_SIZE(odd); i++) {
        feed(textf("{2,'',%s}", scope_pid()), textf("{join," SCOPE ",'%s'," WORKER "}", odd[i]));
        assert_true(process_whereis(world.pt, slice_str(odd[i])) == HANDLE_NONE);
    }
    for (int i = 2; i < 100; i++)
        feed(textf("{2,'',%s}", scope_pid()), textf("{join," SCOPE "," GROUP "_%d'," WORKER "}", i));
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.MyApp.PubSub.Adapter_64")) != HANDLE_NONE);
    assert_true(process_whereis(world.pt, SLICE_LIT("Elixir.MyApp.PubSub.Adapter_65")) == HANDLE_NONE);
    pubsub_free(p);
}

static void messages_go_to_the_subscriber_with_the_longest_prefix(void **state)
{
    (void)state;
    char all[] = "all", presence[] = "presence", phx[] = "phx";
    struct pubsub *p = new_pubsub();
    assert_int_equal(pubsub_subscribe(p, SLICE_LIT("MyApp.PubSub"), SLICE_LIT(""), on_message, all), BG_OK);
    assert_int_equal(pubsub_subscribe(p, SLICE_LIT("MyApp.PubSub"), SLICE_LIT("phx_presence:"), on_message, presence), BG_OK);
    assert_int_equal(pubsub_subscribe(p, SLICE_LIT("MyApp.PubSub"), SLICE_LIT("phx"), on_message, phx), BG_OK);
    const char *by_name = "{6," WORKER ",''," GROUP "'}";
    feed(by_name, "{forward_to_local,<<\"phx_presence:x\">>,{any,term},'Elixir.Phoenix.PubSub'}");
    feed(by_name, "{forward_to_local,<<\"room:1\">>,#{},d}");
    expect_heard(" presence:svc@h:phx_presence:x all:svc@h:room:1");
    feed(by_name, "{forward_to_local,room,#{},d}");
    feed(by_name, "{forward_to_local,<<\"room:1\">>,#{}}");
    feed(by_name, "{other,<<\"room:1\">>,#{},d}");
    feed(by_name, "odd");
    feed("{6," WORKER ",'','Elixir.Other.PubSub.Adapter'}", "{forward_to_local,<<\"phx_presence:x\">>,#{},d}");
    expect_heard("");
    pubsub_free(p);
}

/* B-021 */
static void what_is_sent_goes_once_to_each_node(void **state)
{
    (void)state;
    const struct slice mine = SLICE_LIT("MyApp.PubSub"), term = SLICE_LIT("w\2hi");
    struct pubsub *p = new_pubsub();
    assert_int_equal(pubsub_send(p, mine, SLICE_LIT("t"), term, "d"), 0);
    node_has(p, 3);
    drop_sent(world.l);
    assert_int_equal(pubsub_send(p, mine, SLICE_LIT("t"), term, "Elixir.D"), 1);
    expect_sent(world.l, "{2,''," WORKER "} | {forward_to_local,<<\"t\">>,hi,'Elixir.D'}");
    assert_true(pubsub_send_to(p, mine, SLICE_LIT("svc@h"), SLICE_LIT("t"), term, "Elixir.D"));
    free(fake_sent(world.l));
    assert_int_equal(pubsub_send(p, SLICE_LIT("Other.PubSub"), SLICE_LIT("t"), term, "d"), 0);
    assert_int_equal(pubsub_send(p, SLICE_LIT("Unknown"), SLICE_LIT("t"), term, "d"), 0);
    feed(textf("{2,'',%s}", scope_pid()), "{leave," SCOPE "," WORKER ",[" GROUP "']}"); /* as release 2.1.0 */
    assert_int_equal(pubsub_send(p, mine, SLICE_LIT("t"), term, "Elixir.D"), 1);
    expect_sent(world.l, "{2,''," WORKER "} | {forward_to_local,<<\"t\">>,hi,'Elixir.D'}");
    expect_nothing(world.l);
    pubsub_free(p);
}

static void nodes_are_told_once_however_large_their_pool(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    assert_int_equal(pubsub_watch_nodes(p, SLICE_LIT("MyApp.PubSub"), on_node, NULL), BG_OK);
    assert_int_equal(pubsub_watch_nodes(p, SLICE_LIT("Third.PubSub"), on_node, NULL), BG_OK);
    node_has(p, 3);
    expect_heard(" +svc@h");
    feed(textf("{2,'',%s}", scope_pid()), "{leave," SCOPE "," WORKER ",[" GROUP "_2'," GROUP "']}");
    expect_heard("");
    link_down(world.l);
    expect_heard(" -svc@h");
    pubsub_free(p);
}

/* Answers the next call of ours that rex gets, passing over the start of a watcher. */
static void expect_call(const char *what, const char *value)
{
    char *sent, tag[128];
    while ((sent = fake_sent(world.l)) && (!strstr(sent, "$gen_call") || strstr(sent, "pubsub_watcher")))
        free(sent);
    assert_non_null(sent);
    if (!strstr(sent, what))
        fail_msg("sent %s; want %s", sent, what);
    const char *from = strchr(strstr(sent, "{'$gen_call',{"), '>') + 2;
    slice_cstr(slice_make(from, strcspn(from, "}")), tag, sizeof(tag));
    feed(textf("{2,'',%s}", calls_pid()), textf("{%s,%s}", tag, value));
    free(sent);
}

/* B-108 */
static void nodes_that_a_member_knows_are_wanted(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    node_has(p, 1);
    fake_cluster.wanted[0] = '\0';
    expect_call("pg,get_members,['Elixir.Phoenix.PubSub'," GROUP "']", "[" WORKER ",<web@h:3.0>,<" GW ":1.1>]");
    assert_string_equal(fake_cluster.wanted, "web@h");
    expect_call("pg,get_members", "[<" GW ":1.1>]"); /* B-111 */
    timers_run(&world.timers, world.timers.now_us + 30000000, 0);
    expect_call("pg,get_members", "[<late@h:3.0>]");
    assert_string_equal(fake_cluster.wanted, "late@h");
    pubsub_free(p);
}

/* B-108: other gateways are members, but cannot tell. */
static void a_node_is_asked_in_every_round_whatever_gateways_there_are(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    struct dist_link *two = fake_link_up(1, "gw2@h");
    two->hidden = true;
    node_has(p, 1);
    pubsub_link_up(p, two);
    feed_from(two, textf("{2,'',%s}", scope_pid()), "{sync,<gw2@h:9.0>,[{" GROUP "',[<gw2@h:20.0>]}]}");
    expect_call("pg,get_members", "[]");
    expect_call("pg,get_members", "[<" GW ":1.1>]"); /* B-111 */
    for (int round = 0; round < 30; round++) {
        timers_run(&world.timers, world.timers.now_us + 1000000, 0);
        expect_call("pg,get_members", "[]");
    }
    pubsub_free(p);
}

/* Otherwise the next attempt to greet its pg may be half a minute away. */
static void a_connected_node_is_greeted_when_others_know_it_as_a_member(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    struct dist_link *web = fake_link_up(1, "web@h");
    pubsub_link_up(p, web);
    node_has(p, 1);
    drop_sent(web);
    expect_call("pg,get_members,['Elixir.Phoenix.PubSub'," GROUP "']", "[" WORKER ",<web@h:3.0>]");
    char *sent = fake_sent(web);
    while (sent && !strstr(sent, "discover")) {
        free(sent);
        sent = fake_sent(web);
    }
    assert_non_null(sent);
    free(sent);
    pubsub_free(p);
}

static bool was_greeted(struct dist_link *l)
{
    bool greeted = false;
    for (char *sent; (sent = fake_sent(l)) != NULL; free(sent))
        greeted = greeted || strstr(sent, "discover");
    return greeted;
}

/* An application's PubSub: its pool is unknown until the node names its groups again. */
static void nodes_are_greeted_for_a_name_that_is_joined_later(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    node_has(p, 1);
    drop_sent(world.l);
    for (int again = 0; again < 2; again++) {
        assert_int_equal(pubsub_join(p, SLICE_LIT("App.PubSub")), BG_OK);
        assert_true(was_greeted(world.l));
    }
    assert_int_equal(pubsub_join(p, SLICE_LIT("MyApp.PubSub")), BG_OK);
    assert_false(was_greeted(world.l));
    pubsub_free(p);
}

/* B-205: others hear what it broadcasts. One that was never connected may be a gateway. */
static void a_lost_node_that_others_still_have_is_told_as_gone(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    assert_int_equal(pubsub_watch_nodes(p, SLICE_LIT("MyApp.PubSub"), on_node, NULL), BG_OK);
    node_has(p, 1);
    expect_heard(" +svc@h");
    for (int lost = 0; lost < 2; lost++) {
        fake_cluster.missing = (struct missing_node){.node = SLICE_LIT("web@h"), .down_us = (uint64_t)lost, .reason = ""};
        expect_call("pg,get_members", "[" WORKER ",<web@h:3.0>]");
        expect_heard(lost ? " -web@h" : "");
        if (!lost)
            expect_call("pg,get_members", "[<" GW ":1.1>]"); /* B-111 */
        timers_run(&world.timers, world.timers.now_us + 1000000, 0);
    }
    pubsub_free(p);
}

/* B-110, B-111 */
static void a_reported_member_is_wanted_and_a_new_one_has_to_confirm(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    node_has(p, 1);
    expect_call("pg,get_members", "[]");
    expect_call("pg,get_members", "[" WORKER "]");
    assert_true(pubsub_is_unsettled(p));
    expect_call("pg,get_members", "[" WORKER ",<" GW ":1.1>]");
    assert_false(pubsub_is_unsettled(p));
    fake_cluster.wanted[0] = '\0';
    feed("{6," WORKER ",''," GROUP "'}", "{member,'Elixir.Unknown.Adapter','job@h'}");
    feed("{6," WORKER ",''," GROUP "'}", "{member," GROUP "',7}");
    assert_string_equal(fake_cluster.wanted, "");
    feed("{6," WORKER ",''," GROUP "'}", "{member," GROUP "_2','job@h'}");
    assert_string_equal(fake_cluster.wanted, "job@h");
    pubsub_free(p);
}

static void on_broadcast(void *ctx, const struct pubsub_message *m)
{
    size_t at = strlen(heard);
    (void)ctx;
    snprintf(heard + at, sizeof(heard) - at, " %.*s:%s", (int)m->pubsub.len, m->pubsub.ptr, m->own ? "own" : "foreign");
}

/* B-8701: only the broadcasts of its own PubSubs are meant for the gateway's clients. */
static void a_pubsub_that_is_only_found_is_not_the_gateways_own(void **state)
{
    static const struct pubsub_settings unnamed = {0};
    const struct pubsub_options o = {&unnamed, &fake_self, &fake_cluster, world.pt, &world.timers,
                                     world.rc, NULL,       NULL,          NULL};
    struct err e = {0};
    (void)state;
    struct pubsub *p = pubsub_new(&o, &e);
    assert_non_null(p);
    heard[0] = '\0';
    pubsub_listen(p, on_broadcast, NULL);
    assert_int_equal(pubsub_find_names(p, &e), BG_OK);
    assert_int_equal(pubsub_join(p, SLICE_LIT("App.PubSub")), BG_OK);
    node_has(p, 1);
    timers_run(&world.timers, world.timers.now_us + 1000, 0);
    feed("{6," WORKER ",''," GROUP "'}", "{forward_to_local,<<\"t\">>,#{},d}");
    feed("{6," WORKER ",'','Elixir.App.PubSub.Adapter'}", "{forward_to_local,<<\"t\">>,#{},d}");
    expect_heard(" MyApp.PubSub:foreign App.PubSub:own");
    pubsub_free(p);
}

static void with_a_list_of_names_no_other_is_its_own(void **state)
{
    (void)state;
    struct pubsub *p = new_pubsub();
    pubsub_listen(p, on_broadcast, NULL);
    assert_int_equal(pubsub_join(p, SLICE_LIT("MyApp.PubSub2")), BG_OK);
    assert_int_equal(pubsub_join(p, SLICE_LIT("MyApp.Pub")), BG_OK);
    static const char *const names[] = {"MyApp.PubSub", "MyApp.PubSub2", "MyApp.Pub", "Other.PubSub"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        feed(textf("{6," WORKER ",'','Elixir.%s.Adapter'}", names[i]), "{forward_to_local,<<\"t\">>,#{},d}");
    expect_heard(" MyApp.PubSub:own MyApp.PubSub2:foreign MyApp.Pub:foreign Other.PubSub:own");
    pubsub_free(p);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_groups_of_others_are_joined_and_their_names_taken),
        TEST(groups_of_others_and_odd_numbers_are_left_alone),
        TEST(messages_go_to_the_subscriber_with_the_longest_prefix),
        TEST(what_is_sent_goes_once_to_each_node),
        TEST(nodes_are_told_once_however_large_their_pool),
        TEST(nodes_that_a_member_knows_are_wanted),
        TEST(a_node_is_asked_in_every_round_whatever_gateways_there_are),
        TEST(a_connected_node_is_greeted_when_others_know_it_as_a_member),
        TEST(nodes_are_greeted_for_a_name_that_is_joined_later),
        TEST(a_lost_node_that_others_still_have_is_told_as_gone),
        TEST(a_reported_member_is_wanted_and_a_new_one_has_to_confirm),
        TEST(a_pubsub_that_is_only_found_is_not_the_gateways_own),
        TEST(with_a_list_of_names_no_other_is_its_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
