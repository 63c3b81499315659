/* request_nodeless.c: see request_nodeless.h. */
#include "request_nodeless.h"

#include "../quotas/request_share.h"
#include "../record/request_wait.h"
#include "../report/request_report.h"
#include "../request_call.h"
#include "cluster/discovery/node_exports.h"
#include "functions/rules/breaker.h"
#include "request_choice.h"
#include "request_client_queue.h"
#include "request_link.h"
#include "request_node_queue.h"
#include "request_nodes.h"

enum { NODELESS_US = 30000000, NEW_NODE_US = 60000000, RESET_US = 2000000 };

const struct failure nodeless_backlog_first = {.kind = FAILURE_NODE_LOST,
                                               .ending = ENDING_REFUSED,
                                               .what = "earlier calls of its client go first",
                                               .words = "they wait for a node that boots, or still catch up"};

const struct failure nodeless_no_node = {.kind = FAILURE_NODE_LOST,
                                         .ending = ENDING_REFUSED,
                                         .what = "no service node took the call",
                                         .words = "its nodes are away, or do not answer"};

bool nodeless_has_become_stream(const struct request *r)
{
    struct fun_config *fc = NULL;
    struct slice version = r->is_latest ? SLICE_NONE : r->fc->version;
    return request_is_promised(r) &&
           config_db_find(r->gw->o.db, r->fc->service, r->fc->request_type, version, &fc) == CONFIG_FOUND &&
           fc->response_type == RESPONSE_STREAM;
}

/* ---- the wait ---- */

/* Returns whether there is enough capacity to let the call wait. Calls for a dead service must not use up what healthy
 * services need. A call that was queued before already has its share. */
static bool has_room_to_wait(const struct request *r)
{
    return r->tries.was_queued || share_is_ample(r);
}

static uint64_t deadline_us(const struct request *r, enum awaited what)
{
    const struct node_queues *all = &r->gw->node_queues;
    uint64_t stop_us = what == AWAITS_BOOT ? all->boot_stop_us : all->stop_us;
    return stop_us && stop_us < r->tries.nodeless_until_us ? stop_us : r->tries.nodeless_until_us;
}

/* Makes an acknowledged call wait for a node. Its first wait is logged, and starts its 30 s. Returns false once that
 * time is over. */
static bool park(struct request *r, enum awaited what, const char *words)
{
    uint64_t now_us = r->gw->o.timers->now_us;
    if (!r->tries.nodeless_until_us) {
        r->tries.nodeless_until_us = now_us + NODELESS_US;
        request_log(r, &(struct failure){.what = "an acknowledged call waits for a node", .words = words}, NULL);
    }
    if (now_us >= deadline_us(r, what) || !client_queue_park(r, what, deadline_us(r, what)))
        return false;
    r->link_until_us = 0;
    return true;
}

/* Returns whether a call may begin to wait for a node. A call that has just arrived does not wait if its client would
 * receive the error, because the client can retry. Nor does it wait if a connected node lacks the function. */
static bool may_begin_wait(const struct request *r)
{
    bool is_told_at_once = answer_is_heard(r) && !r->tries.was_queued;
    return !is_told_at_once && has_room_to_wait(r) && r->tries.this_round.lacking == 0;
}

bool nodeless_wait(struct request *r)
{
    const struct round_state *round = &r->tries.this_round;
    bool can_be_sent_later = request_is_promised(r) && !r->has_dropped_args && !nodeless_has_become_stream(r);
    bool has_reached_node = round->has_run || round->is_crowded;
    if (!can_be_sent_later || has_reached_node || (!r->tries.nodeless_until_us && !may_begin_wait(r)))
        return false;
    return park(r, AWAITS_ANY_NODE, "none of its nodes is in service; it is dropped after 30 s");
}

struct slice nodeless_usable_node(const struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    bool is_coming = false;
    for (uint8_t i = 0; i < r->route.count; i++) {
        struct slice node = call_node_name(r, i);
        if (call->node_up(call->ctx, node) && (!choice_is_in_doubt(r) || choice_allows(r, node, &is_coming)))
            return node;
    }
    return SLICE_NONE;
}

static bool has_usable_node(const struct request *r)
{
    return nodeless_usable_node(r).len > 0;
}

void nodeless_note_link_wait(struct request *r)
{
    if (request_is_promised(r) && !has_usable_node(r))
        (void)client_queue_join(r);
}

void nodeless_note_late_link(struct request *r)
{
    if (request_is_promised(r))
        (void)client_queue_join_to_catch_up(r);
}

/* ---- nodes that boot ---- */

static bool boots(const struct request *r, struct slice node)
{
    const struct call_ops *call = &r->gw->o.call;
    return !call_node_ready(call, node) && call_node_state(call, node).is_booting;
}

/* Returns whether the call has waited through a real outage, such as a restart of the node. After a mere reconnect the
 * calls need not catch up one at a time, which would slow down a busy client. */
static bool has_met_outage(const struct request *r, struct slice node)
{
    uint64_t now_us = r->gw->o.timers->now_us, closed_us = r->gw->node_queues.closed_us;
    int64_t age_us = clock_wall_us() - (int64_t)call_node_state(&r->gw->o.call, node).started_us;
    bool has_outlived_link = now_us < closed_us + RESET_US && age_us > (int64_t)(now_us - closed_us);
    bool has_restarted = age_us < NEW_NODE_US && !has_outlived_link;
    bool has_waited_long = r->ticket.found_no_node && now_us >= r->since_us + RESET_US;
    return has_restarted || has_waited_long;
}

/* Makes the call wait for a node that may be booting, and returns whether it waits. A node that has not reported its
 * status yet has usually been running for long. So the call first waits only for that status, without making its client
 * catch up. */
static bool wait_for_boot(struct request *r, struct slice node)
{
    const struct node_state state = call_node_state(&r->gw->o.call, node);
    bool has_told_status = state.is_known || state.rank == NODE_RANK_BOOTING;
    if (!has_told_status && link_wait(r, AWAITS_LINK)) {
        (void)client_queue_join(r);
        return true;
    }
    bool may_wait = r->tries.nodeless_until_us || has_room_to_wait(r) || client_queue_has_backlog(r);
    return may_wait && park(r, AWAITS_BOOT, "its node still boots; after 30 s it is sent all the same");
}

bool nodeless_lacks_room(const struct request *r)
{
    return node_timer_runs(r->gw) && client_queue_has_backlog(r) && !share_is_ample(r) && r->route.count > 0 &&
           boots(r, call_node_name(r, 0));
}

bool nodeless_would_wait(const struct request *r)
{
    return !r->fc->is_native && (!has_usable_node(r) || boots(r, call_node_name(r, 0)) || client_queue_has_backlog(r));
}

struct slice nodeless_ready_node(const struct request *r)
{
    const struct slice node = nodeless_usable_node(r);
    return node.len && !boots(r, node) ? node : SLICE_NONE;
}

static bool may_take_calls(const struct request *r, struct slice node)
{
    const struct call_ops *call = &r->gw->o.call;
    bool is_up = call->node_up(call->ctx, node); /* Asking has the node dialled. */
    return (is_up || call_node_state(call, node).is_connected) && breaker_allows(r->gw->breakers, node);
}

bool nodeless_has_coming_node(const struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    bool is_coming = false;
    for (uint8_t i = 0; i < r->route.count && !is_coming; i++) {
        const struct slice node = call_node_name(r, i);
        if (!call->node_up(call->ctx, node))
            is_coming = call_node_state(call, node).is_dialled || call_node_state(call, node).is_connected;
        else if (choice_is_in_doubt(r))
            (void)choice_allows(r, node, &is_coming);
    }
    return is_coming;
}

/* A caller by HTTP or MCP hears the refusal in place of the acknowledgement anyway. */
bool nodeless_would_fail(const struct request *r)
{
    bool would_be_told = r->fc->response_type == RESPONSE_ASYNC && !line_of(r) && !r->waiting->withholds_ack;
    if (!would_be_told || r->fc->is_native || call_has_round_left(r))
        return false;
    for (uint8_t i = 0; i < r->route.count; i++)
        if (may_take_calls(r, call_node_name(r, i)))
            return false;
    return !choice_is_in_doubt(r) || !choice_is_outdated(r, 0);
}

/* A caller's next request may reach another worker or gateway, so only the caller can keep its requests in order.
 * Delaying the acknowledgement makes it do so. A call that waits for a slot is acknowledged as usual, because that wait
 * has no time limit. */
bool gateway_defer_ack(struct request_list *waiting)
{
    if (list_empty(&waiting->head))
        return false;
    const struct request *r = container_of(waiting->head.next, struct request, in_channel);
    if (request_response_type(r) != RESPONSE_NONE || r->tries.was_sent)
        return false;
    if (request_awaits(r, AWAITS_BOOT) || request_awaits(r, AWAITS_EARLIER_CALLS))
        waiting->is_accepted = true;
    bool awaits_place = request_awaits(r, AWAITS_BOUND) || request_awaits(r, AWAITS_POOL);
    return waiting->is_accepted && !awaits_place;
}

/* Returns whether the call is an accepted async or none call. An HTTP or MCP caller is told only once its call is sent
 * or queued, but here that call already counts as acknowledged. */
static bool is_fire_and_forget(const struct request *r)
{
    return r->progress.is_acknowledged && request_response_type(r) != RESPONSE_STREAM;
}

/* The candidates are sorted by rank, so if this node is booting, the call has no better one. */
enum clearance nodeless_clear_slowly(struct request *r, struct slice node)
{
    bool is_past_waiting = request_is_promised(r) ? r->tries.this_round.has_run : r->tries.may_have_run;
    enum call_outcome why = CALL_RETURN;
    if (is_past_waiting || r->has_dropped_args)
        return CLEARANCE_GIVEN;
    if (!is_fire_and_forget(r) && client_queue_would_overtake(r))
        return CLEARANCE_REFUSED;
    if (boots(r, node)) {
        if (is_fire_and_forget(r) && wait_for_boot(r, node))
            return CLEARANCE_WAITS;
        if (!is_fire_and_forget(r) && client_queue_has_backlog(r))
            return CLEARANCE_REFUSED;
    }
    if (request_is_promised(r) && r->ticket.queue)
        client_queue_set_catches_up(r, has_met_outage(r, node));
    bool would_be_sent = node_timer_runs(r->gw) && call_node_rank(&r->gw->o.call, node) != NODE_RANK_AWAY &&
                         node_exports_may_call(r->gw->exports, node, r->fc->mfa.module, &why);
    return would_be_sent && node_queue_wait_for_earlier(r) ? CLEARANCE_WAITS : CLEARANCE_GIVEN;
}
