/*
 * request_outcome.c: judges how a request has ended: for the health checks (O-162), and for a client that needs to know
 * whether its function has run (E-3200).
 */
#include "request_report.h"

#include <stdlib.h>

#include "base/outcomes.h"

static void count_on_node(const struct outcomes *all, struct slice node, uint64_t client, enum outcome how,
                          const char *reason)
{
    struct attempt a = {.kind = ATTEMPT_CALL_ON_NODE, .name = node, .client = client};
    a.key = attempt_key(&a);
    outcome_add(all, &a, how, reason);
}

/* Counts the outcome for all requests, for the function, and for the node. This runs for every request, so the
 * counters' keys are computed once and cached. */
static void count(const struct request *r, uint64_t client, enum outcome how, const char *reason)
{
    static uint64_t request_key;
    const struct outcomes *all = r->gw->o.metrics->outcomes;
    struct fun_config *fc = r->fc;
    struct attempt a = {.kind = ATTEMPT_REQUEST, .key = request_key, .client = client};
    if (!a.key)
        request_key = attempt_key(&a);
    outcome_add(all, &a, fc ? OUTCOME_OK : how, reason);
    if (!fc)
        return;
    bool is_of_node = r->tries.was_sent && r->verdict != VERDICT_LINE;
    const struct slice node = is_of_node ? call_node_now(r) : SLICE_NONE;
    a = (struct attempt){ATTEMPT_CALL, fc->request_type, fc->service, fc->attempt_key, a.client, node};
    if (!a.key)
        fc->attempt_key = attempt_key(&a);
    outcome_add(all, &a, how, reason);
    if (node.len)
        count_on_node(all, node, client, how, reason);
}

/* Counts a request whose function has not failed. It is a success unless request.verdict says that the client did not
 * get its answer in time. */
static void count_by_verdict(const struct request *r)
{
    static const struct {
        enum outcome how;
        const char *reason;
    } verdicts[] = {
        [VERDICT_NONE] = {OUTCOME_OK, NULL},
        [VERDICT_LEFT] = {OUTCOME_ABANDONED, "the function has not answered"},
        [VERDICT_DEADLINE] = {OUTCOME_FAILED, "the function has not answered within the caller's Connect-Timeout-Ms"},
        [VERDICT_LINE] = {OUTCOME_FAILED,
                          "the call has waited 10 s or more for earlier calls of its channel (see in_order)"},
    };
    count(r, asker_client(r->asker), verdicts[r->verdict].how, verdicts[r->verdict].reason);
}

/* Classifies a failure for the health checks. One that has a log headline (f->what) needs an operator's attention, so
 * it counts as failed and not as merely refused. */
static enum outcome outcome_of(const struct failure *f)
{
    enum request_result class = failure_rows[f->kind].class;
    if (f->answer != ANSWER_NONE)
        return f->answer == ANSWER_EXPECTED ? OUTCOME_OK : OUTCOME_REFUSED;
    bool refuses = class == RESULT_INVALID || class == RESULT_DENIED || class == RESULT_RATE_LIMITED;
    return refuses && !f->what ? OUTCOME_REFUSED : OUTCOME_FAILED;
}

/* Returns whether the failure is the normal end of a long-lived stream: its time is up after it has delivered
 * something, its client's token has expired, or its client moves to another worker. */
static bool is_end_of_subscription(const struct request *r, const struct failure *f)
{
    const bool has_delivered = r->stream.chunks > 0;
    const bool has_expired = f->kind == FAILURE_NO_USER && r->stream.process != HANDLE_NONE;
    const bool has_moved = f->kind == FAILURE_PRODUCER_GONE && r->waiting->is_moving;
    return has_expired || has_moved || (f->kind == FAILURE_STREAM_TIMEOUT && has_delivered);
}

void request_count_failure(const struct request *r, const struct failure *f)
{
    struct buf text = {0};
    if (!r->gw->o.metrics->outcomes)
        return;
    enum outcome how = is_end_of_subscription(r, f) ? OUTCOME_OK : outcome_of(f);
    if (how == OUTCOME_OK) {
        count_by_verdict(r);
        return;
    }
    request_put_cause(f, true, &text);
    if (!r->fc && f->service.len)
        buf_printf(&text, " of the service %.*s", (int)f->service.len, f->service.ptr);
    buf_putc(&text, '\0');
    /* A function may by design return an error such as {:error, :pending} to all clients. So its own errors are counted
     * without a client, which keeps the health checks from reporting them as an error. */
    uint64_t client = how == OUTCOME_REFUSED && f->answer != ANSWER_NONE ? 0 : asker_client(r->asker);
    count(r, client, how, buf_ok(&text) ? (const char *)text.data : "no memory");
    buf_fini(&text);
}

/* A request with retries may time out several times before it ends, which is too late for the health checks. So each
 * timeout counts against its node at once. It is counted without a client, because the client may still get its
 * answer. */
void request_count_repeated(const struct request *r, const struct failure *f)
{
    if (f->kind == FAILURE_TIMEOUT)
        count_on_node(r->gw->o.metrics->outcomes, f->node, 0, OUTCOME_FAILED, f->what);
}

/* A client may leave a running stream at any time, so a dropped stream counts as a success. */
void request_count_end(const struct request *r)
{
    bool is_dropped = r->result == RESULT_DROPPED;
    bool counts_though_dropped = r->verdict != VERDICT_NONE || request_is(r, REQUEST_STREAMING);
    if (r->gw->o.metrics->outcomes && (r->result == RESULT_OK || (is_dropped && counts_though_dropped)))
        count_by_verdict(r);
}

static uint64_t waited_us(const struct request *r)
{
    return r->gw->o.timers->now_us - r->since_us;
}

/* Returns whether the client is still waiting for the result. An HTTP caller waits even for that of an async
 * function. */
static bool is_awaited(const struct request *r)
{
    return !r->progress.is_acknowledged || (r->waiting->withholds_ack && request_response_type(r) == RESPONSE_ASYNC);
}

void request_note_unanswered(struct request *r, enum unanswered why)
{
    if (r->verdict != VERDICT_NONE)
        return;
    if (why == UNANSWERED_DEADLINE)
        r->verdict = VERDICT_DEADLINE;
    else if (is_awaited(r) && waited_us(r) >= outcome_patience_us(r->gw->o.metrics->outcomes))
        r->verdict = VERDICT_LEFT;
}

void gateway_note_unanswered(struct request_list *waiting, enum unanswered why)
{
    list_each (r, struct request, in_channel, &waiting->head)
        request_note_unanswered(r, why);
}

void request_note_turn(struct request *r)
{
    bool has_client = !line_of(r);
    if (has_client && waited_us(r) >= outcome_push_timeout_us(r->gw->o.metrics->outcomes))
        r->verdict = VERDICT_LINE;
}

/* ---- acknowledged calls that are lost ---- */

/* What the health checks show of the acknowledged calls that did not run. */
struct losses {
    struct lost_call last;
};

void call_note_cut_off(const struct request *r, const char *why)
{
    r->gw->losses->last = (struct lost_call){.at_us = r->gw->o.timers->now_us, .why = why};
    slice_cstr(r->fc->service, r->gw->losses->last.service, sizeof(r->gw->losses->last.service));
}

void call_note_lost(const struct request *r, const char *why)
{
    metric_inc(r->gw->o.metrics, METRIC_REQUESTS_ACKNOWLEDGED_LOST);
    call_note_cut_off(r, why ? why : "it was refused");
}

const struct lost_call *gateway_last_lost_call(const struct gateway *gw)
{
    return &gw->losses->last;
}

/* ---- whether the function has run ---- */

/*
 * can_retry cannot tell a client that: a permanent refusal has not run but lacks the flag, and an after hook may set
 * the flag freely. So the answer is derived from the calls that were sent, and from how they ended.
 */

/* An exception arrives as the exit reason {Reason, Stacktrace}. After any other exit, such as a kill or the timeout of
 * a GenServer.call, the work may not have begun, or may still go on in another process. */
bool fate_is_own_end(enum call_outcome outcome, struct slice value)
{
    struct term_reader t = term_reader(value);
    struct slice reason;
    uint32_t frames;
    if (outcome != CALL_EXIT)
        return outcome == CALL_RETURN;
    return term_read_tuple_of(&t, 2) && term_skip(&t, &reason) == BG_OK && term_read_list(&t, &frames) == BG_OK;
}

static enum run_outcome run_outcome_of(const struct request *r, enum failure_kind kind)
{
    const bool has_run_here = r->fc && r->fc->is_native && r->progress.stage > STAGE_CALL;
    const bool is_cut_off = kind == FAILURE_PRODUCER_GONE || kind == FAILURE_STREAM_TIMEOUT || kind == FAILURE_NO_USER;
    if (r->tries.undecided > 0)
        return RUN_UNKNOWN;
    if (!r->tries.may_have_run)
        return has_run_here ? RUN_ANSWERED : RUN_NEVER;
    return request_has_stream(r) && is_cut_off ? RUN_UNKNOWN : RUN_ANSWERED;
}

static bool is_interrupted(const struct request *r, const struct response *error)
{
    if (!request_has_stream(r) || error->outcome == RUN_ANSWERED)
        return false;
    const bool has_token_expired = error->failure == FAILURE_NO_USER;
    /* The producer of an @expose stream was stopped from outside (F-267). */
    const bool was_stopped = error->failure == FAILURE_PRODUCER_GONE && r->fc->exposure != NOT_EXPOSED;
    if (has_token_expired || was_stopped || r->waiting->is_moving || r->gw->has_ended_streams)
        return true;
    if (error->outcome == RUN_NEVER || error->failure == FAILURE_STREAM_TIMEOUT)
        return false;
    const struct node_state node = call_node_state(&r->gw->o.call, call_node_now(r));
    return error->failure == FAILURE_NODE_LOST || !node.is_connected || node.is_stopping;
}

void fate_tell(const struct request *r, struct response *error)
{
    const enum run_outcome outcome = run_outcome_of(r, error->failure);
    error->has_not_run = outcome == RUN_NEVER;
    if (!r->wants_outcome)
        return;
    error->outcome = outcome;
    error->is_interrupted = is_interrupted(r, error);
}

bool losses_init(struct gateway *gw)
{
    gw->losses = calloc(1, sizeof(*gw->losses));
    return gw->losses != NULL;
}

void losses_fini(struct gateway *gw)
{
    free(gw->losses);
}
