/*
 * broadcast_forward.c: see broadcast_forward.h. Neither dispatcher is a safe guess. That of channels ends the PubSub of
 * a node that lacks Phoenix, and that of PubSub makes a channel call a handle_out/3 that it need not have.
 */
#include "broadcast_forward.h"

#include <stdlib.h>

#include "auth/session_token.h"
#include "base/log.h"
#include "cluster/discovery/node_exports.h"

/* A node that stalls is waited for as long as its link lasts. */
#define QUESTION_US (UINT64_C(3600) * 1000 * 1000)

struct waiting_broadcast {
    struct list in_node;
    struct forwarded message;
    size_t bytes;
    char texts[];
};

/* A node that is being asked, with the broadcasts that wait for its answer. */
struct asked_node {
    struct list in_all;
    struct list broadcasts; /* the oldest first */
    struct export_waiter waiter;
    struct broadcast_forward *of;
    struct slice name;
    char text[];
};

static void log_loss(struct slice node, const struct forwarded *m, const char *why)
{
    log_limited(LOG_WARNING, "server", "a broadcast does not reach a node", "node=%s topic=%s reason=%s",
                log_text(node), log_text(session_id_shown(m->topic)), log_text(slice_str(why)));
}

static enum export_state find_phoenix(const struct broadcast_forward *f, struct slice node, struct export_waiter *w)
{
    struct export_query q = {.node = node,
                             .module = SLICE_LIT(DISPATCHER_OF_CHANNELS),
                             .function = SLICE_LIT("dispatch"),
                             .arity = 3,
                             .timeout_us = QUESTION_US,
                             .waiter = w};
    const struct dist_link *l = cluster_link(f->cluster, node);
    bool is_gateway = l && dist_link_is_gateway(l); /* It takes either dispatcher. */
    return !f->exports || is_gateway ? EXPORT_PRESENT : node_exports_find(f->exports, &q);
}

static void send_by(const struct broadcast_forward *f, struct slice node, const struct forwarded *m,
                    enum export_state phoenix)
{
    if (phoenix == EXPORT_UNKNOWN) {
        log_loss(node, m, "it cannot be asked whether it has Phoenix");
        return;
    }
    const char *dispatcher = phoenix == EXPORT_PRESENT ? DISPATCHER_OF_CHANNELS : DISPATCHER_OF_PUBSUB;
    (void)pubsub_send_to(f->pubsub, m->pubsub, node, m->topic, m->message, dispatcher);
}

static void asked_node_free(struct asked_node *n)
{
    for (struct list *it; (it = list_pop(&n->broadcasts)) != NULL;) {
        struct waiting_broadcast *w = container_of(it, struct waiting_broadcast, in_node);
        n->of->bytes -= w->bytes;
        free(w);
    }
    export_waiter_cancel(&n->waiter);
    list_remove(&n->in_all);
    free(n);
}

/* Sends all that waits, unless the node is still being asked. */
static void on_answer(struct export_waiter *waiter)
{
    struct asked_node *n = container_of(waiter, struct asked_node, waiter);
    enum export_state phoenix = find_phoenix(n->of, n->name, waiter);
    if (phoenix == EXPORT_PENDING)
        return;
    list_each (w, const struct waiting_broadcast, in_node, &n->broadcasts)
        send_by(n->of, n->name, &w->message, phoenix);
    asked_node_free(n);
}

static struct asked_node *asked_node_find(const struct broadcast_forward *f, struct slice node)
{
    list_each (n, struct asked_node, in_all, &f->nodes)
        if (slice_eq(n->name, node))
            return n;
    return NULL;
}

static struct asked_node *asked_node_new(struct broadcast_forward *f, struct slice node)
{
    struct asked_node *n = calloc(1, sizeof(*n) + node.len);
    if (!n)
        return NULL;
    char *at = n->text;
    n->name = slice_keep(&at, node);
    n->of = f;
    n->waiter.fn = on_answer;
    list_init(&n->broadcasts);
    list_append(&f->nodes, &n->in_all);
    return n;
}

static bool keep(struct asked_node *n, const struct forwarded *m)
{
    size_t bytes = sizeof(struct waiting_broadcast) + m->pubsub.len + m->topic.len + m->message.len;
    struct waiting_broadcast *w = n->of->bytes + bytes <= n->of->max_bytes ? malloc(bytes) : NULL;
    if (!w)
        return false;
    char *at = w->texts;
    w->message.pubsub = slice_keep(&at, m->pubsub);
    w->message.topic = slice_keep(&at, m->topic);
    w->message.message = slice_keep(&at, m->message);
    w->bytes = bytes;
    n->of->bytes += bytes;
    list_append(&n->broadcasts, &w->in_node);
    return true;
}

void broadcast_forward(struct broadcast_forward *f, struct slice node, const struct forwarded *m)
{
    if (!pubsub_has_member(f->pubsub, m->pubsub, node))
        return;
    struct asked_node *n = asked_node_find(f, node);
    enum export_state phoenix = n ? EXPORT_PENDING : find_phoenix(f, node, NULL);
    if (phoenix != EXPORT_PENDING) {
        send_by(f, node, m, phoenix);
        return;
    }
    n = n ? n : asked_node_new(f, node);
    if (!n || !keep(n, m))
        log_loss(node, m, "the queue filled up before the node said whether it has Phoenix");
    if (n)
        on_answer(&n->waiter);
}

void broadcast_forward_init(struct broadcast_forward *f)
{
    list_init(&f->nodes);
}

void broadcast_forward_fini(struct broadcast_forward *f)
{
    for (struct list *it; (it = list_pop(&f->nodes)) != NULL;)
        asked_node_free(container_of(it, struct asked_node, in_all));
}
