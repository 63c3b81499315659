/*
 * dashboard_processes.c: the Processes page, and the window of a process. The dashboard takes text only as a process's
 * name, so Observer's last column is there, and Observer's name for it is its current function.
 */
#include "dashboard_internal.h"

#include <stdio.h>

#include "codec/json/json.h"

enum { BY_MEMORY, BY_REDUCTIONS, BY_QUEUE };
static const char *const columns[] = {
    [BY_MEMORY] = "memory", [BY_REDUCTIONS] = "reductions_diff", [BY_QUEUE] = "message_queue_len", NULL};

void dashboard_add_process_name(struct buf *text, const struct process_usage *u)
{
    if (u->info.name.len)
        dashboard_add_atom_text(text, u->info.name);
    else if (u->info.kind)
        buf_puts(text, u->info.kind);
    if (u->row.about[0]) {
        buf_putc(text, ' ');
        buf_puts(text, u->row.about);
    }
}

static void put_name(struct buf *out, const struct process_usage *u)
{
    struct buf text = {0};
    dashboard_add_process_name(&text, u);
    term_put_binary(out, buf_slice(&text));
    out->failed |= text.failed;
    buf_fini(&text);
}

void dashboard_put_process_link(const struct observer *o, struct buf *out, handle_t p)
{
    const struct process_usage u = usage_process(o->facts, p);
    term_put_map(out, 4);
    pair_atom(out, "__struct__", DASHBOARD_MODULE ".ProcessDetails");
    pair_atom(out, "initial_call", "nil");
    pair_key(out, "name_or_initial_call");
    put_name(out, &u);
    pair_key(out, "pid");
    observer_put_pid(o, out, p);
}

/* ---- the list ---- */

static bool is_found(struct dashboard_list *l, handle_t p, const struct process_usage *u)
{
    if (l->query.search.len == 0)
        return true;
    if (dashboard_names_user(l))
        return dashboard_finds_user(l, p);
    l->text.len = 0;
    dashboard_add_process_name(&l->text, u);
    if (u->row.group.len) {
        buf_printf(&l->text, "\n%s ", u->info.kind);
        buf_add_slice(&l->text, u->row.group);
    }
    return dashboard_finds(l, buf_slice(&l->text)) || dashboard_finds_pid(l, p) || dashboard_finds_user(l, p);
}

static void offer(struct dashboard_list *l, struct dashboard_viewer *viewer, handle_t p)
{
    const struct observer *o = l->dashboard->observer;
    const struct process_usage u = usage_process(o->facts, p);
    const uint64_t numbers[] = {
        [BY_MEMORY] = u.bytes, [BY_REDUCTIONS] = dashboard_new_work(viewer, p, u.work), [BY_QUEUE] = u.row.waiting};
    if (!is_found(l, p, &u))
        return;
    struct buf *row = dashboard_list_offer(l, &(struct dashboard_key){.number = numbers[l->query.column]});
    if (!row)
        return;
    term_put_list(row, 4 + ARRAY_SIZE(numbers));
    prop_key(row, "pid");
    observer_put_pid(o, row, p);
    prop_key(row, "name_or_initial_call");
    put_name(row, &u);
    prop_key(row, "current_function");
    observer_put_initial_call(&u, row);
    prop_uint(row, "reductions", u.work);
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        prop_uint(row, columns[i], numbers[i]);
    term_put_nil(row);
}

static bool step(struct dashboard_list *l)
{
    struct observer *o = l->dashboard->observer;
    struct dashboard_viewer *viewer = dashboard_viewer(l->dashboard, l->query.subject);
    l->query.subject = viewer->serial;
    if (!l->has_begun)
        observer_look_at_work(o);
    for (unsigned i = 0; i < DASHBOARD_STEP; i++) {
        const handle_t p = process_next(o->processes, &l->position);
        if (p == HANDLE_NONE)
            return false;
        offer(l, viewer, p);
    }
    return true;
}

/* {Rows, Count, State}. The page gives the state back at its next refresh: here it is a reference to its viewer. */
static void put_answer(const struct dashboard_list *l, struct buf *out)
{
    term_put_tuple(out, 3);
    dashboard_list_put_rows(l, out);
    term_put_uint(out, l->count);
    node_put_ref(l->dashboard->observer->facts->self, out, l->query.subject);
}

enum rpc_outcome dashboard_processes(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct dashboard_list_kind kind = {.columns = columns, .step = step, .put_answer = put_answer};
    struct dashboard *d = ctx;
    struct term_reader state = term_reader(call->argv[4]);
    struct dashboard_query q;
    struct term_ref ref;
    if (!dashboard_read_query(&kind, call, &q))
        return dashboard_not_understood(d, call, out);
    if (term_read_ref(&state, &ref) == BG_OK)
        q.subject = node_ref_handle(d->observer->facts->self, &ref);
    return dashboard_list_begin(d, &kind, &q, call, out);
}

/* ---- the window ---- */

/* From the parent up to the root. */
static void put_ancestors(const struct observer *o, handle_t p, struct buf *out)
{
    struct term_list_mark m = term_list_open(out);
    for (p = observer_parent_of(o, p); p != HANDLE_NONE && m.count < TREE_DEPTH; p = observer_parent_of(o, p)) {
        dashboard_put_process_link(o, out, p);
        m.count++;
    }
    term_list_close(out, &m);
}

/* The dashboard makes a link of a pid, which crashes the page if that pid's node has never been shown. */
static void put_remote(struct slice remote, struct buf *out)
{
    struct term_reader r = term_reader(remote);
    struct term_pid pid;
    char text[NODE_NAME_MAX + 48];
    if (term_read_pid(&r, &pid) != BG_OK) {
        term_put_raw(out, remote);
        return;
    }
    const size_t node_len =
        utf8_valid_prefix(pid.node.ptr, pid.node.len < NODE_NAME_MAX ? pid.node.len : NODE_NAME_MAX);
    (void)snprintf(text, sizeof(text), "#PID<0.%u.%u> on %.*s", pid.id, pid.serial, (int)node_len, pid.node.ptr);
    term_put_text(out, text);
}

/* Links and monitors, whose other ends are all on other nodes. Those of `monitors` come as {process, Target}. */
static void put_relations(struct slice items, const char *key, struct buf *out)
{
    struct slice relations, relation, target;
    uint32_t count = 0;
    (void)rpc_option(items, key, &relations);
    struct term_reader r = term_reader(relations.ptr ? relations : SLICE_LIT(""));
    if (term_read_list(&r, &count) != BG_OK)
        count = 0;
    prop_key(out, key);
    struct term_list_mark m = term_list_open(out);
    while (m.count < count && term_skip(&r, &relation) == BG_OK) {
        put_remote(term_as_pair(relation, "process", &target) ? target : relation, out);
        m.count++;
    }
    term_list_close(out, &m);
}

/* The window has no row for a process's state. That is shown as its status, which would always be :waiting. */
static void put_info(const struct observer *o, handle_t p, struct slice items, struct buf *out)
{
    static const char *const as_in_observer[] = {
        "registered_name", "initial_call",       "message_queue_len", "trap_exit",         "error_handler",
        "priority",        "group_leader",       "total_heap_size",   "heap_size",         "stack_size",
        "reductions",      "garbage_collection", "suspending",        "current_stacktrace"};
    const struct process_usage u = usage_process(o->facts, p);
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < ARRAY_SIZE(as_in_observer); i++)
        dashboard_copy_item(out, items, as_in_observer[i]);
    prop_key(out, "current_function");
    observer_put_initial_call(&u, out);
    prop_key(out, "label");
    term_put_optional(out, u.row.about[0] ? slice_str(u.row.about) : SLICE_NONE);
    prop_key(out, "status");
    process_put_state(o->processes, p, out);
    prop_key(out, "ancestors");
    put_ancestors(o, p, out);
    put_relations(items, "links", out);
    put_relations(items, "monitors", out);
    put_relations(items, "monitored_by", out);
    term_list_end(out, m);
}

enum rpc_outcome dashboard_process_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct dashboard *d = ctx;
    struct buf items = {0};
    handle_t p;
    if (!observer_read_pid(d->observer, call->argv[0], &p) || p == HANDLE_NONE)
        return rpc_put_atom(out, "error");
    observer_put_process_items(d->observer, p, &items);
    prop_key(out, "ok");
    if (buf_ok(&items))
        put_info(d->observer, p, buf_slice(&items), out);
    out->failed |= items.failed;
    buf_fini(&items);
    return RPC_RETURN;
}
