/*
 * diag_cluster.c: cluster_view (O-085): the cluster as this node sees it. As the library does, it asks each node for
 * its registered names and for the services of its store; service nodes keep none, and there the services are those
 * whose configs name the node.
 *
 * Whoever wants a view waits for the others' answers, ANSWER_TIMEOUT_US at most; one who asks while VIEWS_MAX wait
 * already gets what is known without asking.
 */
#include "diagnostics_internal.h"

#include <stdlib.h>

enum {
    VIEWS_MAX = 8,
    NODES_ASKED = 128, /* of the connected ones; the others are shown with what is known here */
    ANSWER_TIMEOUT_US = 2000000,
    ANSWER_MAX_BYTES = 256 * 1024 /* a longer one is as good as none */
};

enum question { ASK_REGISTERED, ASK_SERVICES, QUESTIONS };

struct asked_node {
    handle_t link;
    handle_t call[QUESTIONS];
    struct buf answer[QUESTIONS]; /* a list term; empty: none */
};

/* One who waits. Each answer is told apart by its tag: node * QUESTIONS + question. */
struct cluster_view {
    struct list all;
    struct diagnostics *diagnostics;
    cluster_view_fn *done;
    void *owner;
    handle_t waiter; /* whoever asked by rpc */
    uint32_t nodes;
    uint32_t open; /* questions without an answer yet */
    struct asked_node node[NODES_ASKED];
};

/* ---- the view ------------------------------------------------------------------------------------------ */

static struct dist_link *next_link(const struct facts *f, uint32_t *pos)
{
    return f->cluster ? cluster_next_link(f->cluster, pos) : NULL;
}

/* The node's own answer; empty when it was not asked or gave none. */
static struct slice answer_of(const struct cluster_view *v, const struct dist_link *l, enum question q)
{
    for (uint32_t i = 0; v && i < v->nodes; i++)
        if (v->node[i].link == dist_link_handle(l))
            return buf_slice(&v->node[i].answer[q]);
    return SLICE_NONE;
}

/* #{Node => Names}: of this node, and of those that have told theirs. */
static void put_registered(const struct facts *f, const struct cluster_view *v, struct buf *out)
{
    struct dist_link *l;
    struct slice name;
    uint32_t told = 0;
    for (uint32_t pos = 0; (l = next_link(f, &pos)) != NULL;)
        told += answer_of(v, l, ASK_REGISTERED).len > 0;
    term_put_map(out, 1 + told);
    term_put_atom(out, f->self->name);
    struct term_list_mark m = term_list_open(out);
    for (size_t pos = 0; process_next_name(f->processes, &pos, &name) != HANDLE_NONE; m.count++)
        term_put_atom_slice(out, name);
    term_list_close(out, &m);
    for (uint32_t pos = 0; (l = next_link(f, &pos)) != NULL;) {
        if (answer_of(v, l, ASK_REGISTERED).len == 0)
            continue;
        term_put_atom_slice(out, dist_link_node(l));
        term_put_raw(out, answer_of(v, l, ASK_REGISTERED));
    }
}

/* The services of one node, as far as the configs tell. */
struct node_services {
    struct buf list;
    struct term_list_mark mark;
    struct slice last; /* put last: each once, since the configs come sorted by service */
};

/* node: what a config names, connected or not. */
static void add_service(const struct map *by_node, struct slice node, const struct fun_config *fc)
{
    struct node_services *of = map_get(by_node, node);
    struct slice service;
    if (!of || slice_eq(of->last, fc->service) || !fun_config_field(fc->term, "service", &service))
        return;
    of->last = fc->service;
    term_put_raw(&of->list, service);
    of->mark.count++;
}

/* One walk over the configs for all the nodes. */
static void add_services(const struct config_db *db, const struct map *by_node)
{
    size_t count = 0;
    struct fun_config **all = config_db_sorted(db, SLICE_NONE, &count);
    for (size_t i = 0; i < count; i++) {
        for (uint32_t n = 0; n < all[i]->nodes_count; n++)
            add_service(by_node, all[i]->nodes[n], all[i]);
        add_service(by_node, all[i]->origin, all[i]);
    }
    free(all);
}

/* #{Node => Services}: what it has told itself goes before what the configs tell. */
static void put_services(const struct facts *f, const struct cluster_view *v, uint32_t nodes, struct buf *out)
{
    struct node_services *of = calloc(nodes + 1, sizeof(*of));
    struct map by_node;
    struct dist_link *l;
    out->failed |= !of;
    map_init(&by_node);
    for (uint32_t pos = 0, i = 0; of && (l = next_link(f, &pos)) != NULL; i++) {
        of[i].mark = term_list_open(&of[i].list);
        out->failed |= map_put(&by_node, dist_link_node(l), &of[i]) != BG_OK;
    }
    add_services(f->db, &by_node);
    term_put_map(out, nodes);
    for (uint32_t pos = 0, i = 0; of && (l = next_link(f, &pos)) != NULL; i++) {
        struct slice told = answer_of(v, l, ASK_SERVICES);
        term_list_close(&of[i].list, &of[i].mark);
        out->failed |= !buf_ok(&of[i].list);
        term_put_atom_slice(out, dist_link_node(l));
        term_put_raw(out, told.len ? told : buf_slice(&of[i].list));
        buf_fini(&of[i].list);
    }
    map_fini(&by_node);
    free(of);
}

static void put_view(const struct facts *f, const struct cluster_view *v, struct buf *out)
{
    static const char *const strategies[] = {"random", "hash", "round_robin", "sticky"};
    uint32_t nodes = 0;
    for (uint32_t pos = 0; next_link(f, &pos);)
        nodes++;
    term_put_map(out, 6);
    pair_atom(out, "self", f->self->name);
    pair_key(out, "connected");
    diag_put_nodes(f, out);
    pair_uint(out, "connected_count", nodes);
    pair_key(out, "registered_processes");
    put_registered(f, v, out);
    pair_key(out, "phoenix_gen_api_services");
    put_services(f, v, nodes, out);
    pair_key(out, "node_selection");
    term_put_map(out, 2);
    pair_key(out, "strategies");
    term_put_list(out, ARRAY_SIZE(strategies));
    for (size_t i = 0; i < ARRAY_SIZE(strategies); i++)
        term_put_atom(out, strategies[i]);
    term_put_nil(out);
    pair_text(out, "description", "Configure via FunConfig.choose_node_mode");
}

/* ---- asking the others --------------------------------------------------------------------------------- */

void cluster_view_cancel(struct cluster_view *v)
{
    list_remove(&v->all);
    v->diagnostics->views_count--;
    for (uint32_t i = 0; i < v->nodes; i++) {
        for (unsigned q = 0; q < QUESTIONS; q++) {
            remote_call_cancel(v->diagnostics->calls, v->node[i].call[q]);
            buf_fini(&v->node[i].answer[q]);
        }
    }
    free(v);
}

void diagnostics_free(struct diagnostics *d)
{
    while (d && !list_empty(&d->views))
        cluster_view_cancel(container_of(d->views.next, struct cluster_view, all));
    free(d);
}

static void view_answer(struct cluster_view *v)
{
    struct buf out;
    buf_init(&out, 0);
    put_view(v->diagnostics->facts, v, &out);
    v->done(v->owner, v, buf_ok(&out) ? buf_slice(&out) : SLICE_NONE);
    buf_fini(&out);
    cluster_view_cancel(v);
}

/* A list that is proper and not empty, of which nothing else need be known: it is passed on as it came. */
static bool is_list(struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice item;
    uint32_t n, left;
    if (term_read_list(&r, &n) != BG_OK)
        return false;
    for (left = n; left > 0 && term_skip(&r, &item) == BG_OK;)
        left--;
    return n > 0 && left == 0 && term_read_tail(&r) == BG_OK;
}

static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct cluster_view *v = owner;
    struct asked_node *n = &v->node[tag / QUESTIONS];
    struct buf *answer = &n->answer[tag % QUESTIONS];
    n->call[tag % QUESTIONS] = HANDLE_NONE;
    if (outcome == CALL_RETURN && value.len <= ANSWER_MAX_BYTES && is_list(value))
        buf_add_slice(answer, value);
    if (!buf_ok(answer))
        buf_reset(answer);
    if (--v->open == 0)
        view_answer(v);
}

static void ask(struct cluster_view *v, uint32_t node, struct slice name)
{
    static const char *const functions[QUESTIONS][2] = {
        [ASK_REGISTERED] = {"erlang", "registered"},
        [ASK_SERVICES] = {"Elixir.PhoenixGenApi.ConfigDb", "get_all_services"},
    };
    for (unsigned q = 0; q < QUESTIONS; q++) {
        handle_t call = remote_call(v->diagnostics->calls, name, CALL_REX, functions[q][0], functions[q][1],
                                    SLICE_LIT("\x6a"), /* NIL_EXT */
                                    ANSWER_TIMEOUT_US, on_answer, v, node * QUESTIONS + q);
        v->node[node].call[q] = call;
        v->open += call != HANDLE_NONE;
    }
}

struct cluster_view *cluster_view_new(struct diagnostics *d, cluster_view_fn *done)
{
    uint32_t first = 0;
    struct cluster_view *v = d->views_count < VIEWS_MAX && next_link(d->facts, &first) ? calloc(1, sizeof(*v)) : NULL;
    if (!v)
        return NULL;
    v->diagnostics = d;
    v->done = done;
    list_append(&d->views, &v->all);
    d->views_count++;
    return v;
}

void cluster_view_ask(struct cluster_view *v, void *owner)
{
    struct dist_link *l;
    v->owner = owner;
    for (uint32_t pos = 0; v->nodes < NODES_ASKED && (l = next_link(v->diagnostics->facts, &pos)) != NULL; v->nodes++) {
        v->node[v->nodes].link = dist_link_handle(l);
        ask(v, v->nodes, dist_link_node(l));
    }
    if (v->open == 0)
        view_answer(v);
}

/* ---- by rpc -------------------------------------------------------------------------------------------- */

static void answer_rpc(void *later, struct cluster_view *v, struct slice view)
{
    if (view.len)
        rpc_later_answer(later, v->waiter, RPC_RETURN, view);
    else
        rpc_later_answer(later, v->waiter, RPC_ERROR, SLICE_LIT("w\14system_limit"));
}

static void on_gone(void *owner, handle_t waiter)
{
    (void)waiter;
    cluster_view_cancel(owner);
}

/* Nobody is asked before somebody waits. */
enum rpc_outcome diag_cluster_view(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct rpc_waiter_ops ops = {.gone = on_gone};
    struct diagnostics *d = ctx;
    struct cluster_view *v = call->shape != RPC_SHAPE_NOW ? cluster_view_new(d, answer_rpc) : NULL;
    if (v)
        v->waiter = rpc_later_begin(d->later, call, &ops, v);
    if (v && v->waiter != HANDLE_NONE) {
        cluster_view_ask(v, d->later);
        return RPC_LATER;
    }
    if (v)
        cluster_view_cancel(v);
    put_view(d->facts, NULL, out);
    return RPC_RETURN;
}
