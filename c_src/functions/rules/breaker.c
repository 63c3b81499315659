/*
 * breaker.c: see breaker.h. A breaker exists only while its node owes an answer, so the usual case costs a look at an
 * empty map.
 *
 * Invariant: one that is open has its timer armed or a question under way. It goes with the node's next answer, or with
 * the node's link, so there are never more than there are links.
 */
#include "functions/rules/breaker.h"

#include <stdlib.h>

#include "base/map.h"

enum { ASK_TIMEOUT_US = 1000 * 1000 };

struct breaker {
    struct timer timer; /* the cooldown */
    struct breakers *all;
    enum breaker_state state;
    uint32_t failures;
    handle_t question;
    size_t len;
    char node[];
};

struct breakers {
    struct breaker_options o;
    struct map map;
    uint32_t open; /* not closed */
};

struct breakers *breakers_new(const struct breaker_options *o)
{
    struct breakers *b = calloc(1, sizeof(*b));
    if (!b)
        return NULL;
    b->o = *o;
    map_init(&b->map);
    return b;
}

void breakers_free(struct breakers *b)
{
    if (!b)
        return;
    struct breaker *k;
    for (size_t pos = 0; (k = map_next(&b->map, &pos, NULL)) != NULL; free(k))
        timer_disarm(b->o.timers, &k->timer);
    map_fini(&b->map);
    free(b);
}

static struct slice node_of(const struct breaker *k)
{
    return slice_make(k->node, k->len);
}

static struct breaker *find(const struct breakers *b, struct slice node)
{
    return b->map.count ? map_get(&b->map, node) : NULL;
}

static void on_cooldown_over(struct timer *t);

static struct breaker *create(struct breakers *b, struct slice node)
{
    struct breaker *k = calloc(1, sizeof(*k) + node.len);
    if (!k)
        return NULL;
    k->all = b;
    k->timer.fn = on_cooldown_over;
    k->question = HANDLE_NONE;
    k->len = node.len;
    memcpy(k->node, node.ptr, node.len);
    if (map_put(&b->map, node_of(k), k) == BG_OK)
        return k;
    free(k);
    return NULL;
}

/* Closed means forgotten. */
static void forget(struct breaker *k)
{
    struct breakers *b = k->all;
    bool was_open = k->state != BREAKER_CLOSED;
    map_del(&b->map, node_of(k));
    timer_disarm(b->o.timers, &k->timer);
    if (k->question != HANDLE_NONE)
        b->o.call->cancel(b->o.call->ctx, k->question);
    b->open -= was_open;
    if (was_open)
        b->o.changed(b->o.ctx, node_of(k), false);
    free(k);
}

/* The node has not answered: it is passed over, and asked again after the cooldown. */
static void pass_over(struct breaker *k)
{
    struct breakers *b = k->all;
    bool opened = k->state == BREAKER_CLOSED;
    if (timer_arm_in(b->o.timers, &k->timer, b->o.cooldown_us) != BG_OK) {
        forget(k); /* without memory nobody is passed over for ever */
        return;
    }
    k->state = BREAKER_OPEN;
    b->open += opened;
    if (opened)
        b->o.changed(b->o.ctx, node_of(k), true);
}

static void on_asked(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct breaker *k = owner;
    (void)tag;
    (void)value;
    k->question = HANDLE_NONE;
    if (outcome == CALL_TIMEOUT)
        pass_over(k);
    else
        forget(k);
}

/* erlang:node(): what every node answers at once. One that cannot even take the question has too much to do. */
static void ask(struct breaker *k)
{
    const struct call_ops *call = k->all->o.call;
    enum call_outcome why;
    struct buf *out = call->begin(call->ctx, node_of(k), SLICE_LIT("erlang"), SLICE_LIT("node"), 0, &why);
    if (out)
        k->question = call->commit(call->ctx, ASK_TIMEOUT_US, on_asked, k, 0);
    if (k->question != HANDLE_NONE)
        k->state = k->state == BREAKER_CLOSED ? BREAKER_CLOSED : BREAKER_TRYING;
    else if (!out && (why == CALL_NODEDOWN || why == CALL_CONNECTING))
        forget(k);
    else
        pass_over(k);
}

static void on_cooldown_over(struct timer *t)
{
    ask(container_of(t, struct breaker, timer));
}

bool breaker_allows(const struct breakers *b, struct slice node)
{
    const struct breaker *k = find(b, node);
    return !k || k->state == BREAKER_CLOSED;
}

void breaker_answered(struct breakers *b, struct slice node)
{
    struct breaker *k = find(b, node);
    if (k)
        forget(k);
}

void breaker_unanswered(struct breakers *b, struct slice node)
{
    struct breaker *k = b->o.threshold ? find(b, node) : NULL;
    if (b->o.threshold && !k)
        k = create(b, node);
    if (!k)
        return;
    k->failures++;
    if (k->state == BREAKER_CLOSED && k->question == HANDLE_NONE && k->failures >= b->o.threshold)
        ask(k);
}

void breaker_node_down(struct breakers *b, struct slice node)
{
    breaker_answered(b, node);
}

uint32_t breakers_open(const struct breakers *b)
{
    return b->open;
}

bool breakers_next(const struct breakers *b, size_t *pos, struct breaker_info *info)
{
    const struct breaker *k = map_next(&b->map, pos, NULL);
    if (!k)
        return false;
    *info = (struct breaker_info){node_of(k), k->state, k->failures};
    return true;
}
