/*
 * starting_node.c: see starting_node.h. A node is remembered for its first minute, and longer while it lacks a module that is
 * called; the usual case costs a look at an empty map.
 */
#include "functions/rules/starting_node.h"

#include <stdlib.h>

#include "base/map.h"
#include "codec/term.h"

enum { STARTING_US = 60 * 1000 * 1000, PAUSE_US = 1000 * 1000, TIMEOUT_US = 10 * 1000 * 1000, MODULES_MAX = 256 };
enum { PAUSE_MAX_US = 10 * 1000 * 1000 };

struct module {
    struct module *next;
    struct starting_nodes *all;
    uint64_t asked_us;
    uint64_t next_us; /* a node that lacks the module is not asked again before this time */
    handle_t question;
    bool there;
    bool lacking;
    size_t len;
    char name[];
};

struct starting_node {
    struct timer timer; /* until it has had its time */
    struct starting_nodes *all;
    struct module *modules; /* that have been called */
    uint32_t count;
    size_t len;
    char name[];
};

struct starting_nodes {
    struct starting_options o;
    struct map map;
};

struct starting_nodes *starting_nodes_new(const struct starting_options *o)
{
    struct starting_nodes *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = *o;
    map_init(&s->map);
    return s;
}

static void free_node(struct starting_node *n)
{
    timer_disarm(n->all->o.timers, &n->timer);
    for (struct module *m; (m = n->modules) != NULL; free(m))
        n->modules = m->next;
    free(n);
}

void starting_nodes_free(struct starting_nodes *s)
{
    if (!s)
        return;
    struct starting_node *n;
    for (size_t pos = 0; (n = map_next(&s->map, &pos, NULL)) != NULL;)
        free_node(n);
    map_fini(&s->map);
    free(s);
}

void starting_node_down(struct starting_nodes *s, struct slice node)
{
    struct starting_node *n = map_del(&s->map, node);
    if (!n)
        return;
    for (const struct module *m = n->modules; m; m = m->next)
        if (m->question != HANDLE_NONE)
            s->o.call->cancel(s->o.call->ctx, m->question);
    free_node(n);
}

static bool lacks_any(const struct starting_node *n)
{
    const struct module *m = n->modules;
    while (m && !m->lacking)
        m = m->next;
    return m != NULL;
}

static void on_time_over(struct timer *t)
{
    struct starting_node *n = container_of(t, struct starting_node, timer);
    if (!lacks_any(n) || timer_arm_in(n->all->o.timers, t, STARTING_US) != BG_OK)
        starting_node_down(n->all, slice_make(n->name, n->len));
}

/* Without memory it is a node like any other. */
void starting_node_up(struct starting_nodes *s, struct slice node)
{
    starting_node_down(s, node);
    struct starting_node *n = calloc(1, sizeof(*n) + node.len);
    if (!n)
        return;
    n->timer.fn = on_time_over;
    n->all = s;
    n->len = node.len;
    memcpy(n->name, node.ptr, node.len);
    if (timer_arm_in(s->o.timers, &n->timer, STARTING_US) != BG_OK || map_put(&s->map, slice_make(n->name, n->len), n) != BG_OK)
        free_node(n);
}

static struct module *module_of(struct starting_node *n, struct slice name)
{
    struct module *m = n->modules;
    while (m && !slice_eq(slice_make(m->name, m->len), name))
        m = m->next;
    if (m || n->count == MODULES_MAX || !(m = calloc(1, sizeof(*m) + name.len)))
        return m;
    m->next = n->modules;
    m->all = n->all;
    m->question = HANDLE_NONE;
    m->len = name.len;
    memcpy(m->name, name.ptr, name.len);
    n->modules = m;
    n->count++;
    return m;
}

/* A node loads nothing while it searches for a module, so a slow search earns it a longer pause. */
static uint64_t pause_after(uint64_t search_us)
{
    uint64_t us = 4 * search_us;
    return us < PAUSE_US ? PAUSE_US : us > PAUSE_MAX_US ? PAUSE_MAX_US : us;
}

/* {module, M} or {error, Why}. Who knows no code:ensure_loaded/1 is no BEAM, and has what it has. */
static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct module *m = owner;
    struct term_reader r = term_reader(value);
    uint64_t now_us = m->all->o.timers->now_us;
    uint32_t n;
    (void)tag;
    m->question = HANDLE_NONE;
    m->next_us = now_us + pause_after(now_us - m->asked_us);
    if (outcome == CALL_RETURN || outcome == CALL_EXIT || outcome == CALL_BADRPC) {
        m->lacking = outcome == CALL_RETURN && term_read_tagged(&r, "error", &n) == BG_OK;
        m->there = !m->lacking;
    }
    m->all->o.changed(m->all->o.ctx);
}

static void ask(struct module *m, struct slice node)
{
    const struct call_ops *call = m->all->o.call;
    enum call_outcome why;
    struct buf *out = call->begin(call->ctx, node, SLICE_LIT("code"), SLICE_LIT("ensure_loaded"), 1, &why);
    if (!out)
        return;
    term_put_atom_slice(out, slice_make(m->name, m->len));
    m->question = call->commit(call->ctx, TIMEOUT_US, on_answer, m, 0);
    m->asked_us = m->all->o.timers->now_us;
}

bool starting_node_has(struct starting_nodes *s, struct slice node, struct slice module, enum call_outcome *why)
{
    struct starting_node *n = s->map.count ? map_get(&s->map, node) : NULL;
    struct module *m = n ? module_of(n, module) : NULL;
    if (!m || m->there)
        return true;
    if (m->question == HANDLE_NONE && (!m->lacking || s->o.timers->now_us >= m->next_us))
        ask(m, node);
    *why = m->lacking ? CALL_ABSENT : CALL_CONNECTING;
    return !m->lacking && m->question == HANDLE_NONE;
}
