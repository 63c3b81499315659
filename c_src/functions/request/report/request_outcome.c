/* request_outcome.c: counts how requests end, for the rule of the health checks (O-162). */
#include "../request_report.h"

#include "base/outcomes.h"

static void count_on_node(const struct outcomes *all, struct slice node, uint64_t client, enum outcome how,
                          const char *reason)
{
    struct attempt a = {.kind = ATTEMPT_CALL_ON_NODE, .name = node, .client = client};
    a.key = attempt_key(&a);
    outcome_add(all, &a, how, reason);
}

/* A function keeps its key, because this runs for every request. */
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

/* Counts a request whose function has not failed by what its client has got. */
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
                          "the call has waited 10 s or more for earlier calls of a channel with in_order"},
    };
    count(r, asker_client(r->asker), verdicts[r->verdict].how, verdicts[r->verdict].reason);
}

/* Whatever has a `what` needs an operator, so it is no refusal. */
static enum outcome outcome_of(const struct failure *f)
{
    enum request_result class = failure_rows[f->kind].class;
    if (f->answer != ANSWER_NONE)
        return f->answer == ANSWER_EXPECTED ? OUTCOME_OK : OUTCOME_REFUSED;
    bool refuses = class == RESULT_INVALID || class == RESULT_DENIED || class == RESULT_RATE_LIMITED;
    return refuses && !f->what ? OUTCOME_REFUSED : OUTCOME_FAILED;
}

/* A subscription has done its work when its time is over, or that of its client's token. */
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
    /* A function may answer {:error, :pending} to all its clients by design, so its own answers cause no error. */
    uint64_t client = how == OUTCOME_REFUSED && f->answer != ANSWER_NONE ? 0 : asker_client(r->asker);
    count(r, client, how, buf_ok(&text) ? (const char *)text.data : "no memory");
    buf_fini(&text);
}

/* Several timeouts in a row take longer than health may wait. The client may yet get its answer, so this is no error.
 */
void request_count_repeated(const struct request *r, const struct failure *f)
{
    if (f->kind == FAILURE_TIMEOUT)
        count_on_node(r->gw->o.metrics->outcomes, f->node, 0, OUTCOME_FAILED, f->what);
}

/* A client may leave a stream whenever it likes. */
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

/* An HTTP caller waits for the result of an async function as for any other. */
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
