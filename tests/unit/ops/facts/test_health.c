/* Findings in time and among workers (O-160), and the activity that the console shows (O-161). */
#include "unit.h"

#include "codec/json/json.h"
#include "functions/rules/args.h"
#include "ops/facts/activity.h"
#include "ops/facts/facts.h"
#include "ops/facts/health.h"

#define SECOND_US UINT64_C(1000000)

/* Each worker's one check reports its first `wrong` subjects, after ten seconds. */
static struct {
    struct timers timers;
    struct metrics metrics;
    struct health_page pages[3];
    struct health *workers[3];
    uint32_t wrong[3];
    const uint32_t *strict; /* the worker for which all are errors */
    const char *text;
    uint32_t seen;
    struct finding first, last;
    struct activity_page activity[2];
} world;

static void run(void *wrong, struct health *h)
{
    health_begin(h, "demo", 10);
    for (uint32_t i = 0; i < *(uint32_t *)wrong; i++)
        (i == 1 || wrong == world.strict ? health_error : health_warning)(h, slice_make(&i, sizeof(i)), "%s",
                                                                          world.text);
}

static struct health *start(uint32_t i)
{
    return health_new(
        &(struct health_options){&world.timers, &world.metrics, world.pages, 3, i, run, &world.wrong[i], NULL});
}

static int setup(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    world.timers.now_us = 100 * SECOND_US;
    world.text = "It is wrong.";
    for (uint32_t i = 0; i < 3; i++)
        world.workers[i] = start(i);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3; i++)
        health_free(world.workers[i]);
    return 0;
}

static void pass(int seconds)
{
    for (; seconds > 0; seconds--) {
        world.timers.now_us += SECOND_US;
        for (uint32_t i = 0; i < 3; i++)
            health_update(world.workers[i]);
    }
}

static void note(void *ctx, const struct finding *f)
{
    (void)ctx;
    if (world.seen++ == 0)
        world.first = *f;
    world.last = *f;
}

static uint32_t shown_by(uint32_t worker)
{
    world.seen = 0;
    health_each(world.workers[worker], note, NULL);
    return world.seen;
}

static void a_finding_must_last_without_a_break_and_is_cured_at_once(void **state)
{
    (void)state;
    for (int deploy = 0; deploy < 3; deploy++) {
        world.wrong[0] = 0;
        pass(1);
        world.wrong[0] = 1;
        pass(10);
        assert_int_equal(shown_by(0), 0);
    }
    pass(1);
    assert_int_equal(shown_by(0), 1);
    world.wrong[0] = 0;
    assert_int_equal(shown_by(0), 0);
}

static void every_worker_shows_each_finding_once_and_errors_first(void **state)
{
    (void)state;
    world.wrong[1] = 2;
    world.wrong[2] = 3;
    pass(11);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(shown_by(i), 3);
        assert_true(world.first.is_error && !world.last.is_error);
    }
    world.timers.now_us += 5 * SECOND_US;
    assert_int_equal(shown_by(0), 0); /* The others have been killed. */
}

static void a_finding_stays_while_its_workers_are_replaced(void **state)
{
    (void)state;
    world.wrong[0] = world.wrong[1] = world.wrong[2] = 1;
    pass(11);
    for (uint32_t i = 0; i < 3; i++) {
        health_free(world.workers[i]);
        world.workers[i] = start(i);
        pass(1);
        assert_int_equal(shown_by(i), 1);
    }
}

static void findings_are_bounded_in_number_and_length(void **state)
{
    char text[2 * FINDING_TEXT_BYTES + 1] = "";
    (void)state;
    for (size_t i = 0; i + 2 < sizeof(text); i++)
        text[i] = "\xc3\xa9"[i % 2];
    world.text = text;
    world.wrong[0] = 1000;
    pass(11);
    assert_int_equal(shown_by(1), FINDINGS_PER_CHECK + 1);
    assert_int_equal(strlen(world.first.text), FINDING_TEXT_BYTES - 2);
    assert_non_null(strstr(world.last.text, "has 980 more findings"));
}

static void a_subject_is_shown_once_if_workers_differ_about_its_severity(void **state)
{
    (void)state;
    world.wrong[0] = world.wrong[1] = 1;
    world.strict = &world.wrong[1];
    pass(12);
    for (uint32_t worker = 0; worker < 3; worker++) {
        assert_int_equal(shown_by(worker), 1);
        assert_true(world.first.is_error);
    }
}

static void a_counter_grows_for_ten_seconds(void **state)
{
    struct health *h = world.workers[0];
    (void)state;
    assert_false(health_counter_grows(h, METRIC_REQUESTS_TIMEOUT));
    for (int second = 0; second < 12; second++, pass(1)) {
        metric_add(&world.metrics, METRIC_REQUESTS_TIMEOUT, second == 0);
        assert_int_equal(health_counter_grows(h, METRIC_REQUESTS_TIMEOUT), second < 10);
    }
}

static void the_history_has_the_last_quarter_of_an_hour(void **state)
{
    struct activity a = {.pages = world.activity, .pages_count = 2, .own = &world.activity[1]};
    struct buf out = {0}, wanted = {0};
    (void)state;
    for (uint64_t second = 0; second < 3000; second++) {
        metric_add(&world.metrics, METRIC_REQUESTS_OK, second / ACTIVITY_STEP_S);
        if (second / ACTIVITY_STEP_S != 500)
            activity_sample(&a, &(struct facts){.metrics = &world.metrics}, second * SECOND_US);
    }
    activity_put_history(&a, 3001 * SECOND_US, &out);
    for (int step = 600 - ACTIVITY_STEPS; step < 600; step++) {
        buf_putc(&wanted, wanted.len ? ',' : '[');
        if (step == 500)
            buf_puts(&wanted, "null");
        else
            buf_printf(&wanted, "{\"clients\":0,\"requests\":%d,\"refusals\":0,\"failures\":0}",
                       (step == 501 ? 500 + 501 : step) * ACTIVITY_STEP_S);
    }
    buf_puts(&wanted, "]}");
    assert_true(out.len > wanted.len);
    assert_memory_equal(out.data + out.len - wanted.len, wanted.data, wanted.len);
    buf_fini(&wanted);
    buf_fini(&out);
}

static void a_failure_with_any_bytes_is_cut_and_stays_json(void **state)
{
    const struct activity a = {.pages = world.activity, .pages_count = 2};
    char bytes[1000];
    struct buf out = {0};
    (void)state;
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (char)(i % 255 + 1);
    recent_failure_add(&world.activity[1].failures, &(struct failure_texts){.reason = {bytes, sizeof(bytes)}});
    activity_put_failures(&a, clock_now_us(), &out);
    struct json_reader reader = json_reader(buf_slice(&out));
    struct slice value;
    struct err e;
    assert_int_equal(json_value(&reader, &(struct json_limits){.max_depth = 10}, &value, &e), BG_OK);
    assert_int_equal(value.len, out.len);
    assert_in_range(out.len, 400, 1500);
    buf_fini(&out);
}

static void of_a_message_about_arguments_only_declared_names_are_kept(void **state)
{
    static const char *const rows[][2] = {
        {"invalid argument type for \"a\", expected :num, got \"secret\"", "invalid argument type for \"a\""},
        {"invalid datetime format for \"at\": :invalid_format", "invalid datetime format for \"at\""},
        {"extra arguments for \"add\", extra: [\"secret\"]", "extra arguments for \"add\""},
        {"unsupported type of \"secret\" in list", ""},
        {"expected a map, got: \"invalid secret\"", ""},
        {"nested map string value exceeds max byte size for key \"secret\"", ""},
        {"", ""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_true(slice_is(args_message_head(slice_str(rows[i][0])), rows[i][1]));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_finding_must_last_without_a_break_and_is_cured_at_once),
        TEST(every_worker_shows_each_finding_once_and_errors_first),
        TEST(a_finding_stays_while_its_workers_are_replaced),
        TEST(findings_are_bounded_in_number_and_length),
        TEST(a_subject_is_shown_once_if_workers_differ_about_its_severity),
        TEST(a_counter_grows_for_ten_seconds),
        TEST(the_history_has_the_last_quarter_of_an_hour),
        TEST(a_failure_with_any_bytes_is_cut_and_stays_json),
        TEST(of_a_message_about_arguments_only_declared_names_are_kept),
    };
    return cmocka_run_group_tests_name("health", tests, NULL, NULL);
}
