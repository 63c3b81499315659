/* test_exposition.c: the text that Prometheus reads. */
#include "unit.h"

#include "ops/admin/exposition.h"

static struct buf out, labels;
static struct exposition text = {.out = &out}, open_metrics = {.out = &out, .open_metrics = true};

static int setup(void **state)
{
    (void)state;
    buf_init(&out, 0);
    buf_init(&labels, 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    buf_fini(&out);
    buf_fini(&labels);
    return 0;
}

static void a_counter_has_help_type_and_samples(void **state)
{
    (void)state;
    exposition_family(&text, EXPOSED_COUNTER, SLICE_LIT("calls_total"), "remote calls sent");
    exposition_number(&text, SLICE_LIT("calls_total"), SLICE_LIT(""), 7);
    exposition_number(&text, SLICE_LIT("calls_total"), SLICE_LIT("a=\"b\""), UINT64_MAX);
    exposition_end(&text);
    assert_slice_is(buf_slice(&out), "# HELP beamgate_calls_total remote calls sent\n"
                                     "# TYPE beamgate_calls_total counter\n"
                                     "beamgate_calls_total 7\n"
                                     "beamgate_calls_total{a=\"b\"} 18446744073709551615\n");
}

/* Its families of counters have no _total, and it has an end. */
static void open_metrics_differs_where_it_must(void **state)
{
    (void)state;
    exposition_family(&open_metrics, EXPOSED_COUNTER, SLICE_LIT("process_cpu_seconds_total"), "cpu");
    exposition_time(&open_metrics, SLICE_LIT("process_cpu_seconds_total"), SLICE_LIT(""), 1500);
    exposition_end(&open_metrics);
    assert_slice_is(buf_slice(&out), "# HELP process_cpu_seconds cpu\n"
                                     "# TYPE process_cpu_seconds counter\n"
                                     "process_cpu_seconds_total 0.001500\n"
                                     "# EOF\n");
}

/* What a service calls itself is its own affair; one name must not cost the whole page. */
static void labels_of_strangers_are_escaped(void **state)
{
    (void)state;
    exposition_label(&labels, "service", SLICE_LIT("a\"b\\c\nd\x01\0e"));
    exposition_label(&labels, "node", SLICE_LIT("\xff\xc3\xa4\xc3"));
    exposition_label(&labels, "empty", SLICE_NONE);
    assert_slice_is(buf_slice(&labels), "service=\"a\\\"b\\\\c\\nd\xef\xbf\xbd\xef\xbf\xbd" "e\","
                                        "node=\"\xef\xbf\xbd\xc3\xa4\xef\xbf\xbd\",empty=\"\"");
}

static void the_buckets_of_a_histogram_add_up(void **state)
{
    struct histogram h = {0};
    char bound[16];
    const char *p;
    unsigned n = 0;
    (void)state;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++)
        histogram_add(&h, histogram_bound_us[i]);
    histogram_add(&h, 60000000);
    exposition_histogram(&text, SLICE_LIT("t_seconds"), SLICE_LIT("a=\"b\""), &h);
    buf_putc(&out, '\0');
    for (p = (const char *)out.data; (p = strstr(p, "le=\"")) != NULL; n++) {
        unsigned count;
        assert_int_equal(sscanf(p, "le=\"%15[^\"]\"} %u\n", bound, &count), 2);
        assert_int_equal(count, n + 1);
        if (n < HISTOGRAM_BOUNDS)
            assert_int_equal((unsigned)(strtod(bound, NULL) * 1000000 + 0.5), histogram_bound_us[n]);
        else
            assert_string_equal(bound, "+Inf");
        p++;
    }
    assert_int_equal(n, HISTOGRAM_BOUNDS + 1);
    assert_non_null(strstr((const char *)out.data, "beamgate_t_seconds_sum{a=\"b\"} 87.769250\n"
                                                   "beamgate_t_seconds_count{a=\"b\"} 19\n"));
}

static void a_percentile_is_the_bound_of_its_bucket(void **state)
{
    struct histogram h = {0}, other = {0};
    (void)state;
    assert_int_equal(histogram_percentile_us(&h, 99), 0);
    for (int i = 0; i < 98; i++)
        histogram_add(&h, 300);
    histogram_add(&other, 2600);
    histogram_add(&other, 99000000);
    histogram_merge(&h, &other);
    assert_int_equal(histogram_count(&h), 100);
    assert_int_equal(histogram_percentile_us(&h, 50), 500);
    assert_int_equal(histogram_percentile_us(&h, 99), 5000);
    assert_int_equal(histogram_percentile_us(&h, 100), 10000000);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_counter_has_help_type_and_samples),
        TEST(open_metrics_differs_where_it_must),
        TEST(labels_of_strangers_are_escaped),
        TEST(the_buckets_of_a_histogram_add_up),
        TEST(a_percentile_is_the_bound_of_its_bucket),
    };
    return cmocka_run_group_tests_name("exposition", tests, NULL, NULL);
}
