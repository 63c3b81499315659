/*
 * rpc_print.c: PhoenixGenApi's functions for the shell (O-110..O-118): what Diagnostics and the other modules answer,
 * as text (page_text.h). Each page asks the same functions of the rpc table that anybody may call, so that a page
 * cannot say anything else than the data.
 *
 * The text goes to the group leader of the one who called, by the I/O protocol, {io_request, From, ReplyAs, {put_chars,
 * unicode, Text}}, so that in IEx it appears at the prompt. A caller gets its answer when the group leader has said
 * that it printed, when that has gone, or when it has kept silent for so long; nothing waits for a screen for ever.
 */
#include <stdlib.h>

#include "cluster/otp/remote_call.h"
#include "codec/term/term_pairs.h"
#include "ops/diagnostics/diagnostics.h"
#include "ops/rpc/rpc_api.h"
#include "page_text.h"

enum { PAGE_BYTES_MAX = 4 * 1024 * 1024, PRINT_TIMEOUT_US = 5000000, REPLY_AS = 1 };

#define LIBRARY "Elixir.PhoenixGenApi"
#define DIAGNOSTICS LIBRARY ".Diagnostics"
#define RATE_LIMITER LIBRARY ".RateLimiter"
#define DASHES_10 "----------"
#define DASHES_70 DASHES_10 DASHES_10 DASHES_10 DASHES_10 DASHES_10 DASHES_10 DASHES_10
#define DASHES_90 DASHES_70 DASHES_10 DASHES_10

/* ---- the pages ----------------------------------------------------------------------------------------- */

static const char health[] =
    "\n=== PhoenixGenApi Health Check ===\n"
    "Node: {node}\n"
    "Status: {status:s}\n"
    "Checked at: {checked_at_ms:t}\n"
    "{#checks.beamgate.findings}  {severity}: {text}\n{/}"
    "\n--- VM ---\n{>checks.vm}"
    "  Status:      {status:s}\n"
    "  Processes:   {process_count} / {process_limit}\n"
    "  Schedulers:  {schedulers_online} / {schedulers}\n"
    "  Memory:      {memory.total:b} total\n"
    "    Processes: {memory.processes:b}\n"
    "    System:    {memory.system:b}\n"
    "  Uptime:      {uptime:u}\n{/}"
    "\n--- Node ---\n{>checks.node}"
    "  Self:        {node}\n"
    "  Alive:       {alive?}\n"
    "  Connected:   {connected_nodes:i}\n{/}"
    "\n--- PhoenixGenApi ---\n{>checks.phoenix_gen_api}"
    "  Status:      {status:s}\n"
    "  Mode:        {mode}\n"
    "  Processes:\n"
    "{#checks}    {status:m} {@}  pid={?pid}{pid:i}{/}{^pid}N/A{/}"
    "{?instance_count}  alive={alive_instances}/{instance_count}{/}{?reason}  reason={reason}{/}\n{/}{/}\n";

#define POOL(name)                                                                                         \
    "    " #name ":\n{>worker_pool." #name "}"                                                             \
    "      Status:   {status}\n{>data}"                                                                    \
    "      Idle: {idle_workers}  Busy: {busy_workers}  Queued: {queued_tasks}\n"                           \
    "      Circuit: {circuit_open}  Executed: {total_tasks_executed}  Failed: {total_tasks_failed}\n{/}{/}"

static const char stats[] =
    "\n=== PhoenixGenApi Statistics ===\n"
    "Node: {node}\n"
    "Collected at: {collected_at_ms:t}\n"
    "\n--- VM ---\n{>vm}"
    "  Processes:     {process_count} / {process_limit}\n"
    "  Ports:         {port_count}\n"
    "  ETS tables:    {ets_count}\n"
    "  Schedulers:    {schedulers_online} / {schedulers}\n"
    "  Memory:        {memory.total:b} total\n"
    "    Processes:   {memory.processes:b}\n"
    "    System:      {memory.system:b}\n"
    "    Atoms:       {memory.atom:b}\n"
    "    Binary:      {memory.binary:b}\n"
    "    Code:        {memory.code:b}\n"
    "    ETS:         {memory.ets:b}\n"
    "  Reductions:    {reductions.0} total, {reductions.1} since last call\n"
    "  Context sw:    {context_switches.0}\n"
    "  Uptime:        {uptime:u}\n{/}"
    "\n--- PhoenixGenApi ---\n{>phoenix_gen_api}"
    "  Client mode:   {client_mode}\n"
    "  Telemetry events: {telemetry_events}\n"
    "\n  ConfigDb:\n"
    "    Status:    {config_db.status}\n"
    "    Count:     {config_db.count}\n"
    "    Services:  {config_db.services:i}\n"
    "\n  Rate Limiter:\n"
    "    Status:    {rate_limiter.status}\n"
    "    Instances: {rate_limiter.data.instances:n}\n"
    "\n  Worker Pools:\n" POOL(async_pool) POOL(stream_pool) "{/}\n";

static const char debug[] =
    "\n=== Debug Report ===\n"
    "Node: {node}\n"
    "Collected at: {collected_at_ms:t}\n"
    "\n--- Top {processes:n} Processes by Memory ---\n"
    "PID            Name                          Memory      Status\n" DASHES_70 "\n"
    "{#processes}{pid:i15}{?registered_name}{registered_name:i30}{/}{^registered_name}:unnamed                      {/}"
    "{memory:b12}{status:i}\n{/}"
    "\n--- ETS Tables ---\n"
    "{#ets_tables}  {@}: {?exists}size={size} memory={memory} words{/}{^exists}(not found){/}\n{/}"
    "\n--- Trace ---\n"
    "  Control word: {trace.trace_control_word}\n\n";

#define STEPS "{#steps}  {+}. [{phase}] {desc}\n{/}"
#define LIMITS(title, path) \
    "  " title ":{^" path "} (none){/}\n{#" path "}    {key}: {max_requests} req / {window_ms}ms\n{/}"

static const char call_flow[] =
    "\n=== Call Flow: {$0}/{$1} ===\n"
    "{?error}❌ Config not found: {error:i}\n{/}{^error}"
    "Service:      {service}\n"
    "Request Type: {request_type}\n"
    "Version:      {version:i}\n"
    "Response:     {response_type}\n"
    "Local:        {local?}\n"
    "Node Mode:    {choose_node_mode}\n"
    "Timeout:      {timeout:d}\n"
    "MFA:          {mfa:i}\n"
    "\n--- Nodes ---\n"
    "  All:         {nodes:i}\n"
    "  Reachable:   {reachable_nodes:i}\n"
    "{?unreachable_nodes}  ❌ Unreachable: {unreachable_nodes:i}\n{/}"
    "\n--- Rate Limits ---\n" LIMITS("Global", "rate_limit.global") LIMITS("API", "rate_limit.api")
    "\n--- Permission ---\n  {permission.description}\n"
    "\n--- Hooks ---\n"
    "  Before: {hooks.before_execute.description}\n"
    "  After:  {hooks.after_execute.description}\n"
    "\n--- Retry ---\n  {retry.description}\n"
    "\n--- Execution Steps ---\n" STEPS "{/}\n";

static const char inspect[] =
    "\n=== Request Inspection ===\n{>request}"
    "Service:      {service:i}\n"
    "Request Type: {request_type:i}\n"
    "Version:      {version:i}\n"
    "User ID:      {user_id:i}\n"
    "Device ID:    {device_id:i}\n"
    "Request ID:   {request_id:i}\n{/}"
    "{?error}\n❌ Config not found: {error:i}\n{/}{^error}\n--- Execution Plan ---\n" STEPS "{/}\n";

static const char flows[] =
    "\n=== Registered Call Flows ===\n"
    "Total: {.:n}\n"
    "{^.}  (no registered configs)\n{/}"
    "{?.}\nService                  Request Type             Version     Local   Nodes\n" DASHES_90 "\n{/}"
    "{#.}{service:i25}{request_type:i25}{version:i12}{local?:i8}{nodes:i}{?disabled} [DISABLED]{/}\n{/}\n";

static const char cluster[] =
    "\n=== Cluster View ===\n"
    "Self: {self}\n"
    "Connected nodes ({connected_count}): {connected:i}\n"
    "\n--- Registered Processes ---\n"
    "{#registered_processes}  {@}: {.:n} processes\n{#.}    - {.}\n{/}{/}"
    "\n--- PhoenixGenApi Services by Node ---\n"
    "{#phoenix_gen_api_services}  {@}: {.:i}\n{/}"
    "\n--- Node Selection Strategies ---\n"
    "  {#node_selection.strategies}{,}{.:i}{/}\n"
    "  {node_selection.description}\n\n";

static const char failed[] =
    "\n=== Failed FunConfig Entries ===\n"
    "{?$source}Source: {$source}\n{/}"
    "Showing: {.:n} entries (limit: {?$limit}{$limit}{/}{^$limit}100{/})\n"
    "{^.}  (no failed entries)\n{/}"
    "{?.}\nID      Service             Request Type          Version   Source  Reason\n" DASHES_90 "\n{/}"
    "{#.}{id:8}{service:i20}{request_type:i22}{version:i10}{source:i8}{#reason}{;}{.}{/}\n{/}\n";

static const char failed_summary[] =
    "\n=== Failed Configs Summary ===\n"
    "Total:  {total}\n"
    "Pull:   {pull}\n"
    "Push:   {push}\n"
    "{?by_service}\n--- By Service ---\n{/}{#by_service}  {@:i}: {.:n} failed\n{/}"
    "{?newest}\n--- Newest ---\n{>newest}"
    "  #{id} {service:i}/{request_type:i} [{source}] {#reason}{;}{.}{/}\n{/}{/}\n";

#define LIMIT "Key: {key:i} | Max: {max_requests} | Window: {window_ms}ms\n"
#define USED "Used: {current_requests}/{max_requests} | Remaining: {remaining}\n"

static const char limits[] =
    "\n=== Rate Limit Configuration ===\n\nGlobal Limits:\n{#global}  " LIMIT "{/}"
    "\nAPI Limits:\n{#api}  {service}/{request_type} | " LIMIT "{/}";

static const char global_limits[] = "\n=== Global Rate Limits ===\n\n{#.}  " LIMIT "{/}";

static const char limit_status[] =
    "\n=== Rate Limit Status for {$0} ===\n\nGlobal Limits:\n{#global}  Scope: :global | " USED "{/}"
    "\nAPI Limits:\n{#api}{#.}  {scope.0}/{scope.1} | " USED "{/}{/}";

static const char cache[] =
    "\n=== ConfigDb Cache Status ===\n\nTotal cached configs: {count}\nServices: {services:i}\n";

#define WORKERS \
    "  Idle: {idle_workers} | Busy: {busy_workers} | Queued: {queued_tasks}\n  Circuit Open: {circuit_open}\n"

static const char pools[] =
    "\n=== Worker Pool Status ===\n"
    "\nAsync Pool:\n{>async_pool}" WORKERS "{/}"
    "\nStream Pool:\n{>stream_pool}" WORKERS "{/}";

static const char pushed[] =
    "\n=== Pushed Services Status ===\n\n{^pushed_configs}No pushed services registered.\n{/}"
    "{#pushed_configs}  {@:i}: version={config_version:i}, auto_pull={?function}true{/}{^function}false{/}\n{/}\n";

/* ---- what they show ------------------------------------------------------------------------------------ */

static enum rpc_outcome ask(const struct print_api *a, const struct rpc_call *call, const char *module,
                            const char *function, const struct slice *argv, unsigned argc, struct buf *out)
{
    const struct rpc_call asked = {.module = slice_str(module),
                                   .function = slice_str(function),
                                   .argv = argv,
                                   .argc = argc,
                                   .caller_node = call->caller_node};
    return rpc_ask(a->table, &asked, out);
}

/* #{global => Used, api => [Used]} of a user, whose limits are those by user_id. A text only, as its guard says. */
static enum rpc_outcome ask_user_limits(const struct print_api *a, const struct rpc_call *call, struct buf *out)
{
    struct slice args[] = {call->argv[0], SLICE_LIT("w\6global"), SLICE_LIT("w\7user_id")};
    struct slice api, limit, service, type;
    struct buf configured, scope;
    uint32_t n = 0;
    if (term_kind(call->argv[0]) != TERM_BINARY)
        return RPC_ERROR;
    buf_init(&configured, 0);
    buf_init(&scope, 0);
    term_put_map(out, 2);
    pair_key(out, "global");
    enum rpc_outcome outcome = ask(a, call, RATE_LIMITER, "get_rate_limit_status", args, 3, out);
    pair_key(out, "api");
    struct term_list_mark m = term_list_open(out);
    if (ask(a, call, RATE_LIMITER, "get_configured_limits", NULL, 0, &configured) != RPC_RETURN ||
        !term_map_get(buf_slice(&configured), "api", &api))
        api = SLICE_NONE;
    struct term_reader r = term_reader(api);
    if (api.len == 0 || term_read_list(&r, &n) != BG_OK)
        n = 0;
    for (; n > 0 && term_skip(&r, &limit) == BG_OK; n--) {
        if (!term_map_has_atom(limit, "key", "user_id") ||
            !term_map_get(limit, "service", &service) || !term_map_get(limit, "request_type", &type))
            continue;
        buf_reset(&scope);
        term_put_tuple(&scope, 2);
        term_put_raw(&scope, service);
        term_put_raw(&scope, type);
        args[1] = buf_slice(&scope);
        (void)ask(a, call, RATE_LIMITER, "get_rate_limit_status", args, 3, out);
        m.count++;
    }
    term_list_close(out, &m);
    buf_fini(&configured);
    buf_fini(&scope);
    return outcome;
}

static enum rpc_outcome ask_pools(const struct print_api *a, const struct rpc_call *call, struct buf *out)
{
    static const char *const names[] = {"async_pool", "stream_pool"};
    enum rpc_outcome outcome = RPC_RETURN;
    term_put_map(out, ARRAY_SIZE(names));
    for (size_t i = 0; i < ARRAY_SIZE(names) && outcome == RPC_RETURN; i++) {
        struct buf name;
        buf_init(&name, 0);
        term_put_atom(&name, names[i]);
        struct slice arg = buf_slice(&name);
        pair_key(out, names[i]);
        outcome = ask(a, call, LIBRARY ".WorkerPool", "status", &arg, 1, out);
        buf_fini(&name);
    }
    return outcome;
}

/* What rl_global/1,2 do first; a text says how it went. */
static enum rpc_outcome change_limits(const struct print_api *a, const struct rpc_call *call, struct buf *text,
                                      struct buf *answer)
{
    static const struct {
        const char *action, *function, *done;
    } changes[] = {{"add", "add_global_limit", "\nGlobal rate limit added/updated: {$1:i}\n\n"},
                   {"remove", "remove_global_limit", "\nGlobal rate limit removed for key: {$1:i}\n\n"},
                   {NULL, "set_global_limits", "\nGlobal rate limits updated.\n\n"}};
    static const char denied[] =
        "\nGlobal rate limits not changed: security.admin_actions lacks update_rate_limit_config.\n\n";
    size_t i = 0;
    if (call->argc == 0)
        return RPC_RETURN;
    while (changes[i].action && (call->argc == 1 || !term_is_atom(call->argv[0], changes[i].action)))
        i++;
    if (call->argc == 2 && !changes[i].action)
        return RPC_ERROR;
    enum rpc_outcome outcome = ask(a, call, RATE_LIMITER, changes[i].function, &call->argv[call->argc - 1], 1, answer);
    if (outcome == RPC_RETURN)
        page_text(text, term_is_atom(buf_slice(answer), "ok") ? changes[i].done : denied, SLICE_NONE, call);
    return outcome;
}

/* A page: its template, and the function of the table whose answer it shows, with the caller's arguments or without. */
static const struct printer {
    const char *name;
    const char *text;
    const char *module; /* NULL: `ask` makes the data */
    const char *function;
    bool pass_args;
    enum rpc_outcome (*ask)(const struct print_api *a, const struct rpc_call *call, struct buf *out);
} printers[] = {
    {"health_print", health, DIAGNOSTICS, "health_check", true, NULL},
    {"stats_print", stats, DIAGNOSTICS, "statistics", false, NULL},
    {"debug_print", debug, DIAGNOSTICS, "debug_report", true, NULL},
    {"call_flow_print", call_flow, DIAGNOSTICS, "call_flow", true, NULL},
    {"inspect_print", inspect, DIAGNOSTICS, "inspect_request", true, NULL},
    {"flows_print", flows, DIAGNOSTICS, "list_call_flows", true, NULL},
    {"cluster_print", cluster, DIAGNOSTICS, "cluster_view", false, NULL},
    {"failed_configs_print", failed, LIBRARY ".ConfigFailed", "list", true, NULL},
    {"failed_configs_summary", failed_summary, LIBRARY ".ConfigFailed", "summary", false, NULL},
    {"rl_status", limit_status, NULL, NULL, false, ask_user_limits},
    {"rl_config", limits, RATE_LIMITER, "get_configured_limits", false, NULL},
    {"rl_global", global_limits, RATE_LIMITER, "get_global_limits", false, NULL},
    {"cache_status", cache, LIBRARY ".ConfigDb", "status", false, NULL},
    {"pool_status", pools, NULL, NULL, false, ask_pools},
    {"pushed_services_status", pushed, LIBRARY ".ConfigReceiver", "status", false, NULL},
};

/* Of the functions in the rpc table, which all have one. */
static const struct printer *printer_of(const struct rpc_call *call)
{
    size_t i = 0;
    while (i < ARRAY_SIZE(printers) - 1 && !slice_is(call->function, printers[i].name))
        i++;
    return &printers[i];
}

/* ---- the screen ---------------------------------------------------------------------------------------- */

/* Who waits for a page: first until it is made, then until it is on the screen. */
struct page_waiter {
    struct list all;
    struct print_api *api;
    handle_t waiter;
    struct timer timer;        /* while it is printed */
    struct cluster_view *view; /* that the page waits for, or NULL */
    struct buf group_leader;   /* pid term */
    handle_t caller_link;
    handle_t print_call; /* while the caller's node prints */
};

static void waiter_free(struct page_waiter *w)
{
    timer_disarm(w->api->timers, &w->timer);
    if (w->print_call != HANDLE_NONE)
        remote_call_cancel(w->api->calls, w->print_call);
    list_remove(&w->all);
    buf_fini(&w->group_leader);
    free(w);
}

static void printed(struct page_waiter *w, enum rpc_outcome outcome, struct slice value)
{
    const struct print_api *a = w->api;
    handle_t waiter = w->waiter;
    waiter_free(w);
    rpc_later_answer(a->later, waiter, outcome, value);
}

/* {io_reply, ReplyAs, ok | {error, Reason}} */
static void on_message(void *owner, handle_t waiter, struct dist_link *from, struct slice msg)
{
    struct page_waiter *w = owner;
    struct term_reader r = term_reader(msg), e;
    struct slice reply_as, result, reason;
    (void)waiter;
    (void)from;
    if (!timer_armed(&w->timer)) /* there is no page yet: nobody has been asked */
        return;
    if (!term_read_tagged_of(&r, "io_reply", 3) || term_skip(&r, &reply_as) != BG_OK || term_skip(&r, &result) != BG_OK)
        return;
    e = term_reader(result);
    if (term_read_tagged_of(&e, "error", 2) && term_skip(&e, &reason) == BG_OK)
        printed(w, RPC_ERROR, reason);
    else
        printed(w, RPC_RETURN, SLICE_LIT("w\2ok"));
}

static void on_down(void *owner, handle_t waiter, struct slice reason)
{
    (void)waiter;
    (void)reason;
    printed(owner, RPC_ERROR, SLICE_LIT("w\12terminated"));
}

static void on_timer(struct timer *t)
{
    printed(container_of(t, struct page_waiter, timer), RPC_ERROR, SLICE_LIT("w\7timeout"));
}

static void on_gone(void *owner, handle_t waiter)
{
    struct page_waiter *w = owner;
    (void)waiter;
    if (w->view)
        cluster_view_cancel(w->view);
    waiter_free(w);
}

/* NULL when this caller cannot wait. */
static struct page_waiter *wait_for_page(struct print_api *a, const struct rpc_call *call)
{
    static const struct rpc_waiter_ops ops = {on_message, on_down, on_gone};
    struct page_waiter *w = call->shape == RPC_SHAPE_NOW ? NULL : calloc(1, sizeof(*w));
    if (!w)
        return NULL;
    w->api = a;
    w->caller_link = call->link ? dist_link_handle(call->link) : HANDLE_NONE;
    list_append(&a->waiting, &w->all);
    buf_init(&w->group_leader, 0);
    buf_add_slice(&w->group_leader, call->group_leader);
    w->waiter = rpc_later_begin(a->later, call, &ops, w);
    if (w->waiter != HANDLE_NONE)
        return w;
    waiter_free(w);
    return NULL;
}

static bool send_text(const struct page_waiter *w, struct dist_link *l, struct slice text)
{
    struct buf msg;
    buf_init(&msg, 0);
    term_put_tagged(&msg, "io_request", 4);
    node_put_pid(w->api->self, &msg, w->waiter);
    term_put_int(&msg, REPLY_AS);
    term_put_tagged(&msg, "put_chars", 3);
    term_put_atom(&msg, "unicode");
    term_put_binary(&msg, text);
    struct slice leader = buf_slice(&w->group_leader);
    bool sent = buf_ok(&msg) && process_send_pid(w->api->processes, w->waiter, l, leader, buf_slice(&msg)) == BG_OK;
    buf_fini(&msg);
    return sent;
}

static void on_caller_printed(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    (void)tag;
    (void)value;
    if (outcome == CALL_RETURN)
        printed(owner, RPC_RETURN, SLICE_LIT("w\2ok"));
    else
        printed(owner, RPC_ERROR, outcome == CALL_TIMEOUT ? SLICE_LIT("w\7timeout") : SLICE_LIT("w\12terminated"));
}

/* In a release's remote shell, the screen belongs to a third node. That node may accept no connection from here, but
 * the caller's node has one to it (O-7100). */
static bool print_through_caller(struct page_waiter *w, struct slice text)
{
    const struct print_api *a = w->api;
    const struct dist_link *caller = cluster_link_by_handle(a->cluster, w->caller_link);
    enum call_outcome why;
    if (!caller)
        return false;
    struct buf *args =
        remote_call_begin(a->calls, dist_link_node(caller), CALL_REX, SLICE_LIT("io"), SLICE_LIT("put_chars"), 2, &why);
    if (!args)
        return false;
    term_put_raw(args, buf_slice(&w->group_leader));
    term_put_binary(args, text);
    w->print_call = remote_call_commit(a->calls, PRINT_TIMEOUT_US, on_caller_printed, w, 0);
    return w->print_call != HANDLE_NONE;
}

/* Watches the group leader, and sends; false when nobody is there to print. */
static bool begin_printing(struct page_waiter *w, struct slice text)
{
    const struct print_api *a = w->api;
    struct slice leader = buf_slice(&w->group_leader);
    struct term_reader r = term_reader(leader);
    struct term_pid pid;
    if (!leader.len || term_read_pid(&r, &pid) != BG_OK)
        return false;
    struct dist_link *l = cluster_link(a->cluster, pid.node);
    if (!l)
        return print_through_caller(w, text);
    w->timer.fn = on_timer;
    return process_monitor(a->processes, w->waiter, l, leader) != HANDLE_NONE &&
           timer_arm_in(a->timers, &w->timer, PRINT_TIMEOUT_US) == BG_OK && send_text(w, l, text);
}

static void print_waiting(struct page_waiter *w, const struct buf *text)
{
    if (!buf_ok(text))
        printed(w, RPC_ERROR, SLICE_LIT("w\14system_limit"));
    else if (!begin_printing(w, buf_slice(text)))
        printed(w, RPC_ERROR, SLICE_LIT("w\12terminated"));
}

/* ---- the functions ------------------------------------------------------------------------------------- */

/* A caller that cannot wait gets the text itself. */
static enum rpc_outcome print(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct print_api *a = ctx;
    const struct printer *pr = printer_of(call);
    struct page_waiter *w;
    struct buf text, d;
    buf_init(&text, PAGE_BYTES_MAX);
    buf_init(&d, 0);
    enum rpc_outcome outcome = pr->text == global_limits ? change_limits(a, call, &text, &d) : RPC_RETURN;
    if (outcome == RPC_RETURN) {
        buf_reset(&d);
        outcome = pr->ask ? pr->ask(a, call, &d)
                          : ask(a, call, pr->module, pr->function, call->argv, pr->pass_args ? call->argc : 0, &d);
    }
    if (outcome != RPC_RETURN) {
        term_put_raw(out, pr->ask ? SLICE_NONE : buf_slice(&d)); /* of several answers there is only a part */
    } else {
        page_text(&text, pr->text, buf_slice(&d), call);
        w = wait_for_page(a, call);
        if (w)
            print_waiting(w, &text);
        else
            term_put_binary(out, buf_slice(&text));
        outcome = w ? RPC_LATER : RPC_RETURN;
    }
    buf_fini(&d);
    buf_fini(&text);
    return outcome;
}

static void on_cluster_view(void *owner, struct cluster_view *v, struct slice view)
{
    struct page_waiter *w = owner;
    struct buf text;
    (void)v;
    w->view = NULL;
    buf_init(&text, view.len ? PAGE_BYTES_MAX : 1);
    page_text(&text, cluster, view, NULL);
    print_waiting(w, &text);
    buf_fini(&text);
}

/* The other nodes are asked first. Who cannot wait, or has nobody to ask, sees what is known here. */
static enum rpc_outcome print_cluster(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct print_api *a = ctx;
    struct cluster_view *v = call->shape != RPC_SHAPE_NOW ? cluster_view_new(a->diagnostics, on_cluster_view) : NULL;
    struct page_waiter *w = v ? wait_for_page(a, call) : NULL;
    if (w) {
        w->view = v;
        cluster_view_ask(v, w);
        return RPC_LATER;
    }
    if (v)
        cluster_view_cancel(v);
    return print(ctx, call, out);
}

struct rpc_group rpc_print(struct print_api *a)
{
    static const struct rpc_entry entries[] = {
        {LIBRARY, "health_print", 0, print},
        {LIBRARY, "health_print", 1, print},
        {LIBRARY, "stats_print", 0, print},
        {LIBRARY, "debug_print", 0, print},
        {LIBRARY, "debug_print", 1, print},
        {LIBRARY, "call_flow_print", 2, print},
        {LIBRARY, "call_flow_print", 3, print},
        {LIBRARY, "inspect_print", 1, print},
        {LIBRARY, "flows_print", 0, print},
        {LIBRARY, "flows_print", 1, print},
        {LIBRARY, "cluster_print", 0, print_cluster},
        {LIBRARY, "failed_configs_print", 0, print},
        {LIBRARY, "failed_configs_print", 1, print},
        {LIBRARY, "failed_configs_summary", 0, print},
        {LIBRARY, "rl_status", 1, print},
        {LIBRARY, "rl_config", 0, print},
        {LIBRARY, "rl_global", 0, print},
        {LIBRARY, "rl_global", 1, print},
        {LIBRARY, "rl_global", 2, print},
        {LIBRARY, "cache_status", 0, print},
        {LIBRARY, "pool_status", 0, print},
        {LIBRARY, "pushed_services_status", 0, print},
    };
    list_init(&a->waiting);
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}

void rpc_print_end(struct print_api *a)
{
    while (a->waiting.next && !list_empty(&a->waiting))
        waiter_free(container_of(a->waiting.next, struct page_waiter, all));
}
