/* pull_nodes.c: asks a function for the nodes of a service that is pulled. */
#include "pull_nodes.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/log_hint.h"
#include "cluster/discovery/node_pattern.h"
#include "codec/term/term.h"

enum { NAME_BYTES = 256, RETRY_MS = 1000 };

struct pull_nodes {
    const struct config_puller_options *o;
    struct function_nodes *supporters;
    struct arena memory;
    struct slice service;
    struct mfa mfa;
    struct timer timer;
    handle_t call;
    struct export_waiter waiter;
    struct node_set *hosts;
    uint64_t due_us;       /* when the last answer expires; it expires earlier if none of its nodes is up */
    uint32_t turn;         /* round-robin position among the connected nodes */
    char node[NAME_BYTES]; /* the node on which to call the function; empty: choose the next connected one */
};

bool pull_allows(const struct config_puller_options *o, struct slice node)
{
    for (uint32_t i = 0; i < o->allowed_nodes_count; i++)
        if (node_glob(slice_str(o->allowed_nodes[i]), node))
            return true;
    return o->allowed_nodes_count == 0;
}

static void ask_in(struct pull_nodes *p, uint64_t ms)
{
    if (timer_arm_in(p->o->timers, &p->timer, ms * 1000) != BG_OK)
        log_error("config", "no memory for a timer: the nodes of a service are not updated", "service=%s hint=\"%s\"",
                  log_text(p->service), LOG_HINT_NO_MEMORY);
}

static void try_another(struct pull_nodes *p)
{
    p->node[0] = '\0';
    ask_in(p, RETRY_MS);
}

/* Makes the nodes in the function's answer the service's nodes. Patterns in the answer are ignored. Returns false if
 * the answer is not a list, or memory runs out. */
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
        if (!pull_allows(p->o, node)) {
            log_limited(LOG_WARNING, "config", "a node that is not in pull.node_allowlist is left out",
                        "service=%s node=%s hint=\"%s\"", log_text(p->service), log_text(node),
                        "add the node to that list if it should be pulled");
            continue;
        }
        names[count] = slice_dup(node);
        good = names[count++] != NULL;
    }
    good = good && function_nodes_replace(p->supporters, names, count) == BG_OK;
    while (count > 0)
        free(names[--count]);
    free((void *)names);
    return good;
}

static const char *why_no_list(enum call_outcome outcome)
{
    if (outcome == CALL_RETURN || outcome == CALL_UNREAD)
        return "its result is not a usable list of nodes";
    if (outcome == CALL_EXIT || outcome == CALL_BADRPC || outcome == CALL_ABSENT)
        return "it has failed on the node";
    return "the node has not answered";
}

static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pull_nodes *p = owner;
    (void)tag;
    p->call = HANDLE_NONE;
    if (outcome == CALL_RETURN && take_nodes(p, value)) {
        p->due_us = p->o->timers->now_us + p->o->pull_interval_ms * 1000ULL;
        ask_in(p, RETRY_MS);
        return;
    }
    log_limited(LOG_WARNING, "config", "the function that names the nodes of a service gave no list",
                "service=%s node=%s reason=\"%s\" hint=\"%s\"", log_text(p->service), log_text(slice_str(p->node)),
                why_no_list(outcome), "check the service's nodes_module, nodes_function and nodes_args");
    try_another(p);
}

/* Sets p->node to the next connected host that has the nodes function. If a host's exports are still being fetched,
 * on_exports() tries again as soon as they arrive. */
static void choose_node(struct pull_nodes *p)
{
    struct buf atoms;
    struct export_query q = {.module = p->mfa.module, .function = p->mfa.function, .arity = (int)p->mfa.args_count};
    bool is_any = p->hosts->count + p->hosts->patterns_count == 0;
    uint32_t nearest = UINT32_MAX;
    buf_init(&atoms, 0);
    uint32_t count = p->o->store->call.nodes(p->o->store->call.ctx, &atoms);
    struct term_reader r = term_reader(buf_slice(&atoms));
    q.waiter = &p->waiter;
    for (uint32_t i = 0; i < count && term_read_atom(&r, &q.node) == BG_OK; i++) {
        uint32_t distance = (i + count - p->turn % count) % count;
        if (distance < nearest && (is_any || node_set_find(p->hosts, q.node) < p->hosts->count) &&
            node_exports_find(p->o->exports, &q) == EXPORT_PRESENT) {
            slice_cstr(q.node, p->node, sizeof(p->node));
            nearest = distance;
        }
    }
    p->turn += nearest == UINT32_MAX ? 0 : nearest + 1;
    buf_fini(&atoms);
}

static void on_exports(struct export_waiter *waiter)
{
    ask_in(container_of(waiter, struct pull_nodes, waiter), 0);
}

static bool has_node(const struct pull_nodes *p)
{
    for (uint32_t i = 0; i < p->supporters->nodes->count; i++)
        if (p->o->store->call.node_up(p->o->store->call.ctx, p->supporters->nodes->nodes[i]))
            return true;
    return false;
}

static void on_timer(struct timer *t)
{
    struct pull_nodes *p = container_of(t, struct pull_nodes, timer);
    const struct call_ops *call = &p->o->store->call;
    enum call_outcome why = CALL_NODEDOWN;
    struct buf *out = NULL;
    bool is_served = has_node(p);
    if (is_served && p->o->timers->now_us < p->due_us) {
        ask_in(p, RETRY_MS);
        return;
    }
    /* If none of the returned nodes is up, ask another node, which may know more. */
    if (!p->node[0] || (!is_served && p->due_us > 0))
        choose_node(p);
    if (p->node[0]) {
        export_waiter_cancel(&p->waiter);
        out = call->ask(call->ctx, slice_str(p->node), p->mfa.module, p->mfa.function, p->mfa.args_count, &why);
    }
    if (out) {
        buf_add_slice(out, p->mfa.args);
        p->call = call->commit(call->ctx, (uint64_t)p->o->pull_timeout_ms * 1000, on_answer, p, 0);
    }
    if (p->call == HANDLE_NONE)
        try_another(p);
}

static void on_host(void *owner, uint32_t index, bool up, struct dist_link *link)
{
    struct pull_nodes *p = owner;
    (void)index;
    (void)link;
    if (up && p->call == HANDLE_NONE)
        ask_in(p, 0);
}

int pull_nodes_start(struct pull_nodes *p, struct err *e)
{
    node_set_watch(p->hosts, on_host, p);
    return node_set_start(p->hosts, p->o->nodes, e);
}

struct pull_nodes *pull_nodes_new(const struct config_puller_options *o, const struct service_config *config,
                                  char *const *hosts, uint32_t count, struct function_nodes *supporters)
{
    struct pull_nodes *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    *p = (struct pull_nodes){.o = o, .supporters = supporters, .timer.fn = on_timer, .waiter.fn = on_exports};
    p->hosts = node_set_new(config->service);
    arena_init(&p->memory);
    slice_cstr(config->added_by, p->node, sizeof(p->node));
    p->service = arena_copy(&p->memory, config->service);
    struct slice term = arena_copy(&p->memory, config->nodes_function);
    if (p->hosts && node_set_replace(p->hosts, hosts, count) == BG_OK && p->service.ptr && term.ptr &&
        mfa_read(term, &p->memory, &p->mfa) && timer_arm_in(o->timers, &p->timer, 0) == BG_OK)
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
    export_waiter_cancel(&p->waiter);
    node_set_free(p->hosts);
    arena_fini(&p->memory);
    free(p);
}
