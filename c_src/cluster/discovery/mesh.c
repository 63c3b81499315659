/*
 * mesh.c: asks each visible node for erlang:nodes(connected), and for net_kernel:connect_node/1 where one is missing.
 *
 * A node has one call in flight at most, so one that hangs or dials in vain holds up no other.
 */
#include "cluster/discovery/mesh.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "codec/term/term.h"

enum { ROUND_US = 5 * 1000 * 1000, WAKE_US = 20 * 1000, TIMEOUT_US = 30 * 1000 * 1000 };

struct member {
    struct mesh *mesh;
    struct slice name;
    handle_t link;
    handle_t call;
    uint64_t serial;    /* is higher for a node that came later */
    uint64_t listed_in; /* the last answer that has named it */
    handle_t unseen;    /* the link of a node that its last answer lacked */
    uint32_t gaps;      /* counts its answers in a row that lacked a node */
    uint32_t failures;  /* counts its attempts to connect that have failed since its last complete answer */
    bool sees_none;
};

struct mesh {
    struct mesh_options o;
    struct call_ops call;
    struct map members;
    struct timer timer;
    enum mesh_task task;
    uint64_t serial;
};

static call_done_fn on_nodes;
static call_done_fn on_connected;

static bool is_up(const struct member *n)
{
    const struct mesh *m = n->mesh;
    return cluster_link_by_handle(m->o.cluster, n->link) && m->call.node_up(m->call.ctx, n->name);
}

static void ask(struct member *n, const char *module, const char *function, struct slice atom, call_done_fn *done)
{
    const struct call_ops *call = &n->mesh->call;
    enum call_outcome why = CALL_NODEDOWN;
    if (n->call != HANDLE_NONE || !is_up(n))
        return;
    struct buf *out = call->begin(call->ctx, n->name, slice_str(module), slice_str(function), 1, &why);
    if (!out)
        return;
    term_put_atom_slice(out, atom);
    n->call = call->commit(call->ctx, TIMEOUT_US, done, n, 0);
}

static void ask_nodes(struct member *n)
{
    ask(n, "erlang", "nodes", SLICE_LIT("connected"), on_nodes);
}

static void on_connected(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct member *n = owner;
    const struct dist_link *other = cluster_link_by_handle(n->mesh->o.cluster, n->unseen);
    (void)tag;
    n->call = HANDLE_NONE;
    if (outcome != CALL_RETURN || !term_is_atom(value, "true")) {
        n->failures++;
        return;
    }
    if (other)
        log_limited(LOG_INFO, "cluster", "a node has connected to another one, as the gateway asked",
                    "node=%s other=%s", log_text(n->name), log_text(dist_link_node(other)));
    if (n->gaps <= n->mesh->members.count) /* Beyond that, its connections do not last. */
        ask_nodes(n);
}

/* Returns the node with this index among those that n's last answer lacked, or NULL with their number in *count. */
static const struct member *find_unseen(const struct member *n, uint32_t index, uint32_t *count)
{
    const struct member *other;
    *count = 0;
    for (size_t pos = 0; (other = map_next(&n->mesh->members, &pos, NULL)) != NULL;)
        if (other != n && other->listed_in != n->mesh->serial && is_up(other) && (*count)++ == index)
            return other;
    return NULL;
}

/* The later of two nodes dials first. After a failure, the next missing node has its turn. */
static void on_nodes(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct member *n = owner;
    struct mesh *m = n->mesh;
    struct term_reader r = term_reader(value);
    struct slice name;
    uint32_t count = 0;
    (void)tag;
    n->call = HANDLE_NONE;
    if (outcome != CALL_RETURN || term_read_list(&r, &count) != BG_OK)
        return;
    m->serial++;
    n->sees_none = true;
    for (; count > 0 && term_read_atom(&r, &name) == BG_OK; count--) {
        struct member *other = map_get(&m->members, name);
        if (other) {
            other->listed_in = m->serial;
            n->sees_none = false;
        }
    }
    find_unseen(n, UINT32_MAX, &count);
    const struct member *unseen = count > 0 ? find_unseen(n, n->failures % count, &count) : NULL;
    n->unseen = unseen ? unseen->link : HANDLE_NONE;
    n->gaps = unseen ? n->gaps + 1 : 0;
    n->failures = unseen ? n->failures : 0;
    if (unseen && m->task == MESH_CONNECT && (unseen->serial < n->serial || n->gaps > 1))
        ask(n, "net_kernel", "connect_node", unseen->name, on_connected);
}

static void add_member(struct mesh *m, const struct dist_link *l)
{
    struct slice name = dist_link_node(l);
    struct member *n = calloc(1, sizeof(*n) + name.len);
    if (!n)
        return; /* The next round tries again. */
    char *text = (char *)(n + 1);
    *n = (struct member){m, slice_keep(&text, name), dist_link_handle(l), HANDLE_NONE, .serial = ++m->serial};
    if (map_put(&m->members, n->name, n) != BG_OK)
        free(n);
}

static void drop_members(struct mesh *m, bool all)
{
    struct member *n;
    for (size_t pos = 0; (n = map_next(&m->members, &pos, NULL)) != NULL;) {
        if (all || !cluster_link_by_handle(m->o.cluster, n->link)) {
            m->call.cancel(m->call.ctx, n->call);
            free(map_del(&m->members, n->name));
            pos--;
        }
    }
}

static void on_round(struct timer *t)
{
    struct mesh *m = container_of(t, struct mesh, timer);
    const struct dist_link *l;
    struct member *n;
    m->task = m->o.task(m->o.ctx);
    drop_members(m, m->task == MESH_NOTHING);
    for (uint32_t pos = 0; m->task != MESH_NOTHING && (l = cluster_next_link(m->o.cluster, &pos)) != NULL;)
        if (!dist_link_is_hidden(l) && !dist_link_is_gateway(l) && !map_get(&m->members, dist_link_node(l)))
            add_member(m, l);
    for (size_t pos = 0; m->members.count > 1 && (n = map_next(&m->members, &pos, NULL)) != NULL;)
        ask_nodes(n);
    timer_arm_in(m->o.timers, t, ROUND_US);
}

void mesh_wake(struct mesh *m)
{
    if (!timer_armed(&m->timer) || m->timer.deadline_us > m->o.timers->now_us + WAKE_US)
        timer_arm_in(m->o.timers, &m->timer, WAKE_US);
}

bool mesh_next_gap(const struct mesh *m, size_t *pos, struct mesh_view *view)
{
    for (const struct member *n; (n = map_next(&m->members, pos, NULL)) != NULL;) {
        const struct dist_link *other = cluster_link_by_handle(m->o.cluster, n->unseen);
        if (other && is_up(n)) {
            *view = (struct mesh_view){n->name, dist_link_node(other), n->sees_none};
            return true;
        }
    }
    return false;
}

struct mesh *mesh_new(const struct mesh_options *o)
{
    struct mesh *m = calloc(1, sizeof(*m));
    if (!m)
        return NULL;
    /* A call by erpc runs in a process of its own, so an attempt to connect holds up nothing else on the node. */
    *m = (struct mesh){.o = *o, .call = remote_calls_ops(o->calls, CALL_ERPC), .timer.fn = on_round};
    map_init(&m->members);
    return m;
}

void mesh_free(struct mesh *m)
{
    if (!m)
        return;
    timer_disarm(m->o.timers, &m->timer);
    drop_members(m, true);
    map_fini(&m->members);
    free(m);
}
