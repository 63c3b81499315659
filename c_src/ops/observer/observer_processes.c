/*
 * observer_processes.c: the node's processes as Observer shows them: the Processes tab, a process's own window, etop.
 * A process here is an actor of the process table (D-1500, D-21): clients' sockets and channels, streams, links, the
 * services every node has. It has no heap or stack: a message is worked on while its packet is read.
 *
 * What is real: pid, name, kind (as initial call), messages worked on (as reductions), what waits (as message queue),
 * links, monitors, the memory of its records, its state.
 */
#include "observer_internal.h"

#include <stdio.h>

#include "codec/json/json.h"

enum { RELATIONS_SHOWN = 1000, PROCESSES_LISTED = 100000 };

/* An atom of at most 255 characters, whatever the configuration calls it. */
void observer_put_initial_call(const struct process_usage *u, struct buf *b)
{
    enum { GROUP_BYTES = 200 };
    char name[GROUP_BYTES + 32];
    struct slice group = u->row.group;
    size_t n = utf8_valid_prefix(group.ptr, group.len < GROUP_BYTES ? group.len : GROUP_BYTES);
    snprintf(name, sizeof(name), "%s%s%.*s", u->info.kind, n ? " " : "", (int)n, n ? group.ptr : "");
    observer_put_function(b, name);
}

/* ---- rows ---------------------------------------------------------------------------------------------- */

/* {etop_proc_info, Pid, Memory, Reductions, Name, Runtime, CurrentFunction, MessageQueue}: observer_backend.hrl. A
 * list of characters is shown as text only in the last column: the sort of the name's knows atoms and functions. */
static void put_row(const struct observer *o, struct buf *b, handle_t p, bool for_etop)
{
    const struct process_usage u = usage_process(o->facts, p);
    term_put_tagged(b, "etop_proc_info", 8);
    observer_put_pid(o, b, p);
    term_put_uint(b, u.bytes);
    term_put_uint(b, u.work);
    if (u.info.name.len)
        term_put_atom_slice(b, u.info.name);
    else
        observer_put_initial_call(&u, b);
    term_put_uint(b, 0);
    if (u.row.about[0] && !for_etop)
        term_put_string(b, u.row.about);
    else
        observer_put_function(b, "wait");
    term_put_uint(b, u.row.waiting);
}

uint32_t observer_put_processes(const struct observer *o, struct buf *b, uint32_t *pos, uint32_t max, bool for_etop)
{
    handle_t p;
    uint32_t n = 0;
    for (; n < max && (p = process_next(o->processes, pos)) != HANDLE_NONE; n++)
        put_row(o, b, p, for_etop);
    return n;
}

enum rpc_outcome observer_process_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    uint32_t pos = 0;
    handle_t p;
    (void)call;
    observer_look_at_work(ctx);
    for (; m.count < PROCESSES_LISTED && (p = process_next(o->processes, &pos)) != HANDLE_NONE; m.count++)
        observer_put_pid(o, out, p);
    term_list_close(out, &m);
    return RPC_RETURN;
}

enum rpc_outcome observer_registered(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    struct slice name;
    size_t pos = 0;
    (void)call;
    for (; process_next_name(o->processes, &pos, &name) != HANDLE_NONE; m.count++)
        term_put_atom_slice(out, name);
    term_list_close(out, &m);
    return RPC_RETURN;
}

/* ---- one process --------------------------------------------------------------------------------------- */

bool observer_read_pid(const struct observer *o, struct slice term, handle_t *p)
{
    struct term_reader r = term_reader(term);
    struct term_pid pid;
    if (term_read_pid(&r, &pid) != BG_OK || !slice_is(pid.node, o->facts->self->name))
        return false;
    *p = node_pid_handle(o->facts->self, &pid);
    if (!process_alive(o->processes, *p))
        *p = HANDLE_NONE;
    return true;
}

static void put_relations(const struct observer *o, handle_t p, struct buf *b)
{
    static const struct {
        const char *name;
        enum process_relation which;
    } relations[] = {
        {"links", PROCESS_LINKS}, {"monitors", PROCESS_MONITORS}, {"monitored_by", PROCESS_MONITORED_BY}};
    for (size_t i = 0; i < ARRAY_SIZE(relations); i++) {
        prop_key(b, relations[i].name);
        process_put_relations(o->processes, p, relations[i].which, RELATIONS_SHOWN, b);
    }
}

/* OTP 27's proc_lib keeps the label there. */
static void put_dictionary(const struct process_usage *u, struct buf *b)
{
    prop_key(b, "dictionary");
    if (u->row.about[0]) {
        term_put_list(b, 1);
        prop_key(b, "$process_label");
        term_put_text(b, u->row.about);
    }
    term_put_nil(b);
}

/* What only a BEAM has. Observer shows these all the same, and some it needs. */
static void put_rest(struct buf *b)
{
    static const char *const zero[] = {"heap_size", "stack_size", "total_heap_size", "catchlevel", "trace"};
    static const char *const empty[] = {
        "messages", "binary", "current_stacktrace", "sequential_trace_token", "suspending"};
    for (size_t i = 0; i < ARRAY_SIZE(zero); i++)
        prop_uint(b, zero[i], 0);
    for (size_t i = 0; i < ARRAY_SIZE(empty); i++)
        prop_nil(b, empty[i]);
    prop_atom(b, "status", "waiting");
    prop_atom(b, "priority", "normal");
    prop_atom(b, "error_handler", "error_handler");
    prop_atom(b, "last_calls", "false");
    prop_key(b, "garbage_collection");
    term_put_list(b, 2);
    prop_uint(b, "min_heap_size", 0);
    prop_uint(b, "fullsweep_after", 0);
    term_put_nil(b);
}

void observer_put_process_items(const struct observer *o, handle_t p, struct buf *b)
{
    const struct process_usage u = usage_process(o->facts, p);
    const struct process_ops *ops = process_ops(o->processes, p);
    handle_t user = process_whereis(o->processes, SLICE_LIT("user")), parent = observer_parent_of(o, p);
    struct term_list_mark m = term_list_open(b);
    prop_key(b, "registered_name");
    if (u.info.name.len)
        term_put_atom_slice(b, u.info.name);
    else
        term_put_nil(b);
    prop_key(b, "initial_call");
    observer_put_initial_call(&u, b);
    prop_key(b, "current_function");
    observer_put_function(b, "wait");
    prop_uint(b, "message_queue_len", u.row.waiting);
    prop_uint(b, "reductions", u.work);
    prop_uint(b, "memory", u.bytes);
    prop_atom(b, "trap_exit", ops->exit ? "true" : "false");
    prop_key(b, "group_leader");
    observer_put_pid(o, b, user != HANDLE_NONE ? user : p);
    prop_key(b, "parent");
    if (parent != HANDLE_NONE)
        observer_put_pid(o, b, parent);
    else
        term_put_atom(b, "undefined");
    prop_key(b, "label");
    if (u.row.about[0])
        term_put_text(b, u.row.about);
    else
        term_put_atom(b, "undefined");
    put_dictionary(&u, b);
    put_relations(o, p, b);
    put_rest(b);
    term_list_end(b, m);
}

/* Copies {Item, Value}; false when there is no such item. */
static bool copy_item(struct slice items, struct slice name, struct buf *out)
{
    struct slice value;
    if (!observer_item(items, name, &value))
        return false;
    term_put_tuple(out, 2);
    term_put_raw(out, name);
    term_put_raw(out, value);
    return true;
}

enum rpc_outcome observer_copy_items(struct slice items, struct slice names, struct buf *out)
{
    struct term_reader r = term_reader(names);
    struct slice name;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK)
        return rpc_badarg(out);
    struct term_list_mark m = term_list_open(out);
    while (m.count < n && term_skip(&r, &name) == BG_OK && copy_item(items, name, out))
        m.count++;
    if (m.count == n) {
        term_list_close(out, &m);
        return RPC_RETURN;
    }
    buf_truncate(out, m.at);
    return rpc_badarg(out);
}

/* What process_info/1 has. A process without a name lacks the first. */
static void copy_usual_items(struct slice items, bool has_name, struct buf *out)
{
    static const char *const usual[] = {
        "registered_name", "current_function", "initial_call",  "status",     "message_queue_len",  "links",
        "dictionary",      "trap_exit",        "error_handler", "priority",   "group_leader",       "total_heap_size",
        "heap_size",       "stack_size",       "reductions",    "garbage_collection", "suspending"};
    struct term_list_mark m = term_list_open(out);
    struct slice value;
    for (size_t i = has_name ? 0 : 1; i < ARRAY_SIZE(usual) && rpc_option(items, usual[i], &value) && value.ptr; i++) {
        prop_key(out, usual[i]);
        term_put_raw(out, value);
    }
    term_list_end(out, m);
}

enum rpc_outcome observer_process_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct buf items;
    handle_t p;
    if (!observer_read_pid(o, call->argv[0], &p))
        return rpc_badarg(out);
    if (p == HANDLE_NONE)
        return rpc_put_atom(out, "undefined");
    bool has_name = process_info(o->processes, p).name.len > 0;
    if (call->argc == 2 && term_is_atom(call->argv[1], "registered_name") && !has_name) {
        term_put_nil(out); /* without a key, when it alone is asked for */
        return RPC_RETURN;
    }
    buf_init(&items, 0);
    observer_put_process_items(o, p, &items);
    enum rpc_outcome how = RPC_RETURN;
    if (call->argc == 1)
        copy_usual_items(buf_slice(&items), has_name, out);
    else if (!copy_item(buf_slice(&items), call->argv[1], out))
        how = observer_copy_items(buf_slice(&items), call->argv[1], out);
    buf_fini(&items);
    return how;
}

/* Also garbage_collect/1: a process that lives has no garbage at any time. */
enum rpc_outcome observer_is_alive(void *ctx, const struct rpc_call *call, struct buf *out)
{
    handle_t p;
    if (!observer_read_pid(ctx, call->argv[0], &p))
        return rpc_badarg(out);
    return rpc_put_atom(out, p != HANDLE_NONE ? "true" : "false");
}

/* {proc_lib, init_p, 5} is a process that has nothing more to say. At any other answer Observer asks for the module's
 * attributes and sys:get_status. */
enum rpc_outcome observer_initial_call(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    handle_t p;
    if (observer_read_pid(o, call->argv[0], &p) && p != HANDLE_NONE) {
        const struct process_usage u = usage_process(o->facts, p);
        observer_put_initial_call(&u, out);
        return RPC_RETURN;
    }
    term_put_tagged(out, "proc_lib", 3);
    term_put_atom(out, "init_p");
    term_put_uint(out, 5);
    return RPC_RETURN;
}

enum rpc_outcome observer_label(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    handle_t p = HANDLE_NONE;
    if (!observer_read_pid(o, call->argv[0], &p))
        return rpc_put_atom(out, "undefined");
    const struct process_row row = process_row(o->processes, p);
    if (!row.about[0])
        return rpc_put_atom(out, "undefined");
    term_put_text(out, row.about);
    return RPC_RETURN;
}

/* sys:get_status and get_state of a pid, a name or {Name, Node}. As in OTP, one that has ended is
 * exit:{noproc, {sys, Function, Args}}. */
enum rpc_outcome observer_get_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_reader r = term_reader(call->argv[0]);
    struct slice name = call->argv[0];
    if (term_read_tuple_of(&r, 2) && term_skip(&r, &name) != BG_OK)
        return rpc_badarg(out);
    handle_t p = process_resolve(o->processes, name);
    if (p == HANDLE_NONE) {
        prop_key(out, "noproc");
        term_put_tagged(out, "sys", 3);
        term_put_atom_slice(out, call->function);
        term_put_raw(out, call->args);
        return RPC_EXIT;
    }
    if (slice_is(call->function, "get_state"))
        process_put_state(o->processes, p, out);
    else
        process_put_status(o->processes, p, out);
    return RPC_RETURN;
}
