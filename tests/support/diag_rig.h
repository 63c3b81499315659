/*
 * diag_rig.h: Diagnostics with as much of a gateway as it looks at: no sockets, no cluster, no other part's functions.
 */
#ifndef BEAMGATE_DIAG_RIG_H
#define BEAMGATE_DIAG_RIG_H

#include "ops/diagnostics/diagnostics.h"
#include "base/log.h"
#include "rpc_rig.h"

static struct server_config config;
static struct node_identity self;
static struct metrics metrics;
static struct timers timers;
static struct loop_meter loop_meter;
static struct facts facts;
static struct rpc_later *later;
static struct diagnostics *diagnostics;

static bool no_node_up(void *ctx, struct slice node)
{
    (void)ctx;
    (void)node;
    return false;
}

static uint32_t no_nodes(void *ctx, struct buf *names)
{
    (void)ctx;
    (void)names;
    return 0;
}

/* What Observer and a part say of themselves. */
static enum rpc_outcome ets_info(void *ctx, const struct rpc_call *call, struct buf *b)
{
    (void)ctx;
    bool there = term_is_atom(call->argv[0], "Elixir.PhoenixGenApi.ConfigDb");
    term_of(b, there ? "[name: :a_table, size: 7]" : ":undefined");
    return RPC_RETURN;
}

static enum rpc_outcome system_info(void *ctx, const struct rpc_call *call, struct buf *b)
{
    (void)ctx;
    assert_true(term_is_atom(call->argv[0], "ets_count"));
    term_put_uint(b, 3);
    return RPC_RETURN;
}

static enum rpc_outcome puller_status(void *ctx, const struct rpc_call *call, struct buf *b)
{
    (void)ctx;
    (void)call;
    term_of(b, "%{status: :running}");
    return RPC_RETURN;
}

static const struct rpc_entry others[] = {
    {"ets", "info", 1, ets_info},
    {"erlang", "system_info", 1, system_info},
    {"Elixir.PhoenixGenApi.ConfigPuller", "status", 0, puller_status},
};

static int rig_start(void **state)
{
    static const struct process_ops root = {.kind = "beamgate"};
    (void)state;
    log_set_level(LOG_ERROR);
    metrics = (struct metrics){0};
    config = (struct server_config){.limits.max_processes = 10000};
    self = (struct node_identity){.name = "gw@127.0.0.1", .creation = 77};
    timers_init(&timers, clock_now_us());
    facts = (struct facts){.config = &config,
                           .self = &self,
                           .metrics = &metrics,
                           .loop_meter = &loop_meter,
                           .timers = &timers,
                           .processes = process_table_new(&self, NULL, &metrics, 10000),
                           .calls = remote_calls_new(&self, NULL, &timers, &metrics, 10),
                           .db = config_db_new(&metrics, 20000),
                           .started_us = clock_now_us() - 5000000};
    loop_meter_init(&loop_meter, facts.started_us);
    struct gateway_options o;
    gateway_options_default(&o);
    o.timers = &timers;
    o.metrics = &metrics;
    o.db = facts.db;
    o.call = (struct call_ops){.node_up = no_node_up, .nodes = no_nodes};
    facts.gateway = gateway_new(&o);
    later = rpc_later_new(facts.processes, NULL, 10);
    diagnostics = diagnostics_new(&facts, &table, facts.calls, later);
    const struct rpc_group groups[] = {rpc_diagnostics(diagnostics), {others, ARRAY_SIZE(others), NULL}};
    rpc_rig_start(groups, ARRAY_SIZE(groups));
    handle_t p = process_start(facts.processes, &root, NULL);
    return process_register(facts.processes, p, SLICE_LIT("beamgate"));
}

static int rig_stop(void **state)
{
    (void)state;
    rpc_rig_stop();
    diagnostics_free(diagnostics);
    rpc_later_free(later);
    gateway_free(facts.gateway);
    rate_limiter_free(facts.limiter);
    config_db_free(facts.db);
    remote_calls_free(facts.calls);
    process_table_free(facts.processes);
    timers_fini(&timers);
    return 0;
}

/* A function in the store: fields as Elixir writes them, besides service and request_type. */
static inline void rig_put(const char *service, const char *type, const char *more)
{
    static struct fun_config_reasons why;
    char source[4000];
    struct buf t;
    buf_init(&t, 0);
    snprintf(
        source, sizeof(source),
        "%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: %s, request_type: %s, mfa: {MyApp.Api, :get, []}, "
        "%s}",
        service, type, more);
    struct fun_config *fc = fun_config_from_term(term_of(&t, source), SLICE_NONE, &why);
    if (!fc)
        fail_msg("%s: %s", source, why.text[0]);
    assert_int_equal(config_db_put(facts.db, fc, SLICE_LIT("source")), BG_OK);
    fun_config_unref(fc);
    buf_fini(&t);
}

#endif
