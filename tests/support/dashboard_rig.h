/*
 * dashboard_rig.h: a dashboard without a server or sockets. It stands in for rpc_later.c, and keeps the last answer.
 */
#ifndef BEAMGATE_DASHBOARD_RIG_H
#define BEAMGATE_DASHBOARD_RIG_H

#include "c_src/ops/observer/dashboard_internal.h"

enum { RIG_PROCESSES_MAX = 200000, RIG_TURN_US = 1000 };

static struct {
    struct server_config config;
    struct node_identity self;
    struct metrics metrics;
    struct loop_meter loop_meter;
    struct timers timers;
    struct facts facts;
    struct observer *observer;
    struct dashboard *dashboard;
    struct rpc_table rpc;

    handle_t waiter; /* that of the last call which waits, with the next two */
    const struct rpc_waiter_ops *waiter_ops;
    void *waiter_owner;
    unsigned answers; /* those that came later */
    enum rpc_outcome outcome;
    struct buf answer;
} rig;

handle_t rpc_later_begin(struct rpc_later *rl, const struct rpc_call *call, const struct rpc_waiter_ops *ops,
                         void *owner)
{
    static const struct process_ops waits = {.kind = "rpc"};
    (void)rl;
    (void)call;
    rig.waiter_ops = ops;
    rig.waiter_owner = owner;
    rig.waiter = process_start(rig.facts.processes, &waits, NULL);
    return rig.waiter;
}

static inline void rig_check_answer(void)
{
    size_t used;
    assert_always(buf_ok(&rig.answer));
    assert_always(term_check(rig.answer.data, rig.answer.len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK);
    assert_always(used == rig.answer.len);
}

void rpc_later_answer(struct rpc_later *rl, handle_t waiter, enum rpc_outcome outcome, struct slice value)
{
    (void)rl;
    assert_always(process_alive(rig.facts.processes, waiter));
    process_end_atom(rig.facts.processes, waiter, "normal");
    rig.answers++;
    rig.outcome = outcome;
    buf_reset(&rig.answer);
    buf_add_slice(&rig.answer, value);
    rig_check_answer();
}

static inline void rig_begin(void)
{
    memset(&rig, 0, sizeof(rig));
    slice_cstr(SLICE_LIT("gw@127.0.0.1"), rig.self.name, sizeof(rig.self.name));
    rig.self.creation = 77;
    rig.config.limits.max_processes = RIG_PROCESSES_MAX;
    timers_init(&rig.timers, clock_now_us());
    rig.facts = (struct facts){.config = &rig.config,
                               .self = &rig.self,
                               .metrics = &rig.metrics,
                               .loop_meter = &rig.loop_meter,
                               .timers = &rig.timers,
                               .processes = process_table_new(&rig.self, NULL, &rig.metrics, RIG_PROCESSES_MAX),
                               .db = config_db_new(&rig.metrics, 10),
                               .failed = config_failed_new(10),
                               .started_us = clock_now_us()};
    assert_always(rig.facts.processes && rig.facts.db && rig.facts.failed);
    rig.observer = observer_new(&rig.facts, rig.facts.processes, NULL, &rig.timers);
    assert_always(rig.observer != NULL);
    rig.dashboard = dashboard_new(rig.observer, NULL);
    const struct rpc_group group = rpc_dashboard(rig.dashboard);
    assert_always(rig.dashboard && rpc_table_join(&rig.rpc, &group, 1) == BG_OK);
}

static inline void rig_end(void)
{
    dashboard_free(rig.dashboard);
    observer_free(rig.observer);
    assert_always(rig.timers.count == 0);
    rpc_table_fini(&rig.rpc);
    process_table_free(rig.facts.processes);
    config_db_free(rig.facts.db);
    config_failed_free(rig.facts.failed);
    timers_fini(&rig.timers);
    buf_fini(&rig.answer);
}

static inline void rig_turn(void)
{
    timers_run(&rig.timers, rig.timers.now_us + RIG_TURN_US, 0);
}

/* Makes a call with a list of arguments. Unless it returns RPC_LATER, rig.answer has its value. */
static inline enum rpc_outcome rig_call(const char *module, const char *function, struct slice args)
{
    struct rpc_call call = {.module = slice_str(module), .function = slice_str(function)};
    bool known;
    buf_reset(&rig.answer);
    rig.outcome = rpc_run(&rig.rpc, &call, args, &rig.answer, &known);
    assert_always(known);
    if (rig.outcome != RPC_LATER)
        rig_check_answer();
    return rig.outcome;
}

/* Turns the loop until no list is left. Returns the number of turns. */
static inline unsigned rig_finish_lists(void)
{
    unsigned turns = 0;
    for (; rig.dashboard->lists_count > 0; turns++)
        rig_turn();
    return turns;
}

#endif
