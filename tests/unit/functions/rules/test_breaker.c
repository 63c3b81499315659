/* test_breaker.c: a node is passed over when it answers nothing at all, not when calls of a slow function run out of time;
 * and no breaker outlives its node. */
#include "unit.h"

#include <stdio.h>

#include "functions/rules/breaker.h"

#define A SLICE_LIT("a@h")
#define B SLICE_LIT("b@h")

enum { COOLDOWN_US = 1000, QUESTION = 1 };

/* The one question under way, and what becomes of questions. */
static struct {
    struct breakers *b;
    struct timers timers;
    struct buf out;
    call_done_fn *done;
    void *owner;
    unsigned asked, cancelled, opened, closed;
    enum call_outcome refused; /* CALL_RETURN: the question can be sent */
} world;

static struct buf *begin(void *ctx, struct slice node, struct slice module, struct slice function, uint32_t nargs,
                         enum call_outcome *why)
{
    (void)ctx;
    assert_true(node.len && slice_is(module, "erlang") && slice_is(function, "node") && nargs == 0);
    *why = world.refused;
    return world.refused == CALL_RETURN ? &world.out : NULL;
}

static handle_t commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    (void)ctx;
    (void)tag;
    assert_true(timeout_us > 0);
    world.done = done;
    world.owner = owner;
    world.asked++;
    return QUESTION;
}

static void cancel(void *ctx, handle_t call)
{
    (void)ctx;
    assert_int_equal(call, QUESTION);
    world.done = NULL;
    world.cancelled++;
}

static void changed(void *ctx, struct slice node, bool is_open)
{
    assert_ptr_equal(ctx, &world);
    assert_true(node.len > 0);
    *(is_open ? &world.opened : &world.closed) += 1;
}

static int setup(void **state)
{
    static const struct call_ops call = {.begin = begin, .commit = commit, .cancel = cancel};
    const struct breaker_options o = {3, COOLDOWN_US, &world.timers, &call, changed, &world};
    (void)state;
    memset(&world, 0, sizeof(world));
    timers_init(&world.timers, 1000000);
    buf_init(&world.out, 0);
    world.b = breakers_new(&o);
    return world.b ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    breakers_free(world.b);
    assert_int_equal(timers_next(&world.timers), UINT64_MAX);
    timers_fini(&world.timers);
    return 0;
}

static void unanswered(struct slice node, unsigned times)
{
    while (times-- > 0)
        breaker_unanswered(world.b, node);
}

static void answer(enum call_outcome outcome)
{
    call_done_fn *done = world.done;
    assert_non_null(done);
    world.done = NULL;
    done(world.owner, 0, outcome, SLICE_NONE);
}

static void pass_us(uint64_t us)
{
    timers_run(&world.timers, world.timers.now_us + us, 0);
}

static void a_slow_function_closes_its_node_for_nobody(void **state)
{
    (void)state;
    for (unsigned i = 1; i <= 10; i++) {
        unanswered(A, 5); /* in one turn of the loop, for all that the node can help it */
        assert_int_equal(world.asked, i);
        assert_true(breaker_allows(world.b, A));
        answer(i % 2 ? CALL_RETURN : CALL_EXIT);
        assert_true(breaker_allows(world.b, A));
    }
    assert_int_equal(world.opened, 0);
}

static void a_node_that_answers_nothing_is_passed_over_until_it_does(void **state)
{
    (void)state;
    unanswered(A, 3);
    answer(CALL_TIMEOUT);
    assert_false(breaker_allows(world.b, A));
    assert_true(breaker_allows(world.b, B));
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(world.asked, i + 1);
        pass_us(COOLDOWN_US); /* it is asked again, whether or not any client comes */
        assert_false(breaker_allows(world.b, A));
        answer(i < 2 ? CALL_TIMEOUT : CALL_RETURN);
    }
    assert_true(breaker_allows(world.b, A));
    assert_true(world.opened == 1 && world.closed == 1);
    assert_int_equal(breakers_open(world.b), 0);
}

static void any_answer_begins_the_count_anew(void **state)
{
    (void)state;
    unanswered(A, 2);
    breaker_answered(world.b, A);
    unanswered(A, 2);
    unanswered(B, 2);
    assert_int_equal(world.asked, 0);
    unanswered(A, 1);
    breaker_answered(world.b, A); /* the question is no longer needed */
    assert_int_equal(world.cancelled, 1);
    unanswered(A, 3);
    answer(CALL_TIMEOUT);
    breaker_answered(world.b, A); /* a call of before */
    assert_true(breaker_allows(world.b, A) && world.closed == 1);
}

static void one_that_takes_no_question_is_passed_over_and_one_that_is_gone_is_forgotten(void **state)
{
    (void)state;
    world.refused = CALL_BUSY;
    unanswered(A, 3);
    assert_false(breaker_allows(world.b, A));
    world.refused = CALL_NODEDOWN;
    pass_us(COOLDOWN_US);
    assert_true(breaker_allows(world.b, A));
    assert_int_equal(breakers_open(world.b), 0);
}

/* Names that come once and never again leave nothing behind, in whatever state they went */
static void no_breaker_outlives_its_node(void **state)
{
    struct breaker_info info;
    size_t pos = 0;
    (void)state;
    for (unsigned i = 0; i < 30000; i++) {
        char name[32];
        snprintf(name, sizeof(name), "pod%u@h", i);
        unanswered(slice_str(name), 1 + i % 3);
        if (i % 6 == 2)
            answer(CALL_TIMEOUT);
        breaker_node_down(world.b, slice_str(name));
    }
    assert_false(breakers_next(world.b, &pos, &info));
    assert_int_equal(breakers_open(world.b), 0);
    assert_int_equal(world.opened, world.closed);
    unanswered(A, 3); /* and there is room for the next */
    answer(CALL_TIMEOUT);
    assert_false(breaker_allows(world.b, A));
}

static void breakers_are_shown(void **state)
{
    struct breaker_info info;
    (void)state;
    for (unsigned i = 0; i < 5; i++) {
        static const enum breaker_state want[] = {BREAKER_CLOSED, BREAKER_CLOSED, BREAKER_CLOSED, BREAKER_OPEN, BREAKER_TRYING};
        size_t pos = 0;
        if (i < 3)
            unanswered(A, 1);
        else if (i == 3)
            answer(CALL_TIMEOUT);
        else
            pass_us(COOLDOWN_US);
        assert_true(breakers_next(world.b, &pos, &info));
        assert_slice_is(info.node, "a@h");
        assert_int_equal(info.state, want[i]);
        assert_int_equal(info.failures, i < 3 ? i + 1 : 3);
        assert_false(breakers_next(world.b, &pos, &info));
    }
    assert_int_equal(breakers_open(world.b), 1);
}

int main(void)
{
#define TEST(t) cmocka_unit_test_setup_teardown(t, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_slow_function_closes_its_node_for_nobody),
        TEST(a_node_that_answers_nothing_is_passed_over_until_it_does),
        TEST(any_answer_begins_the_count_anew),
        TEST(one_that_takes_no_question_is_passed_over_and_one_that_is_gone_is_forgotten),
        TEST(no_breaker_outlives_its_node),
        TEST(breakers_are_shown),
    };
    return cmocka_run_group_tests_name("breaker", tests, NULL, NULL);
}
