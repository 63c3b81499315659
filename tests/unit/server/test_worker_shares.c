/* test_worker_shares.c: which worker accepts a connection, with a held clock. */
#include "unit.h"

#include "linux_only.h"

#include <sys/wait.h>

#include "c_src/server/server_state.h"
#include "c_src/server/workers/worker.h"
#include "loop/poller.h"

enum { WORKERS = 3, NO_SOCKET = -1, SILENT_US = 300 * 1000 };

static struct worker_board board;
static struct worker workers[WORKERS];
static struct server server;
static uint32_t asked;
static FILE *counters;

uint32_t __wrap_edge_connections(const struct edge *edge)
{
    (void)edge;
    return board.entries[asked].connections;
}

static int setup(void **state)
{
    (void)state;
    server.timers.now_us = UINT64_C(1000000000);
    server.limits.value[LIMIT_CONNECTIONS] = UINT32_MAX;
    counters = counters ? counters : tmpfile();
    board.count = WORKERS;
    board.started = 1;
    for (uint32_t i = 0; i < WORKERS; i++) {
        struct worker_entry *entry = &board.entries[i];
        *entry = (struct worker_entry){.state = WORKER_READY, .beat_us = server.timers.now_us};
        workers[i] = (struct worker){.slot = i, .board = &board, .entry = entry, .server = &server, .was_ready = true};
        workers[i].counters_fd = fileno(counters);
    }
    return 0;
}

/* The kernel always wakes the first worker first, which is the least even order. */
static void connect_clients(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        for (asked = 0; !worker_may_accept(&workers[asked], NO_SOCKET); asked++)
            assert_true(asked + 1 < WORKERS);
        board.entries[asked].connections++;
    }
}

static void assert_shares(uint32_t first, uint32_t second, uint32_t third)
{
    assert_int_equal(board.entries[0].connections, first);
    assert_int_equal(board.entries[1].connections, second);
    assert_int_equal(board.entries[2].connections, third);
}

static void workers_take_turns(void **state)
{
    (void)state;
    for (uint32_t each = 1; each <= 30; each++) {
        connect_clients(WORKERS);
        assert_shares(each, each, each);
    }
}

static void a_busy_worker_is_at_most_three_percent_ahead(void **state)
{
    (void)state;
    connect_clients(3062);
    assert_shares(1031, 1031, 1000);
}

static void a_successor_catches_up(void **state)
{
    (void)state;
    connect_clients(60);
    board.entries[2].connections = 0;
    connect_clients(20);
    assert_shares(20, 20, 20);
}

static void nobody_waits_for_a_silent_worker(void **state)
{
    (void)state;
    board.entries[2].beat_us -= SILENT_US;
    connect_clients(30);
    assert_shares(10, 10, 10);
    server.timers.now_us++;
    connect_clients(20);
    assert_shares(20, 20, 10);
}

static void a_worker_that_is_not_ready_gets_nobody(void **state)
{
    (void)state;
    board.entries[0].state = WORKER_UNREADY;
    workers[0].was_ready = false;
    connect_clients(20);
    assert_shares(0, 10, 10);
}

static void a_full_worker_leaves_clients_to_those_with_room(void **state)
{
    (void)state;
    server.limits.value[LIMIT_CONNECTIONS] = 1000;
    connect_clients(3000);
    assert_shares(1000, 1000, 1000);
    connect_clients(1); /* Somebody has to refuse it. */
}

/* ---- with a real socket ---- */

static struct sockaddr_in address;
static struct timers timers;
static struct listener *listener;
static int shared;
static int client;

static void on_accepted(void *ctx, int fd, const struct sockaddr *peer)
{
    (void)ctx, (void)peer;
    board.entries[asked].connections++;
    close(fd);
}

static int open_port(void **state)
{
    socklen_t len = sizeof(address);
    address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    shared = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    client = socket(AF_INET, SOCK_STREAM, 0);
    assert_true(bind(shared, (struct sockaddr *)&address, len) == 0 && listen(shared, 1) == 0);
    assert_int_equal(getsockname(shared, (struct sockaddr *)&address, &len), 0);
    board.sockets[0] = (struct worker_socket){.address = "127.0.0.1", .fd = shared};
    board.sockets_count = 1;
    return setup(state);
}

static void listen_as(uint32_t slot)
{
    struct err e;
    asked = slot;
    server.worker = &workers[slot];
    worker_prepare(&server);
    uv_loop_init(&server.loop);
    timers_init(&timers, 1);
    const struct listener_options o = {
        .loop = &server.loop, .timers = &timers, .address = "127.0.0.1", .accepted = on_accepted};
    listener = listener_new(&o, &e);
    assert_non_null(listener);
}

static int close_port(void **state)
{
    (void)state;
    if (!listener) /* The test was skipped. */
        return close(client) | close(shared);
    listener_free(listener);
    listener = NULL;
    uv_run(&server.loop, UV_RUN_DEFAULT);
    timers_fini(&timers);
    close(client);
    return uv_loop_close(&server.loop);
}

static void connect_client(void)
{
    assert_int_equal(connect(client, (struct sockaddr *)&address, sizeof(address)), 0);
}

static void a_listener_leaves_a_connection_to_a_worker_with_fewer(void **state)
{
    (void)state;
    connect_client();
    listen_as(0);
    board.entries[0].connections = 1;
    for (int turn = 0; turn < 50; turn++) {
        uv_run(&server.loop, UV_RUN_ONCE);
        assert_shares(1, 0, 0);
        timers_run(&timers, timers_next(&timers), 0);
    }
    board.entries[1].connections = board.entries[2].connections = 1;
    uv_run(&server.loop, UV_RUN_ONCE);
    assert_shares(2, 1, 1);
}

static bool is_asleep(pid_t pid)
{
    char text[128];
    (void)snprintf(text, sizeof(text), "/proc/%d/stat", (int)pid);
    FILE *file = fopen(text, "r");
    assert_non_null(file);
    bool sleeps = fgets(text, sizeof(text), file) && strstr(text, ") S ");
    (void)fclose(file);
    return sleeps;
}

static void do_nothing(void)
{
}

static void serve_once(void)
{
    poller_serve(&server.loop);
}

static void serve_twice(void)
{
    serve_once();
    timers_run(&timers, timers_next(&timers), 0);
    poller_wait(&server.loop, UINT64_MAX);
    serve_once();
}

static void stop_listening(void)
{
    listener_stop(listener);
}

/* This process is worker 0. Worker 1 is first in the line: when the client comes, it does its last deed and dies. */
static void let_another_be_woken(void (*last_deed)(void))
{
    int status = 0;
    pid_t other = fork();
    if (other == 0) {
        listen_as(1);
        (void)raise(SIGSTOP);
        poller_wait(&server.loop, UINT64_MAX);
        last_deed();
        (void)raise(SIGKILL);
    }
    assert_int_equal(waitpid(other, &status, WUNTRACED), other);
    assert_int_equal(kill(other, SIGCONT), 0);
    while (!is_asleep(other))
        uv_sleep(1);
    listen_as(0);
    worker_hear_wake_ups(&workers[0]);
    connect_client();
    assert_int_equal(waitpid(other, &status, 0), other);
    uv_run(&server.loop, UV_RUN_NOWAIT);
    uv_close((uv_handle_t *)&workers[0].wake_up, NULL);
}

/* W-0580 */
static void a_client_wakes_one_worker_and_is_found_if_that_dies(void **state)
{
    (void)state;
    skip_unless_linux("workers need Linux");
    let_another_be_woken(do_nothing);
    assert_shares(0, 0, 0);
    listener_look_for_clients();
    assert_shares(1, 0, 0);
}

static void a_worker_that_is_ahead_wakes_the_one_with_the_fewest(void **state)
{
    (void)state;
    board.entries[1].connections = 5;
    board.entries[2].connections = 3;
    let_another_be_woken(serve_once);
    assert_shares(1, 5, 3);
}

static void a_stalled_worker_holds_up_no_client_that_another_may_take(void **state)
{
    (void)state;
    board.entries[0].connections = 101;
    board.entries[1].connections = 110;
    board.entries[2].connections = 100;
    let_another_be_woken(serve_twice);
    assert_shares(102, 110, 100);
}

static void a_worker_that_stops_listening_passes_its_wake_up_on(void **state)
{
    (void)state;
    board.entries[2].connections = 3;
    let_another_be_woken(stop_listening);
    assert_shares(1, 0, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(workers_take_turns, setup),
        cmocka_unit_test_setup(a_busy_worker_is_at_most_three_percent_ahead, setup),
        cmocka_unit_test_setup(a_successor_catches_up, setup),
        cmocka_unit_test_setup(nobody_waits_for_a_silent_worker, setup),
        cmocka_unit_test_setup(a_worker_that_is_not_ready_gets_nobody, setup),
        cmocka_unit_test_setup(a_full_worker_leaves_clients_to_those_with_room, setup),
        cmocka_unit_test_setup_teardown(a_listener_leaves_a_connection_to_a_worker_with_fewer, open_port, close_port),
        cmocka_unit_test_setup_teardown(a_client_wakes_one_worker_and_is_found_if_that_dies, open_port, close_port),
        cmocka_unit_test_setup_teardown(a_worker_that_is_ahead_wakes_the_one_with_the_fewest, open_port, close_port),
        cmocka_unit_test_setup_teardown(a_stalled_worker_holds_up_no_client_that_another_may_take, open_port,
                                        close_port),
        cmocka_unit_test_setup_teardown(a_worker_that_stops_listening_passes_its_wake_up_on, open_port, close_port),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
