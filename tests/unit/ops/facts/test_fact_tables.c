/* test_fact_tables.c: what holds for every table of facts, and that a walk is as long as its reader allows. */
#include "unit.h"

#include <stdio.h>

#include "ops/facts/fact_tables.h"
#include "ops/facts/facts.h"

static struct metrics metrics;
static struct timers timers;
static struct facts facts;

static int setup(void **state)
{
    const struct rate_limiter_options o = {&metrics, RATE_BYTES_MIN, true};
    (void)state;
    timers.now_us = clock_now_us();
    facts = (struct facts){.metrics = &metrics, .timers = &timers, .limiter = rate_limiter_new(&o)};
    return facts.limiter ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    rate_limiter_free(facts.limiter);
    return 0;
}

static void limit_users(unsigned users)
{
    const struct rate_limit limit = {.key = {.kind = RATE_KEY_USER_ID}, .max_requests = 5, .window_ms = 1000};
    struct rate_result res;
    char user[16];
    assert_int_equal(rate_limiter_set_global(facts.limiter, &limit, 1, NULL), BG_OK);
    for (unsigned i = 0; i < users; i++) {
        snprintf(user, sizeof(user), "u%u", i);
        const struct rate_subject s = {.function = {SLICE_LIT("svc"), SLICE_LIT("f")}, .user_id = slice_str(user)};
        assert_int_equal(rate_limiter_check(facts.limiter, timers.now_us, &s, &res), RATE_ALLOWED);
    }
}

static void count(void *ctx, const struct fact_cell *row)
{
    assert_non_null(row);
    ++*(unsigned *)ctx;
}

static void names_are_their_own_and_columns_are_in_bounds(void **state)
{
    (void)state;
    for (size_t i = 0; i < fact_tables_count; i++) {
        const struct fact_table *t = &fact_tables[i];
        assert_ptr_equal(fact_table_find(slice_str(t->name)), t);
        assert_ptr_equal(fact_table_find_ets(slice_str(t->ets_name)), t);
        assert_in_range(t->columns_count, 1, FACT_COLUMNS_MAX);
        assert_in_range(t->keys, 1, t->object);
        assert_in_range(t->object, t->keys, t->columns_count);
    }
}

static void a_table_is_there_when_its_part_is(void **state)
{
    (void)state;
    assert_true(fact_table_exists(fact_table_find(SLICE_LIT("limits")), &facts));
    assert_false(fact_table_exists(fact_table_find(SLICE_LIT("flows")), &facts));
    assert_false(fact_table_exists(fact_table_find(SLICE_LIT("clients")), &facts));
}

static void a_walk_goes_on_where_it_stopped(void **state)
{
    const struct fact_table *t = fact_table_find(SLICE_LIT("global-counters"));
    struct fact_position pos = {0};
    unsigned rows = 0;
    (void)state;
    limit_users(25);
    assert_true(fact_table_read(t, &facts, &pos, 10, count, &rows));
    assert_int_equal(rows, 10);
    assert_true(fact_table_read(t, &facts, &pos, 10, count, &rows));
    assert_false(fact_table_read(t, &facts, &pos, 10, count, &rows));
    assert_int_equal(rows, 25);
    assert_int_equal(fact_table_size(t, &facts), 25);
    assert_true(fact_table_bytes(t, &facts) > 0);
}

/* The counters of both kinds of limits lie together: those of the other kind take time, too. */
static void what_gives_no_row_counts_as_looked_at(void **state)
{
    const struct fact_table *t = fact_table_find(SLICE_LIT("counters"));
    struct fact_position pos = {0};
    unsigned rows = 0;
    (void)state;
    limit_users(25);
    assert_true(fact_table_read(t, &facts, &pos, 10, count, &rows));
    assert_false(fact_table_read(t, &facts, &pos, 20, count, &rows));
    assert_int_equal(rows, 0);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(names_are_their_own_and_columns_are_in_bounds),
        TEST(a_table_is_there_when_its_part_is),
        TEST(a_walk_goes_on_where_it_stopped),
        TEST(what_gives_no_row_counts_as_looked_at),
    };
    return cmocka_run_group_tests_name("fact_tables", tests, NULL, NULL);
}
