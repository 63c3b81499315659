/* test_request_share.c: what all share is given out by asker: one takes all that he may, and another is still served. */
#include "unit.h"

#include "fake_world.h"

#define ASK(type, id, more) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"" id "\"" more "}"

enum { ASKERS = 4 };

struct fixture {
    struct fake_world w;
    struct asker asker[ASKERS];
    struct request_list list[ASKERS]; /* a channel of each */
};

static int setup(void **state)
{
    static struct fixture f;
    *state = &f;
    return 0;
}

static void begin(struct fixture *f, void (*adjust)(struct gateway_options *o))
{
    fake_world_init(&f->w, adjust);
    fake_function(&f->w, "sync", "");
    fake_function(&f->w, "later", ", response_type: :async");
    fake_function(&f->w, "stream", ", response_type: :stream, timeout: 3000");
    fake_function(&f->w, "guarded", ", permission_callback: {P, :ask, []}");
    for (int i = 0; i < ASKERS; i++) {
        asker_init(&f->asker[i], (uint64_t)i + 1, i % 2);
        request_list_init(&f->list[i]);
        f->list[i].asker = &f->asker[i];
    }
}

static void finish(struct fixture *f)
{
    for (int i = 0; i < ASKERS; i++) {
        gateway_channel_closed(f->w.gw, &f->list[i]);
        for (int k = 0; k < COMMON_KINDS; k++)
            assert_int_equal(f->asker[i].held[k], 0);
    }
    assert_int_equal(f->w.metrics.value[METRIC_REQUESTS_KEPT_BYTES], 0);
    fake_world_fini(&f->w);
}

static void ask(struct fixture *f, int who, const char *payload)
{
    gateway_request(f->w.gw, 10 + (handle_t)who, &f->list[who], &f->w.session, &f->w.rules, SLICE_LIT("1"), slice_str(payload), NULL);
}

/* True when the call that this begins is the newest. */
static bool is_served(struct fixture *f, int who, const char *payload)
{
    uint32_t calls = f->w.calls;
    ask(f, who, payload);
    return f->w.calls == calls + 1;
}

static bool last_frame_says(const struct fixture *f, uint32_t back, const char *text)
{
    return strstr(f->w.frame[f->w.frames - back], text) != NULL;
}

static void forget_frames(struct fixture *f)
{
    while (f->w.frames > 0)
        free(f->w.frame[--f->w.frames]);
}

static void pass_ms(struct fixture *f, uint64_t ms)
{
    timers_run(&f->w.timers, f->w.timers.now_us + ms * 1000, 0);
}

/* -- the rule ---- */

static void fill(struct asker *a, struct common *c, size_t n)
{
    while (asker_fits(a, c, n))
        asker_take(a, c, n);
}

static void one_gets_half_two_a_third_each_and_a_newcomer_finds_room(void **state)
{
    (void)state;
    struct common c = {COMMON_QUEUE, 1000, 0};
    struct asker a[20];
    for (size_t i = 0; i < ARRAY_SIZE(a); i++)
        asker_init(&a[i], i + 1, false);
    fill(&a[0], &c, 1);
    assert_int_equal(a[0].held[COMMON_QUEUE], 500);
    for (size_t i = 1; i < ARRAY_SIZE(a); i++) {
        assert_true(asker_fits(&a[i], &c, 1)); /* at once, whoever took what */
        asker_take(&a[i], &c, 1);
        asker_give(&a[i], &c, 1);
        if (i < 4) /* the first shrinks as he gives back */
            fill(&a[i], &c, 1);
    }
    for (size_t i = 0; i < 4; i++)
        asker_give(&a[i], &c, a[i].held[COMMON_QUEUE]);
    assert_int_equal(c.used, 0);
    for (int step = 0; step < 1000; step++) /* who come together get the same */
        for (int i = 0; i < 2; i++)
            if (asker_fits(&a[i], &c, 1))
                asker_take(&a[i], &c, 1);
    assert_in_range(a[0].held[COMMON_QUEUE], 333, 334);
    assert_in_range(a[1].held[COMMON_QUEUE], 333, 334);
}

/* -- requests ---- */

static void ten_of_each(struct gateway_options *o)
{
    o->set.max_in_flight = 20;
    o->set.async_limit = 10;
    o->set.async_queue = 10;
    o->set.queue_timeout_ms = 2000;
}

static void one_who_has_all_he_may_in_flight_leaves_room(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    for (int i = 0; i < 30; i++)
        ask(f, 0, ASK("sync", "r", ""));
    assert_int_equal(f->w.calls, 10);
    assert_true(last_frame_says(f, 2, "Service temporarily unavailable") && last_frame_says(f, 2, "\"can_retry\":true"));
    for (int i = 1; i < ASKERS; i++)
        assert_true(is_served(f, i, ASK("sync", "r", "")));
    finish(f);
}

#define REFUSED ASK("told", "r", ",\"args\":{\"user_id\":\"u2\"}")

/* E-044: also of requests that are refused, which are in flight for no time at all */
static void one_who_has_all_after_hooks_he_may_leaves_room(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    fake_function(&f->w, "told", ", check_permission: {:arg, \"user_id\"}, after_execute: {H, :after}");
    for (int i = 0; i < 30; i++)
        ask(f, 0, REFUSED);
    assert_int_equal(f->w.calls, 10);
    assert_int_equal(f->w.metrics.value[METRIC_AFTER_HOOKS_DROPPED], 20);
    gateway_channel_closed(f->w.gw, &f->list[0]); /* who comes again has no new share */
    assert_false(is_served(f, 0, REFUSED));
    for (int i = 1; i < ASKERS; i++)
        assert_true(is_served(f, i, REFUSED));
    fake_answer(&f->w, 0, CALL_RETURN, ":ok");
    assert_false(is_served(f, 0, REFUSED));
    for (uint32_t i = 1; i < 7; i++)
        fake_answer(&f->w, i, CALL_RETURN, ":ok");
    assert_true(is_served(f, 0, REFUSED));
    finish(f);
}

/* A client that leaves while its answers wait for the hook leaves no more hooks behind than any other. */
static void hooks_that_a_client_leaves_behind_are_in_his_share(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    fake_function(&f->w, "told", ", after_execute: {H, :after}");
    for (uint32_t round = 0; round < 2; round++) {
        for (int i = 0; i < 10; i++)
            ask(f, 0, ASK("told", "r", ""));
        for (uint32_t i = 0; i < 10; i++)
            fake_answer(&f->w, 20 * round + i, CALL_RETURN, "1");
        assert_int_equal(f->w.calls, 20 * (round + 1));
        gateway_channel_closed(f->w.gw, &f->list[0]);
        assert_int_equal(f->w.cancelled, 10 * round);
    }
    finish(f);
}

static void one_who_has_all_places_he_may_leaves_some(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    for (int i = 0; i < 30; i++)
        ask(f, 0, ASK("later", "r", ""));
    assert_int_equal(f->w.calls, 5);
    assert_int_equal(f->asker[0].held[COMMON_QUEUE], 5);
    for (int i = 1; i < ASKERS; i++) {
        assert_true(is_served(f, i, ASK("later", "r", "")));
        assert_true(is_served(f, i, ASK("stream", "s", "")));
        fake_answer(&f->w, f->w.calls - 1, CALL_RETURN, "1");
    }
    finish(f);
}

/* E-153: a stream that waits for its producer does no work */
static void streams_need_a_place_for_their_first_call_only(void **state)
{
    struct fixture *f = *state;
    uint32_t idle;
    begin(f, ten_of_each);
    for (int i = 0; i < 10; i++) {
        assert_true(is_served(f, 0, ASK("stream", "s", "")));
        fake_answer(&f->w, f->w.calls - 1, CALL_RETURN, "1");
    }
    assert_int_equal(gateway_pool(f->w.gw, true, &idle).running, 10);
    assert_int_equal(idle, 10);
    assert_true(is_served(f, 1, ASK("later", "r", "")));
    finish(f);
}

static void those_who_wait_are_served_in_turn(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    for (int who = 0; who < 3; who++) /* 5, 3 and 1 run: 1 is free, for somebody who has none */
        for (int i = 0; i < 6 - who * 2; i++)
            ask(f, who, ASK("later", "r", ""));
    size_t queued[3];
    for (int i = 0; i < 3; i++)
        queued[i] = f->asker[i].held[COMMON_QUEUE];
    assert_true(queued[0] > 0 && queued[1] > 0);
    for (uint32_t n = 0; f->asker[1].held[COMMON_QUEUE] > 0; n++) {
        assert_true(n < 5); /* the first has more, and came first */
        fake_answer(&f->w, n, CALL_RETURN, "1");
    }
    finish(f);
}

static void who_has_no_place_in_time_is_told(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    for (int i = 0; i < 5; i++)
        ask(f, 0, ASK("later", "r", ""));
    ask(f, 0, ASK("later", "late", ""));
    ask(f, 0, ASK("later", "later still", ""));
    uint32_t frames = f->w.frames;
    pass_ms(f, 1900);
    assert_int_equal(f->w.frames, frames);
    fake_answer(&f->w, 0, CALL_RETURN, "1"); /* one gets it in the last moment */
    assert_int_equal(f->w.calls, 6);
    frames = f->w.frames;
    pass_ms(f, 200);
    assert_int_equal(f->w.frames, frames + 1);
    assert_true(last_frame_says(f, 1, "Service temporarily unavailable") && last_frame_says(f, 1, "\"can_retry\":true"));
    assert_int_equal(f->w.metrics.value[METRIC_REQUESTS_QUEUE_TIMEOUT], 1);
    assert_int_equal(f->w.calls, 6); /* and the end of his wait is none for who has begun */
    finish(f);
}

/* E-149: its timeout does not run while it waits for a place */
static void a_stream_has_its_whole_time_once_it_begins(void **state)
{
    struct fixture *f = *state;
    begin(f, ten_of_each);
    fake_function(&f->w, "endless", ", response_type: :stream, timeout: :infinity");
    for (int i = 0; i < 5; i++)
        ask(f, 0, ASK("endless", "r", ""));
    ask(f, 0, ASK("stream", "s", ""));
    pass_ms(f, 1900);
    fake_answer(&f->w, 0, CALL_RETURN, "1");
    fake_answer(&f->w, f->w.calls - 1, CALL_RETURN, "1");
    uint32_t frames = f->w.frames;
    pass_ms(f, 2900);
    assert_int_equal(f->w.frames, frames);
    pass_ms(f, 200);
    assert_true(last_frame_says(f, 1, "Stream timed out"));
    finish(f);
}

/* -- memory ---- */

enum { LARGE = 100000, KEPT = 1000000 };

static void little_memory(struct gateway_options *o)
{
    o->set.max_kept_bytes = KEPT;
}

/* With much in the field of that name. */
static const char *large_request(const char *type, const char *field)
{
    static char text[2 * LARGE + 200], much[LARGE + 1];
    memset(much, 'x', LARGE);
    bool is_id = strcmp(field, "request_id") == 0;
    snprintf(text, sizeof(text), "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":\"%s\",\"args\":{\"a\":\"%s\"}}", type,
             is_id ? much : "r", is_id ? "" : much);
    return text;
}

/* Whatever a request waits for and whatever makes it large, an answer, a permission or a place: its bytes are counted. */
static void one_who_keeps_all_the_memory_he_may_leaves_some(void **state)
{
    static const struct {
        const char *type, *field;
    } ways[] = {{"sync", "request_id"}, {"guarded", "args"}, {"guarded", "request_id"}, {"later", "request_id"}, {"stream", "request_id"}};
    struct fixture *f = *state;
    for (size_t way = 0; way < ARRAY_SIZE(ways); way++) {
        begin(f, little_memory);
        for (int i = 0; i < 30; i++) {
            ask(f, 0, large_request(ways[way].type, ways[way].field));
            assert_true(f->w.metrics.value[METRIC_REQUESTS_KEPT_BYTES] < KEPT * 7 / 10);
        }
        assert_in_range(f->w.calls, 2, 5);
        assert_true(last_frame_says(f, 2, "Service temporarily unavailable") && last_frame_says(f, 2, "\"can_retry\":true"));
        forget_frames(f);
        assert_true(is_served(f, 1, large_request(ways[way].type, ways[way].field)));
        assert_true(is_served(f, 2, ASK("sync", "r", "")));
        finish(f);
    }
}

/* Arguments are kept for another node or another round, which an acknowledged call may always need (E-9515). */
static void what_no_other_call_can_need_is_not_kept(void **state)
{
    static const struct {
        const char *fields;
        bool kept;
    } cases[] = {{"", false}, {", retry: 1", true}, {", response_type: :async", true}, {", nodes: [:svc@localhost]", false}};
    struct fixture *f = *state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char fields[200];
        begin(f, NULL);
        snprintf(fields, sizeof(fields), ", arg_types: %%{\"a\" => {:string, 1000000}}, arg_orders: [\"a\"]%s", cases[i].fields);
        fake_function(&f->w, "f", fields);
        assert_true(is_served(f, 0, large_request("f", "args")));
        assert_int_equal(f->w.metrics.value[METRIC_REQUESTS_KEPT_BYTES] > LARGE, cases[i].kept);
        finish(f);
    }
}

#define TEST(fn) cmocka_unit_test_setup(fn, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_gets_half_two_a_third_each_and_a_newcomer_finds_room),
        TEST(one_who_has_all_he_may_in_flight_leaves_room),
        TEST(one_who_has_all_after_hooks_he_may_leaves_room),
        TEST(hooks_that_a_client_leaves_behind_are_in_his_share),
        TEST(one_who_has_all_places_he_may_leaves_some),
        TEST(streams_need_a_place_for_their_first_call_only),
        TEST(those_who_wait_are_served_in_turn),
        TEST(who_has_no_place_in_time_is_told),
        TEST(a_stream_has_its_whole_time_once_it_begins),
        TEST(one_who_keeps_all_the_memory_he_may_leaves_some),
        TEST(what_no_other_call_can_need_is_not_kept),
    };
    return cmocka_run_group_tests_name("request_share", tests, NULL, NULL);
}
