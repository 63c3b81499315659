/* test_usage.c: what the program says it takes, without a server. */
#include "unit.h"

#include "linux_only.h"

#include "ops/facts/usage.h"

static struct metrics metrics;
static struct node_identity self;
static struct facts facts;

static int setup(void **state)
{
    (void)state;
    metrics = (struct metrics){0};
    facts = (struct facts){.metrics = &metrics, .started_us = clock_now_us() - 5000000};
    facts.processes = process_table_new(&self, NULL, &metrics, 10);
    return facts.processes ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    process_table_free(facts.processes);
    return 0;
}

/* Observer draws their ratio. */
static void the_loop_is_never_busier_than_time_allows(void **state)
{
    (void)state;
    assert_in_range(usage_cpu(&facts).total_us, 5000000, 60000000);
    facts.started_us = clock_now_us();
    struct cpu_usage u = usage_cpu(&facts);
    assert_true(u.busy_us <= u.total_us);
}

static void memory_is_all_there_is_and_its_kinds(void **state)
{
    static const struct process_ops ops = {.kind = "channel"};
    (void)state;
    uint64_t before = usage_memory(&facts).bytes[MEMORY_PROCESSES];
    assert_int_not_equal(process_start(facts.processes, &ops, NULL), HANDLE_NONE);
    metrics.value[METRIC_CLIENT_BUFFERED_BYTES] = 7;
    struct memory_usage m = usage_memory(&facts);
    assert_true(m.bytes[MEMORY_PROCESSES] > before);
    assert_int_equal(m.bytes[MEMORY_TOTAL], m.bytes[MEMORY_PROCESSES] + m.bytes[MEMORY_SYSTEM]);
    assert_int_equal(m.bytes[MEMORY_BINARY], 7);
    assert_int_equal(m.bytes[MEMORY_ETS], 0);
    skip_unless_linux("the portable forms do not know the size of the code");
    assert_in_range(m.bytes[MEMORY_CODE], 4096, m.bytes[MEMORY_TOTAL]);
}

static void traffic_is_of_clients_and_nodes(void **state)
{
    (void)state;
    metrics.value[METRIC_CLIENT_BYTES_IN] = 3;
    metrics.value[METRIC_LINK_BYTES_IN] = 4;
    metrics.value[METRIC_CLIENT_BYTES_OUT] = 5;
    metrics.value[METRIC_LINK_BYTES_OUT] = 6;
    assert_int_equal(usage_input(&facts), 7);
    assert_int_equal(usage_output(&facts), 11);
}

static void a_process_that_has_ended_takes_nothing(void **state)
{
    static const struct process_ops ops = {.kind = "channel"};
    (void)state;
    handle_t p = process_start(facts.processes, &ops, NULL);
    assert_true(usage_process(&facts, p).bytes > 0);
    process_end_atom(facts.processes, p, "normal");
    assert_null(usage_process(&facts, p).info.kind);
    assert_int_equal(usage_process(&facts, p).bytes, 0);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_loop_is_never_busier_than_time_allows),
        TEST(memory_is_all_there_is_and_its_kinds),
        TEST(traffic_is_of_clients_and_nodes),
        TEST(a_process_that_has_ended_takes_nothing),
    };
    return cmocka_run_group_tests_name("usage", tests, NULL, NULL);
}
