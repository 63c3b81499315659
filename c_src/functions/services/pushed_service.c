/*
 * pushed_service.c: the record of a service that was pushed: which nodes are dialled for it, and whether it is pulled
 * since. Both follow its offers.
 */
#include "config_receiver_internal.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"
#include "cluster/discovery/node_pattern.h"

enum { NODES_TIMEOUT_US = 5000000, NODE_ATOM_MAX = 256 };

const struct kept_push *pushed_serving(const struct pushed *p)
{
    const struct offer_list *list = p ? offer_lead_list(p->offers, CONFIG_PUSH) : NULL;
    return list ? list->push : NULL;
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

bool pushed_next_node(const struct config_receiver *r, const struct push_config *pc, struct node_walk *w, struct slice *node)
{
    if (!w->r.p) {
        w->r = term_reader(pc->field[PUSH_NODES]);
        if (pushed_names_gateway(r, pc) || term_read_list(&w->r, &w->left) != BG_OK)
            w->left = 0;
    }
    return next_name(&w->r, &w->left, node);
}

static bool node_fits(const struct push_rule *rule, struct slice node)
{
    for (uint32_t i = 0; i < rule->nodes_count; i++)
        if (node_glob(rule->nodes[i], node))
            return true;
    return false;
}

/* Several rows may name one service: one that allows is enough. */
bool pushed_allows(const struct config_receiver *r, struct slice service, struct slice node, const struct push_config *pc)
{
    bool fits = !r->o.allow;
    for (uint32_t i = 0; !fits && i < r->o.allow_count; i++) {
        struct node_walk w = {.left = 0};
        fits = node_glob(r->o.allow[i].service, service) && node_fits(&r->o.allow[i], node);
        for (struct slice named; fits && pc && pushed_next_node(r, pc, &w, &named);)
            fits = node_fits(&r->o.allow[i], named);
    }
    return fits;
}

/* The nodes with an offer that may count, and those that the push which serves names. Without memory the others will do. */
static void follow_nodes(struct pushed *p, const struct kept_push *serving)
{
    struct node_set *wanted = node_set_new(p->offers->name);
    struct node_walk w = {.left = 0};
    bool good = wanted != NULL;
    list_each (n, struct offer_node, link, &p->offers->nodes) {
        const struct offer *offer = offer_current(n, CONFIG_PUSH);
        bool is_pulled = offer_pull_follows_push(p->offers) && offer_counts(offer_current(n, CONFIG_PULL));
        if (is_pulled || offer_counts(offer) || (offer->list && (n->state.is_connected || !n->is_outlived)))
            good = good && node_set_add(wanted, n->name) == BG_OK;
    }
    bool names_others = !nodes_term_is(serving->config.field[PUSH_NODES], serving->sender);
    for (struct slice node; good && names_others && pushed_next_node(p->r, &serving->config, &w, &node);)
        good = node_set_add(wanted, node) == BG_OK;
    for (uint32_t i = 0; good && i < p->named->count; i++)
        good = node_set_add(wanted, p->named->nodes[i]) == BG_OK;
    for (uint32_t i = 0; good && i < wanted->count; i++)
        good = node_set_add(p->nodes, wanted->nodes[i]) == BG_OK;
    for (uint32_t i = p->nodes->count; good && i-- > 0;)
        if (node_set_find(wanted, p->nodes->nodes[i]) == wanted->count)
            node_set_remove(p->nodes, i);
    node_set_free(wanted);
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

bool pushed_may_pull(const struct config_receiver *r, const struct kept_push *push)
{
    return wants_pull(&push->config) && is_pushers(r, push->config.service, true) &&
           config_puller_allows(r->o.puller, push->sender);
}

/* A pull that an operator has set up is not the push's to end. */
static void stop_pull(struct pushed *p)
{
    p->supporter = 0;
    if (!offer_pull_follows_push(p->offers))
        return;
    config_puller_delete(p->r->o.puller, p->offers->name);
    offer_service_set_pull_kind(p->offers, PULL_KIND_SEPARATE);
    offer_service_drop(p->offers, CONFIG_PULL);
}

/* An optional name: nil and what has no text give nothing. */
static struct slice name_of(struct slice term)
{
    struct slice text;
    return !term_is_nil(term) && term_text(term, &text) ? text : SLICE_NONE;
}

/* S-026, S-064. args nil is []. The push stands even if pulling cannot begin: the functions are there. */
static void follow_pull(struct pushed *p, const struct kept_push *serving, bool is_accepted)
{
    const struct push_config *pc = &serving->config;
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
    };
    struct err e = {.text = "its node is not in pull.node_allowlist"};
    const char *first = pc->field[PUSH_MODULE].ptr; /* The fields of both functions lie in a row. */
    uint64_t supporter = hash_bytes(first, (size_t)(slice_end(pc->field[PUSH_VERSION_ARGS]) - first)) | 1;
    bool may_pull = pushed_may_pull(p->r, serving);
    if (may_pull && supporter == p->supporter && (!is_accepted || is_pushers(p->r, pc->service, false))) {
        config_puller_set_nodes(p->r->o.puller, &s);
    } else if (may_pull && config_puller_add(p->r->o.puller, &s, &e) == BG_OK) {
        p->supporter = supporter;
    } else {
        if (is_accepted && wants_pull(pc) && is_pushers(p->r, pc->service, true))
            log_limited(LOG_WARNING, "config", "a pushed service will not be pulled", "node=%s service=%s reason=%s",
                        log_text(serving->sender), log_text(pc->service), log_text(slice_str(e.text)));
        stop_pull(p);
    }
}

/* ---- a function that names the nodes (F-091) ---- */

static void forget_named(struct pushed *p)
{
    while (p->named->count > 0)
        node_set_remove(p->named, p->named->count - 1);
}

static void on_nodes(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pushed *p = owner;
    struct term_reader list = term_reader(value);
    struct slice item, node;
    uint32_t n = 0;
    (void)tag;
    if (outcome == CALL_RETURN && term_read_list(&list, &n) == BG_OK)
        forget_named(p);
    else
        log_limited(LOG_WARNING, "config", "the function that names the nodes of a pushed service gave no list", "service=%s",
                    log_text(p->offers->name));
    for (; n > 0 && p->named->count < FUN_CONFIG_LIST_MAX / 2 && term_skip(&list, &item) == BG_OK; n--)
        if (term_text(item, &node) && node.len < NODE_ATOM_MAX && memchr(node.ptr, '@', node.len) &&
            !slice_eq(node, p->r->o.self) && pushed_allows(p->r, p->offers->name, node, NULL) &&
            node_set_add(p->named, node) != BG_OK)
            break;
    pushed_follow(p, false);
    p->question = HANDLE_NONE; /* only now, or that would ask again */
}

static void ask_nodes(struct pushed *p, const struct push_config *pc)
{
    const struct call_ops *call = &p->r->o.store->call;
    struct mfa mfa;
    struct arena memory;
    enum call_outcome why;
    arena_init(&memory);
    bool wanted = call->ask && push_config_nodes_function(pc, &memory, &mfa);
    for (uint32_t i = 0; wanted && p->question == HANDLE_NONE && i <= p->nodes->count; i++) {
        struct slice node = i == 0 ? p->offers->lead[CONFIG_PUSH]->name : p->nodes->nodes[i - 1];
        struct buf *out =
            call->node_up(call->ctx, node) ? call->ask(call->ctx, node, mfa.module, mfa.function, mfa.args_count, &why) : NULL;
        if (!out)
            continue;
        buf_add_slice(out, mfa.args);
        p->question = call->commit(call->ctx, NODES_TIMEOUT_US, on_nodes, p, 0);
    }
    arena_fini(&memory);
}

/* ---- life ---- */

/* Returns a digest of what a snapshot holds of the node. */
static uint64_t sign_node(const struct offer_node *n)
{
    const struct offer *current = offer_current(n, CONFIG_PUSH);
    if (!current->list && !current->lender && n->refusal.kind == REFUSAL_NONE && !n->verified_creation)
        return 0;
    const uint64_t parts[] = {hash_bytes(n->name.ptr, n->name.len), n->sources[CONFIG_PUSH].own.stamp, current->stamp,
                              current->pushed_us, offer_serves(current), n->refusal.kind, n->refusal.stamp,
                              n->verified_creation};
    return hash_bytes(parts, sizeof(parts));
}

void pushed_follow(struct pushed *p, bool is_accepted)
{
    const struct kept_push *serving = pushed_serving(p);
    uint64_t signature = 0;
    if (!serving)
        return;
    if (is_accepted && term_kind(serving->config.field[PUSH_NODES]) != TERM_TUPLE)
        forget_named(p);
    const struct offer_node *lead = p->offers->lead[CONFIG_PUSH];
    uint64_t pushed_us = offer_current(lead, CONFIG_PUSH)->pushed_us;
    if (pushed_us < p->pushed_us)
        log_warning("config", "an older push serves, since the last one has no node", "service=%s version=%s node=%s",
                    log_text(p->offers->name), log_text(serving->config.version), log_text(lead->name));
    p->pushed_us = pushed_us;
    follow_nodes(p, serving);
    ask_nodes(p, &serving->config);
    follow_pull(p, serving, is_accepted);
    list_each (n, struct offer_node, link, &p->offers->nodes)
        signature += sign_node(n);
    if (signature == p->signature)
        return;
    p->signature = signature;
    p->changed_us = p->offers->store->timers->now_us;
    if (p->r->o.changed)
        p->r->o.changed(p->r->o.ctx);
}

static void on_change(struct timer *t)
{
    struct pushed *p = container_of(t, struct pushed, watcher);
    offer_service_review(p->offers);
    pushed_follow(p, false);
    if (!pushed_serving(p) && !pushed_has_refusals(p) && p->r->jobs_count == 0)
        pushed_free(p);
}

void pushed_apply_rules(struct pushed *p)
{
    bool has_changed = false;
    list_each (n, struct offer_node, link, &p->offers->nodes) {
        if (n != p->offers->lead[CONFIG_PUSH] && !pushed_allows(p->r, p->offers->name, n->name, NULL)) {
            offer_withdrawn(p->offers, n->name);
            has_changed = true;
        }
    }
    if (has_changed)
        offer_service_review(p->offers);
}

struct pushed *pushed_get(struct config_receiver *r, struct slice service)
{
    struct pushed *p = map_get(&r->services, service);
    if (p || !(p = malloc(sizeof(*p))))
        return p;
    *p = (struct pushed){r, offer_service_open(r->o.store, service), node_set_new(service), node_set_new(service),
                         .watcher.fn = on_change, .added_us = (uint64_t)clock_wall_us()};
    p->place = slots_add(&r->places, p);
    if (!p->offers || !p->nodes || !p->named || p->place == HANDLE_NONE ||
        map_put(&r->services, p->offers->name, p) != BG_OK) {
        pushed_free(p);
        return NULL;
    }
    offer_service_set_watcher(p->offers, &p->watcher);
    p->nodes->is_pushed = true;
    node_set_start(p->nodes, r->o.nodes, NULL);
    return p;
}

void pushed_free(struct pushed *p)
{
    const struct offer_store *store = p->r->o.store;
    if (p->question != HANDLE_NONE)
        store->call.cancel(store->call.ctx, p->question);
    timer_disarm(store->timers, &p->watcher);
    slots_remove(&p->r->places, p->place);
    if (p->offers) {
        map_del(&p->r->services, p->offers->name);
        offer_service_set_watcher(p->offers, NULL);
    }
    offer_service_close(p->offers);
    node_set_free(p->nodes);
    node_set_free(p->named);
    free(p);
}

bool pushed_has_refusals(const struct pushed *p)
{
    list_each (n, struct offer_node, link, &p->offers->nodes)
        if (n->refusal.kind != REFUSAL_NONE && !n->lost_us)
            return true;
    return false;
}

uint32_t pushed_remove(struct pushed *p)
{
    const struct config_receiver *r = p->r;
    size_t before = config_db_count(r->o.store->db);
    offer_service_drop(p->offers, CONFIG_PUSH);
    stop_pull(p);
    pushed_free(p);
    if (r->o.changed)
        r->o.changed(r->o.ctx);
    return (uint32_t)(before - config_db_count(r->o.store->db));
}
