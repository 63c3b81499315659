/* test_otlp.c: spans that no collector takes are kept up to a bound, and tried again for as long as it is away. */
#include "unit.h"

#include <arpa/inet.h>
#include <unistd.h>

#include "ops/admin/otlp.h"
#include "thresholds.h"

enum { GIVEN = 3000, KEPT = 2048, ATTEMPTS = 16, DOUBLINGS = 6 };
enum { STEP_US = 250000, TIMEOUT_US = 10000000, PAUSE_MAX_US = 30000000 };

/* Returns a socket that listens on loopback and does not block. */
static int listen_as_collector(char *url, size_t size)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(at);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(fd, 8), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &len), 0);
    snprintf(url, size, "http://127.0.0.1:%u", ntohs(at.sin_port));
    return fd;
}

static void spans_without_a_collector_are_bounded(void **state)
{
    const struct trace_span span = {.context = {.trace_id = {1}, .span_id = {2}, .sampled = true}, .start_us = 1, .end_us = 2};
    struct metrics metrics = {0};
    struct timers timers;
    uv_loop_t loop;
    char url[32];
    int collector = listen_as_collector(url, sizeof(url));
    (void)state;
    timers_init(&timers, 1000000);
    assert_int_equal(uv_loop_init(&loop), 0);
    const struct otlp_options o = {.loop = &loop, .timers = &timers, .metrics = &metrics, .endpoint = url,
                                   .service_name = "edge", .instance = "a@h", .attributes = "region=eu"};
    struct otlp *t = otlp_new(&o);
    assert_non_null(t);
    for (int i = 0; i < GIVEN; i++)
        otlp_span(t, &span);
    const uint64_t *dropped = &metrics.value[METRIC_SPANS_DROPPED];
    assert_int_equal(*dropped, GIVEN - KEPT);
    /* The collector hangs up at once. The attempts take minutes on the test's clock. */
    uint64_t least_us = UINT64_MAX, most_us = 0, due_us = 0;
    for (unsigned attempts = 0; attempts < ATTEMPTS && *dropped < GIVEN;) {
        uv_run(&loop, UV_RUN_NOWAIT);
        uint64_t pause_us = timers_next(&timers) - timers.now_us;
        if (attempts >= DOUBLINGS && pause_us > TIMEOUT_US && timers_next(&timers) != due_us) {
            due_us = timers_next(&timers);
            least_us = pause_us < least_us ? pause_us : least_us;
            most_us = pause_us > most_us ? pause_us : most_us;
        }
        timers_run(&timers, timers.now_us + STEP_US, 10);
        int fd = accept(collector, NULL, NULL);
        if (fd < 0) {
            usleep(500);
            continue;
        }
        close(fd);
        attempts++;
    }
    assert_int_equal(*dropped, GIVEN - KEPT);
    assert_true(least_us + STEP_US < most_us && most_us <= PAUSE_MAX_US); /* The longest pauses have jitter. */
    close(collector);
    assert_int_equal(metrics.value[METRIC_SPANS_SENT], 0);
    otlp_free(t);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    timers_fini(&timers);
}

static void enough_spans_do_not_wait_for_more(void **state)
{
    const struct trace_span span = {.context = {.trace_id = {1}, .span_id = {2}, .sampled = true}};
    struct metrics metrics = {0};
    struct timers timers;
    uv_loop_t loop;
    char url[32];
    int collector = listen_as_collector(url, sizeof(url));
    (void)state;
    timers_init(&timers, 1000000);
    assert_int_equal(uv_loop_init(&loop), 0);
    const struct otlp_options o = {.loop = &loop, .timers = &timers, .metrics = &metrics, .endpoint = url,
                                   .service_name = "edge", .instance = "a@h", .attributes = "region=eu"};
    struct otlp *t = otlp_new(&o);
    for (size_t left = threshold("c_src/ops/admin/otlp.c", "SPANS_ENOUGH"); left > 0; left--) {
        otlp_span(t, &span);
        assert_int_equal(timers_next(&timers) > timers.now_us + STEP_US, left > 1);
    }
    close(collector);
    otlp_free(t);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    timers_fini(&timers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spans_without_a_collector_are_bounded),
        cmocka_unit_test(enough_spans_do_not_wait_for_more),
    };
    return cmocka_run_group_tests_name("otlp", tests, NULL, NULL);
}
