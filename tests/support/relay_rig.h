/* relay_rig.h: the real relay groups on a made-up edge, whose channels end when they are told of a loss. */
#ifndef BEAMGATE_RELAY_RIG_H
#define BEAMGATE_RELAY_RIG_H

#include "cluster/otp/process_state.h"
#include "edge/channels/phoenix_socket.h"
#include "messaging/relay/relay_groups.h"
#include "unit.h"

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
    struct gateways *gateways; /* NULL, unless the test stands in for gateways.c */
};

struct fanout *edge_fanout(struct edge *ed)
{
    return &ed->fanout;
}

void edge_watch_channels(struct edge *ed, const struct channel_watch *w)
{
    ed->watch = w;
}

static inline const struct session *no_session(void *ctx, handle_t channel)
{
    (void)ctx;
    (void)channel;
    return NULL;
}

struct client_ops edge_client_ops(struct edge *ed)
{
    return (struct client_ops){.ctx = ed, .session = no_session};
}

static inline void put_row(void *owner, handle_t self, struct process_row *row)
{
    (void)owner;
    row->parent = self;
}

static inline void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    struct edge *ed = owner;
    (void)from_pid;
    assert_false(kill);
    assert_true(term_is_atom(reason, "relay_messages_missed"));
    ed->watch->ended(ed->watch->ctx, self, false);
    process_end_atom(ed->processes, self, "shutdown");
}

static inline void start(struct edge *ed)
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
        .gateways = ed->gateways,
        .edge = ed,
    };
    ed->groups = relay_groups_new(&o, NULL);
    assert_non_null(ed->groups);
}

static inline void stop(struct edge *ed)
{
    relay_groups_free(ed->groups);
    fanout_fini(&ed->fanout);
    process_table_free(ed->processes);
    timers_fini(&ed->timers);
}

static inline handle_t open_channel(struct edge *ed)
{
    static const struct process_ops ops = {.kind = "channel", .row = put_row, .exit = on_exit_signal};
    return process_start(ed->processes, &ops, ed);
}

static inline void pass_us(struct edge *ed, uint64_t us)
{
    timers_run(&ed->timers, ed->timers.now_us + us, 0);
}

#endif
