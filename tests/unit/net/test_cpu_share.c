/* test_cpu_share.c: how the loop's time is divided among addresses (W-8100 to W-8104), with a held clock. */
#include "unit.h"

#include <stdio.h>

#include "base/log.h"
#include "net/cpu_share.h"

enum { CLIENTS = 2000, OFFICE = 1, NEIGHBOUR = 2, COST_US = 1000, PER_SHARE = CPU_SHARE_US / COST_US };

struct client {
    struct cpu_waiter waiter;
    uint32_t cost_us;
    uint32_t served_as; /* its place in the order of service, from 1 on; 0 until it is served */
};

static struct {
    uint64_t clock_us;
    struct timers timers;
    struct metrics metrics;
    struct cpu_shares shares;
    struct client clients[CLIENTS];
    uint32_t arrived;
    uint32_t served;
} w;

uint64_t held_clock_us(void) __asm__("__wrap_clock_now_us");
uint64_t held_clock_us(void)
{
    return w.clock_us;
}

static void serve(struct cpu_waiter *waiter)
{
    struct client *c = container_of(waiter, struct client, waiter);
    assert_int_equal(c->served_as, 0);
    c->served_as = ++w.served;
    w.clock_us += c->cost_us;
}

static struct slice address(const struct cpu_waiter *waiter)
{
    (void)waiter;
    return SLICE_LIT("192.0.2.7");
}

/* A new connection has an event. */
static struct client *arrive(uint32_t key, uint32_t cost_us)
{
    static const struct cpu_waiter_ops ops = {.serve = serve, .address = address};
    struct client *c = &w.clients[w.arrived++];
    cpu_waiter_init(&c->waiter, &ops);
    c->waiter.key = key;
    c->cost_us = cost_us;
    if (!cpu_share_defer(&w.shares, &c->waiter)) {
        uint64_t since_us = w.clock_us;
        serve(&c->waiter);
        cpu_share_charge(&w.shares, &c->waiter, since_us);
    }
    return c;
}

static void arrive_many(uint32_t key, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        arrive(key, COST_US);
}

/* Returns how many waiters the end of the turn has served. */
static uint32_t end_turn(void)
{
    uint32_t before = w.served;
    cpu_shares_end_turn(&w.shares);
    w.timers.now_us = w.clock_us;
    return w.served - before;
}

static int start(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    w.clock_us = w.timers.now_us = UINT32_MAX - 20000; /* A waiter's 32 bits of time wrap around in each test. */
    cpu_shares_init(&w.shares, &w.timers, &w.metrics);
    log_set_level(LOG_ERROR);
    return 0;
}

static void an_address_gets_its_share_of_each_turn_in_order(void **state)
{
    (void)state;
    arrive_many(OFFICE, 3 * PER_SHARE);
    assert_int_equal(w.served, PER_SHARE);
    assert_int_equal(w.metrics.value[METRIC_CLIENT_CPU_WAITS], 2 * PER_SHARE);
    assert_int_equal(end_turn(), 0);
    const struct client *late = arrive(OFFICE, COST_US);
    assert_int_equal(late->served_as, 0);
    assert_int_equal(end_turn(), PER_SHARE);
    assert_int_equal(end_turn(), PER_SHARE);
    assert_int_equal(end_turn(), 1);
    for (uint32_t i = 0; i < w.arrived; i++)
        assert_int_equal(w.clients[i].served_as, i + 1);
    assert_false(cpu_shares_end_turn(&w.shares));
}

static void a_costly_event_is_the_only_one_of_its_turn(void **state)
{
    (void)state;
    for (int i = 0; i < 5; i++)
        arrive(OFFICE, 14 * CPU_SHARE_US);
    assert_int_equal(w.served, 1);
    assert_int_equal(end_turn(), 0);
    for (int i = 0; i < 4; i++)
        assert_int_equal(end_turn(), 1);
}

static void others_never_wait_for_it_even_in_the_same_set(void **state)
{
    (void)state;
    arrive_many(OFFICE, 2 * PER_SHARE);
    for (uint32_t i = 1; i <= 100; i++)
        assert_int_not_equal(arrive(OFFICE + i * CPU_SHARE_SETS, 1)->served_as, 0);
    assert_int_equal(arrive(OFFICE, 1)->served_as, 0);
}

static void cheap_neighbours_do_not_make_the_table_forget_a_costly_address(void **state)
{
    (void)state;
    arrive(OFFICE, CPU_SHARE_US);
    for (uint32_t i = 1; i <= 100; i++)
        arrive(OFFICE + i * CPU_SHARE_SETS, 1);
    assert_int_equal(arrive(OFFICE, 1)->served_as, 0);
}

static void more_costly_addresses_than_a_set_holds_are_all_served(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3 * CPU_SHARES_PER_SET; i++)
        arrive_many(OFFICE + i * CPU_SHARE_SETS, 2 * PER_SHARE);
    for (int turns = 0; w.served < w.arrived; turns++) {
        assert_in_range(turns, 0, 6 * CPU_SHARES_PER_SET);
        end_turn();
    }
}

static void an_exempt_connection_never_waits(void **state)
{
    (void)state;
    arrive_many(CPU_KEY_EXEMPT, 10 * PER_SHARE);
    assert_int_equal(w.served, w.arrived);
}

static void in_a_storm_those_that_wait_together_get_as_much_as_all_others(void **state)
{
    enum { STORM = 200 };
    (void)state;
    arrive_many(OFFICE, 450);
    arrive_many(NEIGHBOUR, 450);
    assert_int_equal(end_turn(), 0);
    for (uint32_t i = 0; i < STORM; i++)
        arrive(NEIGHBOUR + 1 + i, COST_US);
    assert_int_equal(end_turn(), STORM);
    assert_int_equal(end_turn(), 2 * PER_SHARE);
}

static void a_connection_that_closes_is_not_served(void **state)
{
    (void)state;
    arrive_many(OFFICE, PER_SHARE);
    struct client *closed = arrive(OFFICE, COST_US);
    cpu_waiter_cancel(&closed->waiter);
    assert_int_equal(end_turn() + end_turn(), 0);
    assert_int_not_equal(arrive(OFFICE, COST_US)->served_as, 0);
}

static void a_socket_stays_in_the_poll_only_during_a_short_wait(void **state)
{
    (void)state;
    arrive(OFFICE, CPU_SHARE_US);
    const struct client *c = arrive(OFFICE, COST_US);
    w.timers.now_us += CPU_SHARE_PARK_US - 1;
    assert_false(cpu_waiter_is_parked(&c->waiter, &w.timers));
    w.timers.now_us++;
    assert_true(cpu_waiter_is_parked(&c->waiter, &w.timers));
}

static void each_served_event_advances_a_heartbeat_that_has_begun(void **state)
{
    _Atomic uint64_t beat_us = 0;
    (void)state;
    w.shares.heartbeat_us = &beat_us;
    arrive(CPU_KEY_EXEMPT, COST_US);
    assert_int_equal(beat_us, 0);
    beat_us = 1000;
    arrive(CPU_KEY_EXEMPT, COST_US);
    arrive_many(OFFICE, 2 * PER_SHARE);
    end_turn();
    end_turn();
    end_turn();
    assert_int_equal(beat_us, 1000 + 1 + 2 * PER_SHARE);
}

static int count_lines_with(FILE *log, const char *text)
{
    char line[512];
    int count = 0;
    assert_int_equal(fseek(log, 0, SEEK_SET), 0);
    while (fgets(line, sizeof(line), log))
        count += strstr(line, text) != NULL;
    return count;
}

static void the_log_names_an_address_that_waits_for_long_but_not_for_each_wait(void **state)
{
    FILE *log = tmpfile();
    (void)state;
    log_open(fileno(log));
    log_set_level(LOG_WARNING);
    arrive_many(OFFICE, CLIENTS);
    while (w.served < 900)
        end_turn();
    assert_int_equal(count_lines_with(log, "peer="), 0);
    while (w.served < w.arrived)
        end_turn();
    log_open(2);
    assert_in_range(count_lines_with(log, "peer=192.0.2.7 waited_ms=1"), 1, 20);
    assert_int_equal(fclose(log), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(an_address_gets_its_share_of_each_turn_in_order, start),
        cmocka_unit_test_setup(a_costly_event_is_the_only_one_of_its_turn, start),
        cmocka_unit_test_setup(others_never_wait_for_it_even_in_the_same_set, start),
        cmocka_unit_test_setup(cheap_neighbours_do_not_make_the_table_forget_a_costly_address, start),
        cmocka_unit_test_setup(more_costly_addresses_than_a_set_holds_are_all_served, start),
        cmocka_unit_test_setup(an_exempt_connection_never_waits, start),
        cmocka_unit_test_setup(in_a_storm_those_that_wait_together_get_as_much_as_all_others, start),
        cmocka_unit_test_setup(a_connection_that_closes_is_not_served, start),
        cmocka_unit_test_setup(a_socket_stays_in_the_poll_only_during_a_short_wait, start),
        cmocka_unit_test_setup(each_served_event_advances_a_heartbeat_that_has_begun, start),
        cmocka_unit_test_setup(the_log_names_an_address_that_waits_for_long_but_not_for_each_wait, start),
    };
    return cmocka_run_group_tests_name("cpu_share", tests, NULL, NULL);
}
