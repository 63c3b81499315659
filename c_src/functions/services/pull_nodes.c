/* pull_nodes.c: see pull_nodes.h. */
#include "pull_nodes.h"

#include <stdlib.h>

#include "base/log.h"
#include "cluster/discovery/node_pattern.h"
#include "codec/term.h"

enum { NAME_BYTES = 256, RETRY_MS = 1000 };

struct pull_nodes {
    const struct config_puller_options *o;
    struct function_nodes *supporters;
    struct arena memory;
    struct slice service;
    struct mfa mfa;
    struct timer timer;
    handle_t call;
    uint32_t turn;         /* counts the nodes that were tried */
    char node[NAME_BYTES]; /* the one to ask; empty: the next connected one */
};

static void ask_in(struct pull_nodes *p, uint64_t ms)
{
    if (timer_arm_in(p->o->timers, &p->timer, ms * 1000) != BG_OK)
        log_error("config", "no memory for a timer: the nodes of a service are not updated", "service=%s",
                  log_text(p->service));
}

static void try_another(struct pull_nodes *p)
{
    p->node[0] = '\0';
    ask_in(p, RETRY_MS);
}

/* An answer may name nodes, but no patterns. Returns false if it is no list. */
static bool take_nodes(struct pull_nodes *p, struct slice list)
{
    struct term_reader r = term_reader(list);
    struct slice item;
    struct slice node;
    uint32_t n = 0;
    uint32_t count = 0;
    if (term_read_list(&r, &n) != BG_OK || n > FUN_CONFIG_LIST_MAX)
        return false;
    char **names = (char **)calloc(n + 1, sizeof(*names));
    if (!names)
        return false;
    bool good = true;
    for (; good && n > 0 && term_skip(&r, &item) == BG_OK; n--) {
        if (!term_text(item, &node) || node.len >= NAME_BYTES || node_is_pattern(node) || slice_eq(node, p->o->self))
            continue;
        names[count] = slice_dup(node);
        good = names[count++] != NULL;
    }
    good = good && function_nodes_replace(p->supporters, names, count) == BG_OK;
    while (count > 0)
        free(names[--count]);
    free((void *)names);
    return good;
}

static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pull_nodes *p = owner;
    (void)tag;
    p->call = HANDLE_NONE;
    if (outcome == CALL_RETURN && take_nodes(p, value)) {
        ask_in(p, p->o->pull_interval_ms);
        return;
    }
    log_limited(LOG_WARNING, "config", "the function that names the nodes of a service gave no list",
                "service=%s node=%s", log_text(p->service), log_text(slice_str(p->node)));
    try_another(p);
}

static void choose_node(struct pull_nodes *p)
{
    struct buf atoms;
    struct slice node = SLICE_NONE;
    buf_init(&atoms, 0);
    uint32_t count = p->o->store->call.nodes(p->o->store->call.ctx, &atoms);
    struct term_reader r = term_reader(buf_slice(&atoms));
    uint32_t left = count > 0 ? p->turn++ % count + 1 : 0;
    while (left > 0 && term_read_atom(&r, &node) == BG_OK)
        left--;
    slice_cstr(node, p->node, sizeof(p->node));
    buf_fini(&atoms);
}

static void on_timer(struct timer *t)
{
    struct pull_nodes *p = container_of(t, struct pull_nodes, timer);
    const struct call_ops *call = &p->o->store->call;
    enum call_outcome why = CALL_NODEDOWN;
    struct buf *out = NULL;
    if (!p->node[0])
        choose_node(p);
    if (p->node[0])
        out = call->ask(call->ctx, slice_str(p->node), p->mfa.module, p->mfa.function, p->mfa.args_count, &why);
    if (out) {
        buf_add_slice(out, p->mfa.args);
        p->call = call->commit(call->ctx, (uint64_t)p->o->pull_timeout_ms * 1000, on_answer, p, 0);
    }
    if (p->call == HANDLE_NONE)
        try_another(p);
}

struct pull_nodes *pull_nodes_new(const struct config_puller_options *o, const struct service_config *config,
                                  struct function_nodes *supporters)
{
    struct pull_nodes *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    *p = (struct pull_nodes){.o = o, .supporters = supporters, .timer.fn = on_timer};
    arena_init(&p->memory);
    slice_cstr(config->added_by, p->node, sizeof(p->node));
    p->service = arena_copy(&p->memory, config->service);
    struct slice term = arena_copy(&p->memory, config->nodes_function);
    if (p->service.ptr && term.ptr && mfa_read(term, &p->memory, &p->mfa) &&
        timer_arm_in(o->timers, &p->timer, 0) == BG_OK)
        return p;
    pull_nodes_free(p);
    return NULL;
}

void pull_nodes_free(struct pull_nodes *p)
{
    if (!p)
        return;
    timer_disarm(p->o->timers, &p->timer);
    p->o->store->call.cancel(p->o->store->call.ctx, p->call);
    arena_fini(&p->memory);
    free(p);
}
