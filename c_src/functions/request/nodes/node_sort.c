/* node_sort.c: see node_sort.h. */
#include "node_sort.h"

#include <stdlib.h>

#include "../load/request_balance.h"
#include "functions/offers/offer_query.h"
#include "functions/rules/breaker.h"
#include "nodes_internal.h"
#include "request_releases.h"

/* What has been logged about keyed calls, so that each change is logged only once. */
struct keyed_log {
    /* One hash for each node and service whose keyed calls currently go to a substitute node. */
    uint64_t passed_over[64];
    uint32_t count;
    uint64_t next_look_us; /* when to check again for another gateway; UINT64_MAX once the log has warned of one */
};

/* What the order of nodes remembers between requests. */
struct node_sort_notes {
    struct keyed_log keyed;
    uint64_t silence_until_us; /* until this time, calls check whether a node has stopped responding */
};

/* ---- silent nodes ---- */

/* A silent node is reported twice a second. When no report has come for this long, calls stop checking their nodes for
 * silence. */
enum { REPORT_LASTS_US = 2 * 1000 * 1000 };

/* A call with a hash or sticky key stays on the silent node, because its state is there. A `nodes: [node()]` function
 * needs no such rule, since it has only one candidate. */
static bool silence_should_avoid_node(const struct request *r, struct slice node)
{
    return !r->route.key.keeps_state && call_node_state(&r->gw->o.call, node).is_silent;
}

enum node_rank node_sort_rank(const struct request *r, struct slice node)
{
    const enum node_rank rank = call_node_rank(&r->gw->o.call, node);
    const bool may_be_silent = rank < NODE_RANK_AVOIDED && r->gw->o.timers->now_us < r->gw->node_sort->silence_until_us;
    if (may_be_silent && silence_should_avoid_node(r, node))
        return NODE_RANK_AVOIDED;
    return route_rank(&r->route, &r->gw->o.call, node, rank);
}

void node_sort_note_silence(struct gateway *gw)
{
    gw->node_sort->silence_until_us = gw->o.timers->now_us + REPORT_LASTS_US;
}

/* ---- pinned calls ---- */

void node_sort_pin(struct request *r)
{
    const bool has_asked_candidate = r->hook.asked > 0 && r->hook.asked <= r->route.count;
    if (has_asked_candidate && !r->route.key.keeps_state)
        route_pin(&r->route, r->hook.asked - 1u);
}

bool node_sort_is_pinned(const struct request *r)
{
    if (!r->route.is_pinned)
        return false;
    const struct slice node = call_node_name(r, 0);
    return call_node_rank(&r->gw->o.call, node) <= NODE_RANK_WAITING && breaker_allows(r->gw->breakers, node);
}

/* ---- keyed calls ---- */

enum { PEERS_LOOK_US = 1000000 };

/* Returns whether the unknown node may be added to the function's list once its offer arrives. An offer can extend a
 * list, or cause the nodes function to be asked again. If another worker already has the offer, that may have happened
 * there. */
static bool may_join(const struct request *r, const struct fun_config *fc, struct slice node)
{
    return fun_config_names_connected(fc) ||
           offer_seen_only_by_sibling(&r->gw->routing->unknown, keyed_service(r), node);
}

static bool asks_each_release(const struct offer_service *s, const struct fun_config *fc)
{
    bool has_function = fc->nodes_kind != NODES_LIST && !nodes_are_listed_here(fc);
    return has_function && s->differs_since_us;
}

/* Returns a new list of the request's nodes together with the unknown nodes that may still be added to them, either
 * directly or through their release's nodes function. Returns NULL if no unknown node can change the list. */
static struct node_list *keyed_with_unlisted(const struct request *r, const struct fun_config *fc)
{
    const struct offer_service *s = fc->nodes_kind == NODES_LOCAL ? NULL : keyed_service(r);
    struct node_list *unknown = s ? unknown_nodes_of(&r->gw->routing->unknown, s) : NULL;
    struct node_join join = {0};
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    if (!unknown)
        return NULL;
    for (uint32_t i = 0; i < count; i++)
        node_join_add(&join, nodes[i]);
    size_t listed = join.seen.count;
    bool awaits_answer = false;
    for (uint32_t i = 0; i < unknown->count; i++) {
        if (!may_join(r, fc, unknown->name[i]))
            continue;
        node_join_add(&join, unknown->name[i]);
        awaits_answer = asks_each_release(s, fc);
    }
    struct node_list *all = node_join_end(&join);
    node_list_unref(unknown);
    if (all && (all->count > listed || awaits_answer))
        return all;
    node_list_unref(all);
    return NULL;
}

/* Returns the request's service if an unknown node could take over its calls, and otherwise NULL. That is possible only
 * for a function with a single node, or while several releases are running. */
static const struct offer_service *service_with_lead(const struct request *r)
{
    const struct offer_service *s = keyed_service(r);
    bool has_one_node = r->fc->nodes_kind == NODES_LIST && r->fc->nodes_count == 1;
    return s && (has_one_node || s->is_mixed) ? s : NULL;
}

bool node_sort_awaits_lead(const struct request *r)
{
    struct unknown_nodes *u = &r->gw->routing->unknown;
    unknown_nodes_read_reports(u);
    const struct offer_service *s = unknown_nodes_may_exist(u) ? service_with_lead(r) : NULL;
    if (!s || !unknown_nodes_look_for_service(u, s))
        return false;
    const struct offer_query q = request_query(r);
    return unknown_node_may_lead(u, s, &q);
}

/* Starts to connect to those of the request's nodes that have not been heard from, and starts their waiting periods.
 * Call it before the nodes are sorted by a key. */
static void keyed_look_for_nodes(const struct request *r, const struct fun_config *fc)
{
    struct unknown_nodes *u = &r->gw->routing->unknown;
    const struct offer_service *s = keyed_service(r);
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    if (s && fc->nodes_kind != NODES_LOCAL && unknown_nodes_may_exist(u))
        unknown_nodes_look_for_service(u, s);
    if (count > 1)
        unknown_nodes_look_for(u, s, nodes, count);
}

/* ---- telling the operator where keyed calls go ---- */

static void look_for_other_gateway(struct gateway *gw)
{
    struct slice other = gw->o.other_gateway ? gw->o.other_gateway(gw->o.service_ctx) : SLICE_NONE;
    gw->node_sort->keyed.next_look_us = other.len ? UINT64_MAX : gw->o.timers->now_us + PEERS_LOOK_US;
    if (other.len)
        log_warning("request", "another gateway may give a sticky value another node", "gateway=%s hint=\"%s\"",
                    log_text(other), "set requests.max_sticky to 0 on all gateways, which then choose alike");
}

/* Records whether the keyed calls for the node `home` go to a substitute. Returns whether that differs from what was
 * recorded before. */
static bool set_passed_over(struct keyed_log *k, const struct fun_config *fc, struct slice home, bool is_passed_over)
{
    uint64_t id = hash_bytes(home.ptr, home.len) + 3 * hash_bytes(fc->service.ptr, fc->service.len);
    uint32_t at = 0;
    while (at < k->count && k->passed_over[at] != id)
        at++;
    if ((at < k->count) == is_passed_over)
        return false;
    if (!is_passed_over)
        k->passed_over[at] = k->passed_over[--k->count];
    else if (k->count < ARRAY_SIZE(k->passed_over))
        k->passed_over[k->count++] = id;
    else
        /* The table is full, so overwrite an entry. With so many, most belong to nodes that are gone for good. */
        k->passed_over[id % ARRAY_SIZE(k->passed_over)] = id;
    return true;
}

void node_sort_note_sent(const struct request *r)
{
    struct gateway *gw = r->gw;
    uint32_t count = 0;
    struct slice home = request_nodes(r, &count)[r->route.home];
    bool is_stand_in = r->route.candidate[r->route.next - 1] != r->route.home;
    bool has_records = r->route.key.mode == CHOOSE_STICKY && gw->o.set.max_sticky > 0;
    if (has_records && gw->o.timers->now_us >= gw->node_sort->keyed.next_look_us)
        look_for_other_gateway(gw);
    if (is_stand_in)
        metric_inc(gw->o.metrics, METRIC_CALLS_STAND_IN);
    if (is_stand_in && gw->o.dials)
        gw->o.dials->hasten(gw->o.service_ctx, home);
    bool has_changed = (is_stand_in || gw->node_sort->keyed.count > 0) &&
                       set_passed_over(&gw->node_sort->keyed, r->fc, home, is_stand_in);
    if (has_changed && is_stand_in)
        log_limited(LOG_WARNING, "request", "calls with a key go to a stand-in",
                    "service=%s node=%s stand_in=%s hint=\"%s\"", log_text(r->fc->service), log_text(home),
                    log_text(call_node_now(r)),
                    "the stand-in does not have the node's state; check the node with beamgate ctl nodes");
    else if (has_changed)
        log_limited(LOG_INFO, "request", "calls with a key are back on their node", "service=%s node=%s",
                    log_text(r->fc->service), log_text(home));
}

/* ---- sorting ---- */

/* The state of one call of node_sort_apply(). */
struct sorter {
    struct request *r;
    const struct node_sort *o;
    unsigned lowest; /* the lowest cost among the nodes; a first choice must not exceed it */
    /* Whether the call has a key, and a node that has not been heard from may be better than the known ones. */
    bool has_unknown;
};

void node_sort_read_key(struct request *r, const struct asked *a, struct fun_config *fc, struct slice args)
{
    struct node_key key = {.mode = fc->choose_node_mode};
    if (key.mode != CHOOSE_RANDOM && key.mode != CHOOSE_ROUND_ROBIN) {
        const struct node_key_source source = {.request_id = a->f.request_id,
                                               .user_id = a->f.user_id,
                                               .device_id = a->f.device_id,
                                               .service = a->f.service,
                                               .request_type = a->f.request_type,
                                               .version = a->f.version,
                                               .args = args,
                                               .session_user = a->overridden ? a->who->user_id : SLICE_NONE,
                                               .is_hooks_list = r->hook.chooses_nodes};
        key = node_selector_key(r->gw->routing->selector, fc, &source);
    }
    route_set_key(&r->route, &key, r->wait.count);
}

static unsigned cost_of(const struct sorter *s, struct slice node)
{
    return s->o->cost ? s->o->cost(s->o->ctx, node) : node_sort_rank(s->r, node);
}

/* Returns whether the node is among the best. While an unknown node may still turn up, a node that is down never is,
 * because a sticky value that is assigned to it would stay there. */
static bool is_first_choice(void *sorter, struct slice node)
{
    const struct sorter *s = sorter;
    if (s->has_unknown && call_node_rank(&s->r->gw->o.call, node) == NODE_RANK_AWAY)
        return false;
    return cost_of(s, node) <= s->lowest;
}

static bool is_unknown(void *sorter, struct slice node)
{
    return keyed_is_unknown(((const struct sorter *)sorter)->r, node);
}

static struct node_order sort(struct sorter *s, const struct slice *nodes, uint32_t count, uint16_t *order)
{
    struct request *r = s->r;
    struct gateway *gw = r->gw;
    struct node_key key = r->route.key;
    s->lowest = s->o->highest;
    for (uint32_t i = 0; i < count && s->lowest > 0; i++) {
        unsigned cost = cost_of(s, nodes[i]);
        s->lowest = cost < s->lowest ? cost : s->lowest;
    }
    s->has_unknown = false;
    for (uint32_t i = 0; key.keeps_state && s->lowest > 0 && i < count; i++)
        s->has_unknown = s->has_unknown || is_unknown(s, nodes[i]);
    const struct node_choice choice = {.key = &key,
                                       .nodes = nodes,
                                       .nodes_count = count,
                                       .listed_us = r->route.nodes ? r->route.nodes->asked_us : 0,
                                       .is_partial = s->o->is_partial,
                                       .now_us = gw->o.timers->now_us,
                                       .loop_turn = gw->o.timers->runs,
                                       .asker = r->asker->id,
                                       .node_up = is_first_choice,
                                       .node_unknown = key.keeps_state ? is_unknown : NULL,
                                       .ctx = s};
    struct node_order result = node_selector_choose(gw->routing->selector, s->o->fc, &choice, order, CANDIDATES_MAX);
    route_set_key(&r->route, &key, r->wait.count);
    return result;
}

/* Returns whether the call must wait, because its key might map to another node once the unknown nodes are added to the
 * list (E-171). For a hash that is always so, because one more node changes the mapping of all keys. */
static bool awaits_unlisted_node(struct sorter *s)
{
    uint16_t order[CANDIDATES_MAX];
    struct node_list *all = keyed_with_unlisted(s->r, s->o->fc);
    bool awaits = all && all->count > 1;
    if (awaits && s->r->route.key.mode == CHOOSE_STICKY)
        awaits = sort(s, all->name, all->count, order).doubt == CHOICE_AWAITS_NODE;
    node_list_unref(all);
    return awaits;
}

enum choice_doubt node_sort_apply(struct request *r, const struct node_sort *o)
{
    struct sorter s = {.r = r, .o = o};
    uint16_t order[CANDIDATES_MAX] = {0};
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    if (r->route.key.keeps_state)
        unknown_nodes_read_reports(&r->gw->routing->unknown);
    if (r->route.key.keeps_state && unknown_nodes_may_exist(&r->gw->routing->unknown)) {
        keyed_look_for_nodes(r, o->fc);
        if (awaits_unlisted_node(&s))
            return CHOICE_AWAITS_NODE;
    }
    if (count <= 1) { /* There is nothing to choose, and the round robin does not advance (E-166). */
        bool is_recorded = count == 1 && r->route.key.keeps_state && r->route.key.mode == CHOOSE_STICKY;
        enum choice_doubt doubt = is_recorded ? sort(&s, nodes, count, order).doubt : CHOICE_SURE;
        route_set_candidates(&r->route, order, count);
        return doubt;
    }
    const struct node_order result = sort(&s, nodes, count, order);
    if (balance_applies(o->fc))
        balance_order(r, &(const struct balance_choice){o->fc, nodes, count, order, result.count, is_first_choice, &s});
    route_set_candidates(&r->route, order, result.count);
    if (r->route.key.keeps_state)
        route_set_home(&r->route, result.home);
    /* If this is the first mention of the node, nothing has started a connection to it yet. */
    if (result.doubt == CHOICE_AWAITS_NODE)
        keyed_look_for_nodes(r, o->fc);
    return result.doubt;
}

/* ---- sorting again after a wait ---- */

/*
 * The call keeps the FunConfig with which it has passed its checks. While the nodes of its service offer different
 * FunConfigs, it does not get new candidates either.
 */

enum { COST_BARRED = NODE_RANK_AWAY + 1 };

struct refresh {
    struct request *r;
    bool may_add_nodes;
    struct slice former[CANDIDATES_MAX]; /* the request's candidates before the refresh */
    uint32_t former_count;
};

/* Returns the function's current FunConfig from the config_db if it equals the request's, apart from the list of nodes.
 * Otherwise returns NULL. */
static struct fun_config *same_config(const struct request *r)
{
    struct fun_config *fc = NULL;
    if (config_db_find(r->gw->o.db, r->fc->service, r->fc->request_type, r->fc->version, &fc) != CONFIG_FOUND)
        return NULL;
    return fc == r->fc || (fc->digest && fc->digest == r->fc->digest) ? fc : NULL;
}

/* Returns a cached answer of the nodes function that is newer than the request's list, or NULL. If the cache is stale,
 * it also calls the function again, because there may be no new request that would do so. */
static struct node_list *newer_answer(const struct request *r, struct fun_config *fc)
{
    struct gateway *gw = r->gw;
    const struct nodes_state state = nodes_cache_state(&gw->routing->nodes, fc, ANY_RELEASE);
    bool is_newer = state.list && (!r->route.nodes || state.list->asked_us >= r->route.nodes->asked_us);
    struct node_list *l = is_newer && state.list != r->route.nodes ? node_list_ref(state.list) : NULL;
    bool have_offers_changed = gw->o.offers && gw->o.offers->epoch != r->route.epoch;
    bool is_connecting = false;
    if (!state.is_fresh && !state.is_own && have_offers_changed)
        nodes_cache_ask(&gw->routing->nodes, fc, ANY_RELEASE, &is_connecting);
    return l;
}

/* Updates the request's list to the current nodes of its FunConfig. Returns false if the FunConfig has been replaced or
 * removed. */
static bool take_present_nodes(struct request *r)
{
    struct fun_config *fc = same_config(r);
    if (!fc || (fc == r->fc && !r->route.nodes))
        return fc != NULL;
    struct node_list *l = fc->nodes_kind == NODES_LIST ? node_list_of_config(fc) : newer_answer(r, fc);
    if (!l || l->count == 0) {
        node_list_unref(l);
        return true;
    }
    route_set_nodes(&r->route, l);
    /* The new nodes have not been checked for an offer of the function, so each is checked before it is called. */
    route_set_mixed(&r->route);
    return true;
}

static bool was_candidate(const struct refresh *f, struct slice node)
{
    return node_list_index(f->former, f->former_count, node) < f->former_count;
}

static bool may_call(const struct refresh *f, struct slice node)
{
    bool is_coming = false;
    if (!f->may_add_nodes && !was_candidate(f, node))
        return false;
    return !choice_is_in_doubt(f->r) || choice_allows(f->r, node, &is_coming);
}

static unsigned cost_after_wait(void *refresh, struct slice node)
{
    const struct refresh *f = refresh;
    enum node_rank rank = node_sort_rank(f->r, node);
    return may_call(f, node) ? rank : COST_BARRED;
}

static void drop_barred(const struct refresh *f)
{
    struct request *r = f->r;
    uint16_t kept[CANDIDATES_MAX] = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->route.count; i++)
        if (was_candidate(f, call_node_name(r, i)) || may_call(f, call_node_name(r, i)))
            kept[count++] = r->route.candidate[i];
    route_set_candidates(&r->route, kept, count);
}

/* Sorts the request's nodes again, and returns false if a keyed call must wait. If the request has to keep its old
 * list, the list is marked as partial. It may lack the node that a sticky value has been given meanwhile, and that
 * assignment must not be overwritten. */
static bool order_anew(struct request *r)
{
    const struct offer_service *s = request_service(r);
    struct refresh f = {.r = r, .may_add_nodes = !s || !s->is_mixed, .former_count = r->route.count};
    struct route former = route_copy(&r->route);
    for (uint32_t i = 0; i < f.former_count; i++)
        f.former[i] = call_node_name(r, i);
    bool has_present_nodes = f.may_add_nodes && take_present_nodes(r);
    const struct node_sort o = {r->fc, cost_after_wait, &f, NODE_RANK_AVOIDED, .is_partial = !has_present_nodes};
    bool is_decided = node_sort_apply(r, &o) != CHOICE_AWAITS_NODE;
    if (!is_decided)
        route_move(&r->route, &former);
    else if (!f.may_add_nodes || choice_is_in_doubt(r))
        drop_barred(&f);
    route_clear(&former);
    return is_decided;
}

bool node_sort_refresh(struct request *r)
{
    const struct node_key *key = &r->route.key;
    bool is_retry = r->tries.may_have_run || (r->tries.round > 0 && !key->keeps_state);
    /* The mode differs if a hook or another release has replaced the FunConfig. */
    bool has_other_mode = key->mode != r->fc->choose_node_mode;
    if (!r->tries.may_have_run && node_sort_awaits_lead(r))
        return false;
    if (node_sort_is_pinned(r))
        return true;
    if (!is_retry && !has_other_mode && !r->balancing.is_probe)
        return order_anew(r);
    route_prefer_ready(&r->route, r->fc, &r->gw->o.call);
    return true;
}

bool node_sort_init(struct gateway *gw)
{
    gw->node_sort = calloc(1, sizeof(*gw->node_sort));
    return gw->node_sort != NULL;
}

void node_sort_fini(struct gateway *gw)
{
    free(gw->node_sort);
}
