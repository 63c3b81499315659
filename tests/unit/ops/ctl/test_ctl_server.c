/* test_ctl_server.c: the command line's socket, and the tables that it shows, with a store of functions and no server. */
#define _GNU_SOURCE
#include "unit.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "ops/ctl/ctl.h"
#include "ops/facts/facts.h"
#include "cluster/otp/rpc_server.h"
#include "term_text.h"

enum { CLIENTS = 2 };

static uv_loop_t loop;
static struct timers timers;
static struct metrics metrics;
static struct facts facts;
static struct rpc_table no_functions;
static struct ctl_server *ctl;
static char dir[32], path[64];

static struct ctl_server *start(struct err *e)
{
    const struct ctl_options o = {
        .path = path, .max_clients = CLIENTS, .loop = &loop, .timers = &timers, .facts = &facts, .rpc = &no_functions};
    return ctl_server_new(&o, e);
}

static int setup(void **state)
{
    static const struct node_identity self = {.name = "gw@127.0.0.1"};
    struct err e = {0};
    (void)state;
    snprintf(dir, sizeof(dir), "/tmp/test_ctl_server.XXXXXX");
    if (!mkdtemp(dir) || uv_loop_init(&loop) != 0)
        return -1;
    snprintf(path, sizeof(path), "%s/ctl.sock", dir);
    timers_init(&timers, clock_now_us());
    facts = (struct facts){.self = &self, .metrics = &metrics, .timers = &timers, .db = config_db_new(&metrics, 1000)};
    log_set_level(LOG_ERROR);
    ctl = start(&e);
    return ctl && facts.db ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    ctl_server_free(ctl);
    config_db_free(facts.db);
    timers_fini(&timers);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop) == 0 && rmdir(dir) == 0 ? 0 : -1;
}

static int client(void)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    memcpy(to.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof(to)), 0);
    return fd;
}

static void turn(void)
{
    timers_run(&timers, clock_now_us(), 0);
    uv_run(&loop, UV_RUN_NOWAIT);
}

/* What a client is told before the connection ends. */
static const char *answer(int fd)
{
    static char text[256 * 1024];
    size_t len = 0;
    ssize_t n = -1;
    for (int turns = 0; turns < 10000 && n != 0; turns++) {
        turn();
        n = read(fd, text + len, sizeof(text) - 1 - len);
        if (n < 0 && errno == ECONNRESET) /* what it had sent was not read */
            n = 0;
        len += n > 0 ? (size_t)n : 0;
    }
    text[len] = '\0';
    close(fd);
    if (n != 0)
        fail_msg("still open after \"%s\"", text);
    return text;
}

static const char *ask(const char *line)
{
    int fd = client();
    assert_int_equal(write(fd, line, strlen(line)), strlen(line));
    return answer(fd);
}

static void put_function(const char *type)
{
    static struct fun_config_reasons why;
    struct buf term;
    buf_init(&term, 0);
    struct fun_config *fc = fun_config_from_term(config_term(&term, "request_type", type, NULL), SLICE_NONE, &why);
    assert_non_null(fc);
    assert_int_equal(config_db_put(facts.db, fc, SLICE_LIT("source")), BG_OK);
    fun_config_unref(fc);
    buf_fini(&term);
}

static void it_answers_line_by_line_and_is_private(void **state)
{
    struct stat st;
    (void)state;
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    assert_string_equal(ask("{\"command\":\"log-level\"}\n"), "{\"value\":\"error\"}\n{\"end\":true}\n");
    assert_string_equal(ask("{\"command\":\"nope\"}\n"), "{\"error\":\"unknown command \\\"nope\\\"\"}\n");
    assert_string_equal(ask("{\"command\":\"flows\",\"args\":[\"a\",\"b\"]}\n"), "{\"error\":\"usage: flows [SERVICE]\"}\n");
    assert_non_null(strstr(ask("rubbish\n"), "{\"error\":"));
}

static void a_table_comes_row_by_row(void **state)
{
    (void)state;
    assert_string_equal(ask("{\"command\":\"flows\"}\n"), "{\"end\":true}\n");
    put_function("\"a\"");
    const char *got = ask("{\"command\":\"flows\"}\n");
    const char *row = "{\"row\":{\"service\":\"user\",\"request_type\":\"a\",\"version\":null,";
    assert_int_equal(strncmp(got, row, strlen(row)), 0);
    assert_non_null(strstr(got, "\"state\":\"enabled\""));
    assert_non_null(strstr(got, "}}\n{\"end\":true}\n"));
    assert_string_equal(ask("{\"command\":\"flows\",\"args\":[\"nobody\"]}\n"), "{\"end\":true}\n");
}

static void a_long_table_comes_whole(void **state)
{
    enum { ROWS = 999 };
    unsigned rows = 0;
    char type[16];
    (void)state;
    for (int i = 0; i < ROWS; i++) {
        snprintf(type, sizeof(type), "\"t%d\"", i);
        put_function(type);
    }
    for (const char *p = ask("{\"command\":\"flows\"}\n"); (p = strstr(p, "{\"row\":")) != NULL; p++)
        rows++;
    assert_int_equal(rows, ROWS);
}

static void a_table_of_what_is_not_there_is_refused(void **state)
{
    (void)state;
    assert_string_equal(ask("{\"command\":\"limits\"}\n"), "{\"error\":\"this part of the gateway is switched off\"}\n");
}

static void too_many_are_told_so_or_wait(void **state)
{
    int fd[CLIENTS + 3];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(fd); i++)
        fd[i] = client();
    for (size_t i = CLIENTS; i < ARRAY_SIZE(fd); i++)
        assert_string_equal(answer(fd[i]), "{\"error\":\"too many command lines at a time\"}\n");
    close(fd[0]);
    turn();
    turn();
    assert_string_equal(ask("{\"command\":\"flows\"}\n"), "{\"end\":true}\n");
    close(fd[1]);
}

static void too_long_a_request_is_refused(void **state)
{
    static char big[256 * 1024];
    int fd = client();
    (void)state;
    memset(big, 'x', sizeof(big));
    for (int i = 0; i < 40; i++) {
        (void)!send(fd, big, sizeof(big), MSG_NOSIGNAL);
        turn();
    }
    assert_non_null(strstr(answer(fd), "the request is too long"));
}

static void a_socket_left_behind_is_replaced_and_a_living_one_is_not(void **state)
{
    struct err e = {.text = ""};
    (void)state;
    assert_null(start(&e));
    assert_non_null(strstr(e.text, "another gateway answers there"));
    ctl_server_free(ctl);
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    memcpy(at.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof(at)), 0);
    close(fd); /* as after kill -9: the file stays, nobody listens */
    ctl = start(&e);
    assert_non_null(ctl);
    ctl_server_free(ctl);
    fclose(fopen(path, "w"));
    ctl = start(&e);
    assert_null(ctl);
    assert_non_null(strstr(e.text, "is no socket"));
    unlink(path);
}

static void it_ends_while_clients_wait(void **state)
{
    int fd[CLIENTS + 3];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(fd); i++)
        fd[i] = client();
    turn();
    ctl_server_free(ctl);
    ctl = NULL;
    for (size_t i = 0; i < ARRAY_SIZE(fd); i++)
        close(fd[i]);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(it_answers_line_by_line_and_is_private),
        T(a_table_comes_row_by_row),
        T(a_long_table_comes_whole),
        T(a_table_of_what_is_not_there_is_refused),
        T(too_many_are_told_so_or_wait),
        T(too_long_a_request_is_refused),
        T(a_socket_left_behind_is_replaced_and_a_living_one_is_not),
        T(it_ends_while_clients_wait),
    };
    return cmocka_run_group_tests_name("ctl_server", tests, NULL, NULL);
}
