/* request_live.c: see request_live.h. */
#include "request_live.h"

#include "answer/request_interrupt.h"
#include "nodes/request_silence.h"
#include "quotas/request_share.h"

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

void gateway_node_is_silent(struct gateway *gw, struct slice node)
{
    struct failure f = {.what = "a live result leaves its node", .words = "the node has sent nothing for 5 s"};
    const struct request *r;
    silence_note(gw);
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL;) {
        if (!silence_evicts(r, node))
            continue;
        f.kind = request_has_stream(r) ? FAILURE_PRODUCER_GONE : FAILURE_NODE_LOST;
        request_interrupt(gw, r->self, &f);
    }
}
