/* test_request_waits.c: requests that wait for earlier ones (E-012), and pieces that wait for their client (E-154). */
#include "fake_world.h"

#include "base/outcomes.h"

#define ASK(type, id) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"" id "\"}"

enum { KEPT_BYTES = 1024 * 1024, PIECE_BYTES = 1000 };

static struct fake_world world;
static bool behind;

static bool is_behind(void *ctx, handle_t channel)
{
    (void)ctx;
    (void)channel;
    return behind;
}

static bool is_read_only(void *ctx, const struct fun_config *fc)
{
    (void)ctx;
    return slice_is(fc->request_type, "read");
}

static void adjust(struct gateway_options *o)
{
    o->is_read_only = is_read_only;
    o->client.is_behind = is_behind;
    o->set.max_kept_bytes = KEPT_BYTES;
}

static int setup(void **state)
{
    behind = false;
    fake_world_init(&world, adjust);
    fake_function(&world, "echo", ", timeout: 1000");
    fake_function(&world, "feed", ", timeout: 1000, response_type: :stream");
    *state = &world;
    return 0;
}

static int teardown(void **state)
{
    fake_world_fini(*state);
    return 0;
}

static void pass(struct fake_world *w, uint64_t us)
{
    timers_run(&w->timers, w->timers.now_us + us, 0);
}

static void assert_last_has(const struct fake_world *w, const char *text)
{
    if (!strstr(w->frame[w->frames - 1], text))
        fail_msg("%s lacks %s", w->frame[w->frames - 1], text);
}

static void says(struct fake_world *w, const char *term)
{
    struct buf b;
    buf_init(&b, 0);
    gateway_stream_message(w->gw, w->stream_tag, term_of(&b, term));
    buf_fini(&b);
}

static void send_piece(struct fake_world *w)
{
    char term[PIECE_BYTES + 20];
    (void)snprintf(term, sizeof(term), "{:result, \"%0*d\"}", PIECE_BYTES, 0);
    says(w, term);
}

/* Afterwards there are three frames: the acknowledgement, the reply, and the result of the call. */
static void start_stream(struct fake_world *w)
{
    fake_request(w, "1", ASK("feed", "s"));
    fake_answer(w, 0, CALL_RETURN, ":started");
    behind = true;
}

static void a_timeout_lets_the_next_request_begin_with_its_full_time(void **state)
{
    struct fake_world *w = *state;
    w->rules.in_order = true;
    fake_request(w, "1", ASK("echo", "a"));
    fake_request(w, "2", ASK("echo", "b"));
    pass(w, 1000000);
    assert_int_equal(w->calls, 1);
    fake_answer(w, 0, CALL_TIMEOUT, NULL);
    pass(w, 1);
    assert_int_equal(w->calls, 2);
    assert_int_equal(w->call[1].timeout_us, 1000000);
}

static void a_line_of_refusals_takes_a_turn_of_the_loop_each(void **state)
{
    struct fake_world *w = *state;
    w->rules.in_order = true;
    fake_request(w, "1", ASK("echo", "a"));
    for (int i = 0; i < 50; i++)
        fake_request(w, "2", ASK("unknown", "b"));
    assert_int_equal(w->frames, 0);
    fake_answer(w, 0, CALL_RETURN, "1");
    for (uint32_t answered = 1; answered <= 51; answered++) {
        assert_int_equal(w->frames, 2 * answered);
        pass(w, 1);
    }
}

/* E-8650 */
static void only_writes_hold_up_others_and_a_live_result_waits_for_nothing(void **state)
{
    struct fake_world *w = *state;
    w->rules.in_order = w->rules.orders_only_writes = true;
    fake_function(w, "read", ", timeout: 1000");
    fake_function(w, "row", ", beamgate_expose: :anyone");
    fake_function(w, "row:changes", ", beamgate_expose: :anyone, response_type: :stream, beamgate_twin: true");
    fake_request(w, "1", ASK("read", "a"));
    fake_request(w, "2", ASK("echo", "b"));
    fake_request(w, "3", ASK("read", "c"));
    fake_request(w, "4", ASK("row", "d"));
    fake_request(w, "5", ASK("echo", "e"));
    fake_request(w, "6", ASK("echo", "f"));
    pass(w, 1);
    assert_int_equal(w->calls, 3); /* a, b and d */
    fake_answer(w, 1, CALL_RETURN, "1");
    for (int turn = 0; turn < 3; turn++)
        pass(w, 1);
    assert_int_equal(w->calls, 5); /* c and e */
    fake_answer(w, 4, CALL_RETURN, "1");
    pass(w, 1);
    assert_int_equal(w->calls, 6);
}

static void a_running_stream_holds_up_no_request(void **state)
{
    struct fake_world *w = *state;
    w->rules.in_order = true;
    fake_request(w, "1", ASK("feed", "s"));
    fake_request(w, "2", ASK("echo", "a"));
    assert_int_equal(w->calls, 2);
}

/* E-149 */
static void a_complete_stream_outlasts_its_timeout_and_its_producer(void **state)
{
    struct fake_world *w = *state;
    start_stream(w);
    says(w, "{:result, 1}");
    says(w, "{:last_result, 2}");
    gateway_stream_down(w->gw, w->stream_tag, "it has ended");
    pass(w, 5000000);
    assert_int_equal(w->frames, 3);
    behind = false;
    pass(w, 10000);
    assert_int_equal(w->frames, 5);
    assert_last_has(w, "\"success\":true,\"result\":2");
    assert_int_equal(gateway_in_flight(w->gw), 0);
}

/* E-149 */
static void what_was_sent_in_time_comes_before_the_timeout(void **state)
{
    struct fake_world *w = *state;
    start_stream(w);
    says(w, "{:result, 1}");
    pass(w, 5000000);
    says(w, "{:last_result, 2}");
    behind = false;
    pass(w, 10000);
    assert_int_equal(w->frames, 5);
    assert_non_null(strstr(w->frame[3], "\"result\":1"));
    assert_last_has(w, "Stream timed out");
}

static void only_a_stream_that_times_out_without_data_is_a_failure(void **state)
{
    struct fake_world *w = *state;
    struct outcomes outcomes = {&w->timers, OUTCOME_STEP_US, calloc(1, outcome_pages_size(1)), 1, 0, NULL};
    struct outcome_row row;
    w->metrics.outcomes = &outcomes;
    for (int has_data = 1; has_data >= 0; has_data--) {
        fake_request(w, "1", ASK("feed", "s"));
        fake_answer(w, w->calls - 1, CALL_RETURN, ":started");
        if (has_data)
            says(w, "{:result, 1}");
        pass(w, 1100000);
        assert_last_has(w, "Stream timed out");
        assert_true(outcome_next_row(&outcomes, 1u << ATTEMPT_CALL, &(uint32_t){0}, &row));
        assert_int_equal(row.counts[OUTCOME_OK], 1);
        assert_int_equal(row.counts[OUTCOME_FAILED], !has_data);
    }
    w->metrics.outcomes = NULL;
    free(outcomes.pages);
}

static void a_backlog_is_passed_on_in_slices(void **state)
{
    struct fake_world *w = *state;
    start_stream(w);
    for (int i = 0; i < 200; i++)
        send_piece(w);
    behind = false;
    pass(w, 1);
    assert_in_range(w->frames, 4, 100);
    for (int i = 0; i < 10; i++)
        pass(w, 1);
    assert_int_equal(w->frames, 203);
    assert_true(w->metrics.value[METRIC_REQUESTS_KEPT_BYTES] < 4096);
}

/* E-138 */
static void a_backlog_takes_no_more_than_its_share(void **state)
{
    struct fake_world *w = *state;
    uint64_t most = 0;
    start_stream(w);
    for (int i = 0; i < KEPT_BYTES / PIECE_BYTES && gateway_in_flight(w->gw) > 0; i++) {
        most = w->metrics.value[METRIC_REQUESTS_KEPT_BYTES];
        send_piece(w);
    }
    assert_last_has(w, "Internal Server Error");
    assert_in_range(most, KEPT_BYTES * 2 / 5, KEPT_BYTES * 3 / 5);
    assert_int_equal(w->metrics.value[METRIC_REQUESTS_KEPT_BYTES], 0);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_timeout_lets_the_next_request_begin_with_its_full_time),
        TEST(a_line_of_refusals_takes_a_turn_of_the_loop_each),
        TEST(a_running_stream_holds_up_no_request),
        TEST(only_writes_hold_up_others_and_a_live_result_waits_for_nothing),
        TEST(a_complete_stream_outlasts_its_timeout_and_its_producer),
        TEST(what_was_sent_in_time_comes_before_the_timeout),
        TEST(only_a_stream_that_times_out_without_data_is_a_failure),
        TEST(a_backlog_is_passed_on_in_slices),
        TEST(a_backlog_takes_no_more_than_its_share),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
