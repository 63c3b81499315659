/* request_silence.c: see request_silence.h. */
#include "request_silence.h"

#include "../record/request_state.h"
#include "../request_live.h"
#include "functions/offers/offer_query.h"
#include "request_nodes.h"
#include "request_releases.h"

/* A silent node is reported twice a second. When no report has come for this long, calls stop checking their nodes for
 * silence. */
enum { REPORT_LASTS_US = 2 * 1000 * 1000 };

static bool serves_live_result(const struct request *r)
{
    return live_is_twin(r) || live_is_background_call(r);
}

/* A call with a hash or sticky key stays on the silent node, because its state is there. A `nodes: [node()]` function
 * needs no such rule, since it has only one candidate. */
bool silence_should_avoid_node(const struct request *r, struct slice node)
{
    return !r->route.key.keeps_state && call_node_state(&r->gw->o.call, node).is_silent;
}

/* Returns whether a node of this rank can take over work. Starting nodes are included, because a node that is run by
 * Mix counts as starting for its whole first minute. */
static bool takes_work(enum node_rank rank)
{
    return rank <= NODE_RANK_STARTING;
}

static bool has_ready_candidate(const struct request *r)
{
    for (uint32_t i = 0; i < r->route.count; i++)
        if (takes_work(call_node_state(&r->gw->o.call, call_node_name(r, i)).rank))
            return true;
    return false;
}

/* Returns whether the offer is certain to run on the node that made it. With an application's own nodes function that
 * is unknown: the function may never return this node, and the change stream would then come back to the silent node
 * and be ended again and again. */
static bool may_run_on_its_node(const struct offer_candidate *c)
{
    const struct fun_config *fc = c->definition->fc;
    if (fc->nodes_kind == NODES_LIST)
        return node_list_index(fc->nodes, fc->nodes_count, c->node) < fc->nodes_count;
    return fc->nodes_kind == NODES_MFA && fun_config_names_connected(fc);
}

/* Returns whether another ready node offers the function. The request's own candidates are not enough to tell, because
 * a long-running stream may be older than that node. */
static bool has_ready_offer(const struct request *r, struct slice silent)
{
    const struct offer_service *s = r->gw->o.offers ? map_get(&r->gw->o.offers->services, r->fc->service) : NULL;
    const struct offer_query q = request_query(r);
    for (uint32_t i = s ? offer_find_all(s, &q) : 0; i-- > 0;) {
        const struct offer_candidate *c = &s->candidates[i];
        const bool is_ready = c->counts && !c->is_disabled && takes_work(c->rank) && !slice_eq(c->node, silent);
        if (is_ready && !c->names_itself && may_run_on_its_node(c))
            return true;
    }
    return false;
}

/* A live result's background call is ended too, and not only its change stream. The client sends no new call until that
 * one has ended, and its timeout may be long. */
bool silence_evicts(const struct request *r, struct slice silent)
{
    if (!r->fc || request_is(r, REQUEST_ABANDONED) || !slice_eq(call_node_now(r), silent))
        return false;
    return serves_live_result(r) && !r->route.key.keeps_state && (has_ready_candidate(r) || has_ready_offer(r, silent));
}

void silence_note(struct gateway *gw)
{
    gw->silence_until_us = gw->o.timers->now_us + REPORT_LASTS_US;
}
