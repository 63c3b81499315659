/*
 * handover_rule.c: see handover_rule.h.
 *
 * Invariants: within the drain's time, no client moves ahead of its acknowledged calls. A call that would have to wait
 * is not acknowledged while it would keep its client from leaving.
 */
#include "edge/channels/handover_rule.h"

#define LOOK_MIN_US UINT64_C(20000)
#define LOOK_MAX_US UINT64_C(500000)
#define NOTICE_US UINT64_C(3000000)
#define STOP_PATIENCE_US UINT64_C(3000000)

static uint64_t at_most(uint64_t value, uint64_t bound)
{
    return value < bound ? value : bound;
}

static void advance(struct handover_step *step, enum handover_state state)
{
    if (step->state < state)
        step->state = state;
}

static void refuse_requests(struct handover_step *step)
{
    advance(step, handover_is_announced(step->state) ? HANDOVER_CLOSING : HANDOVER_REFUSING);
}

/* --- deadlines ---------------------------------------------------------------------------------------------------- */

static uint64_t patience_end_us(const struct handover_times *t)
{
    return t->begun_us + t->patience_us;
}

/* An application's pushes cannot be refused. So a client that keeps sending them gets the notice when the patience
 * ends, and its last replies are awaited for half as long again. */
static uint64_t last_replies_end_us(const struct handover_times *t)
{
    return patience_end_us(t) + t->patience_us / 2;
}

/* An upgrade's patience is half of the drain's time, and calls that have yet to be sent get all of it. */
static uint64_t unsent_calls_end_us(const struct handover_times *t)
{
    return patience_end_us(t) + t->patience_us;
}

/* A client with a long request is looked at less and less often. */
static uint64_t next_look_us(const struct handover_facts *f)
{
    return f->now_us + at_most(LOOK_MIN_US + (f->now_us - f->times.begun_us) / 16, LOOK_MAX_US);
}

/* --- what a client waits for -------------------------------------------------------------------------------------- */

static bool buffers_pushes(const struct handover_facts *f)
{
    return f->has_application_channels && !f->polls;
}

/* A client that has its times has begun to leave, in an upgrade or because its token has expired. One that polls needs
 * the ports, which the stop closes. */
bool handover_leaves_to_endpoint(const struct handover_facts *f)
{
    bool only_calls = f->has_channels && !f->has_application_channels && !f->has_live_views;
    bool has_times = f->times.patience_us != 0;
    return f->ends_with_endpoint && !only_calls && !has_times && !f->polls;
}

static bool awaits_application(const struct handover_facts *f)
{
    bool is_told = handover_is_announced(f->state) || f->is_application_told;
    return f->awaits_reply && f->now_us < (is_told ? last_replies_end_us(&f->times) : patience_end_us(&f->times));
}

/* If the client moved now, its next calls could overtake the `none` calls that wait here. Another gateway shares no
 * bound with this one, so a stop also waits for those that run. */
static bool awaits_none_calls(const struct handover_facts *f)
{
    if (f->has_expired || handover_is_announced(f->state) || !f->has_calls)
        return false;
    if (f->is_stopping)
        return true;
    return f->now_us < (f->has_unsent_calls ? unsent_calls_end_us(&f->times) : patience_end_us(&f->times));
}

static bool is_busy(const struct handover_facts *f)
{
    return f->awaits_answer || f->has_calls;
}

bool handover_is_work(const struct handover_facts *f)
{
    if (handover_leaves_to_endpoint(f))
        return is_busy(f);
    return !handover_is_announced(f->state) || f->awaits_answer || awaits_application(f);
}

/* --- a client that has its times ---------------------------------------------------------------------------------- */

/* A client that stays for its `none` calls anyway is served, as long as that does not prolong its stay. */
static void lose_patience(const struct handover_facts *f, struct handover_step *step)
{
    if (awaits_none_calls(f) && !f->is_stopping) {
        advance(step, HANDOVER_KEEPING_ORDER);
        step->order_end_us = f->now_us + f->times.patience_us;
    } else {
        refuse_requests(step);
    }
}

static void keep_waiting(const struct handover_facts *f, struct handover_step *step)
{
    if (f->now_us >= patience_end_us(&f->times))
        lose_patience(f, step);
    step->until_us = next_look_us(f);
    bool is_locked_out = f->has_expired && handover_refuses(step->state);
    if (is_locked_out && f->has_application) /* The token guards the application's topics too. */
        step->action =
            f->now_us < last_replies_end_us(&f->times) ? HANDOVER_TELL_APPLICATION : HANDOVER_END_APPLICATION;
}

/* An upgrade's end spares a client that has kept order, so it needs a deadline of its own. A stop's end spares none. */
static bool is_overdue(const struct handover_facts *f)
{
    bool has_deadline = f->times.order_end_us != 0 && !f->is_stopping && !handover_is_announced(f->state);
    return has_deadline && f->now_us >= f->times.order_end_us && !awaits_none_calls(f);
}

static void decide_by_times(const struct handover_facts *f, struct handover_step *step)
{
    /* In a stop, nothing would wait for the reply to a session that has been let go. */
    step->releases_session = f->has_application && !(f->is_stopping && awaits_application(f));
    if (f->now_us < f->times.notice_end_us) {
        step->until_us = f->times.notice_end_us;
    } else if (is_overdue(f)) {
        step->action = HANDOVER_GIVE_UP;
    } else if (f->awaits_answer || awaits_none_calls(f) || awaits_application(f)) {
        keep_waiting(f, step);
    } else if (handover_is_announced(f->state)) {
        step->action = HANDOVER_CLOSE;
    } else {
        advance(step, handover_refuses(step->state) ? HANDOVER_CLOSING : HANDOVER_ANNOUNCED);
        step->action = HANDOVER_ANNOUNCE;
        step->until_us = f->now_us + at_most(f->times.patience_us, NOTICE_US);
    }
}

/* --- a stop ------------------------------------------------------------------------------------------------------- */

static bool streams_are_over(const struct handover_facts *f)
{
    return f->has_stream && f->now_us >= f->stop.end_streams_us;
}

/* Refusals hasten neither a stream's end nor an application's reply, so such clients are served for a while. One that
 * is left to its endpoint awaits no reply, and a late call of it would outlast the drain. */
static bool is_served_in_stop(const struct handover_facts *f)
{
    if (handover_leaves_to_endpoint(f))
        return false;
    if (f->has_stream)
        return f->now_us < f->stop.serve_streams_until_us && !streams_are_over(f);
    return f->has_application;
}

static void begin(const struct handover_facts *f, uint64_t patience_us, struct handover_step *step)
{
    step->action = HANDOVER_BEGIN;
    step->until_us = f->now_us + at_most(patience_us, STOP_PATIENCE_US);
}

/* A client that only calls is closed without a wait: the generated client sends again what has crossed the close. But a
 * client that polls must fetch the notice, and one of an application may have a push on its way. */
static void decide_without_times(const struct handover_facts *f, struct handover_step *step)
{
    bool keeps_stream = f->has_stream && !handover_refuses(step->state);
    bool may_await_reply = f->has_application && (is_busy(f) || f->awaits_reply);
    bool may_be_pushing = f->is_stopping && buffers_pushes(f);
    bool must_fetch_notice = f->polls && f->has_channels && !is_busy(f);
    if (keeps_stream)
        return;
    if (may_await_reply || may_be_pushing) {
        begin(f, f->stop.reply_patience_us, step);
        return;
    }
    refuse_requests(step);
    if (must_fetch_notice || streams_are_over(f)) /* The latter counts for a batch, so streams end at that pace. */
        begin(f, STOP_PATIENCE_US, step);
    else if (!is_busy(f))
        step->action = HANDOVER_CLOSE;
}

static void decide_in_stop(const struct handover_facts *f, struct handover_step *step)
{
    bool needs_no_wait = !is_busy(f) && !f->has_application && !f->polls;
    advance(step, HANDOVER_KEEPING_ORDER);
    if (!is_served_in_stop(f))
        refuse_requests(step);
    step->ends_streams = step->ends_streams || streams_are_over(f);
    if (handover_leaves_to_endpoint(f))
        return;
    if (f->times.patience_us == 0)
        decide_without_times(f, step);
    else if (needs_no_wait)
        step->action = HANDOVER_CLOSE;
    else
        decide_by_times(f, step);
}

struct handover_step handover_decide(const struct handover_facts *f)
{
    struct handover_step step = {.state = f->state, .action = HANDOVER_WAIT, .order_end_us = f->times.order_end_us};
    bool is_kept_from_calling = handover_refuses(f->state) && f->has_refused;
    step.ends_streams = f->has_expired || is_kept_from_calling;
    if (f->is_stopping)
        decide_in_stop(f, &step);
    else
        decide_by_times(f, &step);
    return step;
}
