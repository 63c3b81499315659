/*
 * pushed_service.c: the record of a service that was pushed: which nodes serve it, and whether it is pulled since. What
 * config_receiver.c and config_push.c both need of it.
 */
#include "config_receiver_internal.h"

#include <stdlib.h>

#include "base/log.h"

static void free_name(struct slice copy)
{
    free((void *)(uintptr_t)copy.ptr);
}

void pushed_free(struct pushed *p)
{
    if (!p)
        return;
    buf_fini(&p->term);
    for (uint32_t i = 0; i < p->nodes_count; i++)
        free_name(p->node[i]);
    free(p->node);
    free(p);
}

void pushed_changed(const struct config_receiver *r)
{
    if (r->o.changed)
        r->o.changed(r->o.ctx);
}

/* ---- who serves it ---- */

bool pushed_serves(const struct pushed *p, struct slice node)
{
    for (uint32_t i = 0; i < p->nodes_count; i++)
        if (slice_eq(p->node[i], node))
            return true;
    return false;
}

/* There must be room. */
static bool add_node(struct pushed *p, struct slice node)
{
    if (pushed_serves(p, node))
        return true;
    char *copy = slice_dup(node);
    if (copy)
        p->node[p->nodes_count++] = slice_make(copy, node.len);
    return copy != NULL;
}

static bool next_name(struct term_reader *r, uint32_t *left, struct slice *name)
{
    struct slice item;
    return *left > 0 && (*left)-- > 0 && term_skip(r, &item) == BG_OK && term_text(item, name);
}

/* AshPhoenixGenApi writes the gateways into nodes, where the service's own nodes belong (K-033). */
static bool names_gateways(const struct config_receiver *r, const struct push_config *pc)
{
    struct term_reader t = term_reader(pc->field[PUSH_NODES]);
    struct slice name;
    uint32_t n;
    if (term_read_list(&t, &n) != BG_OK)
        return false;
    while (next_name(&t, &n, &name))
        if (slice_eq(name, r->o.self))
            return true;
    return false;
}

bool pushed_find_nodes(const struct config_receiver *r, struct pushed *p, struct slice pusher)
{
    struct term_reader t = term_reader(p->config.field[PUSH_NODES]);
    struct slice name;
    uint32_t n;
    if (names_gateways(r, &p->config) || term_read_list(&t, &n) != BG_OK)
        n = 0;
    p->node = calloc(1 + n + PUSHERS_MAX, sizeof(*p->node));
    bool good = p->node && add_node(p, pusher);
    while (good && next_name(&t, &n, &name))
        good = add_node(p, name);
    p->named = p->nodes_count;
    return good;
}

void pushed_take_over(const struct config_receiver *r, struct pushed *now, const struct pushed *old)
{
    for (uint32_t i = 0; old && i < old->nodes_count && now->nodes_count - now->named < PUSHERS_MAX; i++)
        if (config_puller_node_up(r->o.puller, old->node[i]) && !add_node(now, old->node[i]))
            return; /* without memory: the others will do */
}

static void release_node(const struct config_receiver *r, struct slice node)
{
    if (r->o.release)
        r->o.release(r->o.ctx, node);
}

/* Takes out the oldest of the later ones, when they are as many as there may be. */
static struct slice make_room(struct pushed *p)
{
    if (p->nodes_count - p->named < PUSHERS_MAX)
        return SLICE_NONE;
    struct slice gone = p->node[p->named];
    p->nodes_count--;
    memmove(&p->node[p->named], &p->node[p->named + 1], (p->nodes_count - p->named) * sizeof(*p->node));
    return gone;
}

void pushed_join(struct config_receiver *r, struct pushed *p, struct slice pusher)
{
    if (pushed_serves(p, pusher))
        return;
    struct slice gone = make_room(p);
    if (add_node(p, pusher) && r->o.connect) /* without memory the others go on serving it */
        r->o.connect(r->o.ctx, pusher);
    pushed_follow_pull(r, p);
    pushed_changed(r);
    if (gone.ptr) /* last: by now nobody pulls from it for this service */
        release_node(r, gone);
    free_name(gone);
}

void pushed_connect(struct config_receiver *r, const struct pushed *p)
{
    for (uint32_t i = 0; r->o.connect && i < p->nodes_count; i++)
        r->o.connect(r->o.ctx, p->node[i]);
}

void pushed_release(struct config_receiver *r, const struct pushed *p)
{
    for (uint32_t i = 0; p && i < p->nodes_count; i++)
        release_node(r, p->node[i]);
}

/* ---- pulling what was pushed ---- */

/* Either both name one, or there is nothing to pull by. */
static bool wants_pull(const struct push_config *pc)
{
    struct slice text;
    return !term_is_nil(pc->field[PUSH_MODULE]) && !term_is_nil(pc->field[PUSH_FUNCTION]) &&
           term_text(pc->field[PUSH_MODULE], &text) && term_text(pc->field[PUSH_FUNCTION], &text);
}

/* Whom the puller has the service from: what the configuration file, or an operator by rpc, has told it stands above
 * what a push says. */
static bool is_pushers(const struct config_receiver *r, struct slice service, bool or_nobodys)
{
    struct config_puller_status s;
    for (size_t pos = 0; config_puller_next(r->o.puller, &pos, &s);)
        if (slice_eq(s.config->service, service))
            return s.config->start == PULL_PUSHED;
    return or_nobodys;
}

bool pushed_may_pull(const struct config_receiver *r, const struct push_config *pc)
{
    return wants_pull(pc) && is_pushers(r, pc->service, true);
}

struct slice pushed_source_key(struct slice service, bool pulled, char out[PUSH_SOURCE_MAX])
{
    if (pulled)
        return service;
    const struct slice prefix = SLICE_LIT("push:");
    memcpy(out, prefix.ptr, prefix.len);
    memcpy(out + prefix.len, service.ptr, service.len);
    return slice_make(out, prefix.len + service.len);
}

/* By its source, so that functions of the same service from elsewhere stay; also when an operator has taken over the
 * pull that the push had begun, and its functions with it. */
uint32_t pushed_remove_functions(struct config_receiver *r, struct slice service, bool pulled)
{
    char bytes[PUSH_SOURCE_MAX];
    if (pulled && !is_pushers(r, service, true))
        return 0;
    struct slice source = pushed_source_key(service, pulled, bytes);
    config_db_mark(r->o.db, source);
    return (uint32_t)config_db_sweep(r->o.db, source);
}

/* An optional name: nil and what has no text give nothing. */
static struct slice name_of(struct slice term)
{
    struct slice text;
    return !term_is_nil(term) && term_text(term, &text) ? text : SLICE_NONE;
}

/* S-026, S-064. args nil is []. */
static int start_pull(struct config_receiver *r, const struct pushed *p, struct err *e)
{
    const struct push_config *pc = &p->config;
    struct service_config s = {
        .service = pc->service,
        .nodes = p->node,
        .nodes_count = p->nodes_count,
        .module = name_of(pc->field[PUSH_MODULE]),
        .function = name_of(pc->field[PUSH_FUNCTION]),
        .args = term_is_nil(pc->field[PUSH_ARGS]) ? SLICE_NONE : pc->field[PUSH_ARGS],
        .version_module = name_of(pc->field[PUSH_VERSION_MODULE]),
        .version_function = name_of(pc->field[PUSH_VERSION_FUNCTION]),
        .version_args = term_is_nil(pc->field[PUSH_VERSION_ARGS]) ? SLICE_NONE : pc->field[PUSH_VERSION_ARGS],
        .start = PULL_PUSHED,
    };
    return config_puller_add(r->o.puller, &s, e); /* it copies */
}

/* A pull that an operator has set up is not the push's to end. */
void pushed_stop_pull(struct config_receiver *r, struct slice service)
{
    if (is_pushers(r, service, false))
        config_puller_delete(r->o.puller, service);
}

/* The push stands even if pulling cannot begin: the functions are there. */
void pushed_follow_pull(struct config_receiver *r, const struct pushed *now)
{
    struct err e = {0};
    if (!now->pulled)
        pushed_stop_pull(r, now->config.service);
    else if (start_pull(r, now, &e) != BG_OK)
        log_warning("config", "a pushed service will not be pulled", "service=%s reason=%s",
                    log_text(now->config.service), log_text(slice_str(e.text)));
}
