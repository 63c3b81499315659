/*
 * observer.c: the table of what Observer and etop ask by rpc (D-1500), and the answers that are facts of the whole
 * node: the System tab and Memory Allocators. Everything is measured when it is asked for.
 *
 * Rule: what has no honest answer here is not in the table, so that the caller gets undef, as from a BEAM that lacks
 * it. Numbers that must exist for Observer to draw anything but mean nothing to this program (atoms, byte code,
 * collections) are 0.
 */
#define _GNU_SOURCE
#include "observer_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/side_heap.h"
#include "system/heap.h"

struct observer *observer_new(const struct facts *facts, struct process_table *pt, struct cluster *c,
                              struct timers *timers)
{
    struct observer *o = calloc(1, sizeof(*o));
    if (!o)
        return NULL;
    *o = (struct observer){.facts = facts, .processes = pt, .cluster = c, .timers = timers};
    list_init(&o->links);
    list_init(&o->workers);
    list_init(&o->shown);
    map_init(&o->shown_by_key);
    if (observer_start_parts(o) == BG_OK)
        return o;
    observer_free(o);
    return NULL;
}

void observer_free(struct observer *o)
{
    if (!o)
        return;
    observer_end_workers(o);
    observer_end_links(o);
    observer_forget_work(o);
    free(o);
}

void observer_put_pid(const struct observer *o, struct buf *b, handle_t p)
{
    node_put_pid(o->facts->self, b, p);
}

void observer_put_function(struct buf *b, const char *function)
{
    term_put_tagged(b, "beamgate", 3);
    term_put_atom(b, function);
    term_put_uint(b, 1);
}

bool observer_item(struct slice items, struct slice name, struct slice *value)
{
    char key[64];
    struct slice text;
    return term_as_atom(name, &text) && rpc_option(items, slice_cstr(text, key, sizeof(key)), value) && value->ptr;
}

static void put_memory_pairs(const struct observer *o, struct buf *b)
{
    const struct memory_usage m = usage_memory(o->facts);
    for (unsigned i = 0; i < MEMORY_KINDS; i++)
        prop_uint(b, memory_kind_name[i], m.bytes[i]);
}

void observer_put_memory(const struct observer *o, struct buf *b)
{
    struct term_list_mark m = term_list_open(b);
    put_memory_pairs(o, b);
    term_list_end(b, m);
}

/* ---- System, Memory Allocators --------------------------------------------------------------------------- */

/* {Key, Bytes, 0, 0}: now, and what only a BEAM remembers. */
static void put_size(struct buf *b, const char *key, uint64_t bytes)
{
    term_put_tagged(b, key, 4);
    term_put_uint(b, bytes);
    term_put_uint(b, 0);
    term_put_uint(b, 0);
}

struct observer_heap observer_heap(void)
{
    struct heap_usage m = heap_usage();
    uint64_t reported = m.used_bytes + m.mapped_bytes + side_heap_used_bytes();
    uint64_t used = reported ? reported : 1; /* An allocator other than glibc's reports nothing. */
    return (struct observer_heap){.used_bytes = used, .held_bytes = used + (m.free_bytes ? m.free_bytes : 1)};
}

/* [{malloc, [{instance, 0, [{mbcs, [{blocks, [{malloc, [{size, ...}]}]}, {carriers_size, ...}]}]}]}]: one instance of
 * one allocator. Used and held bytes are never 0, which Observer would divide by. */
static void put_allocators(struct buf *b)
{
    const struct observer_heap heap = observer_heap();
    term_put_list(b, 1);
    prop_key(b, "malloc");
    term_put_list(b, 1);
    term_put_tagged(b, "instance", 3);
    term_put_uint(b, 0);
    term_put_list(b, 1);
    prop_key(b, "mbcs");
    term_put_list(b, 2);
    prop_key(b, "blocks");
    term_put_list(b, 1);
    prop_key(b, "malloc");
    term_put_list(b, 1);
    put_size(b, "size", heap.used_bytes);
    term_put_nil(b); /* malloc's blocks */
    term_put_nil(b); /* all blocks */
    put_size(b, "carriers_size", heap.held_bytes);
    for (unsigned i = 0; i < 4; i++)
        term_put_nil(b); /* mbcs, instance, malloc's instances, allocators */
}

void observer_put_architecture(struct buf *b)
{
    struct utsname u = {0};
    char text[160];
    uname(&u);
    snprintf(text, sizeof(text), "%.64s-%.32s", u.machine, u.sysname);
    term_put_string(b, text);
}

static uint64_t processors(int which)
{
    long n = sysconf(which);
    return n > 0 ? (uint64_t)n : 1;
}

/* A port is a descriptor. */
uint64_t observer_port_limit(void)
{
    struct rlimit r = {0};
    getrlimit(RLIMIT_NOFILE, &r);
    return r.rlim_cur;
}

/* Observer divides a count by its limit, and shows "Not available" where that is missing: as for tables, since nobody
 * can make one, and for atoms. */
static void put_numbers(const struct facts *f, struct buf *b)
{
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"uptime", facts_uptime_us(f) / 1000},
        {"run_queue", 0},
        {"io_input", usage_input(f)},
        {"io_output", usage_output(f)},
        {"thread_pool_size", 0},
        {"wordsize_internal", sizeof(void *)},
        {"wordsize_external", sizeof(void *)},
        {"logical_processors", processors(_SC_NPROCESSORS_CONF)},
        {"logical_processors_online", processors(_SC_NPROCESSORS_ONLN)},
        {"logical_processors_available", processors(_SC_NPROCESSORS_ONLN)},
        {"schedulers", 1},
        {"schedulers_online", 1},
        {"schedulers_available", 1},
        {"process_count", process_count(f->processes)},
        {"process_limit", f->config->limits.max_processes},
        {"port_count", usage_sockets(f)},
        {"port_limit", observer_port_limit()},
        {"ets_count", observer_table_count(f)},
        {"dist_buf_busy_limit", f->config->node.max_output_bytes},
    };
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        prop_uint(b, numbers[i].name, numbers[i].value);
}

static void put_system(const struct observer *o, struct buf *out)
{
    prop_key(out, "otp_release");
    term_put_string(out, "beamgate " BEAMGATE_VERSION);
    prop_key(out, "version");
    term_put_string(out, BEAMGATE_VERSION);
    prop_key(out, "system_architecture");
    observer_put_architecture(out);
    prop_atom(out, "smp_support", "false");
    prop_atom(out, "threads", "false");
    put_numbers(o->facts, out);
}

static enum rpc_outcome sys_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    (void)call;
    put_system(o, out);
    prop_key(out, "alloc_info");
    put_allocators(out);
    put_memory_pairs(o, out);
    term_list_end(out, m);
    return RPC_RETURN;
}

/* The rows of the System tab one by one, and a few more. */
static enum rpc_outcome system_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct slice value;
    struct buf all;
    buf_init(&all, 0);
    struct term_list_mark m = term_list_open(&all);
    put_system(o, &all);
    prop_key(&all, "system_version");
    term_put_string(&all, "beamgate " BEAMGATE_VERSION);
    prop_atom(&all, "kernel_poll", "false");
    prop_uint(&all, "wordsize", sizeof(void *));
    prop_uint(&all, "dirty_cpu_schedulers", 0);
    prop_uint(&all, "dirty_io_schedulers", 0);
    prop_uint(&all, "atom_count", 0);
    prop_uint(&all, "creation", o->facts->self->creation);
    term_list_end(&all, m);
    bool known = buf_ok(&all) && observer_item(buf_slice(&all), call->argv[0], &value);
    if (known)
        term_put_raw(out, value);
    buf_fini(&all);
    return known ? RPC_RETURN : rpc_badarg(out);
}

/* ---- what else they ask --------------------------------------------------------------------------------- */

/* Observer and etop ask nothing else before they go on. Live tracing needs a BEAM: what ttb wants next is undef. */
static enum rpc_outcome vsn(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    prop_key(out, "ok");
    term_put_string(out, "beamgate " BEAMGATE_VERSION);
    return RPC_RETURN;
}

void observer_put_application(struct buf *b)
{
    term_put_tagged(b, "beamgate", 3);
    term_put_string(b, OBSERVER_DESCRIPTION);
    term_put_string(b, BEAMGATE_VERSION);
}

static enum rpc_outcome which_applications(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    term_put_list(out, 1);
    observer_put_application(out);
    term_put_nil(out);
    return RPC_RETURN;
}

/* module_info(attributes) of the module that this program's processes are said to run: Observer's process window asks
 * for its behaviour. Other questions are about its functions, and it has none that anybody could call or trace. */
static enum rpc_outcome module_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    if (term_is_atom(call->argv[0], "attributes")) {
        term_put_list(out, 1);
        prop_key(out, "behaviour");
        term_put_list(out, 1);
        term_put_atom(out, "beamgate_actor");
        term_put_nil(out);
    }
    term_put_nil(out);
    return RPC_RETURN;
}

#define OBSERVER_BACKEND "observer_backend"

const struct rpc_entry observer_entries[] = {
    {OBSERVER_BACKEND, "vsn", 0, vsn},
    {OBSERVER_BACKEND, "sys_info", 0, sys_info},
    {OBSERVER_BACKEND, "fetch_stats", 2, observer_fetch_stats},
    {OBSERVER_BACKEND, "procs_info", 1, observer_procs_info},
    {OBSERVER_BACKEND, "etop_collect", 1, observer_etop_collect},
    {OBSERVER_BACKEND, "get_port_list", 0, observer_port_list},
    {OBSERVER_BACKEND, "socket_info", 0, observer_socket_info},
    {OBSERVER_BACKEND, "get_socket_list", 0, observer_socket_list},
    {OBSERVER_BACKEND, "get_table_list", 2, observer_table_list},
    {OBSERVER_BACKEND, "get_table", 3, observer_get_table},
    {"appmon_info", "start_link2", 3, observer_start_appmon},
    {"application", "which_applications", 0, which_applications},
    {"application", "which_applications", 1, which_applications},
    {"application", "loaded_applications", 0, which_applications},
    {"beamgate", "module_info", 1, module_info},
    {"erlang", "system_info", 1, system_info},
    {"erlang", "processes", 0, observer_process_list},
    {"erlang", "registered", 0, observer_registered},
    {"erlang", "process_info", 1, observer_process_info},
    {"erlang", "process_info", 2, observer_process_info},
    {"erlang", "garbage_collect", 1, observer_is_alive},
    {"erlang", "is_process_alive", 1, observer_is_alive},
    {"ets", "info", 1, observer_table_info},
    {"ets", "info", 2, observer_table_item},
    {"proc_lib", "translate_initial_call", 1, observer_initial_call},
    {"proc_lib", "get_label", 1, observer_label},
    {"sys", "get_state", 1, observer_get_status},
    {"sys", "get_state", 2, observer_get_status},
    {"sys", "get_status", 1, observer_get_status},
    {"sys", "get_status", 2, observer_get_status},
};
const size_t observer_entries_count = ARRAY_SIZE(observer_entries);
