/*
 * dashboard.c: the table of what LiveDashboard asks, and the answers about the whole node: which pages apply, Home and
 * Memory Allocators.
 *
 * The functions are private to the dashboard, so a later version may ask for others. Each of those is logged once.
 */
#include "dashboard_internal.h"

#include <stdlib.h>

#include "base/log.h"

struct dashboard *dashboard_new(struct observer *o, struct rpc_later *later)
{
    struct dashboard *d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->observer = o;
    d->later = later;
    d->timers = o->timers;
    d->unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    list_init(&d->lists);
    return d;
}

void dashboard_free(struct dashboard *d)
{
    if (!d)
        return;
    dashboard_lists_end(d);
    dashboard_viewers_end(d);
    if (d->unicode)
        freelocale(d->unicode);
    free(d);
}

void dashboard_add_atom_text(struct buf *text, struct slice atom)
{
    enum { ATOM_TEXT_MAX = 1024 };
    struct buf term = {0};
    term_put_atom_slice(&term, atom);
    if (buf_ok(&term))
        term_inspect(buf_slice(&term), text, ATOM_TEXT_MAX);
    text->failed |= term.failed;
    buf_fini(&term);
}

void dashboard_copy_item(struct buf *out, struct slice items, const char *key)
{
    struct slice value;
    if (!rpc_option(items, key, &value) || !value.ptr)
        return;
    prop_key(out, key);
    term_put_raw(out, value);
}

/* ---- calls that the gateway does not know ---- */

/* A page that crashes is mounted again at once, and asks again. */
static void log_unknown(struct dashboard *d, struct slice function, unsigned arity)
{
    const uint64_t hash = hash_bytes(function.ptr, function.len) + arity;
    for (unsigned i = 0; i < DASHBOARD_UNKNOWN_KEPT; i++)
        if (d->unknown[i] == hash)
            return;
    d->unknown[d->unknown_count++ % DASHBOARD_UNKNOWN_KEPT] = hash;
    log_limited(LOG_WARNING, "dashboard", "LiveDashboard made a call that the gateway does not know",
                "function=%s arity=%u hint=\"docs/reference/systems.md names the tested versions\"", log_text(function),
                arity);
}

void dashboard_on_undef(void *dashboard, struct slice module, struct slice function, unsigned arity)
{
    if (slice_is(module, DASHBOARD_MODULE))
        log_unknown(dashboard, function, arity);
}

enum rpc_outcome dashboard_not_understood(struct dashboard *d, const struct rpc_call *call, struct buf *out)
{
    log_unknown(d, call->function, call->argc);
    return rpc_badarg(out);
}

/* ---- which pages apply ---- */

/* Without a dashboard, applications, modules and processes, the pages that need one of them are turned off. */
static enum rpc_outcome capabilities(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const none[] = {"applications", "modules", "processes"};
    (void)ctx;
    (void)call;
    term_put_map(out, 2 + ARRAY_SIZE(none));
    pair_atom(out, "system_info", "nil");
    pair_flag(out, "dashboard_running?", false);
    for (size_t i = 0; i < ARRAY_SIZE(none); i++) {
        pair_key(out, none[i]);
        term_put_nil(out);
    }
    return RPC_RETURN;
}

/* The dashboard offers its module at each mount. It ignores a refusal, but not undef. */
static enum rpc_outcome load_binary(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    if (term_is_atom(call->argv[0], DASHBOARD_MODULE))
        return rpc_put_error(out, "notsup");
    term_put_atom(out, "undef");
    return RPC_ERROR;
}

/* ---- Home ---- */

static void put_memory(const struct facts *f, struct buf *out)
{
    static const struct {
        const char *name;
        enum memory_kind kind;
    } parts[] = {{"process", MEMORY_PROCESSES},
                 {"atom", MEMORY_ATOM},
                 {"binary", MEMORY_BINARY},
                 {"code", MEMORY_CODE},
                 {"ets", MEMORY_ETS}};
    const struct memory_usage m = usage_memory(f);
    const uint64_t total = m.bytes[MEMORY_TOTAL];
    uint64_t named = 0;
    term_put_map(out, 2 + ARRAY_SIZE(parts));
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        pair_uint(out, parts[i].name, m.bytes[parts[i].kind]);
        named += m.bytes[parts[i].kind];
    }
    pair_uint(out, "total", total);
    pair_uint(out, "other", total > named ? total - named : 0);
}

static enum rpc_outcome usage(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct dashboard *d = ctx;
    const struct facts *f = d->observer->facts;
    (void)call;
    term_put_map(out, 8);
    pair_uint(out, "atoms", 0);
    pair_uint(out, "ports", usage_sockets(f));
    pair_uint(out, "processes", process_count(f->processes));
    pair_uint(out, "uptime", facts_uptime_us(f) / 1000);
    pair_uint(out, "total_run_queue", 0);
    pair_uint(out, "cpu_run_queue", 0);
    pair_key(out, "io");
    term_put_tuple(out, 2);
    term_put_uint(out, usage_input(f));
    term_put_uint(out, usage_output(f));
    pair_key(out, "memory");
    put_memory(f, out);
    return RPC_RETURN;
}

/* The environment is nil whichever variables the dashboard asks for, since the gateway's secrets may be among them. */
static enum rpc_outcome info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct dashboard *d = ctx;
    term_put_map(out, 4);
    pair_atom(out, "environment", "nil");

    pair_key(out, "system_info");
    term_put_map(out, 5);
    pair_text(out, "banner", "beamgate " BEAMGATE_VERSION);
    pair_text(out, "elixir_version", "None");
    pair_text(out, "phoenix_version", "None");
    pair_text(out, "app_version", term_is_atom(call->argv[1], "beamgate") ? BEAMGATE_VERSION : "None");
    pair_key(out, "system_architecture");
    observer_put_architecture(out);

    pair_key(out, "system_limits");
    term_put_map(out, 3);
    pair_uint(out, "atoms", 0);
    pair_uint(out, "ports", observer_port_limit());
    pair_uint(out, "processes", d->observer->facts->config->limits.max_processes);

    pair_key(out, "system_usage");
    return usage(ctx, call, out);
}

/* ---- Memory Allocators ---- */

/* {Rows, State}. The page gives the state back at its next refresh: here it is the most that it has seen held. */
static enum rpc_outcome memory_allocators(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const names[] = {"total", "malloc"};
    const struct observer_heap heap = observer_heap();
    uint64_t most = heap.held_bytes;
    int64_t before;
    (void)ctx;
    if (term_as_int(call->argv[0], &before) && before > (int64_t)most)
        most = (uint64_t)before;
    term_put_tuple(out, 2);
    term_put_list(out, ARRAY_SIZE(names));
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        term_put_map(out, 4);
        pair_atom(out, "name", names[i]);
        pair_uint(out, "block_size", heap.used_bytes);
        pair_uint(out, "carrier_size", heap.held_bytes);
        pair_uint(out, "max_carrier_size", most);
    }
    term_put_nil(out);
    term_put_uint(out, most);
    return RPC_RETURN;
}

/* ---- Ports ---- */

/* This page cannot be turned off. It leaves sockets out, and the gateway has no other ports. */
static enum rpc_outcome ports(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    term_put_tuple(out, 2);
    term_put_nil(out);
    term_put_uint(out, 0);
    return RPC_RETURN;
}

static enum rpc_outcome port_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    return rpc_put_atom(out, "error");
}

struct rpc_group rpc_dashboard(struct dashboard *d)
{
    static const struct rpc_entry entries[] = {
        {"code", "load_binary", 3, load_binary},
        {DASHBOARD_MODULE, "capabilities_callback", 1, capabilities},
        {DASHBOARD_MODULE, "info_callback", 2, info},
        {DASHBOARD_MODULE, "usage_callback", 0, usage},
        {DASHBOARD_MODULE, "memory_allocators_callback", 1, memory_allocators},
        {DASHBOARD_MODULE, "applications_info_callback", 4, dashboard_applications},
        {DASHBOARD_MODULE, "app_tree_callback", 1, dashboard_application_tree},
        {DASHBOARD_MODULE, "processes_callback", 5, dashboard_processes},
        {DASHBOARD_MODULE, "process_info_callback", 1, dashboard_process_info},
        {DASHBOARD_MODULE, "ports_callback", 4, ports},
        {DASHBOARD_MODULE, "port_info_callback", 1, port_info},
        {DASHBOARD_MODULE, "sockets_callback", 4, dashboard_sockets},
        {DASHBOARD_MODULE, "socket_info_callback", 1, dashboard_socket_info},
        {DASHBOARD_MODULE, "ets_callback", 4, dashboard_tables},
        {DASHBOARD_MODULE, "ets_info_callback", 1, dashboard_table_info},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), d};
}
