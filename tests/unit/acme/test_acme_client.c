/* test_acme_client.c: the authority hears of no attempt that a restart would forget, whatever the disk does. */
#define _GNU_SOURCE /* nftw */
#include "faulty_disk.h"

#include "base/file.h"
#include "c_src/server/credentials/acme_client.h"
#include "net/http_client.h"

enum { SECOND_US = 1000000, TURNS_MAX = 60000 };

static struct server server;
static struct server_config config;
static bool has_asked;

int note_request(struct http_client *c, struct slice body) __asm__("__wrap_http_client_send");
int note_request(struct http_client *c, struct slice body)
{
    (void)c, (void)body;
    has_asked = true;
    return BG_OK;
}

bool serves_nothing(const struct server *s) __asm__("__wrap_certificates_serve_acme");
bool serves_nothing(const struct server *s)
{
    (void)s;
    return false;
}

static void start(void)
{
    static char host[] = "shop.test", url[] = "https://127.0.0.1/directory", *hosts[] = {host};
    struct err e;
    assert_null(http_client_unavailable()); /* This loads libcurl. */
    disk_begin();
    config.acme = (struct acme_settings){.hosts = hosts, .hosts_count = 1, .url = url, .authority_folder = disk.folder};
    server.config = &config;
    has_asked = false;
    assert_int_equal(uv_loop_init(&server.loop), 0);
    timers_init(&server.timers, SECOND_US);
    assert_int_equal(acme_client_start(&server, &e), BG_OK);
    disk_fail_at(0);
}

static void stop(void)
{
    acme_client_stop(&server);
    disk.is_stalled = false;
    uv_run(&server.loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&server.loop), 0);
    timers_fini(&server.timers);
    disk_end();
}

/* Each turn is a second for the client, and gives its thread a moment. */
static void turn(void)
{
    timers_run(&server.timers, server.timers.now_us + SECOND_US, 10);
    uv_run(&server.loop, UV_RUN_NOWAIT);
    usleep(1000);
}

static void assert_attempt_is_stored_before_the_request(void)
{
    static struct acme_state stored;
    struct buf text = {0};
    char path[128];
    for (int i = 0; i < TURNS_MAX && !has_asked; i++)
        turn();
    assert_true(has_asked);
    (void)snprintf(path, sizeof(path), "%s/state.json", disk.folder);
    assert_int_equal(file_read_disk(path, 65536, &text, NULL, NULL), BG_OK);
    assert_int_equal(acme_state_decode(buf_slice(&text), &stored, NULL), BG_OK);
    assert_int_equal(stored.attempts.count, 1);
    assert_false(disk.has_renamed_unsynced);
    buf_fini(&text);
}

static void a_failed_write_is_repeated_before_the_request(void **state)
{
    unsigned step = 0;
    (void)state;
    for (bool has_failed = true; has_failed; stop()) {
        start();
        disk_fail_at(++step);
        assert_attempt_is_stored_before_the_request();
        has_failed = disk.has_failed;
    }
    assert_true(step > 5);
}

static void a_slow_write_holds_up_the_request_but_not_the_loop_or_a_stop(void **state)
{
    (void)state;
    for (int stops_early = 0; stops_early < 2; stops_early++) {
        start();
        disk.is_stalled = true;
        for (int i = 0; i < TURNS_MAX && !disk.is_waiting; i++)
            turn();
        for (int i = 0; i < 100; i++)
            turn();
        assert_true(disk.is_waiting && !has_asked);
        disk.is_stalled = stops_early;
        if (!stops_early)
            assert_attempt_is_stored_before_the_request();
        stop();
        assert_int_equal(has_asked, !stops_early);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_write_is_repeated_before_the_request),
        cmocka_unit_test(a_slow_write_holds_up_the_request_but_not_the_loop_or_a_stop),
    };
    return cmocka_run_group_tests_name("acme_client", tests, NULL, NULL);
}
