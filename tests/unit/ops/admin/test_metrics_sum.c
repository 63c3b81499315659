/* test_metrics_sum.c: one page of metrics from those of several processes. */
#include "unit.h"

#include "ops/admin/metrics_sum.h"

#define HEAD(name, type) "# HELP " name " help\n# TYPE " name " " type "\n"
#define CALLS HEAD("beamgate_calls_total", "counter")
#define BYTES HEAD("beamgate_bytes_total", "counter")
#define MINUTE_US UINT64_C(60000000)

static struct metrics_sum *sum;
static struct buf out;

static int setup(void **state)
{
    (void)state;
    sum = metrics_sum_new(2);
    return sum ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    metrics_sum_free(sum);
    buf_fini(&out);
    return 0;
}

static void take(uint32_t source, const char *page)
{
    assert_int_equal(metrics_sum_take(sum, source, slice_str(page), 0), BG_OK);
}

static void assert_page(uint64_t now_us, const char *want)
{
    buf_reset(&out);
    metrics_sum_write(sum, now_us, &out);
    assert_slice_is(buf_slice(&out), want);
}

static void a_counter_outlives_its_process(void **state)
{
    (void)state;
    take(0, CALLS "beamgate_calls_total 5\n");
    take(1, CALLS "beamgate_calls_total 7\n");
    take(1, CALLS "beamgate_calls_total 8\n");
    assert_page(0, CALLS "beamgate_calls_total 13\n");
    metrics_sum_forget(sum, 1);
    take(1, CALLS "beamgate_calls_total 9\n");
    assert_page(0, CALLS "beamgate_calls_total 22\n");
    metrics_sum_forget(sum, 0);
    metrics_sum_forget(sum, 1);
    assert_page(60 * MINUTE_US, CALLS "beamgate_calls_total 22\n");
}

static void the_counter_of_a_node_may_begin_anew_and_is_dropped_in_the_end(void **state)
{
    (void)state;
    take(0, BYTES "beamgate_bytes_total{node=\"a b\"} 100\n");
    take(0, BYTES "beamgate_bytes_total{node=\"a b\"} 3\n");
    assert_page(60 * MINUTE_US, BYTES "beamgate_bytes_total{node=\"a b\"} 103\n");
    take(0, BYTES);
    assert_page(4 * MINUTE_US, BYTES "beamgate_bytes_total{node=\"a b\"} 103\n");
    assert_page(6 * MINUTE_US, BYTES);
}

#define GAUGE(name, value) HEAD(name, "gauge") name " " value "\n"
#define GAUGES(clients, configs, up)                                                                                   \
    GAUGE("beamgate_client_connected", clients) GAUGE("beamgate_configs", configs) GAUGE("beamgate_link_up", up)

static void gauges_are_those_of_the_living(void **state)
{
    (void)state;
    take(0, GAUGES("3", "20", "1"));
    take(1, GAUGES("4", "19", "0"));
    assert_page(0, GAUGES("7", "20", "0"));
    metrics_sum_forget(sum, 1);
    assert_page(0, GAUGES("3", "20", "1"));
}

static void seconds_are_added_exactly(void **state)
{
    (void)state;
    take(0, HEAD("beamgate_t", "histogram") "beamgate_t_sum 0.999999\n");
    take(1, HEAD("beamgate_t", "histogram") "beamgate_t_sum 10.000002\n");
    assert_page(0, HEAD("beamgate_t", "histogram") "beamgate_t_sum 11.000001\n");
}

static void a_wrong_line_is_reported_and_the_others_count(void **state)
{
    (void)state;
    const char *page = "early 1\n" CALLS "a NaN\nb 99999999999999999999999\nbeamgate_calls_total 1\n";
    assert_int_equal(metrics_sum_take(sum, 0, slice_str(page), 0), BG_EINVAL);
    assert_page(0, CALLS "beamgate_calls_total 1\n");
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_counter_outlives_its_process),
        TEST(the_counter_of_a_node_may_begin_anew_and_is_dropped_in_the_end),
        TEST(gauges_are_those_of_the_living),
        TEST(seconds_are_added_exactly),
        TEST(a_wrong_line_is_reported_and_the_others_count),
    };
    return cmocka_run_group_tests_name("metrics_sum", tests, NULL, NULL);
}
