/* test_metrics_page.c: the page as a whole: every family once, with all of its samples, in pieces. */
#include "unit.h"

#include <time.h>
#include <unistd.h>

#include "c_src/ops/admin/metrics_page.h"
#include "fake_world.h"
#include "functions/rules/function_times.h"
#include "thresholds.h"

static struct fake_world world;
static struct facts facts;

static int setup(void **state)
{
    const struct rate_limiter_options o = {&world.metrics, RATE_BYTES_MIN, true};
    (void)state;
    fake_world_init(&world, NULL);
    facts = (struct facts){.metrics = &world.metrics, .timers = &world.timers, .gateway = world.gw, .db = world.db,
                           .limiter = rate_limiter_new(&o), .ready = true};
    return facts.limiter ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    rate_limiter_free(facts.limiter);
    fake_world_fini(&world);
    return 0;
}

static uint64_t cpu_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* Of the last page: the processor time of its longest step, and the bytes of its largest. */
static uint64_t longest_us;
static size_t largest_step;

static struct slice chosen;

/* Terminated; the caller's to buf_fini(). */
static unsigned make_page(struct buf *out)
{
    struct metrics_page p;
    unsigned steps = 0;
    bool more = true;
    buf_init(out, 0);
    metrics_page_init(&p, &facts, false, chosen, out);
    for (longest_us = largest_step = 0; more; steps++) {
        size_t before = out->len;
        uint64_t began = cpu_us();
        more = metrics_page_step(&p);
        uint64_t took = cpu_us() - began;
        longest_us = took > longest_us ? took : longest_us;
        if (out->len - before > largest_step)
            largest_step = out->len - before;
    }
    metrics_page_fini(&p);
    buf_putc(out, '\0');
    return steps;
}

/* Prometheus takes no family twice, and promtool wants a help for each. */
static void each_family_comes_once(void **state)
{
    char head[128];
    struct buf page;
    (void)state;
    world.metrics.value[METRIC_LIMIT_JOINS] = 5;
    world.metrics.in_dry_run[METRIC_LIMIT_JOINS] = 2;
    make_page(&page);
    const char *text = (const char *)page.data;
    unsigned families = 0;
    for (const char *p = text; (p = strstr(p, "# TYPE ")) != NULL; p += 7, families++) {
        snprintf(head, sizeof(head), "%.*s", (int)strcspn(p, "\n"), p);
        if (strstr(p + 7, head))
            fail_msg("%s comes twice", head);
    }
    assert_true(families > 80);
    assert_non_null(strstr(text, "beamgate_limit_hits_total{limit=\"joins\",dry_run=\"false\"} 3\n"
                                 "beamgate_limit_hits_total{limit=\"joins\",dry_run=\"true\"} 2\n"));
    assert_non_null(strstr(text, "\",erlang_flags=\"0xd075f5fbc\"} 1\n"));
    assert_null(strstr(text, "beamgate_limit_address"));
    assert_null(strstr(text, "beamgate_-"));
    buf_fini(&page);
}

/* The caller's to buf_fini(). */
static const char *choose(const char *names, struct buf *page)
{
    chosen = slice_str(names);
    make_page(page);
    chosen = SLICE_NONE;
    return (const char *)page->data;
}

static void a_reader_can_choose_metrics(void **state)
{
    struct buf page;
    unsigned lines = 0;
    (void)state;
    world.metrics.value[METRIC_REQUESTS] = 7;
    const char *text = choose("beamgate_requests_received_total,process_max_fds,nobody", &page);
    assert_non_null(strstr(text, "\nbeamgate_requests_received_total 7\n"));
    assert_non_null(strstr(text, "\nprocess_max_fds "));
    for (const char *p = text; (p = strchr(p, '\n')) != NULL; p++)
        lines++;
    assert_int_equal(lines, 6); /* help, type and value of each */
    buf_fini(&page);

    text = choose("-requests_received_total,", &page);
    assert_null(strstr(text, "beamgate_requests_received_total"));
    assert_non_null(strstr(text, "\nprocess_max_fds "));
    buf_fini(&page);
}

static void requests_and_calls_are_timed(void **state)
{
    struct buf page;
    (void)state;
    fake_function(&world, "echo", "");
    fake_request(&world, "1", "{\"service\":\"svc\",\"request_type\":\"echo\",\"request_id\":\"r\"}");
    world.timers.now_us += 3000;
    fake_answer(&world, 0, CALL_RETURN, "{:ok, 1}");
    fake_request(&world, "2", "{\"service\":\"svc\",\"request_type\":\"none\",\"request_id\":\"r\"}");
    make_page(&page);
    const char *text = (const char *)page.data;
    static const char *const lines[] = {
        "beamgate_requests_total{result=\"ok\"} 1\n",
        "beamgate_requests_total{result=\"invalid_request\"} 1\n",
        "beamgate_request_duration_seconds_bucket{service=\"svc\",request_type=\"echo\",result=\"ok\",le=\"0.0025\"} 0\n",
        "beamgate_request_duration_seconds_bucket{service=\"svc\",request_type=\"echo\",result=\"ok\",le=\"0.005\"} 1\n",
        "beamgate_request_duration_seconds_count{service=\"_OTHER\",request_type=\"_OTHER\",result=\"invalid_request\"} 1\n",
        "beamgate_call_duration_seconds_sum{service=\"svc\",node=\"svc@localhost\"} 0.003000\n",
    };
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        if (!strstr(text, lines[i]))
            fail_msg("%s is not in\n%s", lines[i], text);
    buf_fini(&page);
}

/* Names beyond the first 200 are counted together, and a step writes one function at most: no turn of the loop takes longer
 * than 5 ms, of which other steps may have taken 1. */
static void functions_by_name_are_bounded(void **state)
{
    enum { ALL = 10000, STEP_MAX_US = 4000 };
    char type[16], payload[96];
    struct buf page;
    unsigned functions = 0;
    (void)state;
    for (unsigned i = 0; i < ALL; i++) {
        snprintf(type, sizeof(type), "f%u", i);
        fake_function(&world, type, "");
        snprintf(payload, sizeof(payload), "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":\"r\"}", type);
        fake_request(&world, "1", payload);
        fake_answer(&world, world.calls - 1, CALL_RETURN, "{:ok, 1}");
        while (world.frames)
            free(world.frame[--world.frames]);
    }
    assert_true(make_page(&page) > TIMED_FUNCTIONS_MAX);
    assert_in_range(largest_step, 1, 8 * 1024); /* less than four functions */
    print_message("%d functions: %zu bytes, longest step %llu us\n", ALL, page.len, (unsigned long long)longest_us);
    if (unit_is_timed())
        assert_true(longest_us < STEP_MAX_US);
    for (const char *p = (const char *)page.data; (p = strstr(p, "request_duration_seconds_count{")) != NULL; p++)
        functions++;
    assert_int_equal(functions, TIMED_FUNCTIONS_MAX + 1);
    assert_non_null(strstr((const char *)page.data,
                           "request_duration_seconds_count{service=\"_OTHER\",request_type=\"_OTHER\",result=\"ok\"} 9800\n"));
    buf_fini(&page);
}

static void each_row_of_a_table_comes_once_from_one_step_and_from_several(void **state)
{
    static char names[200][8];
    static struct rate_limit limits[ARRAY_SIZE(names)];
    const size_t step = threshold("c_src/ops/admin/metrics_page.c", "ROWS_A_STEP");
    const size_t counts[] = {step, step + 1, 2 * step + draw_below(step)};
    char label[32];
    struct buf page;
    struct err e;
    (void)state;
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        snprintf(names[i], sizeof(names[i]), "f%u", i);
        limits[i] =
            (struct rate_limit){{SLICE_LIT("svc"), slice_str(names[i])}, {.kind = RATE_KEY_USER_ID}, 1, 1000, false};
    }
    for (size_t k = 0; k < ARRAY_SIZE(counts); k++) {
        assert_true(counts[k] <= ARRAY_SIZE(names));
        assert_int_equal(rate_limiter_set_api(facts.limiter, limits, counts[k], &e), BG_OK);
        make_page(&page);
        for (size_t i = 0; i < counts[k]; i++) {
            snprintf(label, sizeof(label), "request_type=\"f%u\"", (unsigned)i);
            const char *row = strstr((const char *)page.data, label);
            assert_non_null(row);
            assert_null(strstr(row + 1, label));
        }
        buf_fini(&page);
    }
}

static unsigned long open_files(void)
{
    static const char name[] = "\nprocess_open_fds ";
    struct buf page;
    make_page(&page);
    const char *line = strstr((const char *)page.data, name);
    assert_non_null(line);
    const unsigned long count = strtoul(line + strlen(name), NULL, 10);
    buf_fini(&page);
    return count;
}

static void open_files_are_counted_in_one_step_and_in_several(void **state)
{
    const size_t step = threshold("c_src/ops/admin/metrics_page.c", "FILES_A_STEP");
    const unsigned long before = open_files();
    int *fds = calloc(step, sizeof(*fds));
    (void)state;
    for (size_t i = 0; i < step; i++)
        assert_true((fds[i] = dup(STDERR_FILENO)) >= 0);
    assert_int_equal(open_files(), before + step);
    for (size_t i = 0; i < step; i++)
        close(fds[i]);
    free(fds);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(each_family_comes_once),
        TEST(a_reader_can_choose_metrics),
        TEST(requests_and_calls_are_timed),
        TEST(functions_by_name_are_bounded),
        TEST(each_row_of_a_table_comes_once_from_one_step_and_from_several),
        TEST(open_files_are_counted_in_one_step_and_in_several),
    };
    return cmocka_run_group_tests_name("metrics_page", tests, NULL, NULL);
}
