/*
 * broadcast_sources.c: tracks the sources of broadcasts, and the gaps that their changes cause.
 *
 * A node that becomes a member is a gap, which lasts until it sends to us. One that we only know from others counts as
 * lost. One that leaves while it is connected has sent everything, so that is no gap.
 * A lost connection begins a gap that lasts until the source is back, or until the
 * other members do not list it either. Clients are told when it begins, and again at its end if the source was alive.
 */
#include "broadcast_sources.h"

#include <stdlib.h>

#define LOOK_US UINT64_C(500000)
#define UNLISTED_US UINT64_C(2500000) /* members are asked for each other once a second (B-108) */
#define FORGET_US UINT64_C(300000000)

enum source_state { CONNECTED, LOST, GONE };

struct source {
    struct list node;
    enum source_state state;
    bool is_gateway;
    bool listed;      /* others have heard it while it was lost */
    uint64_t seen_us; /* when it was last connected or listed */
    size_t len;
    char name[];
};

static struct source *need_source(struct broadcast_sources *s, struct slice node)
{
    struct source *src = map_get(&s->by_name, node);
    if (src)
        return src;
    src = calloc(1, sizeof(*src) + node.len);
    if (src) {
        src->len = node.len;
        memcpy(src->name, node.ptr, node.len);
    }
    if (src && map_put(&s->by_name, slice_make(src->name, src->len), src) == BG_OK) {
        list_append(&s->all, &src->node);
        return src;
    }
    free(src);
    s->incomplete = true;
    return NULL;
}

static void source_free(struct broadcast_sources *s, struct source *src)
{
    map_del(&s->by_name, slice_make(src->name, src->len));
    list_remove(&src->node);
    free(src);
}

/* Whether a node is connected that can tell us which members there are. */
static bool has_witness(const struct broadcast_sources *s)
{
    for (const struct list *it = s->all.next; it != &s->all; it = it->next) {
        const struct source *src = container_of(it, struct source, node);
        if (src->state == CONNECTED && !src->is_gateway)
            return true;
    }
    return false;
}

/* Tells the edge whether a gap lasts, and keeps the timer running while there is something to wait for. */
static void update(struct broadcast_sources *s)
{
    bool lost = pubsub_is_unsettled(s->pubsub), waits = false;
    for (const struct list *it = s->all.next; it != &s->all; it = it->next) {
        const struct source *src = container_of(it, struct source, node);
        lost = lost || src->state == LOST;
        waits = waits || src->state != CONNECTED;
    }
    s->histories->missing = lost;
    if (waits && !timer_armed(&s->timer))
        timer_arm_in(s->timers, &s->timer, LOOK_US);
}

static void on_timer(struct timer *t)
{
    struct broadcast_sources *s = container_of(t, struct broadcast_sources, timer);
    bool witness = has_witness(s);
    for (struct list *it = s->all.next, *next; it != &s->all; it = next) {
        struct source *src = container_of(it, struct source, node);
        uint64_t away_us = s->timers->now_us - src->seen_us;
        next = it->next;
        if (src->state == LOST && away_us > (witness || src->is_gateway ? UNLISTED_US : FORGET_US)) {
            src->state = GONE;
            if (src->listed)
                histories_gap(s->histories);
        }
        if (src->state == GONE && away_us > FORGET_US)
            source_free(s, src);
    }
    update(s);
}

/* The source's connection has ended, or another member lists it although we have none. src may be NULL. */
static void on_lost(struct broadcast_sources *s, struct source *src)
{
    if (src ? src->state != LOST : s->incomplete)
        histories_gap(s->histories);
    if (!src)
        return;
    /* The end of one connection is told once for each PubSub, in the same turn of the loop. */
    src->listed = src->state != CONNECTED && (src->listed || src->seen_us != s->timers->now_us);
    src->state = LOST;
    src->seen_us = s->timers->now_us;
}

void broadcast_sources_member(struct broadcast_sources *s, struct slice node, bool up)
{
    const struct dist_link *l = cluster_link(s->cluster, node);
    if (l && dist_link_is_hidden(l)) /* only gateways are hidden members: a BEAM's pg does not look for hidden nodes */
        return;
    struct source *src = up ? need_source(s, node) : map_get(&s->by_name, node);
    if (up)
        histories_gap(s->histories);
    if (!l) {
        on_lost(s, src);
    } else if (src) {
        src->state = pubsub_of(s->pubsub, node).len ? CONNECTED : GONE;
        src->seen_us = s->timers->now_us;
    }
    update(s);
}

void broadcast_sources_news(struct broadcast_sources *s, struct slice node, enum pubsub_news news)
{
    const struct dist_link *l = cluster_link(s->cluster, node);
    if (l && dist_link_is_hidden(l))
        return;
    struct source *src = news == PUBSUB_ANNOUNCED ? need_source(s, node) : map_get(&s->by_name, node);
    if (news == PUBSUB_SETTLED) {
        histories_gap(s->histories);
    } else if (news == PUBSUB_ANNOUNCED || (src && (!l || src->state == LOST))) {
        on_lost(s, src);
        if (src)
            src->listed = true;
    }
    update(s);
}

/* A gateway that comes says itself whether it has broadcast before. */
void broadcast_sources_gateway(struct broadcast_sources *s, struct slice node, bool up)
{
    struct source *src = map_get(&s->by_name, node);
    if (!up && !cluster_link(s->cluster, node))
        on_lost(s, src);
    else if (src && src->is_gateway)
        source_free(s, src);
    update(s);
}

void broadcast_sources_gateway_sent(struct broadcast_sources *s, struct slice node)
{
    struct source *src = map_get(&s->by_name, node) ? NULL : need_source(s, node);
    if (src)
        src->is_gateway = true;
}

void broadcast_sources_init(struct broadcast_sources *s)
{
    list_init(&s->all);
    map_init(&s->by_name);
    s->timer.fn = on_timer;
}

void broadcast_sources_fini(struct broadcast_sources *s)
{
    timer_disarm(s->timers, &s->timer);
    for (struct list *it; (it = list_pop(&s->all));)
        free(container_of(it, struct source, node));
    map_fini(&s->by_name);
}
