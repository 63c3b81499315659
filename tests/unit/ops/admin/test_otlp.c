/* test_otlp.c: spans that no collector takes are kept up to a bound, tried again and dropped, each counted once. */
#include "unit.h"

#include <unistd.h>

#include "ops/admin/otlp.h"

enum { GIVEN = 3000, KEPT = 2048 };

static void spans_without_a_collector_are_bounded(void **state)
{
    const struct trace_span span = {.context = {.trace_id = {1}, .span_id = {2}, .sampled = true}, .start_us = 1, .end_us = 2};
    struct metrics metrics = {0};
    struct timers timers;
    uv_loop_t loop;
    (void)state;
    timers_init(&timers, 1000000);
    assert_int_equal(uv_loop_init(&loop), 0);
    const struct otlp_options o = {.loop = &loop, .timers = &timers, .metrics = &metrics, .endpoint = "http://127.0.0.1:1",
                                   .service_name = "edge", .instance = "a@h", .attributes = "region=eu"};
    struct otlp *t = otlp_new(&o);
    assert_non_null(t);
    for (int i = 0; i < GIVEN; i++)
        otlp_span(t, &span);
    const uint64_t *dropped = &metrics.value[METRIC_SPANS_DROPPED];
    assert_int_equal(*dropped, GIVEN - KEPT);
    for (int i = 0; i < 5000 && *dropped < GIVEN; i++) {
        uv_run(&loop, UV_RUN_NOWAIT);
        timers_run(&timers, timers.now_us + 50000, 10);
        usleep(500);
    }
    assert_int_equal(*dropped, GIVEN);
    assert_int_equal(metrics.value[METRIC_SPANS_SENT], 0);
    otlp_free(t);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    timers_fini(&timers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(spans_without_a_collector_are_bounded)};
    return cmocka_run_group_tests_name("otlp", tests, NULL, NULL);
}
