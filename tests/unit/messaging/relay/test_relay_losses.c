/* Channels that are told of a loss when two parted gateways exchange their records, and the copy
 * by which a lone worker loses no group (R-8950). */
#define _GNU_SOURCE
#include "unit.h"

#include <sys/mman.h>
#include <unistd.h>

#include "relay_rig.h"
#include "thresholds.h"

static handle_t join_as_pending(struct edge *ed, const char *user)
{
    const struct relay_process p = {.channel = open_channel(ed)};
    assert_int_equal(relay_groups_join(ed->groups, GROUP, slice_str(user), p), RELAY_WAITS);
    return p.channel;
}

static void report(struct edge *from, struct edge *to)
{
    struct buf records = {0};
    assert_false(relay_report(relay_groups_rules(from->groups), &(struct relay_report){0}, 10000, &records));
    assert_int_equal(relay_take(relay_groups_rules(to->groups), slice_str(from->self.name), buf_slice(&records)), 0);
    buf_fini(&records);
    timers_run(&to->timers, to->timers.now_us + 1000, 0);
}

static void a_member_who_is_pending_again_is_told(void **state)
{
    static struct edge a = {.self.name = "a@h"};
    static struct edge b = {.self.name = "b@h"};
    const struct relay_new new = {.type = RELAY_PRIVATE};
    (void)state;
    start(&a);
    start(&b);
    struct relay *rules = relay_groups_rules(a.groups);
    assert_int_equal(relay_groups_create(a.groups, GROUP, &new, ADMIN, (struct relay_process){0}), RELAY_OK);
    report(&a, &b);

    handle_t demoted = join_as_pending(&a, "ann");
    handle_t active = join_as_pending(&a, "bob");
    handle_t pending = join_as_pending(&a, "cy");
    assert_int_equal(relay_accept(rules, GROUP, ADMIN, SLICE_LIT("ann")), RELAY_OK);
    assert_int_equal(relay_accept(rules, GROUP, ADMIN, SLICE_LIT("bob")), RELAY_OK);
    relay_groups_rules(b.groups)->clock = rules->clock; /* The joins on b come later. */
    join_as_pending(&b, "ann");
    join_as_pending(&b, "cy");
    report(&b, &a);

    assert_non_null(process_ops(a.processes, active));
    assert_non_null(process_ops(a.processes, pending));
    assert_null(process_ops(a.processes, demoted));
    stop(&a);
    stop(&b);
}

static void a_crowd_is_told_and_later_given_up_in_several_turns(void **state)
{
    static struct edge a = {.self.name = "a@h"};
    static struct edge b = {.self.name = "b@h"};
    static handle_t channels[1000];
    const size_t at_once = threshold("c_src/messaging/relay/relay_losses.c", "AT_ONCE");
    const size_t count = at_once + 1 + draw_below(at_once);
    const struct relay_new new = {.type = RELAY_PRIVATE};
    char user[24];
    (void)state;
    assert_true(count > threshold("c_src/messaging/relay/relay_groups.c", "AT_ONCE") && count < ARRAY_SIZE(channels));
    start(&a);
    start(&b);
    struct relay *rules = relay_groups_rules(a.groups);
    assert_int_equal(relay_groups_create(a.groups, GROUP, &new, ADMIN, (struct relay_process){0}), RELAY_OK);
    report(&a, &b);
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(user, sizeof(user), "%zu", i);
        channels[i] = join_as_pending(&a, user);
        assert_int_equal(relay_accept(rules, GROUP, ADMIN, slice_str(user)), RELAY_OK);
        relay_groups_rules(b.groups)->clock = rules->clock;
        join_as_pending(&b, user);
    }
    report(&b, &a);
    while (timers_next(&a.timers) < SECOND_US)
        pass_us(&a, 1000);
    for (size_t i = 0; i < count; i++)
        assert_null(process_ops(a.processes, channels[i]));
    assert_int_equal(relay_groups_connections(a.groups), count);
    pass_us(&a, 60 * SECOND_US);
    pass_us(&a, 1);
    assert_int_equal(relay_groups_connections(a.groups), 0);
    stop(&a);
    stop(&b);
}

/* R-8950: the second worker writes the copy anew from what it has read, and the third reads that. */
static void a_lone_worker_s_successors_get_a_copy_of_one_piece_and_of_several(void **state)
{
    static struct edge worker = {.self.name = "a@h"};
    const size_t piece = threshold("c_src/messaging/relay/relay_copy.c", "RECORDS_AT_ONCE");
    const size_t counts[] = {piece / 2, draw_near(piece, 2), 2 * piece + draw_below(piece)};
    const struct relay_new new = {.type = RELAY_PUBLIC};
    const struct relay_process unbound = {0};
    char user[24];
    (void)state;
    for (size_t k = 0; k < ARRAY_SIZE(counts); k++) {
        struct shared_memory memory;
        assert_int_equal(shared_memory_open(&memory, memfd_create("test", 0), &worker.metrics, NULL), BG_OK);
        start(&worker);
        relay_groups_keep_copy(worker.groups, &memory);
        assert_int_equal(relay_groups_create(worker.groups, GROUP, &new, ADMIN, unbound), RELAY_OK);
        for (size_t i = 1; i < counts[k]; i++) {
            (void)snprintf(user, sizeof(user), "%zu", i);
            assert_false(relay_is_error(relay_groups_join(worker.groups, GROUP, slice_str(user), unbound)));
        }
        pass_us(&worker, SECOND_US);
        for (int successor = 0; successor < 2; successor++) {
            stop(&worker);
            start(&worker);
            relay_groups_keep_copy(worker.groups, &memory);
            const struct relay_group *g = relay_group(relay_groups_rules(worker.groups), GROUP);
            assert_non_null(g);
            assert_int_equal(g->members, counts[k]);
        }
        stop(&worker);
        close(memory.fd);
    }
}

static bool is_member(struct edge *ed, const char *user)
{
    const struct relay_group *g = relay_group(relay_groups_rules(ed->groups), GROUP);
    return g && relay_member(g, slice_str(user));
}

static void pass_seconds(struct edge *ed, unsigned seconds)
{
    for (unsigned i = 0; i < 10 * seconds; i++)
        pass_us(ed, SECOND_US / 10);
}

/* */
static void only_a_member_who_has_missed_messages_stays_accepted_and_for_30_seconds(void **state)
{
    static struct edge a = {.self.name = "a@h"};
    static const char *const users[] = {"left", "missed", "missed later"};
    handle_t channels[ARRAY_SIZE(users)];
    (void)state;
    start(&a);
    const struct relay_new new = {.type = RELAY_PRIVATE};
    assert_int_equal(relay_groups_create(a.groups, GROUP, &new, ADMIN, (struct relay_process){0}), RELAY_OK);
    for (size_t i = 0; i < ARRAY_SIZE(users); i++) {
        channels[i] = join_as_pending(&a, users[i]);
        assert_int_equal(relay_accept(relay_groups_rules(a.groups), GROUP, ADMIN, slice_str(users[i])), RELAY_OK);
    }
    a.watch->ended(a.watch->ctx, channels[0], false);
    a.watch->ended(a.watch->ctx, channels[1], true);
    assert_false(is_member(&a, "left"));
    pass_seconds(&a, 1);
    a.watch->ended(a.watch->ctx, channels[2], true);
    pass_seconds(&a, 28);
    assert_true(is_member(&a, "missed"));
    pass_seconds(&a, 1);
    assert_false(is_member(&a, "missed"));
    assert_true(is_member(&a, "missed later"));
    pass_seconds(&a, 1);
    assert_false(is_member(&a, "missed later"));
    stop(&a);
}

/* R-8950 */
static void a_successor_has_no_removed_member_and_awaits_the_connected_for_30_seconds(void **state)
{
    static struct edge worker = {.self.name = "a@h"};
    const struct relay_new new = {.type = RELAY_PRIVATE};
    const struct relay_process unbound = {0};
    struct shared_memory memory;
    (void)state;
    assert_int_equal(shared_memory_open(&memory, memfd_create("test", 0), &worker.metrics, NULL), BG_OK);
    start(&worker);
    relay_groups_keep_copy(worker.groups, &memory);
    assert_int_equal(relay_groups_create(worker.groups, GROUP, &new, ADMIN, unbound), RELAY_OK);
    assert_int_equal(relay_groups_join(worker.groups, GROUP, SLICE_LIT("eve"), unbound), RELAY_WAITS);
    join_as_pending(&worker, "ann");
    pass_seconds(&worker, 1);
    assert_int_equal(relay_leave(relay_groups_rules(worker.groups), GROUP, SLICE_LIT("eve")), RELAY_OK);
    pass_seconds(&worker, 1);
    stop(&worker);

    start(&worker);
    relay_groups_keep_copy(worker.groups, &memory);
    assert_false(is_member(&worker, "eve"));
    pass_seconds(&worker, 29);
    assert_true(is_member(&worker, "ann"));
    pass_seconds(&worker, 2);
    assert_false(is_member(&worker, "ann"));
    assert_true(is_member(&worker, "boss"));
    stop(&worker);
    close(memory.fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_who_is_pending_again_is_told),
        cmocka_unit_test(a_crowd_is_told_and_later_given_up_in_several_turns),
        cmocka_unit_test(a_lone_worker_s_successors_get_a_copy_of_one_piece_and_of_several),
        cmocka_unit_test(only_a_member_who_has_missed_messages_stays_accepted_and_for_30_seconds),
        cmocka_unit_test(a_successor_has_no_removed_member_and_awaits_the_connected_for_30_seconds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
