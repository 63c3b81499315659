/* test_request_large.c: large results (W-070), with a second thread that works only when the test lets it. */
#include "unit.h"

#include "base/blob.h"
#include "fake_world.h"

#define LARGE(n) "[" #n ", \"0123456789012345678901234567890123456789\"]"

static struct fake_world world;
static struct offloaded *job;
static struct blob *packet;

static void *pack(const struct push_form *form, struct slice text)
{
    (void)form;
    return slice_dup(text);
}

static bool push_form(void *ctx, handle_t channel, struct push_form *form)
{
    (void)ctx, (void)channel;
    buf_puts(&form->head, "packed ");
    form->pack = pack;
    return true;
}

static void push_packed(void *ctx, handle_t channel, void *frames)
{
    (void)ctx, (void)channel;
    world.frame[world.frames++] = frames;
}

static void offload(void *ctx, struct offloaded *next)
{
    (void)ctx;
    assert_null(job);
    job = next;
}

static struct blob *delivered(void *ctx)
{
    (void)ctx;
    return packet;
}

static void with_thread(struct gateway_options *o)
{
    o->client.push_form = push_form;
    o->client.push_packed = push_packed;
    o->large = (struct large_ops){.from_bytes = 40, .offload = offload, .packet = delivered};
    o->set.max_kept_bytes = 100000;
    o->set.max_stream_backlog_bytes = 200;
}

static void convert(void)
{
    struct offloaded *running = job;
    assert_non_null(running);
    job = NULL;
    running->run(running);
    running->done(running);
}

static int setup(void **state)
{
    (void)state;
    fake_world_init(&world, with_thread);
    fake_function(&world, "sync", "");
    fake_function(&world, "feed", ", response_type: :stream, timeout: 1000");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_world_fini(&world);
    if (job)
        convert();
    return 0;
}

static void ask(struct request_list *waiting, const char *type)
{
    char payload[100];
    (void)snprintf(payload, sizeof(payload), "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":1}", type);
    gateway_request(world.gw, 7, waiting, &world.session, &world.rules, SLICE_LIT("1"), slice_str(payload), NULL);
}

static void call_returns(struct request_list *waiting, const char *type, const char *term)
{
    ask(waiting, type);
    fake_answer(&world, world.calls - 1, CALL_RETURN, term);
}

static void producer_says(const char *text)
{
    struct buf b = {0};
    gateway_stream_message(world.gw, world.stream_tag, term_of(&b, text));
    buf_fini(&b);
}

static void expect_frame(uint32_t n, const char *start, const char *part)
{
    assert_true(n < world.frames);
    assert_memory_equal(world.frame[n], start, strlen(start));
    assert_non_null(strstr(world.frame[n], part));
}

/* The newest call returns a binary of this size, which lies in a packet. Returns the packet. */
static struct blob *packet_returns(size_t size)
{
    struct fake_call *c = &world.call[(world.calls - 1) % FAKE_CALLS];
    struct buf b = {0};
    char *text = memset(test_malloc(size), 'x', size);
    term_put_binary(&b, slice_make(text, size));
    test_free(text);
    struct blob *blob = packet = blob_take(&b);
    c->open = false;
    c->done(c->owner, c->tag, CALL_RETURN, blob->bytes);
    packet = NULL;
    return blob;
}

static void a_small_result_does_not_wait_for_a_large_one(void **state)
{
    (void)state;
    call_returns(&world.waiting, "sync", LARGE(1));
    call_returns(&world.waiting, "sync", "2");
    assert_int_equal(world.frames, 2);
    expect_frame(0, "push", "\"result\":2");
    convert();
    expect_frame(2, "packed", "\"result\":[1,");
    expect_frame(3, "reply", "ok");
}

static void clients_are_served_in_turn(void **state)
{
    static const char *const order[] = {"[1,", "[4,", "[2,", "[5,", "[3,"};
    struct request_list other;
    struct asker asker;
    (void)state;
    asker_init(&asker, 1, true);
    request_list_init(&other);
    other.asker = &asker;
    call_returns(&world.waiting, "sync", LARGE(1));
    call_returns(&world.waiting, "sync", LARGE(2));
    call_returns(&world.waiting, "sync", LARGE(3));
    call_returns(&other, "sync", LARGE(4));
    call_returns(&other, "sync", LARGE(5));
    for (uint32_t i = 0; i < ARRAY_SIZE(order); i++) {
        convert();
        expect_frame(2 * i, "packed", order[i]);
    }
    assert_null(job);
}

static void a_packet_is_kept_without_a_copy_within_the_share_of_its_client(void **state)
{
    (void)state;
    ask(&world.waiting, "sync");
    struct blob *kept = packet_returns(40000);
    assert_true(kept->refs > 1);
    assert_in_range(world.metrics.value[METRIC_REQUESTS_KEPT_BYTES], 40000, 42000);
    ask(&world.waiting, "sync");
    struct blob *beyond = packet_returns(40000);
    assert_int_equal(beyond->refs, 1);
    expect_frame(0, "push", "xxx");
    gateway_channel_closed(world.gw, &world.waiting);
    assert_int_equal(world.metrics.value[METRIC_REQUESTS_KEPT_BYTES], 0);
    convert();
    assert_int_equal(world.frames, 2);
    assert_int_equal(kept->refs, 1);
    blob_unref(kept);
    blob_unref(beyond);
}

static void a_conversion_outlives_the_gateway(void **state)
{
    (void)state;
    call_returns(&world.waiting, "sync", LARGE(1));
    call_returns(&world.waiting, "sync", LARGE(2));
    fake_world_fini(&world);
    convert();
    assert_null(job);
    fake_world_init(&world, NULL);
}

static void a_chunk_that_came_in_time_goes_before_the_timeout(void **state)
{
    (void)state;
    call_returns(&world.waiting, "feed", "0");
    producer_says("{:result, " LARGE(1) "}");
    timers_run(&world.timers, world.timers.now_us + 2000000, 0);
    assert_int_equal(world.frames, 3);
    convert();
    expect_frame(3, "packed", "\"result\":[1,");
    expect_frame(4, "push", "\"success\":false");
}

static void a_backlog_that_fills_is_converted_on_the_loop(void **state)
{
    (void)state;
    call_returns(&world.waiting, "feed", "0");
    producer_says("{:result, " LARGE(1) "}");
    producer_says("{:result, " LARGE(2) "}");
    producer_says("{:result, " LARGE(3) "}");
    convert();
    convert();
    expect_frame(3, "packed", "\"result\":[1,");
    expect_frame(4, "push", "\"result\":[2,");
    expect_frame(5, "packed", "\"result\":[3,");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_small_result_does_not_wait_for_a_large_one),
        TEST(clients_are_served_in_turn),
        TEST(a_packet_is_kept_without_a_copy_within_the_share_of_its_client),
        TEST(a_conversion_outlives_the_gateway),
        TEST(a_chunk_that_came_in_time_goes_before_the_timeout),
        TEST(a_backlog_that_fills_is_converted_on_the_loop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
