/*
 * function_nodes.c: follows which of the nodes that fit a pattern have a function. Such a candidate either waits for
 * the cache of exports or has its timer armed.
 */
#include "cluster/discovery/function_nodes.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/log_hint.h"

enum {
    STARTING_US = 60 * 1000 * 1000, /* what a node may take to load its application */
    SOON_US = 250 * 1000,
    LATER_US = 5 * 1000 * 1000
};

struct candidate {
    struct list link;
    struct function_nodes *f;
    struct timer timer;
    struct export_waiter waiter;
    uint64_t mark;
    uint64_t since_us;
    bool logged;
    struct slice node;
};

static void candidate_free(struct candidate *c)
{
    export_waiter_cancel(&c->waiter);
    timer_disarm(c->f->timers, &c->timer);
    list_remove(&c->link);
    free(c);
}

/* Any arity will do, so that wrong arguments end in an error that names them. */
static void look(struct export_waiter *waiter)
{
    struct candidate *c = container_of(waiter, struct candidate, waiter);
    struct function_nodes *f = c->f;
    struct export_query q = {c->node, f->module, f->function, EXPORT_ANY_ARITY, .after = c->mark, .waiter = waiter};
    enum export_state state = node_exports_find(f->exports, &q);
    if (state == EXPORT_PENDING)
        return;
    if (state == EXPORT_PRESENT && node_set_add(f->nodes, c->node) == BG_OK) {
        if (f->usable)
            f->usable(f->owner, c->node);
        candidate_free(c);
        return;
    }
    if (!c->logged && state != EXPORT_UNKNOWN) {
        log_info("cluster", "a matching node is not asked until it has the function", "node=%s module=%s function=%s",
                 log_text(c->node), log_text(f->module), log_text(f->function));
        c->logged = true;
    }
    timer_arm_in(f->timers, &c->timer, f->timers->now_us - c->since_us < STARTING_US ? SOON_US : LATER_US);
}

static void ask(struct timer *t)
{
    struct candidate *c = container_of(t, struct candidate, timer);
    c->mark = node_exports_mark(c->f->exports);
    look(&c->waiter);
}

static bool add_candidate(struct function_nodes *f, struct slice node)
{
    struct candidate *c = calloc(1, sizeof(*c) + node.len);
    if (!c)
        return false;
    char *text = (char *)(c + 1);
    c->f = f;
    c->timer.fn = ask;
    c->waiter.fn = look;
    c->since_us = f->timers->now_us;
    c->node = slice_keep(&text, node);
    list_append(&f->candidates, &c->link);
    return timer_arm_in(f->timers, &c->timer, 0) == BG_OK;
}

static void forget(struct function_nodes *f, struct slice node)
{
    uint32_t index = node_set_find(f->nodes, node);
    if (index < f->nodes->count)
        node_set_remove(f->nodes, index);
    for (struct list *it = f->candidates.next; it != &f->candidates; it = it->next) {
        struct candidate *c = container_of(it, struct candidate, link);
        if (slice_eq(c->node, node)) {
            candidate_free(c);
            return;
        }
    }
}

/* function_nodes_replace() adds the named ones again, and reports it if memory is out. */
static void on_member(void *owner, uint32_t index, bool added)
{
    struct function_nodes *f = owner;
    struct slice node = f->listed->nodes[index];
    if (!added)
        forget(f, node);
    else if (node_set_by_pattern(f->listed, index) ? !add_candidate(f, node) : node_set_add(f->nodes, node) != BG_OK)
        log_limited(LOG_ERROR, "cluster", "no memory for a node", "node=%s hint=\"%s\"", log_text(node),
                    LOG_HINT_NO_MEMORY);
}

static void on_node(void *owner, uint32_t index, bool up, struct dist_link *link)
{
    struct function_nodes *f = owner;
    struct slice node = f->listed->nodes[index];
    (void)link;
    if (up && f->usable && node_set_find(f->nodes, node) < f->nodes->count)
        f->usable(f->owner, node);
}

static bool has_function(void *owner, struct slice node)
{
    const struct function_nodes *f = owner;
    return node_set_find(f->nodes, node) < f->nodes->count;
}

static bool next_with_function(void *owner, uint32_t *pos, struct slice *node)
{
    const struct function_nodes *f = owner;
    if (*pos >= f->nodes->count)
        return false;
    *node = f->nodes->nodes[(*pos)++];
    return true;
}

int function_nodes_init(struct function_nodes *f, struct slice name)
{
    list_init(&f->candidates);
    f->listed = node_set_new(name);
    f->nodes = node_set_new(name);
    if (!f->listed || !f->nodes)
        return BG_ENOMEM;
    node_set_watch(f->listed, on_node, f);
    node_set_watch_members(f->listed, on_member);
    f->listed->serves = has_function;
    f->listed->next_serving = next_with_function;
    return BG_OK;
}

void function_nodes_fini(struct function_nodes *f)
{
    for (struct list *it; f->listed && (it = list_pop(&f->candidates)) != NULL;)
        candidate_free(container_of(it, struct candidate, link));
    node_set_free(f->listed);
    node_set_free(f->nodes);
}

int function_nodes_replace(struct function_nodes *f, char *const *entries, uint32_t count)
{
    int rc = node_set_replace(f->listed, entries, count);
    for (uint32_t i = 0; rc == BG_OK && i < f->listed->count; i++)
        if (!node_set_by_pattern(f->listed, i))
            rc = node_set_add(f->nodes, f->listed->nodes[i]);
    return rc;
}

bool function_nodes_is_asking(const struct function_nodes *f, struct slice node)
{
    list_each (c, struct candidate, link, &f->candidates)
        if (slice_eq(c->node, node))
            return !c->logged;
    return false;
}
