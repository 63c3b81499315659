/*
 * request_refresh.c: see request_refresh.h. The call keeps the FunConfig with which it has passed its checks. While the
 * nodes of its service offer different FunConfigs, it does not get new candidates either.
 */
#include "request_refresh.h"

#include "request_choice.h"
#include "request_keyed.h"
#include "request_nodes.h"
#include "request_ordering.h"
#include "request_pin.h"
#include "request_silence.h"

enum { COST_BARRED = NODE_RANK_AWAY + 1 };

struct refresh {
    struct request *r;
    bool may_add_nodes;
    struct slice former[CANDIDATES_MAX]; /* the request's candidates before the refresh */
    uint32_t former_count;
};

static const struct offer_service *service_of(const struct request *r)
{
    return r->gw->o.offers ? map_get(&r->gw->o.offers->services, r->fc->service) : NULL;
}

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
    const struct nodes_state state = nodes_cache_state(&gw->nodes, fc, ANY_RELEASE);
    bool is_newer = state.list && (!r->route.nodes || state.list->asked_us >= r->route.nodes->asked_us);
    struct node_list *l = is_newer && state.list != r->route.nodes ? node_list_ref(state.list) : NULL;
    bool have_offers_changed = gw->o.offers && gw->o.offers->epoch != r->route.epoch;
    bool is_connecting = false;
    if (!state.is_fresh && !state.is_own && have_offers_changed)
        nodes_cache_ask(&gw->nodes, fc, ANY_RELEASE, &is_connecting);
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

static unsigned cost_of(void *refresh, struct slice node)
{
    const struct refresh *f = refresh;
    enum node_rank rank = silence_node_rank(f->r, node);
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
    const struct offer_service *s = service_of(r);
    struct refresh f = {.r = r, .may_add_nodes = !s || !s->is_mixed, .former_count = r->route.count};
    struct route former = route_copy(&r->route);
    for (uint32_t i = 0; i < f.former_count; i++)
        f.former[i] = call_node_name(r, i);
    bool has_present_nodes = f.may_add_nodes && take_present_nodes(r);
    const struct ordering o = {r->fc, cost_of, &f, NODE_RANK_AVOIDED, .is_partial = !has_present_nodes};
    bool is_decided = ordering_apply(r, &o) != CHOICE_AWAITS_NODE;
    if (!is_decided)
        route_move(&r->route, &former);
    else if (!f.may_add_nodes || choice_is_in_doubt(r))
        drop_barred(&f);
    route_clear(&former);
    return is_decided;
}

bool choice_refresh(struct request *r)
{
    const struct node_key *key = &r->route.key;
    bool is_retry = r->tries.may_have_run || (r->tries.round > 0 && !key->keeps_state);
    /* The mode differs if a hook or another release has replaced the FunConfig. */
    bool has_other_mode = key->mode != r->fc->choose_node_mode;
    if (!r->tries.may_have_run && keyed_look_for_lead(r) && keyed_awaits_lead(r))
        return false;
    if (pin_holds(r))
        return true;
    if (!is_retry && !has_other_mode && !r->balancing.is_probe)
        return order_anew(r);
    route_prefer_ready(&r->route, r->fc, &r->gw->o.call);
    return true;
}
