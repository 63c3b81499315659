/*
 * observer_workers.c: answers that are no single term: fetch_stats (a message every period until told to stop),
 * procs_info, etop_collect and get_table (gathered or sent in chunks), the server of the application view (D-1500,
 * D-22). Each is a process of this node with a timer; between two steps the loop is everybody's.
 *
 * Invariant: a worker lives exactly as long as its process, and never longer than the one it works for: it monitors
 * its client, and ends on exit/2, on a broken link or when the connection is gone. What cannot be sent ends it, too.
 */
#include "observer_internal.h"

#include <stdlib.h>

#include "base/map.h"
#include "cluster/otp/gen_call.h"

enum {
    STEP_US = 1000, /* between two chunks: long enough for every socket to have its turn */
    PERIOD_MIN_MS = 100,
    PERIOD_MAX_MS = 3600000,
    TREE_PERIOD_US = 2000000 /* appmon_info looks for changes every two seconds */
};

struct worker;

/* What a worker does when its timer fires. False: it is done and ends normally. */
typedef bool step_fn(struct worker *w, struct dist_link *l);

struct worker {
    struct list all;
    struct observer *o;
    step_fn *step;
    handle_t process;
    handle_t link; /* to the client's node */
    struct timer timer;
    uint64_t period_us;
    uint32_t pos; /* where the next chunk of processes begins */
    struct term_list_mark rows;
    const struct fact_table *table; /* get_table */
    struct fact_position row;
    bool tree_wanted; /* the application view */
    uint64_t tree;    /* hash of the one sent last */
    struct buf msg;
    size_t client_len;
    char client[]; /* pid term */
};

/* ---- life ---------------------------------------------------------------------------------------------- */

static void worker_free(struct worker *w)
{
    timer_disarm(w->o->timers, &w->timer);
    list_remove(&w->all);
    w->o->worker_count--;
    buf_fini(&w->msg);
    free(w);
}

static void worker_end(struct worker *w, const char *reason)
{
    struct process_table *pt = w->o->processes;
    handle_t p = w->process;
    worker_free(w);
    process_end_atom(pt, p, reason);
}

static void on_timer(struct timer *t)
{
    struct worker *w = container_of(t, struct worker, timer);
    struct dist_link *l = cluster_link_by_handle(w->o->cluster, w->link);
    if (!l || !w->step(w, l))
        worker_end(w, "normal");
    else if (timer_arm_in(w->o->timers, t, w->period_us) != BG_OK)
        worker_end(w, "system_limit");
}

/* Whoever it works for has ended, its node is gone, or somebody sent exit/2. */
static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    (void)self;
    (void)from_pid;
    (void)reason;
    worker_end(owner, kill ? "killed" : "normal");
}

static void on_client_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    (void)self;
    (void)monitor;
    (void)reason;
    worker_end(owner, "normal");
}

void observer_end_workers(struct observer *o)
{
    while (!list_empty(&o->workers))
        worker_free(container_of(o->workers.next, struct worker, all));
}

/* Works for client from now on, with a first step after delay_us: as the process that was spawned for the call, else
 * as one of its own. NULL when there are too many workers, no memory, or client is no process of the caller's node. */
static struct worker *worker_new(struct observer *o, const struct process_ops *ops, step_fn *step,
                                 const struct rpc_call *call, struct slice client, uint64_t delay_us)
{
    struct worker *w = call->link && o->worker_count < OBSERVER_WORKERS ? calloc(1, sizeof(*w) + client.len) : NULL;
    if (!w)
        return NULL;
    *w = (struct worker){.o = o, .step = step, .link = dist_link_handle(call->link), .period_us = STEP_US,
                         .client_len = client.len};
    memcpy(w->client, client.ptr, client.len);
    w->timer.fn = on_timer;
    buf_init(&w->msg, 0);
    list_append(&o->workers, &w->all);
    o->worker_count++;
    w->process = call->self != HANDLE_NONE ? call->self : process_start(o->processes, ops, w);
    if (process_adopt(o->processes, w->process, ops, w) && term_kind(client) == TERM_PID &&
        process_monitor(o->processes, w->process, call->link, client) != HANDLE_NONE &&
        timer_arm_in(o->timers, &w->timer, delay_us) == BG_OK)
        return w;
    worker_end(w, "system_limit");
    return NULL;
}

/* Begins {self(), ...} or {Tag, self(), ...} in w->msg. */
static struct buf *message_begin(struct worker *w, const char *tag, uint32_t arity)
{
    buf_reset(&w->msg);
    term_put_tuple(&w->msg, arity);
    if (tag)
        term_put_atom(&w->msg, tag);
    observer_put_pid(w->o, &w->msg, w->process);
    return &w->msg;
}

/* False when it could not be sent. */
static bool message_send(struct worker *w, struct dist_link *l)
{
    return buf_ok(&w->msg) && process_send_pid(w->o->processes, w->process, l, slice_make(w->client, w->client_len),
                                               buf_slice(&w->msg)) == BG_OK;
}

/* Too many workers, or a client that is no process of that node. */
static enum rpc_outcome refuse(struct buf *out)
{
    term_put_atom(out, "system_limit");
    return RPC_EXIT;
}

/* ---- fetch_stats/2 ------------------------------------------------------------------------------------- */

/* It ends at any message; Observer sends exit. */
static void on_stop_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    (void)self;
    (void)from;
    (void)msg;
    worker_end(owner, "normal");
}

static const struct process_ops stats_ops = {
    .kind = "observer_stats", .message = on_stop_message, .exit = on_exit_signal, .down = on_client_down};

/* {stats, 1, [{Scheduler, Busy, Total}], {{input, _}, {output, _}}, Memory}. */
static bool stats_step(struct worker *w, struct dist_link *l)
{
    struct buf *b = &w->msg;
    buf_reset(b);
    term_put_tagged(b, "stats", 5);
    term_put_uint(b, 1);
    usage_put_scheduler(w->o->facts, b);
    term_put_tuple(b, 2);
    prop_uint(b, "input", usage_input(w->o->facts));
    prop_uint(b, "output", usage_output(w->o->facts));
    observer_put_memory(w->o, b);
    return message_send(w, l);
}

/* Observer divides by the growth of Total from one message to the next: hence a first step after a whole period. */
enum rpc_outcome observer_fetch_stats(void *ctx, const struct rpc_call *call, struct buf *out)
{
    int64_t ms;
    if (call->self == HANDLE_NONE || !term_as_int(call->argv[1], &ms))
        return RPC_ERROR;
    ms = ms < PERIOD_MIN_MS ? PERIOD_MIN_MS : ms > PERIOD_MAX_MS ? PERIOD_MAX_MS : ms;
    struct worker *w = worker_new(ctx, &stats_ops, stats_step, call, call->argv[0], (uint64_t)ms * 1000);
    if (!w)
        return refuse(out);
    w->period_us = (uint64_t)ms * 1000;
    return RPC_RETURN;
}

/* ---- procs_info/1, etop_collect/1 -------------------------------------------------------------------------- */

static const struct process_ops answer_ops = {
    .kind = "observer_answer", .exit = on_exit_signal, .down = on_client_down};

/* {procs_info, self(), Rows}; the end of the process tells that these were all. */
static bool procs_step(struct worker *w, struct dist_link *l)
{
    struct buf *b = message_begin(w, "procs_info", 3);
    struct term_list_mark m = term_list_open(b);
    m.count = observer_put_processes(w->o, b, &w->pos, PROCESSES_A_TURN, false);
    w->rows.count += m.count;
    term_list_close(b, &m);
    return message_send(w, l) && m.count == PROCESSES_A_TURN && w->rows.count < PROCESSES_SHOWN;
}

enum rpc_outcome observer_procs_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    if (call->self == HANDLE_NONE)
        return RPC_ERROR;
    observer_look_at_work(ctx);
    return worker_new(ctx, &answer_ops, procs_step, call, call->argv[0], 0) ? RPC_RETURN : refuse(out);
}

/* etop takes one message: it grows by a chunk of rows a turn and goes when the last is there. */
static bool etop_step(struct worker *w, struct dist_link *l)
{
    uint32_t n = observer_put_processes(w->o, &w->msg, &w->pos, PROCESSES_A_TURN, true);
    w->rows.count += n;
    if (n == PROCESSES_A_TURN && w->rows.count < PROCESSES_ETOP && buf_ok(&w->msg))
        return true;
    term_list_close(&w->msg, &w->rows);
    (void)message_send(w, l);
    return false;
}

/* {self(), {etop_info, Now, Processes, WallClock, Runtime, RunQueue, AllocAreas, Memory, Rows}}; the process then
 * ends. */
enum rpc_outcome observer_etop_collect(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    if (call->self == HANDLE_NONE)
        return RPC_ERROR;
    observer_look_at_work(ctx);
    struct worker *w = worker_new(ctx, &answer_ops, etop_step, call, call->argv[0], 0);
    if (!w)
        return refuse(out);
    uint64_t now_ms = (uint64_t)clock_wall_ms();
    struct buf *b = message_begin(w, NULL, 2);
    term_put_tagged(b, "etop_info", 9);
    term_put_tuple(b, 3);
    term_put_uint(b, now_ms / 1000000000);
    term_put_uint(b, now_ms / 1000 % 1000000);
    term_put_uint(b, now_ms % 1000 * 1000);
    term_put_uint(b, process_count(o->processes));
    term_put_atom(b, "undefined"); /* etop reckons the load by the schedulers' time */
    usage_put_scheduler(o->facts, b);
    term_put_uint(b, 0);
    term_put_nil(b);
    observer_put_memory(o, b);
    w->rows = term_list_open(b);
    return RPC_RETURN;
}

/* ---- get_table/3 --------------------------------------------------------------------------------------- */

/* {self(), Objects} and in the end {self(), '$end_of_table'}. A table that changes meanwhile may show an object twice
 * or not at all, as ets:match/3 does without safe_fixtable. */
static bool table_step(struct worker *w, struct dist_link *l)
{
    struct buf *b = message_begin(w, NULL, 2);
    uint32_t n;
    if (!w->table) {
        term_put_atom(b, "$end_of_table");
        (void)message_send(w, l);
        return false;
    }
    bool more = observer_put_objects(w->o, w->table, &w->row, &n, b);
    w->rows.count += n;
    if (!more || w->rows.count >= TABLE_ROWS_SHOWN)
        w->table = NULL;
    return n == 0 || message_send(w, l);
}

/* The pid of a process that sends the objects; the first ones go a moment later, after the pid. */
enum rpc_outcome observer_get_table(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    const struct fact_table *t = observer_table_of(o, call->argv[1]);
    if (!t || !term_is_atom(call->argv[2], "ets"))
        return rpc_badarg(out);
    struct worker *w = worker_new(ctx, &answer_ops, table_step, call, call->argv[0], STEP_US);
    if (!w)
        return refuse(out);
    w->table = t;
    observer_put_pid(o, out, w->process);
    return RPC_RETURN;
}

/* ---- appmon_info ---------------------------------------------------------------------------------------- */

/* [{Master, App, {App, Description, Version}}] */
static void send_applications(struct worker *w, struct dist_link *l, struct slice node)
{
    struct buf *b = message_begin(w, "delivery", 5);
    term_put_atom(b, "app_ctrl");
    term_put_raw(b, node);
    term_put_list(b, 1);
    term_put_tuple(b, 3);
    observer_put_pid(w->o, b, w->o->part[PART_ROOT]);
    term_put_atom(b, "beamgate");
    observer_put_application(b);
    term_put_nil(b);
    (void)message_send(w, l);
}

/* An application that does not run is an empty tree. */
static void send_no_tree(struct worker *w, struct dist_link *l, struct slice app)
{
    struct buf *b = message_begin(w, "delivery", 5);
    term_put_atom(b, "app");
    term_put_raw(b, app);
    term_put_tuple(b, 4);
    for (unsigned i = 0; i < 4; i++)
        term_put_nil(b);
    (void)message_send(w, l);
}

/* The tree when it is another than the one sent last: Observer draws each anew, and forgets which box was chosen. */
static bool app_step(struct worker *w, struct dist_link *l)
{
    w->period_us = TREE_PERIOD_US;
    if (!w->tree_wanted)
        return true;
    observer_look_at_work(w->o);
    struct buf *b = message_begin(w, "delivery", 5);
    term_put_atom(b, "app");
    term_put_atom(b, "beamgate");
    observer_put_tree(w->o, b);
    uint64_t hash = hash_bytes(b->data, b->len);
    if (hash != w->tree && message_send(w, l))
        w->tree = hash;
    return true;
}

/* {'$gen_cast', {Client, app_ctrl | app, About, On, Options}}; anything else is dropped, as appmon_info does. An
 * Observer whose tab is turned away from takes back the list of applications, and starts another server when it is
 * turned to. */
static void on_app_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    struct worker *w = owner;
    struct slice request, client, what, about;
    (void)self;
    if (!gen_cast_read(msg, &request))
        return;
    struct term_reader r = term_reader(request);
    if (!term_read_tuple_of(&r, 5) || term_skip(&r, &client) != BG_OK || term_skip(&r, &what) != BG_OK ||
        term_skip(&r, &about) != BG_OK)
        return;
    bool on = term_read_is_atom(&r, "true"), ours = term_is_atom(about, "beamgate");
    if (term_is_atom(what, "app_ctrl")) {
        if (on)
            send_applications(w, from, about);
        else
            worker_end(w, "normal");
    } else if (term_is_atom(what, "app") && ours) {
        w->tree_wanted = on;
        w->tree = 0;
        (void)app_step(w, from);
    } else if (term_is_atom(what, "app") && on) {
        send_no_tree(w, from, about);
    }
}

static const struct process_ops app_ops = {
    .kind = "appmon_info", .message = on_app_message, .exit = on_exit_signal, .down = on_client_down};

/* start_link2(Starter, Client, Options) */
enum rpc_outcome observer_start_appmon(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct worker *w = worker_new(ctx, &app_ops, app_step, call, call->argv[1], TREE_PERIOD_US);
    if (!w)
        return refuse(out);
    prop_key(out, "ok");
    observer_put_pid(w->o, out, w->process);
    return RPC_RETURN;
}
