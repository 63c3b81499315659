/*
 * hosted_node.c: the nodes of an application: which takes joins, which gets the next client, and how many may ask it at
 * a time.
 *
 * A node is reachable before its endpoint runs and after that has stopped (H-084), so each is asked: whether it is
 * there at all, and whether it takes joins (H-014). It is asked often while it does not, and now and then while it
 * does, since one that hangs breaks no connection for a minute.
 */
#include "hosted_internal.h"

#include <stdlib.h>

#include "cluster/otp/gen_call.h"

enum {
    LOOK_MS = 250,   /* while it is not ready */
    PROBE_MS = 5000, /* while it is */
    PROBE_TIMEOUT_MS = 5000,
    CLOSED_US = 5000000, /* after it has refused a join */
    BUSY_MAX = 128,      /* connects and joins that it works on at a time (H-093) */
    STARTING_US = 60000000, /* after that a bystander is asked once a round (N-046) */
    TELL_LOST_US = 10000
};

struct dist_link *node_link(const struct app_node *n)
{
    return cluster_link_by_handle(n->app->h->o.cluster, n->link);
}

struct node_socket *node_socket(const struct app_node *n, const struct guest_host *host)
{
    struct node_socket *s = n->learnt ? n->learnt->sockets : NULL;
    while (s && s->host != host)
        s = s->next;
    return s;
}

/* ---- calls ---- */

struct buf *node_call(const struct app_node *n, const char *module, const char *function, uint32_t nargs)
{
    const struct call_ops *call = &n->app->h->o.call;
    enum call_outcome why;
    return call->begin(call->ctx, slice_str(n->at.name), slice_str(module), slice_str(function), nargs, &why);
}

handle_t node_commit(const struct app_node *n, uint32_t timeout_ms, call_done_fn *done, void *owner, uint64_t tag)
{
    const struct call_ops *call = &n->app->h->o.call;
    return call->commit(call->ctx, (uint64_t)timeout_ms * 1000, done, owner, tag);
}

/* ---- turns ---- */

static void run_turn(struct app_node *n, struct turn *t)
{
    list_remove(&t->link);
    t->node = n;
    t->runs = true;
    n->busy++;
    t->run(t);
}

bool node_takes_clients(const struct app_node *n)
{
    return n->member && n->state == NODE_READY;
}

static uint64_t load_of(void *host, uint32_t index)
{
    const struct app *app = ((const struct guest_host *)host)->app;
    const struct app_node *n = index < app->nodes_count ? app->nodes[index] : NULL; /* memory was out */
    bool usable = n && node_takes_clients(n) && n->busy < BUSY_MAX && node_socket(n, host);
    return usable ? n->guests_count + n->busy : NODE_UNUSABLE;
}

/* The one with the fewest clients (H-090); NULL: none is ready, or all have enough to do. */
static struct app_node *choose(const struct app *app, const struct guest_host *host)
{
    struct node_search search = {0};
    return node_set_choose(app->members, &search, load_of, (void *)(uintptr_t)host) ? app->nodes[search.passed] : NULL;
}

/* One that takes this connect now. */
static struct app_node *admit(struct app *app, const struct turn *t)
{
    struct app_node *n = choose(app, t->host);
    return n && lasting_take(&n->connects, t->client, 1) ? n : NULL;
}

static bool has_room(const struct app *app)
{
    for (uint32_t i = 0; i < app->nodes_count; i++)
        if (node_takes_clients(app->nodes[i]) && app->nodes[i]->busy < BUSY_MAX)
            return true;
    return false;
}

/* Those who wait for a node that has closed get their turn at once: they go elsewhere. */
static void give_node(struct app_node *n)
{
    while (!list_empty(&n->turns) && (n->busy < BUSY_MAX || n->state != NODE_READY))
        run_turn(n, container_of(n->turns.next, struct turn, link));
}

/* Turns are given here, and never while one ends: whoever ends one may stand in the middle of something. What runs may
 * end and take others, so the lists are looked at anew each time; those whose socket no node serves now, or whose client
 * has his share, are passed over. */
void app_give_turns(struct timer *timer)
{
    struct app *app = container_of(timer, struct app, give);
    struct list passed;
    list_init(&passed);
    for (uint32_t i = 0; i < app->nodes_count; i++)
        give_node(app->nodes[i]);
    while (!list_empty(&app->turns) && has_room(app)) {
        struct turn *t = container_of(app->turns.next, struct turn, link);
        struct app_node *n = admit(app, t);
        if (n) {
            run_turn(n, t);
            continue;
        }
        list_remove(&t->link);
        list_append(&passed, &t->link);
    }
    for (struct list *link; (link = list_pop(&passed)) != NULL;)
        list_append(&app->turns, link);
}

void app_give_soon(struct app *app)
{
    if (!timer_armed(&app->give))
        timer_arm_in(app->h->o.timers, &app->give, 0);
}

/* Who finds nobody waiting does not wait for the loop either. */
void turn_take(struct turn *t, struct app_node *n, void (*run)(struct turn *t))
{
    *t = (struct turn){.run = run, .asked = true};
    list_init(&t->link);
    if (list_empty(&n->turns) && n->busy < BUSY_MAX)
        run_turn(n, t);
    else
        list_append(&n->turns, &t->link);
}

void turn_connect(struct turn *t, const struct guest *g, void (*run)(struct turn *t))
{
    struct app *app = g->host->app;
    *t = (struct turn){.host = g->host, .client = g->client, .run = run, .asked = true};
    list_init(&t->link);
    struct app_node *n = list_empty(&app->turns) ? admit(app, t) : NULL;
    if (n) {
        run_turn(n, t);
        return;
    }
    list_append(&app->turns, &t->link);
    if (has_room(app)) /* those before may all have their share */
        app_give_soon(app);
    else if (!app_is_available(app))
        app_hasten(app);
}

void turn_end(struct turn *t)
{
    struct app_node *n = t->runs ? t->node : NULL;
    if (t->asked)
        list_remove(&t->link);
    t->asked = t->runs = false;
    if (!n)
        return;
    n->busy--;
    if (t->host)
        lasting_give(&n->connects, t->client, 1);
    if (!list_empty(&n->turns) || !list_empty(&n->app->turns))
        app_give_soon(n->app);
}

/* ---- clients whose node has gone ---- */

/* A few at a time: phoenix.js joins again after a second, all at the same moment otherwise (H-093). */
void app_tell_lost(struct timer *t)
{
    struct app *app = container_of(t, struct app, tell_lost);
    uint32_t n = (uint32_t)((uint64_t)app->set->rejoin_rate * TELL_LOST_US / 1000000) + 1;
    struct list *node;
    while (n-- > 0 && (node = list_pop(&app->lost)) != NULL)
        guest_tell_lost(container_of(node, struct guest, of_node));
    if (!list_empty(&app->lost))
        timer_arm_in(app->h->o.timers, t, TELL_LOST_US);
}

static void lose_guests(struct app_node *n)
{
    struct app *app = n->app;
    struct list *node;
    if (n->guests_count)
        log_warning("hosted", "clients have lost their node and join again on another",
                    "node=%s clients=%u rejoins_per_s=%u", n->at.name, n->guests_count, app->set->rejoin_rate);
    while ((node = list_pop(&n->guests)) != NULL) {
        container_of(node, struct guest, of_node)->lost = true;
        list_append(&app->lost, node);
    }
    n->guests_count = 0;
    if (!list_empty(&app->lost) && !timer_armed(&app->tell_lost))
        timer_arm_in(app->h->o.timers, &app->tell_lost, 0);
}

/* ---- states ---- */

static void tell_trouble(struct app_node *n, const char *why)
{
    if (log_repeat_pass(&n->trouble, why))
        log_write(n->bystander ? LOG_INFO : LOG_WARNING, "hosted", "a node of an application takes no new clients",
                  "node=%s reason=\"%s\"", n->at.name, why);
}

/* One line for whoever wants to know what is served, and where. */
static void tell_ready(struct app_node *n)
{
    struct buf paths;
    buf_init(&paths, 1024);
    node_put_paths(n, &paths);
    log_info("hosted", "the application is ready for clients",
             "node=%s endpoint=%s sockets=%s page=ws://localhost:%u%s", n->at.name, n->learnt->endpoint,
             log_text(buf_slice(&paths)), edge_port(n->app->h->o.edge, 0), n->learnt->sockets->host->path);
    buf_fini(&paths);
}

static void enter(struct app_node *n, enum node_state state)
{
    enum node_state was = n->state;
    n->state = state;
    if (state == was)
        return;
    if (state == NODE_READY) {
        n->trouble = (struct log_repeat){0};
        tell_ready(n);
    }
    if (state == NODE_SILENT)
        lose_guests(n);
    app_give_soon(n->app);
}

static void look_in(struct app_node *n, uint32_t ms)
{
    timer_arm_in(n->app->h->o.timers, &n->probe, (uint64_t)ms * 1000);
}

static void on_probed(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct app_node *n = owner;
    struct term_reader r = term_reader(value);
    bool open = outcome == CALL_RETURN && term_peek(&r) == TERM_REF;
    (void)tag;
    n->probing = HANDLE_NONE;
    if (outcome == CALL_NODEDOWN)
        return;
    if (outcome == CALL_TIMEOUT) {
        tell_trouble(n, "it does not answer");
        enter(n, NODE_SILENT);
    } else if (open && !n->stopping && n->app->h->o.timers->now_us >= n->closed_until_us) {
        enter(n, NODE_READY);
    } else if (!open || n->stopping) {
        tell_trouble(n, n->stopping ? "it is stopping" : "its endpoint does not run");
        enter(n, NODE_CLOSED);
    }
    look_in(n, n->state == NODE_READY ? PROBE_MS : LOOK_MS);
}

/* H-014: a reference when joins are taken. */
static void probe(struct app_node *n)
{
    struct buf *out = node_call(n, n->learnt->endpoint, "config", 1);
    if (out) {
        term_put_tuple(out, 2);
        term_put_atom(out, "socket");
        term_put_atom(out, n->learnt->sockets->module);
        n->probing = node_commit(n, PROBE_TIMEOUT_MS, on_probed, n, 0);
    }
    if (n->probing == HANDLE_NONE)
        look_in(n, LOOK_MS);
}

static void on_look(struct timer *t)
{
    struct app_node *n = container_of(t, struct app_node, probe);
    learnt_free(n->forgotten);
    n->forgotten = NULL;
    if (n->link == HANDLE_NONE || n->learning || n->probing != HANDLE_NONE)
        return;
    if (n->learnt)
        probe(n);
    else
        learn_begin(n);
}

void node_look(struct app_node *n)
{
    if (n->link != HANDLE_NONE && n->probing == HANDLE_NONE)
        look_in(n, 0);
}

void node_closes(struct app_node *n, const char *why)
{
    n->closed_until_us = n->app->h->o.timers->now_us + CLOSED_US;
    app_hasten(n->app);
    if (n->state != NODE_READY)
        return;
    tell_trouble(n, why);
    enter(n, NODE_CLOSED);
    node_look(n);
}

void node_learnt(struct app_node *n, struct learnt *l, const char *why)
{
    if (why) {
        const struct hosted_options *o = &n->app->h->o;
        bool idle = n->bystander && o->timers->now_us - n->up_us >= STARTING_US && o->round_ms > LOOK_MS;
        tell_trouble(n, why);
        look_in(n, idle ? o->round_ms : LOOK_MS);
        return;
    }
    n->app->learnt = true;
    node_may_be_asked(n);
    learnt_free(n->learnt);
    n->learnt = l;
    look_in(n, 0);
}

bool node_watch(struct app_node *n, struct slice pid)
{
    struct term_reader r = term_reader(pid);
    struct term_pid at;
    if (!n->watch.len && term_read_pid(&r, &at) == BG_OK && slice_is(at.node, n->at.name) &&
        process_monitor(n->app->h->o.processes, n->pid, node_link(n), pid) != HANDLE_NONE)
        term_put_raw(&n->watch, pid);
    return n->watch.len && term_equal(buf_slice(&n->watch), pid);
}

struct slice node_watched(const struct app_node *n, uint8_t *room)
{
    return n->watch.len ? buf_slice(&n->watch) : process_pid(n->app->h->o.processes, n->pid, room);
}

/* It waits as long as it gets no answer. One is enough, where the node was slow to say that it had started another. */
static void on_call(void *owner, handle_t self, struct dist_link *from, const struct gen_call *call)
{
    struct app_node *n = owner;
    uint8_t room[PROCESS_PID_MAX];
    if (!term_is_atom(call->request, WATCH) || !node_watch(n, call->pid))
        (void)gen_reply(from, process_pid(n->app->h->o.processes, self, room), call, SLICE_LIT("w\2ok"));
}

/* Somebody there has ended it, and child specs name it. */
static void on_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    struct app_node *n = owner;
    (void)self, (void)monitor, (void)reason;
    buf_fini(&n->watch);
    if (n->learnt)
        learnt_forget_channels(n->learnt);
}

static const struct process_ops node_ops = {
    .kind = "hosted", .exit = process_stay, .call = on_call, .down = on_down};

void node_link_up(struct app_node *n, struct dist_link *l)
{
    n->pid = process_start(n->app->h->o.processes, &node_ops, n);
    n->link = dist_link_handle(l);
    n->closed_until_us = 0;
    n->up_us = n->app->h->o.timers->now_us;
    n->stopping = false;
    look_in(n, 0);
}

void node_link_down(struct app_node *n)
{
    const struct call_ops *call = &n->app->h->o.call;
    n->link = HANDLE_NONE;
    process_end_atom(n->app->h->o.processes, n->pid, "shutdown");
    buf_fini(&n->watch);
    learn_stop(n);
    call->cancel(call->ctx, n->probing);
    n->probing = HANDLE_NONE;
    learnt_free(n->forgotten);
    n->forgotten = n->learnt;
    n->learnt = NULL;
    look_in(n, 1);
    lose_guests(n);
    enter(n, NODE_AWAY);
    app_hasten(n->app);
}

void node_init(struct app_node *n, struct app *app)
{
    *n = (struct app_node){.app = app, .probe = {.fn = on_look}};
    list_init(&n->guests);
    list_init(&n->turns);
    lasting_init(&n->connects, BUSY_MAX);
}

void node_fini(struct app_node *n)
{
    timer_disarm(n->app->h->o.timers, &n->probe);
    process_end_atom(n->app->h->o.processes, n->pid, "shutdown");
    buf_fini(&n->watch);
    learn_stop(n);
    if (n->probing != HANDLE_NONE)
        n->app->h->o.call.cancel(n->app->h->o.call.ctx, n->probing);
    learnt_free(n->learnt);
    learnt_free(n->forgotten);
    lasting_fini(&n->connects);
}
