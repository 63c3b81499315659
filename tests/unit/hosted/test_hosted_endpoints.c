/* test_hosted_endpoints.c: which endpoint of a node is served, and which requests reach it. */
#include "fake_link.h"
#include "hosted_rig.h"

#define SOCKET(path) "#{path=><<\"" path "\">>,routes=>[<<\"" path "/websocket\">>,<<\"" path "/longpoll\">>]}"

static struct dist_link *wire;

static int setup(void **state)
{
    (void)state;
    fake_self_init();
    rig_begin(&fake_cluster, &fake_self);
    wire = fake_link_up(0, "svc@h");
    rig_link(wire, true);
    rig_make_ready(wire);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_end(wire);
    fake_cleanup();
    return 0;
}

static void describe(const char *text)
{
    struct buf answer = {0};
    put_text(&answer, text);
    assert_null(learn_take(rig_node(), buf_slice(&answer)));
    buf_fini(&answer);
}

/* Checks which socket gets the request; "" is none. */
static void expect_socket(const char *request, const char *path)
{
    const struct socket_config *config;
    struct http_head head;
    char text[120];
    size_t used;
    (void)snprintf(text, sizeof(text), "%s HTTP/1.1\r\nHost: h\r\n\r\n", request);
    assert_int_equal(http_head_parse(slice_str(text), &head, &used, NULL), BG_OK);
    const struct hosted_path *host = rig.ops->find(rig.ops->ctx, &head, 0, &config);
    if (strcmp(host ? host->path : "", path) != 0)
        fail_msg("%s goes to \"%s\"", request, host ? host->path : "");
}

/* a POST passes only on a route. */
static void a_path_that_nearly_fits_a_route_does_not_reach_the_application(void **state)
{
    static const char *const rows[][2] = {
        {"POST /socket/longpoll", "/socket"},
        {"POST /socket/longpol", ""},
        {"POST /socket/longpoll2", ""},
        {"POST /socket/longpoll/page", ""},
        {"POST /socket2/longpoll", ""},
        {"POST /Socket/longpoll", ""},
        {"POST /api/v2/longpoll", "/api/v:version"},
        {"POST /api/w2/longpoll", ""},
        {"POST /api/v2/page/longpoll", ""},
        {"POST /acme/live/longpoll", "/:tenant/live"},
        {"POST /live/longpoll", ""},
        {"GET /acme/live/longpoll", "/:tenant/live"},
        {"GET /acme/live/page", ""},
    };
    (void)state;
    describe("{ok,#{endpoint=>'Elixir.E',sockets=>[" SOCKET("/socket") "," SOCKET("/api/v:version") "," SOCKET(
        "/:tenant/live") "]}}");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        expect_socket(rows[i][0], rows[i][1]);
}

static void paths_admits_a_socket_by_its_whole_name(void **state)
{
    static char path[] = "/socket", *paths[] = {path};
    (void)state;
    rig.settings.paths = paths;
    rig.settings.paths_count = 1;
    describe(
        "{ok,#{endpoint=>'Elixir.E',sockets=>[" SOCKET("/sock") "," SOCKET("/socket2") "," SOCKET("/socket") "]}}");
    expect_socket("GET /socket/websocket", "/socket");
    expect_socket("GET /socket2/websocket", "");
    expect_socket("GET /sock/websocket", "");
}

static void a_socket_that_a_deploy_removes_is_not_served(void **state)
{
    (void)state;
    describe("{ok,#{endpoint=>'Elixir.E',sockets=>[" SOCKET("/new") "]}}");
    expect_socket("GET /new/websocket", "/new");
    expect_socket("GET /socket/websocket", "");
    expect_socket("GET /socket/page", "");
}

/* Gives the application a second node, which has just connected and is not asked anything. */
static struct app_node *add_node(void)
{
    static char first[] = "svc@h", second[] = "svc2@h", *both[] = {first, second};
    rig.settings.nodes = both;
    rig.settings.nodes_count = 2;
    assert_int_equal(hosted_reload(rig.h, 0), BG_OK);
    struct app_node *n = rig.h->apps->nodes[1];
    n->link = dist_link_handle(fake_link_up(1, second));
    n->up_us = rig.timers.now_us;
    rig.h->apps->choice = (struct endpoint_choice){0};
    return n;
}

/* N-2105 */
static void the_first_choice_waits_five_seconds_for_a_node_and_refuses_a_near_miss(void **state)
{
    (void)state;
    struct app_node *other = add_node();
    assert_ptr_equal(choice_offer(rig_node(), SLICE_LIT("Elixir.Web"), false), choice_pending);
    rig.timers.now_us += 4999999;
    assert_ptr_equal(choice_offer(rig_node(), SLICE_LIT("Elixir.Web"), false), choice_pending);
    rig.timers.now_us++;
    assert_null(choice_offer(rig_node(), SLICE_LIT("Elixir.Web"), false));
    assert_non_null(choice_offer(other, SLICE_LIT("Elixir.WebAdmin"), false));
    assert_non_null(choice_offer(other, SLICE_LIT("Elixir.We"), false));
    assert_null(choice_offer(other, SLICE_LIT("Elixir.Web"), false));
}

/* N-2150: the node that boots may bring the public endpoint. */
static void an_endpoint_on_loopback_waits_a_minute_for_a_node_that_boots(void **state)
{
    (void)state;
    choice_note(add_node(), OFFER_BOOTING, SLICE_NONE);
    rig.timers.now_us += 59999999;
    assert_non_null(choice_offer(rig_node(), SLICE_LIT("Elixir.Admin"), true));
    rig.timers.now_us++;
    assert_null(choice_offer(rig_node(), SLICE_LIT("Elixir.Admin"), true));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_path_that_nearly_fits_a_route_does_not_reach_the_application),
        TEST(paths_admits_a_socket_by_its_whole_name),
        TEST(a_socket_that_a_deploy_removes_is_not_served),
        TEST(the_first_choice_waits_five_seconds_for_a_node_and_refuses_a_near_miss),
        TEST(an_endpoint_on_loopback_waits_a_minute_for_a_node_that_boots),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
