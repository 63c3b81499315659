/* Channels that are told of a loss when two parted gateways exchange their records. */
#include "unit.h"

#include "cluster/otp/process_state.h"
#include "edge/channels/phoenix_socket.h"
#include "messaging/relay/relay_groups.h"

#define GROUP SLICE_LIT("team")
#define ADMIN SLICE_LIT("boss")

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
    static const struct relay_groups_settings settings = {.trust_mode = legacy, .max_groups = 9, .max_members = 9};
    timers_init(&ed->timers, 1);
    fanout_init(&ed->fanout, &ed->timers, &ed->metrics, NULL, NULL, NULL);
    ed->processes = process_table_new(&ed->self, NULL, &ed->metrics, 16);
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
    assert_false(relay_report(relay_groups_rules(from->groups), &(struct relay_report){0}, 100, &records));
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_member_who_is_pending_again_is_told)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
