/*
 * pushed_service.c: the record of a service that was pushed: which nodes serve it, and whether it is pulled since. What
 * config_receiver.c and config_push.c both need of it.
 */
#include "config_receiver_internal.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"

void pushed_free(struct pushed *p)
{
    if (!p)
        return;
    if (p->question != HANDLE_NONE)
        p->r->o.store->call.cancel(p->r->o.store->call.ctx, p->question);
    if (p->r->o.timers) {
        timer_disarm(p->r->o.timers, &p->settle);
        timer_disarm(p->r->o.timers, &p->dialled);
    }
    standbys_free(p);
    buf_fini(&p->term);
    node_set_free(p->nodes);
    free(p);
}

struct slice pushed_origin(const struct pushed *p)
{
    return p->nodes->nodes[0];
}

void pushed_put_pushers(const struct pushed *p, struct buf *out)
{
    buf_add_slice(out, pushed_origin(p));
    for (uint32_t i = p->named; i < p->nodes->count; i++) {
        buf_putc(out, ' ');
        buf_add_slice(out, p->nodes->nodes[i]);
    }
}

void pushed_changed(const struct config_receiver *r)
{
    if (r->o.changed)
        r->o.changed(r->o.ctx);
}

/* ---- who serves it ---- */

static bool next_name(struct term_reader *r, uint32_t *left, struct slice *name)
{
    struct slice item;
    if (*left == 0)
        return false;
    (*left)--;
    return term_skip(r, &item) == BG_OK && term_text(item, name);
}

/* A worker's name is the gateway's with -w and its number. Returns the name before the @, without these. */
static struct slice gateway_of(struct slice name)
{
    size_t end = name.len;
    while (end > 0 && isdigit((unsigned char)name.ptr[end - 1]))
        end--;
    bool is_worker = end > 2 && end < name.len && memcmp(name.ptr + end - 2, "-w", 2) == 0;
    return is_worker ? slice_make(name.ptr, end - 2) : name;
}

static bool are_one_gateway(struct slice a, struct slice b)
{
    struct slice name_a = slice_split(&a, '@');
    struct slice name_b = slice_split(&b, '@');
    return slice_eq(a, b) && slice_eq(gateway_of(name_a), gateway_of(name_b));
}

/* AshPhoenixGenApi writes the gateways into nodes, where the service's own nodes belong (K-033). */
bool pushed_names_gateway(const struct config_receiver *r, const struct push_config *pc)
{
    struct term_reader t = term_reader(pc->field[PUSH_NODES]);
    struct slice name;
    uint32_t n;
    if (term_read_list(&t, &n) != BG_OK)
        return false;
    while (next_name(&t, &n, &name))
        if (are_one_gateway(name, r->o.self))
            return true;
    return false;
}

bool pushed_find_nodes(const struct config_receiver *r, struct pushed *p, struct slice pusher)
{
    struct term_reader t = term_reader(p->config.field[PUSH_NODES]);
    struct slice name;
    uint32_t n;
    if (pushed_names_gateway(r, &p->config) || term_read_list(&t, &n) != BG_OK)
        n = 0;
    p->nodes = node_set_new(p->config.service);
    bool good = p->nodes && node_set_add(p->nodes, pusher) == BG_OK;
    while (good && next_name(&t, &n, &name))
        good = node_set_add(p->nodes, name) == BG_OK;
    p->named = good ? p->nodes->count : 0;
    return good;
}

void pushed_take_over(struct pushed *now, const struct pushed *old, bool keeps_all)
{
    for (uint32_t i = 0; old && i < old->nodes->count && now->nodes->count - now->named < PUSHERS_MAX; i++) {
        struct slice node = old->nodes->nodes[i];
        bool stays = keeps_all || standby_outranks(old, node, now->rank) || standby_is_dialled(old, node) ||
                     offer_store_node_serves(now->r->o.store, node);
        if (stays && node_set_add(now->nodes, node) != BG_OK)
            return; /* without memory: the others will do */
    }
}

/* The oldest of the later nodes that is away, or else the oldest. */
static uint32_t least_needed(const struct config_receiver *r, const struct pushed *p)
{
    for (uint32_t i = p->named; i + 1 < p->nodes->count; i++)
        if (!offer_store_node_serves(r->o.store, p->nodes->nodes[i]))
            return i;
    return p->named;
}

void pushed_join(struct config_receiver *r, struct pushed *p, struct slice pusher)
{
    uint32_t before = p->nodes->count;
    /* Without memory the others go on serving it. */
    if (node_set_add(p->nodes, pusher) != BG_OK || p->nodes->count == before)
        return;
    if (p->nodes->count - p->named > PUSHERS_MAX)
        node_set_remove(p->nodes, least_needed(r, p));
    pushed_follow_pull(r, p);
    pushed_changed(r);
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

bool pushed_may_pull(const struct pushed *p)
{
    if (!wants_pull(&p->config) || !is_pushers(p->r, p->config.service, true))
        return false;
    if (config_puller_allows(p->r->o.puller, pushed_origin(p)))
        return true;
    log_limited(LOG_WARNING, "config", "a pushed service will not be pulled", "service=%s node=%s reason=\"%s\"",
                log_text(p->config.service), log_text(pushed_origin(p)), "its node is not in pull.node_allowlist");
    return false;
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
    config_db_mark(r->o.store->db, source);
    return (uint32_t)config_db_sweep(r->o.store->db, source);
}

/* A pull that an operator has set up is not the push's to end. */
static void stop_pull(struct config_receiver *r, struct slice service)
{
    if (is_pushers(r, service, false))
        config_puller_delete(r->o.puller, service);
}

uint32_t pushed_remove(struct config_receiver *r, struct pushed *p)
{
    map_del(&r->services, p->config.service);
    r->kept_bytes -= p->term.len;
    stop_pull(r, p->config.service);
    uint32_t removed = pushed_remove_functions(r, p->config.service, p->pulled);
    pushed_changed(r);
    return removed;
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
        .nodes = p->nodes->nodes,
        .nodes_count = p->nodes->count,
        .module = name_of(pc->field[PUSH_MODULE]),
        .function = name_of(pc->field[PUSH_FUNCTION]),
        .args = term_is_nil(pc->field[PUSH_ARGS]) ? SLICE_NONE : pc->field[PUSH_ARGS],
        .version_module = name_of(pc->field[PUSH_VERSION_MODULE]),
        .version_function = name_of(pc->field[PUSH_VERSION_FUNCTION]),
        .version_args = term_is_nil(pc->field[PUSH_VERSION_ARGS]) ? SLICE_NONE : pc->field[PUSH_VERSION_ARGS],
        .start = PULL_PUSHED,
        .is_stale = p->is_stale,
    };
    return config_puller_add(r->o.puller, &s, e); /* it copies */
}

/* The push stands even if pulling cannot begin: the functions are there. */
void pushed_follow_pull(struct config_receiver *r, const struct pushed *now)
{
    struct err e = {0};
    if (!now->pulled)
        stop_pull(r, now->config.service);
    else if (start_pull(r, now, &e) != BG_OK)
        log_warning("config", "a pushed service will not be pulled", "service=%s reason=%s",
                    log_text(now->config.service), log_text(slice_str(e.text)));
}
