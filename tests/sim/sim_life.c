/*
 * sim_life.c: the life of a call, whatever its client does.
 *
 * An acknowledged call runs, with its retries (E-216). It may end before that only if its client is told, its arguments
 * are wrong, it finds no node, or the gateway ends. While its FunConfig changes only in its nodes, it is not checked
 * again, and finds any node that the function has by then, whatever its size. If it is given up, it is counted.
 *
 * Limits count what runs (E-217): each open call of a function holds what its asker and its pool are charged for.
 */
#include "c_src/functions/request/quotas/request_share.h"
#include "sim.h"
#include "sim_inside.h"

void life_acknowledged(struct sim *s, struct sim_request *q, const struct fun_config *fc, uint32_t nodes)
{
    q->life = (struct sim_life){.is_promised = true,
                                .has_no_nodes = nodes == 0,
                                .reply_step = s->step,
                                .most_runs = 1 + (fc->retry_mode == RETRY_NONE ? 0 : fc->retry_count),
                                .outages = s->outages,
                                .troubles = s->troubles};
}

void life_outage(struct sim *s)
{
    s->outages++;
    s->outage_step = s->step;
}

void life_trouble(struct sim *s)
{
    s->troubles++;
    life_outage(s);
}

static void count_check(struct sim *s, const struct sim_call *call)
{
    struct sim_request *q = call->q;
    q->has_hooks_config = q->has_hooks_config || call->new_type >= 0;
    if (!q->life.is_promised)
        return;
    uint32_t runs = ++q->life.checks[call->asks == ASKS_PERMIT];
    sim_rule(s, runs <= s->revision[q->fun] - q->revision, "request %u was acknowledged, and is checked again (E-9514)",
             q->number);
}

void life_call_ended(struct sim *s, const struct sim_call *call, enum call_outcome outcome, struct slice value)
{
    if (call->asks == ASKS_MODULE && !(outcome == CALL_RETURN && call->ok))
        s->lacks_module = true;
    if ((call->asks == ASKS_BEFORE || call->asks == ASKS_PERMIT) && outcome == CALL_RETURN)
        count_check(s, call);
    if (call->asks == ASKS_MAIN)
        call->q->life.call_step = s->step;
    if (call->asks != ASKS_MAIN || outcome == CALL_BUSY)
        return;
    struct term_reader reason = term_reader(value);
    if (outcome == CALL_EXIT && call->unknown && term_read_tagged_of(&reason, "undef", 2)) {
        life_trouble(s);
        return;
    }
    bool is_final = outcome == CALL_RETURN || outcome == CALL_UNREAD || term_is_atom(value, "call_runner_ended");
    call->q->life.runs++;
    call->q->life.wants_retry = !is_final;
}

static bool lists_connected_node(struct sim *s, const struct sim_request *q)
{
    struct fun_config *fc = NULL;
    struct slice version = q->exact ? SLICE_LIT("1.0.0") : SLICE_NONE;
    if (config_db_find(s->db, SLICE_LIT("svc"), slice_str(q->type_name), version, &fc) != CONFIG_FOUND)
        return false;
    for (uint32_t i = 0; fc->nodes_kind == NODES_LIST && i < fc->nodes_count; i++)
        if (cluster_link(&s->cluster, fc->nodes[i]))
            return true;
    return false;
}

/* The call has ended without the run that was due. */
static void check_loss(struct sim *s, const struct sim_request *q, bool is_revised)
{
    sim_rule(s, s->metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST] > s->lost_before++,
             "request %u was acknowledged, and its loss is not counted (E-9516)", q->number);
    bool has_excuse = is_revised || q->has_hooks_config || s->troubles > q->life.troubles;
    sim_rule(s, has_excuse || !lists_connected_node(s, q),
             "request %u was acknowledged, and is lost although its function has a node (E-9514)", q->number);
}

/* The gateway may have seen that a node is away without trying a call. */
static bool has_missing_node(const struct sim *s, const struct sim_life *life)
{
    return s->outages > life->outages || s->away_step >= life->reply_step;
}

static void check_promise(struct sim *s, const struct sim_request *q)
{
    const struct sim_client *c = &s->client[q->client];
    const struct sim_life *life = &q->life;
    bool had_channel = c->channel && c->handle == q->channel;
    bool was_told = q->type == RESPONSE_ASYNC && had_channel && !c->silent;
    bool had_wrong_arguments =
        life->reply_step == s->step && s->metrics.value[METRIC_REQUESTS_INVALID] > s->invalid_before;
    if (was_told || had_wrong_arguments || life->has_no_nodes || s->lacks_module || s->gw->is_ending)
        return;
    bool is_revised = s->revision[q->fun] != q->revision;
    if (life->runs == 0 || (life->wants_retry && life->call_step != s->step))
        check_loss(s, q, is_revised);
    if (is_revised && has_missing_node(s, life)) /* It may have begun again, with other checks and retries. */
        return;
    sim_rule(s, life->runs > 0 || s->outage_step == s->step, "request %u was acknowledged, and has not run (E-216)",
             q->number);
    sim_rule(s, !life->wants_retry || life->runs + life->spent_retries >= life->most_runs || s->outages > life->outages,
             "request %u was acknowledged, and has had %u runs of %u (E-216)", q->number, life->runs, life->most_runs);
}

static void stamp_abandoned(struct sim *s)
{
    list_each (r, const struct request, in_channel, &share_abandoned(s->gw)->head) {
        struct sim_request *q = oracle_request_by_tag(s, r->self);
        sim_rule(s, r->call != HANDLE_NONE, "request %u keeps its place, and nothing runs", q->number);
        sim_rule(s, s->client[q->client].holds > 0, "request %u outlasts its asker", q->number);
        q->life.abandoned = s->step;
    }
    sim_rule(s, s->metrics.value[METRIC_REQUESTS_ABANDONED] == share_abandoned(s->gw)->count,
             "abandoned calls are miscounted");
}

/* A call that is cancelled still runs, unless it was killed. */
static void check_running(struct sim *s)
{
    uint32_t of_node[SIM_NODES] = {0};
    uint32_t of_client[SIM_CLIENTS] = {0};
    uint32_t of_type[RESPONSE_NONE + 1] = {0};
    for (uint32_t i = s->calls > 400 ? s->calls - 400 : 0; i < s->calls; i++) {
        const struct sim_call *call = s->call[i];
        if (call->asks != ASKS_MAIN || !call->q)
            continue;
        sim_rule(s, call->state != CALL_CANCELLED || !s->o.calls_run_on || s->gw->is_ending,
                 "the call of request %u runs on, and is not counted (E-217)", call->q->number);
        if (call->state != CALL_OPEN)
            continue;
        of_node[call->node]++;
        sim_rule(s, s->node_bound == 0 || of_node[call->node] <= s->node_bound, "node %u exceeds its bound (E-3101)",
                 call->node);
        of_client[call->q->client]++;
        of_type[request_response_type(request_find(s->gw, call->tag))]++;
    }
    for (uint32_t i = 0; i < SIM_CLIENTS; i++)
        sim_rule(s, of_client[i] <= s->client[i].asker.held[COMMON_REQUESTS],
                 "client %u has more calls running than it is charged for (E-217)", i);
    uint32_t all = of_type[RESPONSE_SYNC] + of_type[RESPONSE_ASYNC] + of_type[RESPONSE_NONE] + of_type[RESPONSE_STREAM];
    sim_rule(s, s->bound == 0 || all <= s->bound, "%u calls run under a bound of %u (E-240)", all, s->bound);
    const struct shares_view shares = inside_shares(s->gw);
    const struct pool_view *pools = shares.pools;
    sim_rule(s, of_type[RESPONSE_ASYNC] + of_type[RESPONSE_NONE] <= pools[POOL_ASYNC].places.used,
             "more async calls run than have a place (E-217)");
    sim_rule(s, of_type[RESPONSE_STREAM] <= pools[POOL_STREAM].places.used, "more streams start than have a place");
}

/* After queue_timeout_ms, a round without room uses up a retry of a client that listens. It may fall silent later. */
static void note_spent_retries(struct sim *s)
{
    const struct request *r;
    for (uint32_t pos = 0; (r = slots_next(&s->gw->requests, &pos, NULL)) != NULL;) {
        if (!request_is_promised(r) || !answer_is_heard(r))
            continue;
        struct sim_request *q = oracle_request_by_tag(s, r->self);
        bool is_old = s->o.timers->now_us - r->since_us >= (uint64_t)s->o.set.queue_timeout_ms * 1000;
        if (is_old && !s->client[q->client].silent && r->tries.round > q->life.runs)
            q->life.spent_retries = r->tries.round - q->life.runs;
    }
}

void life_step(struct sim *s)
{
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        if (s->cluster.link[i].closed) /* The gateway sees that without trying a call. */
            life_outage(s);
        if (!s->cluster.link[i].up)
            s->away_step = s->step;
    }
    stamp_abandoned(s);
    check_running(s);
    note_spent_retries(s);
    for (uint32_t i = 0; i < s->requests; i++) {
        struct sim_request *q = s->request[i];
        if (!q->life.is_promised || q->stamp == s->step)
            continue;
        check_promise(s, q);
        q->life.is_promised = false;
    }
    s->lost_before = s->metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST];
    s->invalid_before = s->metrics.value[METRIC_REQUESTS_INVALID];
}
