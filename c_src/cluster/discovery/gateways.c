/*
 * gateways.c: see gateways.h.
 *
 * Gateways are hidden nodes, which no BEAM tells others of. So each asks every visible node for its hidden ones, when it
 * connects and every half minute, and about each that is new it asks, by rpc from there, whether it is a gateway. So remote
 * shells and other C-nodes never see a connection of ours. Of two gateways the one that connects later finds the other; and
 * whoever is connected to is found through pg, whose scopes greet each other.
 *
 * A gateway is wanted like the node of a function (cluster_want), and dialled for as long as somebody lists it.
 */
#include "cluster/discovery/gateways.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "base/text.h"
#include "cluster/discovery/node_set.h"
#include "cluster/otp/process_state.h"
#include "cluster/otp/rpc_args.h"

enum { HIDDEN_MAX = 1000, TIMEOUTS_MAX = 3 };
#define ROUND_US UINT64_C(30000000)
#define AFTER_LOSS_US UINT64_C(1000000) /* until the next round, when a gateway has gone */
#define ANSWER_MS 2000                  /* for the hidden node */
#define ANSWER_US UINT64_C(5000000)     /* for the node that asks it */
#define ASK_AGAIN_US UINT64_C(600000000) /* who is none may become one under the same name */
#define FORGET_US UINT64_C(300000000)   /* since it was listed last */
#define MODULE "Elixir.Beamgate"

/* A part of this gateway: a process of its own, and the member of a group of its name. */
struct part {
    struct list node;
    const char *name;
    handle_t process;
    void (*message)(void *ctx, struct slice node, struct slice msg);
    void (*met)(void *ctx, struct slice node, bool up);
    void *ctx;
};

/* A hidden node that others have listed, or a gateway of the configuration. */
struct hidden_node {
    handle_t self;
    bool is_gateway;
    bool added; /* by the configuration: never forgotten */
    bool has_left; /* it was met, and has gone since: a start does not wait for it */
    bool is_other; /* it lacks the functions that every release has */
    handle_t listed_by; /* the link to the node that listed it last */
    uint64_t listed_us;
    uint32_t listed_round; /* the round in which a node last listed it; 0: none has */
    uint64_t ask_us; /* when it may be asked again what it is */
    uint32_t questions; /* about it, to which no answer has come yet */
    uint32_t timeouts; /* of questions in a row */
    size_t name_len;
    char name[];
};

struct gateways {
    struct gateways_options o;
    struct pg_scope *scope;
    struct list parts;
    struct slots hidden;
    struct map by_name;
    struct timer round;
    struct buf args;
    uint32_t questions; /* to which no answer has come yet */
    uint32_t round_number;
    uint32_t answered_round; /* the last in which a node has answered */
    bool has_asked;
};

/* ---- hidden nodes -------------------------------------------------------------------------------------- */

static struct slice name_of(const struct hidden_node *n)
{
    return slice_make(n->name, n->name_len);
}

static struct hidden_node *hidden_new(struct gateways *g, struct slice name)
{
    struct hidden_node *n = calloc(1, sizeof(*n) + name.len);
    if (!n)
        return NULL;
    n->name_len = name.len;
    memcpy(n->name, name.ptr, name.len);
    n->self = slots_add(&g->hidden, n);
    if (n->self != HANDLE_NONE && map_put(&g->by_name, name_of(n), n) == BG_OK)
        return n;
    slots_remove(&g->hidden, n->self);
    free(n);
    return NULL;
}

static void hidden_free(struct gateways *g, struct hidden_node *n)
{
    map_del(&g->by_name, name_of(n));
    slots_remove(&g->hidden, n->self);
    free(n);
}

/* Calls rpc:call(Node, 'Elixir.Beamgate', Function, [], Timeout) on the node that listed it. */
static bool ask_through(struct gateways *g, struct hidden_node *n, const struct dist_link *through,
                        const char *function, call_done_fn *done)
{
    struct buf *b = &g->args;
    buf_reset(b);
    term_put_list(b, 5);
    term_put_atom_slice(b, name_of(n));
    term_put_atom(b, MODULE);
    term_put_atom(b, function);
    term_put_nil(b);
    term_put_uint(b, ANSWER_MS);
    term_put_nil(b);
    if (!buf_ok(b) || remote_call(g->o.calls, dist_link_node(through), CALL_REX, "rpc", "call", buf_slice(b), ANSWER_US, done,
                                  g, n->self) == HANDLE_NONE)
        return false;
    n->questions++;
    return true;
}

static call_done_fn on_epmd_port;

/* Has the node that listed the gateway call erl_epmd:port_please(Alive, Host). */
static bool ask_epmd_through(struct gateways *g, struct hidden_node *n)
{
    const struct dist_link *through = cluster_link_by_handle(g->o.cluster, n->listed_by);
    struct slice host = name_of(n);
    buf_reset(&g->args);
    term_put_list(&g->args, 2);
    term_put_atom_slice(&g->args, slice_split(&host, '@'));
    term_put_atom_slice(&g->args, host);
    term_put_nil(&g->args);
    return through && buf_ok(&g->args) &&
           remote_call(g->o.calls, dist_link_node(through), CALL_REX, "erl_epmd", "port_please", buf_slice(&g->args),
                       ANSWER_US, on_epmd_port, g, n->self) != HANDLE_NONE;
}

static void dial_at(struct gateways *g, struct hidden_node *n, bool is_answer, struct term_reader *r)
{
    int64_t port = 0;
    n->questions--;
    (void)cluster_want(g->o.cluster, name_of(n), true);
    if (is_answer)
        g->o.set_port(g->o.cluster, name_of(n),
                      term_read_int(r, &port) == BG_OK && port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0);
}

static void on_epmd_port(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    struct hidden_node *n = slots_get(&g->hidden, tag);
    struct term_reader r = term_reader(value);
    if (n)
        dial_at(g, n, outcome == CALL_RETURN && term_read_tagged_of(&r, "port", 3), &r);
}

/* A gateway that epmd knows answers nil. */
static void on_port(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    struct hidden_node *n = slots_get(&g->hidden, tag);
    struct term_reader r = term_reader(value);
    if (n && !(g->o.lacks_epmd && outcome == CALL_RETURN && term_is_nil(value) && ask_epmd_through(g, n)))
        dial_at(g, n, outcome == CALL_RETURN, &r);
}

/* The connection is kept from now on, whoever made it. If there is none, the gateway is first asked for its port. */
static void keep_connected(struct gateways *g, struct hidden_node *n)
{
    const struct dist_link *through = cluster_link_by_handle(g->o.cluster, n->listed_by);
    bool needs_port = g->o.set_port && through && !cluster_link(g->o.cluster, name_of(n));
    if (!needs_port || !ask_through(g, n, through, "port", on_port))
        (void)cluster_want(g->o.cluster, name_of(n), true);
}

static void on_gateway(struct gateways *g, struct hidden_node *n)
{
    struct dist_link *l = cluster_link(g->o.cluster, name_of(n));
    log_info("cluster", "found another gateway", "node=%s", log_text(name_of(n)));
    n->is_gateway = true;
    keep_connected(g, n);
    if (l)
        pg_scope_link_up(g->scope, l);
}

static void ask_what_it_is(struct gateways *g, struct hidden_node *n, const struct dist_link *through);

/* A gateway that stands still for some seconds is asked again, so that it does not pass for no gateway. */
static void on_what_it_is(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    struct hidden_node *n = slots_get(&g->hidden, tag);
    g->questions--;
    if (!n)
        return;
    n->questions--;
    const struct dist_link *through = cluster_link_by_handle(g->o.cluster, n->listed_by);
    bool timed_out = outcome == CALL_TIMEOUT || (outcome == CALL_BADRPC && term_is_atom(value, "timeout"));
    n->timeouts = timed_out ? (n->timeouts + 1) % TIMEOUTS_MAX : 0;
    if (outcome == CALL_RETURN && term_is_atom(value, "true"))
        on_gateway(g, n);
    else if (n->timeouts > 0 && through)
        ask_what_it_is(g, n, through);
    else if (outcome == CALL_NODEDOWN)
        n->ask_us = 0; /* it has gone, or the node that was to ask it */
}

static void ask_what_it_is(struct gateways *g, struct hidden_node *n, const struct dist_link *through)
{
    if (ask_through(g, n, through, "gateway", on_what_it_is)) {
        n->ask_us = g->o.timers->now_us + ASK_AGAIN_US;
        n->is_other = false;
        g->questions++;
    }
}

static void on_listed(struct gateways *g, struct slice name, const struct dist_link *l)
{
    struct hidden_node *n = map_get(&g->by_name, name);
    struct slice alive, host;
    if (slice_is(name, g->o.self->name) || !node_name_split(name, &alive, &host))
        return;
    if (!n)
        n = hidden_new(g, name);
    if (!n) {
        log_limited(LOG_WARNING, "cluster", "no room for a hidden node, which may be a gateway", "node=%s", log_text(name));
        return;
    }
    n->listed_us = g->o.timers->now_us;
    n->listed_by = dist_link_handle(l);
    n->listed_round = g->round_number;
    if (n->is_gateway)
        keep_connected(g, n);
    else if (n->listed_us >= n->ask_us)
        ask_what_it_is(g, n, l);
}

static void on_list(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    const struct dist_link *l = cluster_link_by_handle(g->o.cluster, tag);
    struct term_reader r = term_reader(value);
    struct slice name;
    uint32_t n;
    g->questions--;
    if (!l || outcome != CALL_RETURN || term_read_list(&r, &n) != BG_OK)
        return;
    g->answered_round = g->round_number;
    for (; n > 0 && term_read_atom(&r, &name) == BG_OK; n--)
        on_listed(g, name, l);
}

/* Calls erlang:nodes(hidden). Returns whether done will be called. */
static bool call_for_hidden(struct gateways *g, const struct dist_link *l, call_done_fn *done, uint64_t tag)
{
    buf_reset(&g->args);
    term_put_list(&g->args, 1);
    term_put_atom(&g->args, "hidden");
    term_put_nil(&g->args);
    if (dist_link_is_hidden(l) || !buf_ok(&g->args) ||
        remote_call(g->o.calls, dist_link_node(l), CALL_REX, "erlang", "nodes", buf_slice(&g->args), ANSWER_US, done, g,
                    tag) == HANDLE_NONE)
        return false;
    g->questions++;
    g->has_asked = true;
    return true;
}

static void ask_for_hidden(struct gateways *g, const struct dist_link *l)
{
    (void)call_for_hidden(g, l, on_list, dist_link_handle(l));
}

/* The entry of gateways_ask_if_hidden() is only a guess until a list has its name. */
static bool is_guess(const struct hidden_node *n)
{
    return !n->listed_round && !n->is_gateway;
}

static bool has_name(struct slice list, struct slice name)
{
    struct term_reader r = term_reader(list);
    struct slice each;
    uint32_t count = 0;
    if (term_read_list(&r, &count) != BG_OK)
        return false;
    for (; count > 0 && term_read_atom(&r, &each) == BG_OK; count--)
        if (slice_eq(each, name))
            return true;
    return false;
}

static void on_list_for_guess(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    struct hidden_node *n = slots_get(&g->hidden, tag);
    g->questions--;
    if (!n)
        return;
    n->questions--;
    const struct dist_link *lister = cluster_link_by_handle(g->o.cluster, n->listed_by);
    if (is_guess(n) && lister && outcome == CALL_RETURN && has_name(value, name_of(n)))
        on_listed(g, name_of(n), lister);
    if (is_guess(n))
        hidden_free(g, n);
}

void gateways_ask_if_hidden(struct gateways *g, struct slice node, const struct dist_link *lister)
{
    struct hidden_node *n = map_get(&g->by_name, node) ? NULL : hidden_new(g, node);
    if (!n)
        return;
    n->listed_by = dist_link_handle(lister);
    n->listed_us = g->o.timers->now_us;
    n->questions = 1;
    if (!call_for_hidden(g, lister, on_list_for_guess, n->self))
        hidden_free(g, n);
}

/* A gateway that is connected needs nobody to list it. */
static void forget_old(struct gateways *g)
{
    struct hidden_node *n;
    handle_t h;
    uint64_t now = g->o.timers->now_us;
    for (uint32_t pos = 0; (n = slots_next(&g->hidden, &pos, &h));) {
        if (n->is_gateway && cluster_link(g->o.cluster, name_of(n)))
            n->listed_us = now;
        else if (!n->added && now - n->listed_us > FORGET_US)
            hidden_free(g, n);
    }
}

static void on_round(struct timer *t)
{
    struct gateways *g = container_of(t, struct gateways, round);
    const struct dist_link *l;
    forget_old(g);
    g->round_number++;
    for (uint32_t pos = 0; (l = cluster_next_link(g->o.cluster, &pos));)
        ask_for_hidden(g, l);
    if (timer_arm_in(g->o.timers, t, ROUND_US) != BG_OK)
        log_error("cluster", "no memory for a timer: other gateways are not looked for any more", "");
}

void gateways_link_up(struct gateways *g, struct dist_link *l)
{
    const struct hidden_node *n = g ? map_get(&g->by_name, dist_link_node(l)) : NULL;
    if (n && n->is_gateway)
        pg_scope_link_up(g->scope, l);
    if (g)
        ask_for_hidden(g, l);
}

int gateways_introduce(struct gateways *g, struct slice node)
{
    struct hidden_node *n = map_get(&g->by_name, node);
    if (!n)
        n = hidden_new(g, node);
    if (!n)
        return g->hidden.count < HIDDEN_MAX ? BG_ENOMEM : BG_ELIMIT;
    struct dist_link *l = n->is_gateway ? NULL : cluster_link(g->o.cluster, node);
    n->is_gateway = true;
    n->listed_us = g->o.timers->now_us;
    if (l)
        pg_scope_link_up(g->scope, l);
    return BG_OK;
}

int gateways_add(struct gateways *g, struct slice node)
{
    int rc = gateways_introduce(g, node);
    struct hidden_node *n = map_get(&g->by_name, node);
    if (n)
        n->added = true;
    return rc;
}

enum listing gateways_listing(const struct gateways *g, struct slice node)
{
    const struct hidden_node *n = map_get(&g->by_name, node);
    if (!n || !n->is_gateway)
        return LISTING_UNKNOWN;
    return n->added || (n->listed_round && n->listed_round >= g->answered_round) ? LISTING_CURRENT : LISTING_DROPPED;
}

bool gateways_is_asking(const struct gateways *g, struct slice node)
{
    const struct hidden_node *n = map_get(&g->by_name, node);
    return n && n->questions > 0 && !n->added;
}

void gateways_remove(struct gateways *g, struct slice node)
{
    struct hidden_node *n = map_get(&g->by_name, node);
    if (n && cluster_link(g->o.cluster, node))
        n->added = false;
    else if (n)
        hidden_free(g, n);
}

static enum rpc_outcome own_port(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct gateways *g = ctx;
    uint16_t port = g->o.own_port ? g->o.own_port(g->o.cluster) : 0;
    (void)call;
    if (!port)
        return rpc_put_atom(out, "nil");
    term_put_uint(out, port);
    return RPC_RETURN;
}

static enum rpc_outcome is_gateway(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    return rpc_put_atom(out, "true");
}

struct rpc_group rpc_gateways(struct gateways *g)
{
    static const struct rpc_entry entries[] = {{MODULE, "gateway", 0, is_gateway}, {MODULE, "port", 0, own_port}};
    return (struct rpc_group){entries, ARRAY_SIZE(entries), g};
}

/* ---- gateways without parts ---------------------------------------------------------------------------- */

/* A node on which the call raises lacks the function, and is not called again. */
static void on_called(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateways *g = owner;
    struct hidden_node *n = slots_get(&g->hidden, tag);
    (void)value;
    if (n && outcome == CALL_EXIT)
        n->is_other = true;
}

/* The visible node that listed it, or any other when that one has gone. NULL: none is connected. */
static const struct dist_link *way_to(const struct gateways *g, const struct hidden_node *n)
{
    const struct dist_link *l = cluster_link_by_handle(g->o.cluster, n->listed_by);
    for (uint32_t pos = 0; !l || dist_link_is_hidden(l);)
        if (!(l = cluster_next_link(g->o.cluster, &pos)))
            break;
    return l;
}

static bool call_hidden(struct gateways *g, const struct hidden_node *n, const char *function, struct slice args)
{
    struct buf *b = &g->args;
    if (cluster_link(g->o.cluster, name_of(n)))
        return remote_call(g->o.calls, name_of(n), CALL_REX, MODULE, function, args, ANSWER_US, on_called, g, n->self) !=
               HANDLE_NONE;
    const struct dist_link *through = way_to(g, n);
    buf_reset(b);
    term_put_list(b, 5);
    term_put_atom_slice(b, name_of(n));
    term_put_atom(b, MODULE);
    term_put_atom(b, function);
    term_put_raw(b, args);
    term_put_uint(b, ANSWER_MS);
    term_put_nil(b);
    return through && buf_ok(b) &&
           remote_call(g->o.calls, dist_link_node(through), CALL_REX, "rpc", "call", buf_slice(b), ANSWER_US, on_called, g,
                       n->self) != HANDLE_NONE;
}

void gateways_call_others(struct gateways *g, const char *name, const char *function, struct slice args)
{
    const struct hidden_node *n;
    handle_t h;
    for (uint32_t pos = 0; (n = slots_next(&g->hidden, &pos, &h));)
        if (!n->is_other && !is_guess(n) && !gateways_has(g, name_of(n), name) && !call_hidden(g, n, function, args))
            log_limited(LOG_WARNING, "cluster", "cannot call a node that may be a gateway", "node=%s function=%s",
                        log_text(name_of(n)), function);
}

/* ---- parts --------------------------------------------------------------------------------------------- */

static void on_part_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    const struct part *p = owner;
    (void)self;
    p->message(p->ctx, dist_link_node(from), msg);
}

static void on_part_unread(void *owner, handle_t self, struct slice head)
{
    const struct part *p = owner;
    (void)self;
    (void)head;
    p->message(p->ctx, SLICE_NONE, SLICE_NONE);
}

static void put_part_row(void *owner, handle_t self, struct process_row *row)
{
    (void)self;
    slice_cstr(slice_str(((const struct part *)owner)->name), row->about, sizeof(row->about));
}

static const struct process_ops part_ops = {
    .kind = "gateways", .message = on_part_message, .unread = on_part_unread, .exit = process_stay, .row = put_part_row};

/* A gateway that leaves a group while its link is up is stopping. */
static void on_changed(void *ctx, struct slice node, struct slice group, bool joined)
{
    struct gateways *g = ctx;
    struct hidden_node *n = map_get(&g->by_name, node);
    if (n)
        n->has_left = !joined;
    if (!joined && g->o.expect_down)
        g->o.expect_down(g->o.cluster, node);
    if (!joined && g->round.deadline_us > g->o.timers->now_us + AFTER_LOSS_US)
        (void)timer_arm_in(g->o.timers, &g->round, AFTER_LOSS_US); /* It is armed, so there is room. */
    for (struct list *it = g->parts.next; it != &g->parts; it = it->next) {
        const struct part *p = container_of(it, struct part, node);
        if (slice_is(group, p->name) && p->met)
            p->met(p->ctx, node, joined);
    }
}

int gateways_listen(struct gateways *g, const char *name, void (*message)(void *ctx, struct slice node, struct slice msg),
                    void (*met)(void *ctx, struct slice node, bool up), void *ctx)
{
    struct part *p = calloc(1, sizeof(*p));
    if (!p)
        return BG_ENOMEM;
    *p = (struct part){.name = name, .message = message, .met = met, .ctx = ctx};
    p->process = process_start(g->o.processes, &part_ops, p);
    list_append(&g->parts, &p->node);
    return p->process == HANDLE_NONE ? BG_ELIMIT : pg_scope_join(g->scope, slice_str(name), p->process);
}

uint32_t gateways_send(struct gateways *g, const char *name, struct slice msg)
{
    return pg_scope_send(g->scope, slice_str(name), msg);
}

bool gateways_send_to(struct gateways *g, struct slice node, const char *name, struct slice msg)
{
    return pg_scope_send_to(g->scope, node, slice_str(name), LINK_DATA, msg);
}

void gateways_owe(struct gateways *g, struct slice node, const char *name, struct slice msg)
{
    (void)pg_scope_send_to(g->scope, node, slice_str(name), LINK_PROTOCOL, msg);
}

bool gateways_next_node(const struct gateways *g, size_t *pos, struct slice *node)
{
    return pg_scope_next_node(g->scope, pos, node);
}

bool gateways_all_met(const struct gateways *g, const char *name)
{
    const struct hidden_node *n;
    for (uint32_t pos = 0; (n = slots_next(&g->hidden, &pos, NULL));)
        if (n->is_gateway && !n->has_left && !slice_is(name_of(n), g->o.self->name) && !gateways_has(g, name_of(n), name))
            return false;
    return g->questions == 0 && (g->has_asked || g->hidden.count);
}

static bool expects_node(const struct gateways *g, const struct node_registry *nodes, enum absent_node_wait wait)
{
    struct missing_node m;
    for (size_t pos = 0; cluster_next_missing(g->o.cluster, &pos, &m);) {
        bool has_failed = m.reason && m.reason[0];
        if (wait == WAIT_FOR_CONNECTION || !has_failed)
            return true;
    }
    return node_registry_has_patterns(nodes); /* Discovery may yet find one. */
}

/* Gateways of all releases with histories have the part "broadcasts", and show all their parts at once. */
bool gateways_none_to_come(const struct gateways *g, const struct node_registry *nodes, enum absent_node_wait wait)
{
    uint32_t pos = 0;
    if (cluster_next_link(g->o.cluster, &pos))
        return gateways_all_met(g, "broadcasts");
    return !expects_node(g, nodes, wait);
}

uint32_t gateways_creation(const struct gateways *g, struct slice node)
{
    return pg_scope_creation(g->scope, node);
}

bool gateways_has(const struct gateways *g, struct slice node, const char *name)
{
    return pg_scope_has(g->scope, node, slice_str(name));
}

/* ---- the whole ----------------------------------------------------------------------------------------- */

struct gateways *gateways_new(const struct gateways_options *o, struct err *e)
{
    struct gateways *g = calloc(1, sizeof(*g));
    if (!g) {
        err_set(e, BG_ENOMEM, 0, "no memory for the other gateways");
        return NULL;
    }
    const struct pg_options scope = {.self = o->self,
                                     .cluster = o->cluster,
                                     .processes = o->processes,
                                     .timers = o->timers,
                                     .scope = MODULE,
                                     .changed = on_changed,
                                     .ctx = g};
    g->o = *o;
    list_init(&g->parts);
    slots_init(&g->hidden, HIDDEN_MAX);
    map_init(&g->by_name);
    buf_init(&g->args, 0);
    g->round.fn = on_round;
    g->round_number = 1;
    g->scope = pg_scope_new(&scope, e);
    if (g->scope && timer_arm_in(o->timers, &g->round, ROUND_US) == BG_OK)
        return g;
    gateways_free(g);
    return NULL;
}

void gateways_free(struct gateways *g)
{
    if (!g)
        return;
    struct hidden_node *n;
    handle_t h;
    timer_disarm(g->o.timers, &g->round);
    remote_calls_forget(g->o.calls, g);
    pg_scope_free(g->scope);
    for (struct list *it; (it = list_pop(&g->parts));) {
        struct part *p = container_of(it, struct part, node);
        process_end_atom(g->o.processes, p->process, "shutdown");
        free(p);
    }
    for (uint32_t pos = 0; (n = slots_next(&g->hidden, &pos, &h));)
        hidden_free(g, n);
    slots_fini(&g->hidden);
    map_fini(&g->by_name);
    buf_fini(&g->args);
    free(g);
}
