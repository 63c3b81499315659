/* test_rpc_sync.c: a worker that has just started holds broadcasts by rpc until it has met the others. */
#include "unit.h"

#include "ops/rpc/rpc_sync.h"

enum { HOLD_MS = 2000, LOOK_MS = 5, HELD_BYTES_MAX = 16 * 1024 * 1024 };

static struct {
    struct timers timers;
    struct rpc_table table;
    struct rpc_sync *sync;
    bool has_met_others;
    unsigned callers;
    struct buf heard;   /* the first letter of each message that was broadcast */
    struct buf answers; /* for each late answer, the caller's number and the value */
} world;

/* ---- the rest of the worker ---- */

bool relay_groups_ready(const struct relay_groups *rg)
{
    (void)rg;
    return world.has_met_others;
}

void relay_groups_flush(struct relay_groups *rg)
{
    (void)rg;
}

handle_t rpc_later_begin(struct rpc_later *rl, const struct rpc_call *call, const struct rpc_waiter_ops *ops,
                         void *owner)
{
    (void)rl, (void)call, (void)ops, (void)owner;
    return ++world.callers;
}

void rpc_later_answer(struct rpc_later *rl, handle_t waiter, enum rpc_outcome outcome, struct slice value)
{
    (void)rl;
    assert_int_equal(outcome, RPC_RETURN);
    buf_printf(&world.answers, "%u", (unsigned)waiter);
    buf_add_slice(&world.answers, value);
}

static enum rpc_outcome broadcast(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    assert_slice_is(call->caller_node, "svc@h");
    buf_add(&world.heard, call->argv[0].ptr, 1);
    buf_add(out, call->argv[0].ptr, 1);
    return RPC_RETURN;
}

static int setup(void **state)
{
    static const struct rpc_entry entry = {"Elixir.Beamgate", "broadcast", 1, broadcast};
    (void)state;
    memset(&world, 0, sizeof(world));
    timers_init(&world.timers, 1);
    assert_int_equal(rpc_table_join(&world.table, &(struct rpc_group){&entry, 1, NULL}, 1), BG_OK);
    world.sync = rpc_sync_new(&(struct rpc_sync_options){.table = &world.table, .timers = &world.timers});
    assert_non_null(world.sync);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rpc_sync_free(world.sync);
    rpc_table_fini(&world.table);
    timers_fini(&world.timers);
    buf_fini(&world.heard);
    buf_fini(&world.answers);
    return 0;
}

/* Each call overwrites the arguments of the one before, as packets on a link do. */
static enum rpc_outcome ask(char letter, size_t bytes)
{
    static char packet[HELD_BYTES_MAX];
    const struct slice message = slice_make(packet, bytes);
    const struct rpc_call call = {.module = SLICE_LIT("Elixir.Beamgate"),
                                  .function = SLICE_LIT("broadcast"),
                                  .argv = &message,
                                  .argc = 1,
                                  .caller_node = SLICE_LIT("svc@h"),
                                  .shape = RPC_SHAPE_ERPC};
    struct buf out = {0};
    packet[0] = letter;
    enum rpc_outcome outcome = rpc_ask(&world.table, &call, &out);
    buf_fini(&out);
    return outcome;
}

static void expect_after_ms(unsigned ms, const char *heard, const char *answers)
{
    for (unsigned i = 0; i < ms; i++)
        timers_run(&world.timers, world.timers.now_us + 1000, 0);
    assert_slice_is(buf_slice(&world.heard), heard);
    assert_slice_is(buf_slice(&world.answers), answers);
}

/* ---- tests ---- */

static void held_calls_run_in_order_and_each_caller_gets_its_own_answer(void **state)
{
    (void)state;
    assert_int_equal(ask('a', 1), RPC_LATER);
    assert_int_equal(ask('b', 1), RPC_LATER);
    expect_after_ms(100, "", "");
    world.has_met_others = true;
    expect_after_ms(LOOK_MS, "ab", "1a2b");
}

static void a_new_call_does_not_overtake_a_held_one(void **state)
{
    (void)state;
    assert_int_equal(ask('a', 1), RPC_LATER);
    world.has_met_others = true;
    assert_int_equal(ask('b', 1), RPC_RETURN);
    expect_after_ms(1, "ab", "1a");
}

static void calls_are_held_for_two_seconds_at_most(void **state)
{
    (void)state;
    assert_int_equal(ask('a', 1), RPC_LATER);
    expect_after_ms(HOLD_MS - 1, "", "");
    expect_after_ms(LOOK_MS, "a", "1a");
    assert_int_equal(ask('b', 1), RPC_RETURN);
}

static void calls_run_at_once_when_there_is_no_room_to_hold_them(void **state)
{
    (void)state;
    assert_int_equal(ask('a', 100), RPC_LATER);
    assert_int_equal(ask('b', HELD_BYTES_MAX - 100), RPC_RETURN);
    assert_slice_is(buf_slice(&world.heard), "ab");
    expect_after_ms(HOLD_MS + LOOK_MS, "ab", "1a");
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(held_calls_run_in_order_and_each_caller_gets_its_own_answer),
        TEST(a_new_call_does_not_overtake_a_held_one),
        TEST(calls_are_held_for_two_seconds_at_most),
        TEST(calls_run_at_once_when_there_is_no_room_to_hold_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
