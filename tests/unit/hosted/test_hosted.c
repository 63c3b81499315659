/*
 * test_hosted.c: channels of an application when their node goes and comes back, or takes nothing for a while: no process
 * is left there for nobody (H-046), and clients hear nothing out of turn (H-042).
 */
#include "fake_link.h"
#include "hosted_rig.h"
#include "term_text.h"

static struct dist_link *l;

static void link_up(void)
{
    l = fake_link_up(0, "svc@h");
    node_registry_notify(&w.registry, dist_link_node(l), true, l);
}

/* All questions are answered, and time passes for further ones. */
static void answer_all(void)
{
    for (int quiet = 0; quiet < 3; quiet++)
        for (turn(); w.questions; quiet = 0)
            answer_well();
}

/* A client is in, and room:1 is asked to let it join. */
static int setup_client(bool on_node)
{
    fake_self_init();
    begin(&fake_cluster, &fake_self, on_node, false, false);
    link_up();
    answer_all();
    assert_non_null(w.guest);
    say("[\"1\",\"1\",\"room:1\",\"phx_join\",{}]");
    while (w.questions)
        answer_well();
    return 0;
}

static int setup(void **state)
{
    (void)state;
    return setup_client(false);
}

static int setup_on_node(void **state)
{
    (void)state;
    return setup_client(true);
}

static int teardown(void **state)
{
    (void)state;
    end(l);
    fake_cleanup();
    buf_fini(&w.heard);
    buf_fini(&w.args);
    w.heard = w.args = (struct buf){0};
    return 0;
}

/* {Ref, {ok, nil}}, ref being that of the join. */
static void accept_join(handle_t ref)
{
    struct buf msg;
    buf_init(&msg, 0);
    term_put_tuple(&msg, 2);
    node_put_ref(&fake_self, &msg, ref);
    term_put_tuple(&msg, 2);
    term_put_atom(&msg, "ok");
    term_put_atom(&msg, "nil");
    tell(l, buf_slice(&msg));
    buf_fini(&msg);
}

static void push(const char *frame)
{
    struct buf msg;
    buf_init(&msg, 0);
    term_put_tuple(&msg, 3);
    term_put_atom(&msg, "socket_push");
    term_put_atom(&msg, "text");
    term_put_text(&msg, frame);
    tell(l, buf_slice(&msg));
    buf_fini(&msg);
}

static void expect_heard(const char *frames)
{
    turn();
    assert_slice_is(buf_slice(&w.heard), frames);
}

/* The next exit signal; the other packets before it do not matter. */
static void expect_exit(const char *reason)
{
    char want[120], *sent;
    snprintf(want, sizeof(want), ",<svc@h:5.0>,%s}", reason);
    while ((sent = fake_sent(l)) && strncmp(sent, "{8,", 3) != 0)
        free(sent);
    assert_non_null(sent);
    assert_non_null(strstr(sent, want));
    free(sent);
}

/* The application's join function has run on while the connection was lost. */
static void test_join_answered_too_late(void **state)
{
    (void)state;
    handle_t ref = w.guest->channels->self;
    node_went(l);
    turn();
    link_up();
    accept_join(ref);
    expect_exit("shutdown");
}

static void test_frames_of_a_join_given_up(void **state)
{
    (void)state;
    node_went(l);
    turn();
    link_up();
    push("[\"1\",null,\"room:1\",\"early\",{}]");
    push("[null,null,\"room:2\",\"other\",{}]");
    expect_heard("[null,null,\"room:2\",\"other\",{}]\n");
}

static void go_on_until_asked(const char *function)
{
    while (!w.questions || strcmp(w.question[w.questions - 1].function, function) != 0) {
        if (w.questions)
            answer_well();
        else
            turn();
    }
}

/* start_child may run when the connection has been lost and made again: whom the process watches must have ended. It is a
 * process of its own node, which ends with one of ours, and that with the connection. */
static void test_child_spec_names_its_connection(void **state)
{
    struct slice module, function;
    struct term_pid pid;
    struct buf there;
    uint32_t n;
    (void)state;
    node_went(l);
    link_up();
    go_on_until_asked("spawn");
    struct term_reader r = term_reader(buf_slice(&w.args));
    assert_int_equal(term_read_atom(&r, &module), BG_OK);
    assert_int_equal(term_read_atom(&r, &function), BG_OK);
    assert_slice_is(module, "gen_server");
    assert_slice_is(function, "call");
    assert_int_equal(term_read_list(&r, &n), BG_OK);
    assert_int_equal(term_read_pid(&r, &pid), BG_OK);
    handle_t ours = node_pid_handle(&fake_self, &pid);
    go_on_until_asked("child_spec");
    r = term_reader(buf_slice(&w.args));
    assert_int_equal(term_read_tagged(&r, "Elixir.E", &n), BG_OK);
    assert_int_equal(term_read_tuple(&r, &n), BG_OK);
    buf_init(&there, 0);
    put_pid(&there);
    assert_memory_equal(r.p, there.data, there.len);
    buf_fini(&there);
    assert_true(process_alive(w.pt, ours));
    node_went(l);
    assert_false(process_alive(w.pt, ours));
}

/* Without that process channels watch one of ours, as they would have to without end if they named one that is gone. */
static void test_child_spec_names_who_is_there(void **state)
{
    struct term_pid pid;
    uint32_t n;
    (void)state;
    accept_join(w.guest->channels->self);
    struct app_node *node = w.guest->node;
    process_ops(w.pt, node->pid)->down(node, node->pid, HANDLE_NONE, exit_shutdown);
    say("[\"2\",\"2\",\"room:2\",\"phx_join\",{}]");
    go_on_until_asked("child_spec");
    struct term_reader r = term_reader(buf_slice(&w.args));
    assert_int_equal(term_read_tagged(&r, "Elixir.E", &n), BG_OK);
    assert_int_equal(term_read_tuple(&r, &n), BG_OK);
    assert_int_equal(term_read_pid(&r, &pid), BG_OK);
    assert_true(node_pid_handle(&fake_self, &pid) == node->pid);
}

/* Signals are taken always. */
static void test_leave_while_the_node_takes_nothing(void **state)
{
    (void)state;
    accept_join(w.guest->channels->self);
    expect_heard("[\"1\",\"1\",\"room:1\",\"phx_reply\",{\"status\":\"ok\",\"response\":null}]\n");
    l->refuse = true;
    say("[\"1\",\"2\",\"room:1\",\"echo\",{}]");
    say("[\"1\",\"3\",\"room:1\",\"phx_leave\",{}]");
    expect_exit("shutdown");
    expect_heard("[\"1\",\"2\",\"room:1\",\"phx_reply\",{\"status\":\"error\",\"response\":"
                 "{\"reason\":\"the application takes no messages now\"}}]\n"
                 "[\"1\",\"3\",\"room:1\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]\n"
                 "[\"1\",\"1\",\"room:1\",\"phx_close\",{}]\n");
    assert_null(w.guest->channels);
}

/* Joined again, and left before that was answered: the end of the first channel is still to be told (H-049). */
static void test_leave_of_a_second_join(void **state)
{
    (void)state;
    accept_join(w.guest->channels->self);
    handle_t first = w.guest->channels->monitor;
    say("[\"2\",\"2\",\"room:1\",\"phx_join\",{}]");
    process_ops(w.pt, w.process)->down(w.guest, w.process, first, exit_shutdown);
    turn();
    say("[\"2\",\"3\",\"room:1\",\"phx_leave\",{}]");
    expect_heard("[\"2\",\"3\",\"room:1\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]\n"
                 "[\"1\",\"1\",\"room:1\",\"phx_close\",{}]\n");
}

/* The process that stands for a client on its node would live on there until the client goes (H-066). */
static void test_transport_ends_when_its_client_moves(void **state)
{
    (void)state;
    accept_join(w.guest->channels->self);
    while (!w.questions)
        turn();
    assert_string_equal(w.question[0].function, "config");
    answer(CALL_TIMEOUT, SLICE_NONE);
    turn();
    expect_exit("shutdown");
    expect_exit("kill");
}

static void expect_connect_options(const char *loaded, const char *want)
{
    struct socket_options o;
    struct buf term, text;
    buf_init(&term, 0);
    buf_init(&text, 0);
    options_init(&o);
    options_take(&o, term_of(&term, loaded));
    assert_true(options_ok(&o));
    term_inspect(buf_slice(&o.connect), &text, 1000);
    assert_slice_is(buf_slice(&text), want);
    options_fini(&o);
    buf_fini(&term);
    buf_fini(&text);
}

/* Each client's connect/1 reads them (H-013). */
static void test_connect_gets_the_options_that_it_can_use(void **state)
{
    (void)state;
    expect_connect_options("[connect_info: [:uri, {:session, {Store, 1}}], log: :debug]", "[log: :debug]");
    expect_connect_options("[serializer: [{Phoenix.Socket.V1.JSONSerializer, \"~> 1.0.0\"}, "
                           "{Phoenix.Socket.V2.JSONSerializer, \"~> 2.0.0\"}]]",
                           "[serializer: [{Phoenix.Socket.V2.JSONSerializer, \"~> 2.0.0\"}, "
                           "{Phoenix.Socket.V1.JSONSerializer, \"~> 1.0.0\"}]]");
    expect_connect_options("[serializer: [{App.Serializer, \"~> 1.0\"}, {Phoenix.Socket.V2.JSONSerializer, \"~> 2.0.0\"}]]",
                           "[serializer: [{App.Serializer, \"~> 1.0\"}, "
                           "{Phoenix.Socket.V2.JSONSerializer, \"~> 2.0.0\"}]]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_join_answered_too_late, setup, teardown),
        cmocka_unit_test_setup_teardown(test_frames_of_a_join_given_up, setup, teardown),
        cmocka_unit_test_setup_teardown(test_child_spec_names_its_connection, setup, teardown),
        cmocka_unit_test_setup_teardown(test_child_spec_names_who_is_there, setup, teardown),
        cmocka_unit_test_setup_teardown(test_leave_while_the_node_takes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_leave_of_a_second_join, setup, teardown),
        cmocka_unit_test_setup_teardown(test_transport_ends_when_its_client_moves, setup_on_node, teardown),
        cmocka_unit_test(test_connect_gets_the_options_that_it_can_use),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
