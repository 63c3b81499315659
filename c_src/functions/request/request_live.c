/* request_live.c: see request_live.h. */
#include "request_live.h"

#include "answer/request_answer.h"
#include "nodes/node_sort.h"
#include "nodes/request_releases.h"
#include "quotas/request_share.h"
#include "record/request_exposed.h"

/* Change streams (twins) may fill 90% of a client's in-flight limit, and background calls 95%. The rest is kept for the
 * user's own calls. Streams get less, so that the background calls which they trigger still find room. */
enum { TWINS_LEAVE_ONE_IN = 10, BACKGROUND_LEAVES_ONE_IN = 20 };

/* Returns whether the request is a change stream (twin) that would keep a graceful shutdown from finishing. A stream on
 * a socket ends when the shutdown closes that socket, but nothing would close a stream over HTTP. */
static bool holds_up_drain(const struct request *r)
{
    return r->gw->is_draining && !r->waiting->of_socket && live_is_twin(r);
}

static bool would_use_reserved_slot(const struct request *r)
{
    const struct client_limits *limits = r->gw->o.limits;
    if (!limits || r->progress.is_acknowledged || r->progress.restarts > 0)
        return false;
    const uint32_t max = limits->value[LIMIT_CLIENT_IN_FLIGHT];
    const uint32_t reserve = max / (live_is_twin(r) ? TWINS_LEAVE_ONE_IN : BACKGROUND_LEAVES_ONE_IN);
    return share_others_in_flight(r) >= max - reserve;
}

const struct failure *live_admit(const struct request *r, const struct session *who)
{
    static const char too_many[] = "too many live results";
    static const struct failure reserved = {
        .kind = FAILURE_UNAVAILABLE,
        .ending = ENDING_MORE,
        .text = {too_many, sizeof(too_many) - 1},
        .words = "the rest of requests.max_in_flight_per_client is kept for its client's other calls"};
    static const struct failure draining = {.ending = ENDING_REFUSED,
                                            .words = "its connection is about to be closed, in a stop or an upgrade"};
    if (!r->is_background && !live_is_twin(r))
        return NULL;
    if (holds_up_drain(r))
        return &draining;
    if (!would_use_reserved_slot(r) || !limit_refuse(r->gw->o.limits, LIMIT_CLIENT_IN_FLIGHT, 0, who->ip_address))
        return NULL;
    metric_inc(r->gw->o.metrics, METRIC_REQUESTS_REFUSED);
    return &reserved;
}

uint32_t gateway_twins(const struct request_list *waiting)
{
    uint32_t count = 0;
    list_each (r, const struct request, in_channel, &waiting->head)
        count += live_is_running_twin(r);
    return count;
}

void gateway_drain_twins(struct gateway *gw)
{
    static const struct failure moved = {.kind = FAILURE_PRODUCER_GONE, .is_routine = true};
    const struct request *r;
    gw->is_draining = true;
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL;)
        if (holds_up_drain(r))
            request_interrupt(gw, r->self, &moved);
}

/* ---- silent nodes ---- */

static bool serves_live_result(const struct request *r)
{
    return live_is_twin(r) || live_is_background_call(r);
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
    const struct offer_service *s = request_service(r);
    const struct offer_query q = request_query(r);
    for (uint32_t i = s ? offer_find_all(s, &q) : 0; i-- > 0;) {
        const struct offer_candidate *c = &s->candidates[i];
        const bool is_ready = c->counts && !c->is_disabled && takes_work(c->rank) && !slice_eq(c->node, silent);
        if (is_ready && !c->names_itself && may_run_on_its_node(c))
            return true;
    }
    return false;
}

/* Returns whether the request should be ended so that its client repeats it elsewhere: it serves a live result on the
 * silent node, and another node could take it. A live result's background call is ended too, and not only its change
 * stream. The client sends no new call until that one has ended, and its timeout may be long. */
static bool silence_evicts(const struct request *r, struct slice silent)
{
    if (!r->fc || request_is(r, REQUEST_ABANDONED) || !slice_eq(call_node_now(r), silent))
        return false;
    return serves_live_result(r) && !r->route.key.keeps_state && (has_ready_candidate(r) || has_ready_offer(r, silent));
}

void gateway_node_is_silent(struct gateway *gw, struct slice node)
{
    struct failure f = {.what = "a live result leaves its node", .words = "the node has sent nothing for 5 s"};
    const struct request *r;
    node_sort_note_silence(gw);
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL;) {
        if (!silence_evicts(r, node))
            continue;
        f.kind = request_has_stream(r) ? FAILURE_PRODUCER_GONE : FAILURE_NODE_LOST;
        request_interrupt(gw, r->self, &f);
    }
}
