/*
 * request_refresh.c: see request_refresh.h. The call keeps the FunConfig that has checked it. While the nodes of its
 * service offer different ones, it also keeps to the candidates that it has.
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
    struct slice former[CANDIDATES_MAX]; /* the request's candidates so far */
    uint32_t former_count;
};

static const struct offer_service *service_of(const struct request *r)
{
    return r->gw->o.offers ? map_get(&r->gw->o.offers->services, r->fc->service) : NULL;
}

/* Returns the stored FunConfig if it differs from the request's in its list at most, or NULL. */
static struct fun_config *same_config(const struct request *r)
{
    struct fun_config *fc = NULL;
    if (config_db_find(r->gw->o.db, r->fc->service, r->fc->request_type, r->fc->version, &fc) != CONFIG_FOUND)
        return NULL;
    return fc == r->fc || (fc->digest && fc->digest == r->fc->digest) ? fc : NULL;
}

/* Returns a newer answer of the nodes function, or NULL. A waiting call may be the only one left to ask that function.
 */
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

/* Gives the request the present nodes of its FunConfig. Returns false if that is not stored any more. */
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
    route_set_mixed(&r->route); /* Nobody has checked that they all offer the function. */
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

/* An old list may lack the node that a sticky value has got meanwhile, so a request that keeps one replaces no record.
 */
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
    bool has_other_mode = key->mode != r->fc->choose_node_mode; /* of a hook, or of another release */
    if (!r->tries.may_have_run && keyed_look_for_lead(r) && keyed_awaits_lead(r))
        return false;
    if (pin_holds(r))
        return true;
    if (!is_retry && !has_other_mode && !r->balancing.is_probe)
        return order_anew(r);
    route_prefer_ready(&r->route, r->fc, &r->gw->o.call);
    return true;
}
