/*
 * executor.c: see executor.h. A run is what a channel is for a client: who asks, the list of its waiting requests, and
 * a process whose handle the pipeline knows it by.
 *
 * Invariant: a run is in the list, has a live process and is found by its handle, all three or none. It is freed from a
 * timer, by a signal to its process, or when it is cancelled: never under the pipeline's feet, which still holds its
 * list while it answers.
 */
#include "functions/services/executor.h"

#include <stdlib.h>

enum {
    LOOK_AGAIN_US = 250000 /* none requests say nothing when they end: they are looked at so often */
};

struct executor {
    struct process_table *processes;
    struct timers *timers;
    struct client_ops clients; /* the edge's, for channels that are none of ours */
    struct gateway *gateway;
    struct list runs;
    uint32_t count;
    uint32_t of_clients; /* of count */
    bool closing;
};

struct run {
    struct list all;
    struct executor *executor;
    const struct executor_ops *ops;
    void *owner;
    handle_t process;
    const struct session *who;
    struct request_list waiting;
    struct timeout look; /* whether it is over */
    bool replied;
};

/* A run with its own copy of who asks. The texts follow the roles. */
struct copied_run {
    struct run run;
    struct session who;
    struct slice roles[];
};

/* ---- life ---- */

static void run_free(struct run *r)
{
    struct executor *ex = r->executor;
    timer_disarm(ex->timers, &r->look.timer);
    list_remove(&r->all);
    ex->count--;
    ex->of_clients -= r->waiting.asker != NULL;
    process_end(ex->processes, r->process, SLICE_LIT("\x77\x06normal"));
    free(r);
}

/* Nobody hears of it any more. An acknowledged call goes on, and all else is given up. */
static void run_drop(struct run *r)
{
    if (r->waiting.count > 0)
        (void)gateway_channel_left(r->executor->gateway, &r->waiting, &(struct line_owner){0});
    gateway_channel_closed(r->executor->gateway, &r->waiting);
    run_free(r);
}

static void run_done(struct run *r)
{
    const struct executor_ops *ops = r->ops;
    void *owner = r->owner;
    run_drop(r);
    ops->done(owner);
}

/* The pipeline is not on the stack here. */
static void on_timer(struct timer *t)
{
    struct run *r = container_of(t, struct run, look.timer);
    if ((r->replied && list_empty(&r->waiting.head)) ||
        timeout_arm_in(r->executor->timers, &r->look, LOOK_AGAIN_US) != BG_OK)
        run_done(r);
}

/* Looks in the next turn whether that was all. */
static void look_soon(struct run *r)
{
    (void)timeout_arm_in(r->executor->timers, &r->look, 0);
}

/* exit/2 by somebody, or the one it works for has ended. */
static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    (void)self;
    (void)from_pid;
    if (kill || !term_is_atom(reason, "normal"))
        run_done(owner);
}

static void on_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    (void)self;
    (void)monitor;
    (void)reason;
    run_done(owner);
}

static const struct process_ops run_ops = {.kind = "request", .exit = on_exit_signal, .down = on_down};

/* NULL for channels, and for whatever else bears a handle: then the edge is meant. */
static struct run *run_of(const struct executor *ex, handle_t h)
{
    return process_owned(ex->processes, h, &run_ops);
}

/* ---- as the gateway's client ---- */

static const struct session *ops_session(void *ctx, handle_t channel)
{
    const struct executor *ex = ctx;
    const struct run *r = run_of(ex, channel);
    return r ? r->who : ex->clients.session(ex->clients.ctx, channel);
}

/* A run takes Responses as they are, before they become frames; BG_EGONE sends the pipeline to the edge. */
static int ops_take(void *ctx, handle_t channel, struct slice request_id, const struct response *resp,
                    struct term_structs *structs)
{
    struct run *r = run_of(ctx, channel);
    if (!r)
        return BG_EGONE;
    int rc = r->ops->response(r->owner, request_id, resp, structs);
    if (r->replied)
        look_soon(r);
    return rc;
}

static struct buf *ops_push_begin(void *ctx, handle_t channel)
{
    const struct executor *ex = ctx;
    return ex->clients.push_begin(ex->clients.ctx, channel);
}

static void ops_push_end(void *ctx, handle_t channel, bool keep)
{
    const struct executor *ex = ctx;
    ex->clients.push_end(ex->clients.ctx, channel, keep);
}

static void ops_notice_end(void *ctx, handle_t channel)
{
    struct executor *ex = ctx;
    ex->clients.notice_end(ex->clients.ctx, channel);
}

static void ops_reply(void *ctx, handle_t channel, struct slice ref, const char *status, struct slice response)
{
    const struct executor *ex = ctx;
    struct run *r = run_of(ex, channel);
    if (!r) {
        ex->clients.reply(ex->clients.ctx, channel, ref, status, response);
        return;
    }
    r->replied = true;
    look_soon(r);
    r->ops->reply(r->owner, strcmp(status, "ok") == 0, response);
}

static bool ops_is_behind(void *ctx, handle_t channel)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    const struct run *r = run_of(ctx, channel);
    if (r)
        return r->ops->is_behind && r->ops->is_behind(r->owner);
    return clients->is_behind && clients->is_behind(clients->ctx, channel);
}

static void ops_shorten_queue(void *ctx, handle_t channel, bool is_short)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    if (!run_of(ctx, channel) && clients->shorten_queue)
        clients->shorten_queue(clients->ctx, channel, is_short);
}

/* A run has one answer, which always has room. Its handle is no channel of the edge. */
static bool ops_is_full(void *ctx, handle_t channel)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    return clients->is_full && clients->is_full(clients->ctx, channel);
}

/* Who waits for a run has just asked for it, and gets its one answer or notices the loss. */
static enum liveness ops_liveness(void *ctx, handle_t channel)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    if (run_of(ctx, channel) || !clients->liveness)
        return LIVENESS_SHOWN;
    return clients->liveness(clients->ctx, channel);
}

static void ops_hold(void *ctx, struct asker *a)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    if (clients->hold)
        clients->hold(clients->ctx, a);
}

static void ops_release(void *ctx, struct asker *a)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    if (clients->release)
        clients->release(clients->ctx, a);
}

static bool ops_push_form(void *ctx, handle_t channel, struct push_form *form)
{
    const struct client_ops *clients = &((const struct executor *)ctx)->clients;
    const struct run *r = run_of(ctx, channel);
    if (r)
        return r->ops->takes_json;
    return clients->push_form && clients->push_form(clients->ctx, channel, form);
}

static void ops_push_packed(void *ctx, handle_t channel, void *frames)
{
    const struct executor *ex = ctx;
    ex->clients.push_packed(ex->clients.ctx, channel, frames);
}

static bool ops_wants_terms(void *ctx, handle_t channel)
{
    const struct run *r = run_of(ctx, channel);
    return r && !r->ops->takes_json;
}

struct client_ops executor_client_ops(struct executor *ex)
{
    return (struct client_ops){.ctx = ex,
                               .session = ops_session,
                               .push_begin = ops_push_begin,
                               .push_end = ops_push_end,
                               .notice_end = ex->clients.notice_end ? ops_notice_end : NULL,
                               .push_form = ops_push_form,
                               .push_packed = ops_push_packed,
                               .take = ops_take,
                               .wants_terms = ops_wants_terms,
                               .is_behind = ops_is_behind,
                               .shorten_queue = ops_shorten_queue,
                               .is_full = ops_is_full,
                               .liveness = ops_liveness,
                               .hold = ops_hold,
                               .release = ops_release,
                               .reply = ops_reply};
}

/* ---- running ---- */

/* r has its session and its list. It is freed if it cannot start. */
static handle_t run_start(struct executor *ex, struct run *r, struct slice payload, const struct channel_rules *rules)
{
    r->executor = ex;
    r->look.timer.fn = on_timer;
    list_append(&ex->runs, &r->all);
    ex->count++;
    ex->of_clients += r->waiting.asker != NULL;
    r->process = process_start(ex->processes, &run_ops, r);
    if (r->process == HANDLE_NONE || timeout_arm_in(ex->timers, &r->look, LOOK_AGAIN_US) != BG_OK) {
        run_free(r);
        return HANDLE_NONE;
    }
    handle_t h = r->process;
    gateway_request(ex->gateway, h, &r->waiting, r->who, rules, SLICE_LIT("null"), payload, NULL);
    return h;
}

/* Who asks is copied: the caller's terms die with its packet, the request may live for minutes. */
handle_t executor_run(struct executor *ex, struct slice payload, const struct session *who,
                      const struct channel_rules *rules, const struct executor_ops *ops, void *owner)
{
    size_t size = sizeof(struct copied_run) + who->user_id.len + who->ip_address.len;
    for (uint32_t i = 0; i < who->roles_count; i++)
        size += sizeof(struct slice) + who->roles[i].len;
    struct copied_run *c = ex->count - ex->of_clients < EXECUTOR_RUNS_MAX ? calloc(1, size) : NULL;
    if (!c)
        return HANDLE_NONE;
    char *at = (char *)(c->roles + who->roles_count);
    for (uint32_t i = 0; i < who->roles_count; i++)
        c->roles[i] = slice_keep(&at, who->roles[i]);
    c->who = (struct session){.user_id = slice_keep(&at, who->user_id), .roles = c->roles, .roles_count = who->roles_count};
    c->who.is_operator = who->is_operator;
    c->who.ip_address = slice_keep(&at, who->ip_address);
    c->run = (struct run){.ops = ops, .owner = owner, .who = &c->who};
    request_list_init(&c->run.waiting);
    c->run.waiting.closing = ex->closing;
    return run_start(ex, &c->run, payload, rules);
}

handle_t executor_run_for(struct executor *ex, struct asker *asker, struct slice payload, const struct session *who,
                          const struct channel_rules *rules, const struct executor_ops *ops, void *owner)
{
    struct run *r = malloc(sizeof(*r));
    if (!r)
        return HANDLE_NONE;
    *r = (struct run){.ops = ops, .owner = owner, .who = who};
    request_list_init(&r->waiting);
    r->waiting.asker = asker;
    r->waiting.withholds_ack = true;
    return run_start(ex, r, payload, rules);
}

bool executor_watch(struct executor *ex, handle_t run, struct dist_link *l, struct slice pid)
{
    return run_of(ex, run) && process_monitor(ex->processes, run, l, pid) != HANDLE_NONE;
}

/* Without done(): the owner knows, it has asked for it. */
void executor_cancel(struct executor *ex, handle_t run)
{
    struct run *r = run_of(ex, run);
    if (r)
        run_drop(r);
}

void executor_detach(struct executor *ex, handle_t run)
{
    struct run *r = run_of(ex, run);
    if (!r)
        return;
    r->waiting.withholds_ack = false;
    run_drop(r);
}

bool executor_admits_guest(const struct executor *ex, struct slice service, struct slice type, struct slice version)
{
    return gateway_admits_guest(ex->gateway, service, type, version);
}

void executor_note_unanswered(struct executor *ex, handle_t run, enum unanswered why)
{
    struct run *r = run_of(ex, run);
    if (r)
        gateway_note_unanswered(&r->waiting, why);
}

bool executor_awaits_link(const struct executor *ex, handle_t run)
{
    const struct run *r = run_of(ex, run);
    return r && gateway_awaits_link(&r->waiting);
}

bool executor_defer_ack(struct executor *ex, handle_t run)
{
    struct run *r = run_of(ex, run);
    return r && gateway_defer_ack(&r->waiting);
}

bool executor_stop_stream(struct executor *ex, handle_t run, struct slice request_id)
{
    struct run *r = run_of(ex, run);
    return r && gateway_stream_stop(&r->waiting, request_id);
}

/* ---- all of them ---- */

struct executor *executor_new(struct process_table *processes, struct timers *timers, struct client_ops clients)
{
    struct executor *ex = calloc(1, sizeof(*ex));
    if (!ex)
        return NULL;
    *ex = (struct executor){.processes = processes, .timers = timers, .clients = clients};
    list_init(&ex->runs);
    return ex;
}

void executor_set_gateway(struct executor *ex, struct gateway *gw)
{
    ex->gateway = gw;
}

void executor_close(struct executor *ex)
{
    ex->closing = true;
}

uint32_t executor_count(const struct executor *ex)
{
    return ex->count;
}

void executor_end_all(struct executor *ex)
{
    while (!list_empty(&ex->runs))
        run_done(container_of(ex->runs.next, struct run, all));
}

void executor_free(struct executor *ex)
{
    if (ex)
        executor_end_all(ex);
    free(ex);
}
