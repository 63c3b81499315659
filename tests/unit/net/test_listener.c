/* test_listener.c: sockets of systemd that have the same port (sd_listen_fds(3)), and a long queue of clients. */
#include "unit.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "net/listener.h"
#include "thresholds.h"

enum { SOCKETS = 3 };

static struct sockaddr_in at[SOCKETS];

/* A port that is free at every address: clients of other tests take ports at 127.0.0.2 too. */
static in_port_t port_free_everywhere(void)
{
    struct sockaddr_in any = {.sin_family = AF_INET};
    socklen_t len = sizeof(any);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_always(fd >= 0 && bind(fd, (struct sockaddr *)&any, len) == 0);
    assert_always(getsockname(fd, (struct sockaddr *)&any, &len) == 0);
    close(fd);
    return any.sin_port;
}

/* Opens 127.0.0.1 to 127.0.0.3 with one port, and announces them as systemd does. */
static void inherit(void)
{
    char number[16];
    int fd = -1;
    in_port_t port = port_free_everywhere();
    for (unsigned i = 0; i < SOCKETS; i++) {
        socklen_t len = sizeof(at[i]);
        at[i] = (struct sockaddr_in){
            .sin_family = AF_INET, .sin_port = port, .sin_addr.s_addr = htonl(INADDR_LOOPBACK + i)};
        fd = socket(AF_INET, SOCK_STREAM, 0);
        assert_always(fd >= 0 && bind(fd, (struct sockaddr *)&at[i], len) == 0 && listen(fd, 1) == 0);
    }
    assert_true(snprintf(number, sizeof(number), "%d", fd - 2) > 0);
    setenv("LISTEN_FDS", number, 1);
    assert_true(snprintf(number, sizeof(number), "%d", getpid()) > 0);
    setenv("LISTEN_PID", number, 1);
}

static void on_accepted(void *ctx, int fd, const struct sockaddr *peer)
{
    (void)peer;
    ++*(unsigned *)ctx;
    close(fd);
}

static void each_is_served_and_by_the_listener_with_its_address(void **state)
{
    static const unsigned served_by[SOCKETS] = {1, 0, 0};
    const char *addresses[] = {"127.0.0.2", "127.0.0.1"};
    struct listener *listeners[2];
    unsigned accepted[2] = {0, 0};
    struct timers timers;
    uv_loop_t loop = {0};
    struct err e;
    (void)state;
    inherit();
    uv_loop_init(&loop);
    timers_init(&timers, 1);
    for (unsigned i = 0; i < 2; i++) {
        const struct listener_options o = {.loop = &loop,
                                           .timers = &timers,
                                           .address = addresses[i],
                                           .port = ntohs(at[0].sin_port),
                                           .accepted = on_accepted,
                                           .ctx = &accepted[i]};
        listeners[i] = listener_new(&o, &e);
        assert_non_null(listeners[i]);
    }
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(listener_take_siblings(listeners[i], &e), BG_OK);
    for (unsigned i = 0; i < SOCKETS; i++) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        assert_always(fd >= 0 && connect(fd, (struct sockaddr *)&at[i], sizeof(at[i])) == 0);
        accepted[0] = accepted[1] = 0;
        for (uint64_t end = clock_now_us() + unit_patience_us(0); !accepted[0] && !accepted[1] && clock_now_us() < end;)
            uv_run(&loop, UV_RUN_NOWAIT);
        assert_int_equal(accepted[served_by[i]], 1);
        close(fd);
    }
    listener_free(listeners[0]);
    listener_free(listeners[1]);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    timers_fini(&timers);
}

static void a_long_queue_is_accepted_in_several_turns(void **state)
{
    const size_t batch = threshold("c_src/net/listener.c", "ACCEPT_BATCH");
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = port_free_everywhere(), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    unsigned accepted = 0;
    struct timers timers;
    uv_loop_t loop = {0};
    struct err e;
    (void)state;
    uv_loop_init(&loop);
    timers_init(&timers, 1);
    const struct listener_options o = {.loop = &loop,
                                       .timers = &timers,
                                       .address = "127.0.0.1",
                                       .port = ntohs(to.sin_port),
                                       .accepted = on_accepted,
                                       .ctx = &accepted};
    struct listener *listener = listener_new(&o, &e);
    assert_non_null(listener);
    for (size_t count = batch; count <= batch + 1; count++) {
        for (size_t i = 0; i < count; i++) {
            int fd = socket(AF_INET, SOCK_STREAM, 0);
            assert_always(fd >= 0 && connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0);
            close(fd);
        }
        accepted = 0;
        for (uint64_t end = clock_now_us() + unit_patience_us(0); accepted < count && clock_now_us() < end;) {
            const unsigned before = accepted;
            uv_run(&loop, UV_RUN_NOWAIT);
            assert_true(accepted - before <= batch);
        }
        assert_int_equal(accepted, count);
    }
    listener_free(listener);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    timers_fini(&timers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_is_served_and_by_the_listener_with_its_address),
        cmocka_unit_test(a_long_queue_is_accepted_in_several_turns),
    };
    return cmocka_run_group_tests_name("listener", tests, NULL, NULL);
}
