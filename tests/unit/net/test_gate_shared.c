/* test_gate_shared.c: the limits for each user and address hold for all workers together (W-053). */
#include "shared_rig.h"

#include "linux_only.h"

#include "base/shared_clients.h"
#include "base/shared_table.h"
#include "net/gate.h"

static struct client_limits limits;
static struct gate *gate;
static uint64_t now_us;

static int setup(void **state)
{
    int rc = shared_setup(state);
    limit_init(&limits, &metrics);
    limits.shared = shared_clients_open(&memory, NULL);
    gate = gate_new(&limits);
    now_us = clock_now_us();
    return rc == BG_OK && limits.shared && gate ? 0 : -1;
}

static int teardown(void **state)
{
    gate_free(gate);
    shared_clients_close(limits.shared);
    return shared_teardown(state);
}

static void set(enum limit which, uint32_t value)
{
    limits.value[which] = value;
    limit_ready(&limits);
}

static bool enter(struct client_source *from, const char *text)
{
    struct ip_address a;
    *from = (struct client_source){.tls = false};
    assert_always(ip_parse(slice_str(text), &a) == BG_OK);
    client_source_set(from, &a);
    return gate_enter(gate, from, now_us);
}

static struct gate_user *user(const char *id)
{
    return gate_user_enter(gate, slice_str(id), SLICE_NONE);
}

static void two_of_each_enter(void)
{
    static struct client_source from[2];
    assert_always(enter(&from[0], "192.0.2.1") && enter(&from[1], "192.0.2.1") && user("ann") && user("ann"));
}

static void connections_count_together_until_their_worker_dies(void **state)
{
    (void)state;
    struct client_source from[3];
    set(LIMIT_ADDRESS_CONNECTIONS, 3);
    set(LIMIT_USER_CONNECTIONS, 2);
    pid_t pid = other_worker(two_of_each_enter, NULL);
    assert_true(enter(&from[0], "192.0.2.1"));
    assert_false(enter(&from[1], "192.0.2.1"));
    assert_true(enter(&from[2], "192.0.2.2"));
    assert_null(user("ann"));
    kill_worker(pid);
    assert_true(enter(&from[1], "192.0.2.1"));
    struct gate_user *ann = user("ann");
    assert_non_null(ann);
    gate_user_leave(gate, ann);
    for (size_t i = 0; i < ARRAY_SIZE(from); i++)
        gate_leave(gate, &from[i], now_us);
}

static void one_enters(void)
{
    gate = gate_new(&limits);
    assert_always(user("ann"));
}

static void hold_the_lock(void)
{
    assert_always(shared_table_lock(shared_table_open(&memory, SHARED_CLIENTS, 65536, NULL)));
}

static void a_count_that_met_a_hanging_worker_is_published_later(void **state)
{
    (void)state;
    skip_unless_linux("workers need Linux");
    if (getenv("UNDER_EMULATOR"))
        skip(); /* qemu-user does not release the locks of a killed process */
    set(LIMIT_USER_CONNECTIONS, 1);
    struct gate_user *ann = user("ann");
    pid_t pid = other_worker(hold_the_lock, NULL);
    assert_null(user("ann")); /* the worker's own count still holds */
    gate_user_leave(gate, ann);
    kill_worker(pid);
    shared_clients_retry(limits.shared);
    pid = other_worker(one_enters, NULL);
    assert_null(user("ann"));
    kill_worker(pid);
}

static void use_up_the_rates(void)
{
    static struct client_source from[LIMIT_ADDRESS_BURST_S];
    for (size_t i = 0; i + 1 < ARRAY_SIZE(from); i++)
        assert_always(enter(&from[i], "192.0.2.1"));
    assert_always(gate_take_bytes(&limits, gate_bytes(from[0].at), now_us, 100000) == 0);
}

static void rates_are_one_bucket_for_all(void **state)
{
    (void)state;
    struct client_source last;
    struct client_source refused;
    set(LIMIT_ADDRESS_CONNECTS, 1);
    set(LIMIT_ADDRESS_BYTES, 100000);
    kill_worker(other_worker(use_up_the_rates, NULL));
    assert_true(enter(&last, "192.0.2.1"));
    assert_false(enter(&refused, "192.0.2.1"));
    uint32_t burst = (uint32_t)(limits.rate[LIMIT_ADDRESS_BYTES].burst / limits.rate[LIMIT_ADDRESS_BYTES].cost);
    assert_int_equal(gate_take_bytes(&limits, gate_bytes(last.at), now_us, burst), 1000000);
    gate_leave(gate, &last, now_us);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(connections_count_together_until_their_worker_dies, setup, teardown),
        cmocka_unit_test_setup_teardown(a_count_that_met_a_hanging_worker_is_published_later, setup, teardown),
        cmocka_unit_test_setup_teardown(rates_are_one_bucket_for_all, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
