/*
 * siblings.c: introduces the workers of this gateway to other gateways. The parts called "siblings" send each other one
 * message, [{Node, Port}], when they meet and whenever the list changes. The port is 0 if epmd knows it.
 * Among the workers of one gateway, that message is empty, and says that its sender has a new node.
 */
#include "cluster/discovery/siblings.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/log_hint.h"
#include "codec/term/term_pairs.h"

#define PART "siblings"

enum {
    LIST_BYTES_MAX = 64 * 1024,
    RENEW_US = 10 * 1000 * 1000 /* interval of renewal, as the cluster forgets a node that nobody wants */
};

/* A sibling of ours with its port, or another gateway with the last list that it has sent. */
struct named_gateway {
    struct list item;
    uint16_t port;
    struct buf list;
    char name[];
};

struct siblings {
    struct siblings_options o;
    struct list own;
    struct list others;
    struct timer renew;
};

static struct named_gateway *find(const struct list *all, struct slice node)
{
    for (struct list *it = all->next; it != all; it = it->next) {
        struct named_gateway *g = container_of(it, struct named_gateway, item);
        if (slice_is(node, g->name))
            return g;
    }
    return NULL;
}

static struct named_gateway *need(struct list *all, struct slice node)
{
    struct named_gateway *g = find(all, node);
    if (g)
        return g;
    g = calloc(1, sizeof(*g) + node.len + 1);
    if (!g)
        return NULL;
    memcpy(g->name, node.ptr, node.len);
    buf_init(&g->list, LIST_BYTES_MAX);
    list_append(all, &g->item);
    return g;
}

static void named_free(struct named_gateway *g)
{
    if (!g)
        return;
    list_remove(&g->item);
    buf_fini(&g->list);
    free(g);
}

/* Our own siblings */

static void send_list(const struct siblings *s, struct slice to)
{
    struct buf msg;
    if (find(&s->own, to))
        return;
    buf_init(&msg, 0);
    struct term_list_mark list = term_list_open(&msg);
    for (struct list *it = s->own.next; it != &s->own; it = it->next, list.count++) {
        const struct named_gateway *g = container_of(it, struct named_gateway, item);
        term_put_tuple(&msg, 2);
        term_put_atom(&msg, g->name);
        term_put_uint(&msg, cluster_unlisted_port(s->o.cluster) ? g->port : 0);
    }
    term_list_close(&msg, &list);
    if (buf_ok(&msg))
        gateways_owe(s->o.gateways, to, PART, buf_slice(&msg));
    buf_fini(&msg);
}

static void send_list_to_all(const struct siblings *s)
{
    struct slice node;
    for (size_t pos = 0; gateways_next_node(s->o.gateways, &pos, &node);)
        send_list(s, node);
}

int siblings_add(struct siblings *s, struct slice node, uint16_t port)
{
    struct named_gateway *g = need(&s->own, node);
    if (!g)
        return BG_ENOMEM;
    named_free(find(&s->others, node));
    if (g->port != port) {
        g->port = port;
        send_list_to_all(s);
    }
    return gateways_add(s->o.gateways, node);
}

void siblings_remove(struct siblings *s, struct slice node)
{
    named_free(find(&s->own, node));
    gateways_remove(s->o.gateways, node);
    send_list_to_all(s);
}

uint16_t siblings_port(const struct siblings *s, struct slice node)
{
    const struct named_gateway *g = find(&s->own, node);
    return g ? g->port : 0;
}

void siblings_tell_of_new_node(const struct siblings *s)
{
    list_each (g, const struct named_gateway, item, &s->own)
        gateways_owe(s->o.gateways, slice_str(g->name), PART, SLICE_LIT("j") /* [] */);
}

uint32_t siblings_ping(const struct siblings *s, uint64_t timeout_us, call_done_fn *done, void *owner)
{
    uint32_t count = 0;
    for (struct list *it = s->own.next; it != &s->own; it = it->next) {
        struct slice node = slice_str(container_of(it, struct named_gateway, item)->name);
        count += cluster_link(s->o.cluster, node) &&
                 remote_call(s->o.calls, node, CALL_REX, "Elixir.Beamgate", "gateway", SLICE_LIT("j") /* [] */,
                             timeout_us, done, owner, 0) != HANDLE_NONE;
    }
    return count;
}

/* The siblings of others */

struct list_reader {
    struct term_reader r;
    uint32_t left;
    struct slice node;
    int64_t port;
};

static struct list_reader read_list(const struct named_gateway *g)
{
    struct list_reader l = {.r = term_reader(buf_slice(&g->list))};
    if (!buf_ok(&g->list) || term_read_list(&l.r, &l.left) != BG_OK)
        l.left = 0;
    return l;
}

/* Returns false at the end of the list, and at an entry that is not valid. */
static bool next_entry(struct list_reader *l)
{
    return l->left-- > 0 && term_read_tuple_of(&l->r, 2) && term_read_atom(&l->r, &l->node) == BG_OK &&
           node_name_is_valid(l->node) && term_read_int(&l->r, &l->port) == BG_OK && l->port >= 0 &&
           l->port <= UINT16_MAX;
}

bool siblings_of_others_have(const struct siblings *s, struct slice node)
{
    for (struct list *it = s->others.next; it != &s->others; it = it->next)
        for (struct list_reader l = read_list(container_of(it, struct named_gateway, item)); next_entry(&l);)
            if (slice_eq(l.node, node))
                return true;
    return false;
}

static void connect_to_listed(const struct siblings *s, const struct named_gateway *g)
{
    for (struct list_reader l = read_list(g); next_entry(&l);) {
        if (slice_is(l.node, s->o.self->name) || find(&s->own, l.node))
            continue;
        if (gateways_introduce(s->o.gateways, l.node) != BG_OK) {
            log_limited(LOG_WARNING, "cluster", "no room for a worker of another gateway", "node=%s hint=\"%s\"",
                        log_text(l.node),
                        "too many hidden nodes are known, or memory is out; use fewer gateways or workers");
            continue;
        }
        (void)cluster_want(s->o.cluster, l.node, true);
        cluster_set_port(s->o.cluster, l.node, (uint16_t)l.port);
    }
}

static void on_renew(struct timer *t)
{
    struct siblings *s = container_of(t, struct siblings, renew);
    for (struct list *it = s->others.next; it != &s->others; it = it->next)
        connect_to_listed(s, container_of(it, struct named_gateway, item));
    if (!list_empty(&s->others))
        (void)timer_arm_in(s->o.timers, t, RENEW_US); /* The timer has just left the heap, so there is room. */
}

/* A sibling that has not met us yet takes us for another gateway. That list would never be updated. */
static void on_list(void *ctx, struct slice node, struct slice msg)
{
    struct siblings *s = ctx;
    const bool is_own = find(&s->own, node) != NULL;
    if (is_own && s->o.has_new_node)
        s->o.has_new_node(s->o.ctx);
    struct named_gateway *g = node.len && !is_own ? need(&s->others, node) : NULL;
    if (!g)
        return;
    buf_reset(&g->list);
    buf_add_slice(&g->list, msg);
    connect_to_listed(s, g);
    if (!timer_armed(&s->renew) && timer_arm_in(s->o.timers, &s->renew, RENEW_US) != BG_OK)
        log_limited(LOG_ERROR, "cluster", "no memory for a timer: workers of other gateways may be forgotten",
                    "hint=\"%s\"", LOG_HINT_NO_MEMORY);
}

static void on_met(void *ctx, struct slice node, bool up)
{
    struct siblings *s = ctx;
    if (!up)
        named_free(find(&s->others, node));
    else if (!list_empty(&s->own))
        send_list(s, node);
}

/* The whole */

struct siblings *siblings_new(const struct siblings_options *o)
{
    struct siblings *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = *o;
    s->renew.fn = on_renew;
    list_init(&s->own);
    list_init(&s->others);
    if (gateways_listen(o->gateways, PART, on_list, on_met, s) == BG_OK)
        return s;
    free(s);
    return NULL;
}

void siblings_free(struct siblings *s)
{
    if (!s)
        return;
    timer_disarm(s->o.timers, &s->renew);
    for (struct list *it = list_pop(&s->own); it; it = list_pop(&s->own))
        named_free(container_of(it, struct named_gateway, item));
    for (struct list *it = list_pop(&s->others); it; it = list_pop(&s->others))
        named_free(container_of(it, struct named_gateway, item));
    free(s);
}
