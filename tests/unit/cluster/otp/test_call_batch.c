/* test_call_batch.c: calls in batches, where the link or the runner fails between two turns (D-1401 E, E-188). */
#include "dist_world.h"

enum { CALLS = 3, NOT_ENDED = -1 };

static int outcomes[CALLS];
static handle_t runner;

static void done(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    (void)owner;
    (void)value;
    assert_int_equal(outcomes[tag], NOT_ENDED);
    outcomes[tag] = (int)outcome;
}

static handle_t call(uint64_t tag)
{
    enum call_outcome why;
    struct buf *b =
        remote_call_begin(world.rc, SLICE_LIT("svc@h"), CALL_BATCH, SLICE_LIT("m"), SLICE_LIT("f"), 1, &why);
    assert_non_null(b);
    term_put_uint(b, tag);
    return remote_call_commit(world.rc, 1000000, done, NULL, tag);
}

static void end_turn(void)
{
    timers_run(&world.timers, world.timers.now_us, 0);
}

static void answer(handle_t to, const char *term)
{
    feed(textf("{22,<svc@h:9.0>,%s}", calls_pid()), textf("{%llu,%s}", (unsigned long long)to, term));
}

static void answer_by_itself(handle_t to, const char *reason)
{
    struct buf encoded = {0}, message = {0};
    term_put_version(&encoded);
    put_text(&encoded, reason);
    term_put_tuple(&message, 2);
    term_put_uint(&message, to);
    term_put_binary(&message, buf_slice(&encoded));
    assert_true(remote_call_on_message(world.rc, world.l, SLICE_NONE, buf_slice(&message)));
    buf_fini(&encoded);
    buf_fini(&message);
}

static struct term_ref ref_of_runner(struct buf *b)
{
    struct term_ref ref;
    node_put_ref(&fake_self, b, runner);
    struct term_reader r = term_reader(buf_slice(b));
    assert_int_equal(term_read_ref(&r, &ref), BG_OK);
    return ref;
}

/* The handles are those that an empty table gives in this order. */
static int setup(void **state)
{
    struct buf ref_bytes = {0}, pid = {0};
    int rc = world_setup(state);
    for (unsigned i = 0; i < CALLS; i++)
        outcomes[i] = NOT_ENDED;
    world.l->discard = true;
    remote_call_cancel(world.rc, call(0));
    answer(handle_make(0, 1), "<svc@h:50.0>");
    handle_t early = call(0);
    end_turn();
    answer(handle_make(1, 2), "loaded");
    remote_call_cancel(world.rc, early);
    runner = handle_make(2, 2);
    const struct term_ref ref = ref_of_runner(&ref_bytes);
    put_text(&pid, "<svc@h:9.0>");
    assert_true(remote_call_on_spawn_reply(world.rc, world.l, &ref, buf_slice(&pid)));
    world.l->discard = false;
    buf_fini(&ref_bytes);
    buf_fini(&pid);
    return rc;
}

static void expect_batch(handle_t first, handle_t second)
{
    expect_sent(world.l, textf("{2,'',<svc@h:9.0>} | {%llu,[{%llu,m,f,[0]},{%llu,m,f,[1]}]}",
                               (unsigned long long)runner, (unsigned long long)first, (unsigned long long)second));
    expect_nothing(world.l);
}

static void the_calls_of_a_turn_leave_together_when_no_time_has_passed(void **state)
{
    (void)state;
    assert_int_equal(remote_calls_in_flight(world.rc), 0);
    assert_true(timers_next(&world.timers) == UINT64_MAX);
    handle_t first = call(0), second = call(1);
    expect_nothing(world.l);
    end_turn();
    expect_batch(first, second);
    answer(runner, textf("[{%llu,system_limit},{%llu,sent}]", (unsigned long long)first, (unsigned long long)second));
    assert_int_equal(outcomes[0], CALL_BUSY);
    assert_int_equal(outcomes[1], NOT_ENDED);
    answer_by_itself(second, textf("{%llu,exit,gone}", (unsigned long long)second));
    assert_int_equal(outcomes[1], CALL_EXIT);
    assert_int_equal(world.metrics.value[METRIC_CALLS_STALE], 0);
}

/* A hook that nobody waits for may be called in a gateway's last turn. */
static void a_flush_sends_them_at_once_also_a_cancelled_one(void **state)
{
    (void)state;
    handle_t first = call(0), second = call(1);
    remote_call_cancel(world.rc, first);
    remote_calls_flush(world.rc);
    expect_batch(first, second);
    end_turn();
    expect_nothing(world.l);
}

static void a_batch_that_the_link_refuses_has_not_run_and_is_not_sent_later(void **state)
{
    (void)state;
    (void)call(2);
    world.l->refuse = true;
    end_turn();
    assert_int_equal(outcomes[2], CALL_BUSY);
    world.l->refuse = false;
    handle_t first = call(0), second = call(1);
    end_turn();
    expect_batch(first, second);
}

static void only_what_has_left_may_have_run_when_the_runner_ends(void **state)
{
    struct buf ref_bytes = {0};
    const struct term_ref ref = ref_of_runner(&ref_bytes);
    (void)state;
    handle_t first = call(0), second = call(1);
    end_turn();
    expect_batch(first, second);
    (void)call(2);
    assert_true(remote_call_on_monitor_exit(world.rc, world.l, &ref, SLICE_LIT("w\6killed")));
    assert_int_equal(outcomes[0], CALL_BADRPC);
    assert_int_equal(outcomes[1], CALL_BADRPC);
    assert_int_equal(outcomes[2], CALL_BUSY);
    assert_int_equal(remote_calls_in_flight(world.rc), 0);
    buf_fini(&ref_bytes);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_calls_of_a_turn_leave_together_when_no_time_has_passed),
        TEST(a_flush_sends_them_at_once_also_a_cancelled_one),
        TEST(a_batch_that_the_link_refuses_has_not_run_and_is_not_sent_later),
        TEST(only_what_has_left_may_have_run_when_the_runner_ends),
    };
    return cmocka_run_group_tests_name("call_batch", tests, NULL, NULL);
}
