/*
 * handover.c: moves a client to another gateway (P-083) or worker (P-085), or to a connection with a fresh token
 * (P-086), without failing or losing a request. handover_rule.c decides each step, and this file takes it.
 *
 * A request that crosses a close frame cannot be answered. So the client is first told that its channels have failed,
 * which makes it keep new requests until it has joined again. Its pong shows that it has read this. A busy page
 * may send one even later, so a last message tells it that what has no reply has not run. The pong of a client that
 * polls is its next GET. It gets no last message, since its replies can get lost unnoticed (L-043).
 */
#include <stdlib.h>

#include "phoenix_internal.h"

/* A browser answers a ping before the page has seen the messages in front of it. */
#define SCRIPT_US UINT64_C(100000)
/* A client that polls sends one POST at a time, so a request may be a round trip behind its next GET. */
#define POST_US UINT64_C(500000)
/* Requests that are on their way when a token expires are still served. */
#define EXPIRED_PATIENCE_US UINT64_C(2000000)

static const struct slice ping_payload = SLICE_LIT("beamgate:handover");

/* What a socket has beside its handover_state, once it has deadlines. */
struct handover {
    struct timer timer;
    struct phoenix_socket *socket;
    struct handover_times times;
    bool is_application_told;
};

static void on_look(struct timer *t);

/* --- facts -------------------------------------------------------------------------------------------------------- */

static struct handover *handover_of(const struct phoenix_socket *s)
{
    return s->extra ? s->extra->handover : NULL;
}

static bool any_channel(const struct phoenix_socket *s, bool (*holds)(const struct request_list *waiting))
{
    for (const struct channel *ch = s->channels; ch; ch = ch->next)
        if (holds(&ch->waiting))
            return true;
    return false;
}

static bool has_refused(const struct request_list *waiting)
{
    return waiting->has_refused;
}

/* A twin is no work, since its client subscribes again (F-7413). */
static uint32_t count_twins(const struct phoenix_socket *s)
{
    uint32_t count = 0;
    for (const struct channel *ch = s->channels; ch; ch = ch->next)
        count += gateway_twins(&ch->waiting);
    return count;
}

/* A socket for whose times there was no memory leaves as in a stop. */
static struct handover_facts facts_of(const struct phoenix_socket *s)
{
    const struct handover *h = handover_of(s);
    const struct hosted_client *hosted = client_guest(s);
    const struct app_channels channels = hosted ? s->px->guests->channels(hosted) : (struct app_channels){0};
    return (struct handover_facts){
        .state = s->handover_state,
        .now_us = s->px->timers->now_us,
        .times = h ? h->times : (struct handover_times){0},
        .stop = s->px->stop,
        .is_stopping = phoenix_is_stopping(s->px) || !h,
        .has_expired = s->token_expired,
        .polls = client_polls(s),
        .has_channels = s->channels != NULL,
        .awaits_answer = any_channel(s, gateway_owes_answer) || (s->extra && s->extra->joining.first),
        .has_calls = s->in_flight > count_twins(s),
        .has_unsent_calls = any_channel(s, gateway_owes_run),
        .has_stream = any_channel(s, gateway_has_stream),
        .has_refused = any_channel(s, has_refused),
        .has_application = hosted != NULL,
        .has_live_views = channels.has_live_views,
        .has_application_channels = channels.has_others,
        .ends_with_endpoint = channels.end_with_endpoint,
        .awaits_reply = hosted && s->px->guests->awaits_reply(hosted),
        .is_application_told = h && h->is_application_told,
    };
}

bool handover_keeps_order(const struct phoenix_socket *s)
{
    const struct handover *h = handover_of(s);
    return h && h->times.order_end_us != 0;
}

bool handover_has_work(const struct phoenix_socket *s)
{
    const struct handover_facts facts = facts_of(s);
    return handover_is_work(&facts);
}

bool handover_is_left_to_endpoint(const struct phoenix_socket *s)
{
    const struct handover_facts facts = facts_of(s);
    return handover_leaves_to_endpoint(&facts);
}

bool handover_awaits_turn(const struct phoenix_socket *s)
{
    bool streams_await_batch = !handover_of(s) && any_channel(s, gateway_has_stream);
    return (s->handover_state == HANDOVER_STAYING || streams_await_batch) && !handover_is_left_to_endpoint(s);
}

/* --- actions ------------------------------------------------------------------------------------------------------ */

/* Passes the state on to the channels, whose requests obey it. */
static void enter(struct phoenix_socket *s, enum handover_state state)
{
    bool begins_to_refuse = handover_refuses(state) && !handover_refuses(s->handover_state);
    s->handover_state = state;
    for (struct channel *ch = s->channels; ch; ch = ch->next) {
        ch->waiting.closing = handover_refuses(state);
        if (state == HANDOVER_KEEPING_ORDER || phoenix_is_stopping(s->px))
            ch->waiting.is_leaving = true;
        if (begins_to_refuse) /* Only a refusal from now on ends a stream. */
            ch->waiting.has_refused = false;
    }
}

/* Gives the socket its times. Returns false without memory. */
static bool begin(struct phoenix_socket *s, uint64_t patience_us)
{
    struct handover *h = client_extra_make(s) ? calloc(1, sizeof(*h)) : NULL;
    if (!h)
        return false;
    h->timer.fn = on_look;
    h->socket = s;
    h->times = (struct handover_times){.begun_us = s->px->timers->now_us, .patience_us = patience_us};
    if (timer_arm_in(s->px->timers, &h->timer, 0) != BG_OK) {
        free(h);
        return false;
    }
    s->extra->handover = h;
    if (s->handover_state == HANDOVER_STAYING)
        enter(s, HANDOVER_SERVING);
    return true;
}

/* The timer is armed already or has just left the heap, so there is room for it. */
static void look_at(struct handover *h, uint64_t at_us)
{
    timer_arm(h->socket->px->timers, &h->timer, at_us);
}

/* A stream that waits for its turn on the channel is found by a later look. */
static void end_streams(struct phoenix_socket *s)
{
    for (struct channel *ch = s->channels; ch; ch = ch->next) {
        if (s->token_expired)
            gateway_streams_expire(&ch->waiting);
        else
            gateway_streams_interrupt(&ch->waiting);
    }
}

static void tell_application(struct handover *h)
{
    struct phoenix_socket *s = h->socket;
    if (!h->is_application_told && client_guest(s))
        h->is_application_told = s->px->guests->announce_restart(client_guest(s));
}

static void end_application(struct phoenix_socket *s)
{
    struct hosted_client *hosted = client_guest(s);
    s->extra->guest = NULL;
    s->px->guests->end(hosted);
    transport_pause(s->transport, false);
}

static void close_client(struct phoenix_socket *s)
{
    if (s->token_expired)
        transport_close_with(s->transport, CLOSE_POLICY, SLICE_LIT("token expired"));
    else
        transport_close(s->transport, CLOSE_RESTART);
}

static void close_drained(struct phoenix_socket *s)
{
    for (struct channel *ch = s->channels; ch && !client_polls(s); ch = ch->next) {
        if (!handover_is_announced(s->handover_state))
            channel_announce_restart(ch);
        channel_announce_drained(ch);
    }
    close_client(s);
}

/* A client that has no channel to be told about is closed at once. */
static void announce(struct handover *h, uint64_t until_us)
{
    struct phoenix_socket *s = h->socket;
    bool had_output = transport_unsent(s->transport) > 0 && !s->transport->has_only_notice;
    tell_application(h);
    if (!h->is_application_told && !s->channels) {
        close_client(s);
        return;
    }
    h->times.notice_end_us = until_us;
    for (struct channel *ch = s->channels; ch; ch = ch->next)
        channel_announce_restart(ch);
    struct buf *out = client_polls(s) ? NULL : transport_frame_begin(s->transport);
    if (out) {
        buf_add_slice(out, ping_payload);
        transport_frame_end(s->transport, FRAME_PING);
    }
    s->transport->has_only_notice = !had_output;
}

/* The actions of a socket that has its times. h may be gone afterwards. */
static void go_on(struct handover *h, const struct handover_step *step)
{
    struct phoenix_socket *s = h->socket;
    if (step->order_end_us && !h->times.order_end_us)
        s->px->keeping_order++;
    h->times.order_end_us = step->order_end_us;
    look_at(h, step->until_us);
    if (step->action == HANDOVER_ANNOUNCE) {
        announce(h, step->until_us);
    } else if (step->action == HANDOVER_TELL_APPLICATION) {
        tell_application(h);
    } else if (step->action == HANDOVER_END_APPLICATION) {
        tell_application(h);
        end_application(s);
    }
}

/* Returns whether the socket has been closed or given its times. Without memory, the drain's next look tries again. */
static bool take_step(struct phoenix_socket *s)
{
    const struct handover_facts facts = facts_of(s);
    const struct handover_step step = handover_decide(&facts);
    if (step.releases_session && s->px->guests->release(client_guest(s)))
        return true;
    enter(s, step.state);
    if (step.ends_streams)
        end_streams(s);
    switch (step.action) {
    case HANDOVER_BEGIN:
        return !handover_of(s) && begin(s, step.until_us - facts.now_us);
    case HANDOVER_CLOSE:
        close_drained(s);
        return true;
    case HANDOVER_GIVE_UP:
        close_client(s);
        return true;
    default:
        if (handover_of(s))
            go_on(handover_of(s), &step);
        return false;
    }
}

/* --- events ------------------------------------------------------------------------------------------------------- */

static void on_look(struct timer *t)
{
    (void)take_step(container_of(t, struct handover, timer)->socket);
}

/* A client whose calls are being refused does not wait for its turn, and one that is left to its endpoint has none. */
bool handover_leave(struct phoenix_socket *s, uint32_t patience_ms)
{
    if (handover_is_left_to_endpoint(s))
        return take_step(s);
    bool needs_turn = s->handover_state == HANDOVER_STAYING && client_guest(s) && !any_channel(s, has_refused);
    if (needs_turn && !s->px->guests->take_turn(client_guest(s)))
        return false;
    if (handover_of(s)) { /* It has counted for a batch. */
        if (patience_ms == 0)
            (void)take_step(s);
        return false;
    }
    if (patience_ms > 0 && begin(s, (uint64_t)patience_ms * 1000))
        return true;
    return take_step(s);
}

void handover_dismiss(struct phoenix_socket *s)
{
    if (handover_has_work(s))
        close_client(s);
    else if (handover_is_left_to_endpoint(s))
        enter(s, HANDOVER_REFUSING);
    else
        close_drained(s);
}

void handover_expire(struct phoenix_socket *s)
{
    struct handover *h = handover_of(s);
    log_client("edge", "the client's token has expired", "conn=%u", s->transport->id);
    s->token_expired = true;
    if (h) {
        uint64_t patience_us = s->px->timers->now_us - h->times.begun_us + EXPIRED_PATIENCE_US;
        if (patience_us < h->times.patience_us)
            h->times.patience_us = patience_us;
    } else if (!begin(s, EXPIRED_PATIENCE_US)) {
        close_client(s);
    }
}

void handover_free(struct handover *h)
{
    if (!h)
        return;
    timer_disarm(h->socket->px->timers, &h->timer);
    if (h->times.order_end_us)
        h->socket->px->keeping_order--;
    free(h);
}

/* The timer runs before the client's next request is read, so a client that asks again at once is found idle too. */
void handover_answered(struct handover *h)
{
    if (h && !handover_is_announced(h->socket->handover_state))
        look_at(h, h->socket->px->timers->now_us);
}

/* The client has read the notice. What it has sent until then arrives within crossing_us. */
static void shorten_notice(struct handover *h, uint64_t crossing_us)
{
    uint64_t end_us = h->socket->px->timers->now_us + crossing_us;
    if (end_us >= h->times.notice_end_us)
        return;
    h->times.notice_end_us = end_us;
    look_at(h, end_us);
}

bool handover_take_pong(struct handover *h, struct slice payload)
{
    if (!h || !slice_eq(payload, ping_payload))
        return false;
    shorten_notice(h, SCRIPT_US);
    return true;
}

void handover_caught_up(struct handover *h)
{
    if (h)
        shorten_notice(h, POST_US);
}
