/* Channels that are told of a loss when two parted gateways exchange their records, and the copy
 * by which a lone worker loses no group (R-8950). */
#define _GNU_SOURCE
#include "unit.h"

#include <sys/mman.h>
#include <unistd.h>

#include "cluster/otp/process_state.h"
#include "edge/channels/phoenix_socket.h"
#include "messaging/relay/relay_groups.h"
#include "thresholds.h"

#define GROUP SLICE_LIT("team")
#define ADMIN SLICE_LIT("boss")
#define SECOND_US UINT64_C(1000000)

/* A gateway, in the place of edge.c. */
struct edge {
    struct node_identity self;
    struct timers timers;
    struct metrics metrics;
    struct fanout fanout;
    struct process_table *processes;
    struct relay_groups *groups;
    const struct channel_watch *watch;
};

struct fanout *edge_fanout(struct edge *ed)
{
    return &ed->fanout;
}

void edge_watch_channels(struct edge *ed, const struct channel_watch *w)
{
    ed->watch = w;
}

static const struct session *no_session(void *ctx, handle_t channel)
{
    (void)ctx;
    (void)channel;
    return NULL;
}

struct client_ops edge_client_ops(struct edge *ed)
{
    return (struct client_ops){.ctx = ed, .session = no_session};
}

static void put_row(void *owner, handle_t self, struct process_row *row)
{
    (void)owner;
    row->parent = self;
}

static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    struct edge *ed = owner;
    (void)from_pid;
    assert_false(kill);
    assert_true(term_is_atom(reason, "relay_messages_missed"));
    ed->watch->ended(ed->watch->ctx, self, false);
    process_end_atom(ed->processes, self, "shutdown");
}

static void start(struct edge *ed)
{
    static char legacy[] = "legacy";
    static const struct relay_groups_settings settings = {.trust_mode = legacy, .max_groups = 9, .max_members = 2000};
    timers_init(&ed->timers, 1);
    fanout_init(&ed->fanout, &ed->timers, &ed->metrics, NULL, NULL, NULL);
    ed->processes = process_table_new(&ed->self, NULL, &ed->metrics, 1000);
    const struct relay_groups_options o = {
        .settings = &settings,
        .self = &ed->self,
        .processes = ed->processes,
        .timers = &ed->timers,
        .metrics = &ed->metrics,
        .edge = ed,
    };
    ed->groups = relay_groups_new(&o, NULL);
    assert_non_null(ed->groups);
}

static void stop(struct edge *ed)
{
    relay_groups_free(ed->groups);
    fanout_fini(&ed->fanout);
    process_table_free(ed->processes);
    timers_fini(&ed->timers);
}

static handle_t join_as_pending(struct edge *ed, const char *user)
{
    static const struct process_ops ops = {.kind = "channel", .row = put_row, .exit = on_exit_signal};
    const struct relay_process p = {.channel = process_start(ed->processes, &ops, ed)};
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

static void pass_us(struct edge *ed, uint64_t us)
{
    timers_run(&ed->timers, ed->timers.now_us + us, 0);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_who_is_pending_again_is_told),
        cmocka_unit_test(a_crowd_is_told_and_later_given_up_in_several_turns),
        cmocka_unit_test(a_lone_worker_s_successors_get_a_copy_of_one_piece_and_of_several),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
