/*
 * request_choice.c: chooses a request's nodes. While all nodes of a service offer the same, the FunConfig of the
 * config_db holds for each. Otherwise the request takes the FunConfig of its first node, and keeps only the nodes that
 * have the same (S-206). Offers change while requests wait, so each node is looked at again before it is called.
 */
#include "request_choice.h"

#include "codec/json.h"
#include "functions/rules/breaker.h"
#include "request_link.h"
#include "request_native.h"
#include "request_nodes.h"

/* What is added to a node's rank. The lowest sum is the first choice. */
enum { COST_AWAITED = 8, COST_AWAY = 16, COST_MISFIT = 32, COST_BARRED = 64 };

struct chooser {
    const struct request *r;
    const struct offer_service *offers; /* NULL: the nodes' ranks decide alone */
    struct slice args;
    bool is_latest;
    unsigned best; /* the lowest cost among the request's nodes */
    enum { LACK_UNKNOWN, LACK_BARS, LACK_ALLOWS } lack;
    const struct fun_config *checked[2]; /* the last FunConfig that the arguments did not fit, and that they did */
};

/* ---- one node ---- */

static struct offer_query query_of(const struct chooser *ch)
{
    return (struct offer_query){ch->r->fc->request_type, ch->r->fc->version, .is_latest = ch->is_latest};
}

/* A client that has had its acknowledgement expects answers of that kind. */
static bool is_usable(const struct chooser *ch, const struct definition *d)
{
    const struct fun_config *fc = ch->r->fc;
    return d->digest == fc->digest ||
           (!d->is_disabled && (!ch->r->progress.is_acknowledged || d->fc->response_type == fc->response_type));
}

/* Only the names count, so that a wrong value gets its error from any release. */
static bool fits_arguments(struct chooser *ch, const struct fun_config *fc)
{
    struct json_iter it;
    struct slice key;
    struct slice value;
    int missing = 0;
    bool fits = true;
    if (fc == ch->checked[0] || fc == ch->checked[1])
        return fc == ch->checked[1];
    for (uint32_t i = 0; i < fc->args_count; i++)
        missing += !fc->args[i].default_term.ptr && !fc->args[i].allow_nil;
    json_iter_init(&it, ch->args.len && json_kind(ch->args) == JSON_OBJECT ? ch->args : SLICE_LIT("{}"));
    while (fits && json_iter_next(&it, &key, &value)) {
        const struct arg_spec *arg = fun_config_arg_of_key(fc, key, NULL);
        fits = arg != NULL;
        missing -= arg && !arg->default_term.ptr && !arg->allow_nil;
    }
    fits = fits && missing <= 0;
    ch->checked[fits] = fc;
    return fits;
}

/* Returns whether one of the request's nodes offers the function, and with is_up whether that one takes calls. */
static bool is_offered(const struct chooser *ch, bool is_up)
{
    struct offer_query q = query_of(ch);
    struct offer_candidate c;
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(ch->r, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct offer_node *n = map_get(&ch->offers->node_by_name, nodes[i]);
        if (n && offer_find(ch->offers, n, &q, &c) && c.counts && (!is_up || c.rank < NODE_RANK_AVOIDED))
            return true;
    }
    return false;
}

/* A node whose offer lacks the function is called only by a FunConfig that was meant for it: one whose list leaves out
 * those who offer it, or that of a script which has ended. */
static bool lack_allows(struct chooser *ch)
{
    if (ch->lack == LACK_UNKNOWN) {
        struct offer_query q = query_of(ch);
        uint32_t count = offer_find_all(ch->offers, &q);
        bool allows = false;
        for (uint32_t i = 0; i < count; i++) {
            const struct offer_candidate *c = &ch->offers->candidates[i];
            allows = allows || (c->definition->digest == ch->r->fc->digest && (!c->counts || c->nodes.len > 0));
        }
        ch->lack = allows && !is_offered(ch, false) ? LACK_ALLOWS : LACK_BARS;
    }
    return ch->lack == LACK_ALLOWS;
}

/* A node without an offer is called by a FunConfig that names it. */
static struct fun_config *config_naming(const struct chooser *ch, struct slice node)
{
    struct offer_query q = query_of(ch);
    struct fun_config *fc = ch->r->fc;
    for (uint32_t i = ch->offers ? offer_find_all(ch->offers, &q) : 0; i-- > 0;) {
        const struct offer_candidate *c = &ch->offers->candidates[i];
        if (!c->counts || !c->nodes.ptr || (c->nodes.len > 0 && !nodes_term_has(c->nodes, node)))
            continue;
        if (c->definition->digest == ch->r->fc->digest)
            return ch->r->fc;
        fc = is_usable(ch, c->definition) ? c->definition->fc : NULL;
    }
    return fc;
}

/* Returns the FunConfig by which the node is called, or NULL if it is not.
 * The last good FunConfig serves only on the nodes whose own was refused. */
static struct fun_config *config_of(struct chooser *ch, struct slice node)
{
    const struct offer_node *n = ch->offers ? map_get(&ch->offers->node_by_name, node) : NULL;
    const struct offer *offer = n ? offer_of(ch->offers, n) : NULL;
    struct offer_query q = query_of(ch);
    struct offer_candidate c;
    if (!offer || !offer->counts)
        return n && n->is_refused && n->state.is_connected ? NULL : config_naming(ch, node);
    if (!offer_find(ch->offers, n, &q, &c) || !c.counts)
        return (q.is_refused && offer_find_all(ch->offers, &q) == 0) || lack_allows(ch) ? ch->r->fc : NULL;
    if (c.definition->digest == ch->r->fc->digest)
        return ch->r->fc;
    return is_usable(ch, c.definition) ? c.definition->fc : NULL;
}

static unsigned cost_among_offers(struct chooser *ch, struct slice node, enum node_rank rank)
{
    const struct offer_node *n = map_get(&ch->offers->node_by_name, node);
    const struct fun_config *fc = config_of(ch, node);
    if (!fc)
        return COST_BARRED;
    bool is_away = rank == NODE_RANK_AWAY || !breaker_allows(ch->r->gw->breakers, node);
    const struct request_progress *progress = &ch->r->progress;
    bool has_failed_it = progress->restarts > 0 && ch->r->tries.round > 0 && fc->digest == progress->left_digest;
    bool comes_last = (n && n->is_awaited) || has_failed_it;
    unsigned cost =
        is_away ? COST_AWAY + (unsigned)!(n && n->state.is_connected) : rank + (comes_last ? COST_AWAITED : 0);
    /* A FunConfig without arguments ignores the client's, so it is better than a node that is away. */
    if (fits_arguments(ch, fc))
        return cost;
    return cost + (fc->args_count == 0 && cost < COST_AWAITED ? COST_AWAITED : COST_MISFIT);
}

static inline unsigned cost_of(struct chooser *ch, struct slice node)
{
    enum node_rank rank = call_node_rank(&ch->r->gw->o.call, node);
    return ch->offers ? cost_among_offers(ch, node, rank) : rank;
}

static bool is_first_choice(void *ctx, struct slice node)
{
    struct chooser *ch = ctx;
    return cost_of(ch, node) <= ch->best;
}

/* ---- the order ---- */

static uint8_t order_nodes(struct request *r, const struct asked *a, struct chooser *ch)
{
    struct gateway *gw = r->gw;
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    if (count == 1) { /* nothing to choose, and no turn of anybody's (E-166) */
        r->candidate[0] = 0;
        return 1;
    }
    ch->best = ch->offers ? COST_BARRED : NODE_RANK_AVOIDED;
    for (uint32_t i = 0; i < count && ch->best > 0; i++) {
        unsigned cost = cost_of(ch, nodes[i]);
        ch->best = cost < ch->best ? cost : ch->best;
    }
    const struct node_choice choice = {
        .request_id = a->f.request_id,
        .user_id = a->f.user_id,
        .device_id = a->f.device_id,
        .service = a->f.service,
        .request_type = a->f.request_type,
        .version = a->f.version,
        .args = a->f.args,
        .session_user = a->overridden ? a->who->user_id : SLICE_NONE,
        .nodes = r->nodes ? nodes : NULL,
        .nodes_count = r->nodes ? count : 0,
        .now_us = gw->o.timers->now_us,
        .loop_turn = gw->o.timers->runs,
        .asker = r->asker->id,
        .node_up = is_first_choice,
        .ctx = ch,
    };
    return (uint8_t)node_selector_choose(gw->selector, r->fc, &choice, r->candidate, CANDIDATES_MAX);
}

static void take_config(struct request *r, struct fun_config *fc)
{
    fun_config_ref(fc);
    fun_config_unref(r->fc);
    r->fc = fc;
}

/* Returns false unless each offer names only its own node. The highest version goes before the order of the nodes. */
static bool choose_single(struct request *r, struct chooser *ch)
{
    const struct offer_service *s = ch->offers;
    struct offer_query q = query_of(ch);
    uint32_t count = r->fc->nodes_kind == NODES_LIST && r->fc->nodes_count == 1 ? offer_find_all(s, &q) : 0;
    uint32_t usable = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct offer_candidate c = s->candidates[i];
        bool is_misfit = s->store->per_node && !fits_arguments(ch, c.definition->fc);
        c.mismatch = 2 * is_misfit + (c.rank != NODE_RANK_READY || !slice_eq(c.definition->version, r->fc->version));
        if (is_usable(ch, c.definition))
            s->candidates[usable++] = c;
    }
    const struct offer_choice choice = offer_choose(s->candidates, usable, s->store->per_node);
    if (!choice.is_single)
        return false;
    r->candidate[0] = 0;
    r->candidate_count = nodes_set_one(r, choice.serving->node);
    take_config(r, choice.serving->definition->fc);
    return true;
}

static void choose_spread(struct request *r, const struct asked *a, struct chooser *ch)
{
    struct fun_config *first = NULL;
    uint8_t count = order_nodes(r, a, ch);
    for (uint8_t i = 0; i < count; i++) {
        struct fun_config *fc = config_of(ch, call_node_name(r, i));
        first = first ? first : fc;
        if (fc && fc != r->fc && r->fc->credit_us > 0)
            r->fc->credit_us = 0; /* One release's times say nothing of the other's (E-1631). */
        if (fc && fc == first)
            r->candidate[r->candidate_count++] = r->candidate[i];
    }
    if (first && first != r->fc && nodes_keep(r))
        take_config(r, first);
    else if (first != r->fc)
        r->candidate_count = 0;
}

void choice_forget(struct request *r)
{
    node_list_unref(r->nodes);
    r->nodes = NULL;
    r->candidate_count = r->candidate_next = 0;
    r->is_mixed = false;
}

/* Returns whether the first choice cannot take the call yet, and an offer is about to come. */
static bool awaits_offer(const struct request *r, const struct offer_service *s)
{
    struct slice first = call_node_now(r);
    bool is_away = !first.len || call_node_rank(&r->gw->o.call, first) == NODE_RANK_AWAY;
    list_each (n, struct offer_node, link, &s->nodes)
        if (n->is_due && (is_away || (s->store->per_node && slice_eq(n->name, first))))
            return true;
    return is_away && s->is_storing;
}

/* E-160: returns whether none of the request's nodes suits it, and another node with an offer would do better. */
static bool lacks_better_node(const struct request *r, const struct asked *a, const struct offer_service *s)
{
    struct chooser ch = {r, s, a->f.args, .is_latest = r->is_latest, .best = COST_BARRED};
    uint32_t count = 0;
    const struct slice *nodes = request_nodes(r, &count);
    for (uint32_t i = 0; i < count; i++) {
        unsigned cost = cost_of(&ch, nodes[i]);
        if (cost < COST_AWAITED)
            return false;
        ch.best = cost < ch.best ? cost : ch.best;
    }
    list_each (n, struct offer_node, link, &s->nodes) {
        const struct offer *offer = offer_of(s, n);
        if (offer && offer->counts && cost_of(&ch, n->name) < ch.best)
            return true;
    }
    return false;
}

static enum step choose_among_offers(struct request *r, const struct asked *a, const struct offer_service *s)
{
    struct chooser ch = {r, s, a->f.args, .is_latest = r->is_latest};
    if (!choose_single(r, &ch)) {
        if (s->store->per_node)
            choose_spread(r, a, &ch);
        else
            r->candidate_count = order_nodes(r, a, &(struct chooser){.r = r});
    }
    request_keep_payload(r, a->payload);
    r->is_mixed = true;
    if (!awaits_offer(r, s) || !link_wait(r))
        return STEP_NEXT;
    choice_forget(r);
    return STEP_ANEW;
}

static enum step choose(struct request *r, const struct asked *a, struct failure *f, bool may_be_mixed)
{
    if (r->fc->is_native && !native_asks(r->fc))
        return STEP_NEXT;
    enum step step = r->fc->nodes_kind != NODES_LIST ? nodes_resolve(r, f) : STEP_NEXT;
    const struct offer_service *s = may_be_mixed ? map_get(&r->gw->o.offers->services, r->fc->service) : NULL;
    bool is_mixed = s && s->is_mixed;
    if (step == STEP_NEXT && is_mixed && s->store->per_node && r->fc->nodes_kind == NODES_MFA &&
        lacks_better_node(r, a, s))
        step = nodes_refresh(r, f);
    if (step == STEP_NEXT && is_mixed)
        return choose_among_offers(r, a, s);
    if (step == STEP_NEXT)
        r->candidate_count = order_nodes(r, a, &(struct chooser){.r = r});
    return step;
}

/* The nodes come before the hooks, which run on the node of the call (E-057 want). */
enum step stage_nodes(struct request *r, struct asked *a, struct failure *f)
{
    return choose(r, a, f, r->gw->o.offers && r->gw->o.offers->mixed && r->fc->digest);
}

enum step stage_hooks_nodes(struct request *r, struct asked *a, struct failure *f)
{
    return r->candidate_count > 0 || !r->hook.request.len ? STEP_NEXT : choose(r, a, f, false);
}

/* ---- after the choice ---- */

/* A node that has restarted may run any release, so it is not called while it starts without an offer. */
bool choice_allows(const struct request *r, struct slice node, bool *coming)
{
    struct chooser ch = {r, .offers = map_get(&r->gw->o.offers->services, r->fc->service)};
    const struct offer_node *n = ch.offers ? map_get(&ch.offers->node_by_name, node) : NULL;
    bool may_wait = r->link_until_us == 0 || r->gw->o.timers->now_us < r->link_until_us;
    if (n && n->is_due && (may_wait || !n->state.has_started)) {
        *coming = true;
        return false;
    }
    return config_of(&ch, node) == r->fc &&
           !(n && n->is_awaited && is_offered(&(struct chooser){r, ch.offers, .is_latest = r->is_latest}, true));
}

bool choice_is_outdated(const struct request *r, uint32_t tried)
{
    struct gateway *gw = r->gw;
    struct chooser ch = {r, map_get(&gw->o.offers->services, r->fc->service), .is_latest = r->is_latest};
    struct offer_query q = query_of(&ch);
    bool has_other = false;
    bool coming = false;
    for (uint32_t i = ch.offers ? offer_find_all(ch.offers, &q) : 0; !has_other && i-- > 0;) {
        const struct offer_candidate *c = &ch.offers->candidates[i];
        bool is_untried = tried == 0 || (!c->names_itself && c->definition->digest != r->fc->digest);
        has_other = c->counts && c->rank != NODE_RANK_AWAY && is_untried;
    }
    uint32_t usable = 0;
    for (uint8_t i = 0; has_other && i < r->candidate_count; i++) {
        struct slice node = call_node_name(r, i);
        usable += call_node_rank(&gw->o.call, node) != NODE_RANK_AWAY && breaker_allows(gw->breakers, node) &&
                  choice_allows(r, node, &coming);
    }
    return has_other && usable <= tried;
}
