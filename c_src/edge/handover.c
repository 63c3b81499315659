/*
 * handover.c: moves a client to another worker (P-085), or to a connection with a fresh token (P-086), without failing
 * or losing a request.
 *
 * A request that crosses a close frame cannot be answered. So the client is first told that its channels have failed,
 * which makes it keep new requests until it has joined again. Its pong shows that it has read this. A busy page
 * may send one even later, so a last message tells it that what has no reply has not run. The pong of a client that
 * polls is its next GET. It gets no last message, since its replies can get lost unnoticed (L-043).
 *
 * Invariants: within the drain's time, no client moves ahead of its acknowledged calls. A call that would have to wait
 * is not acknowledged while it would keep its client from leaving.
 */
#include <stdlib.h>

#include "phoenix_internal.h"

#define LOOK_MIN_US UINT64_C(20000)
#define LOOK_MAX_US UINT64_C(500000)
#define PONG_US UINT64_C(3000000)
/* A browser answers a ping before the page has seen the messages in front of it. */
#define SCRIPT_US UINT64_C(100000)
/* A client that polls sends one POST at a time, so a request may be a round trip behind its next GET. */
#define POST_US UINT64_C(500000)
/* Requests that are on their way when a token expires are still served. */
#define EXPIRED_PATIENCE_MS 2000

static const struct slice ping_payload = SLICE_LIT("beamgate:handover");

struct handover {
    struct timer timer;
    struct phoenix_socket *socket;
    uint64_t begun_us;
    uint64_t patience_us;
    uint64_t held_us; /* time for which `none` calls have kept the socket */
    bool announced;
    bool owes_drained; /* whether the gateway's channels get that last message */
    bool told_by_app;  /* whether the application's channels have had their phx_error */
    bool awaits_pong;
    bool keeps_order; /* whether `none` calls have kept the socket beyond the patience */
};

static bool any_channel(const struct phoenix_socket *s, bool (*holds)(const struct request_list *waiting))
{
    for (const struct channel *ch = s->channels; ch; ch = ch->next)
        if (holds(&ch->waiting))
            return true;
    return false;
}

/* Calls without an answer run on without the socket, and a drain waits for them by itself (E-216). */
static bool is_idle(const struct phoenix_socket *s)
{
    return !any_channel(s, gateway_owes_answer) && !(s->extra && s->extra->joining.first);
}

/* The error allows a retry. Only a refusal from now on ends a stream. */
static void refuse_requests(struct phoenix_socket *s)
{
    if (s->closing)
        return;
    s->closing = true;
    for (struct channel *ch = s->channels; ch; ch = ch->next) {
        ch->waiting.closing = true;
        ch->waiting.has_refused = false;
    }
}

static void refuse_waiting_calls(struct phoenix_socket *s)
{
    s->is_leaving = true;
    for (struct channel *ch = s->channels; ch; ch = ch->next)
        ch->waiting.is_leaving = true;
}

bool handover_has_refused(const struct phoenix_socket *s)
{
    for (const struct channel *ch = s->channels; ch; ch = ch->next)
        if (ch->waiting.has_refused)
            return true;
    return false;
}

static bool is_stopping(const struct phoenix_socket *s)
{
    return s->px->streams_end_us != 0;
}

/* The timer is armed already or has just left the heap, so there is room for it. */
static void look_in(struct handover *h, uint64_t us)
{
    timer_arm_in(h->socket->px->timers, &h->timer, us);
}

/* Tells the application's channels, at most once. Returns whether there were any. */
static bool announce_for_application(struct handover *h)
{
    struct phoenix_socket *s = h->socket;
    if (!h->told_by_app && client_guest(s))
        h->told_by_app = s->px->guests->announce_restart(client_guest(s));
    return h->told_by_app;
}

/* Returns false if there is nothing to tell. */
static bool announce(struct handover *h)
{
    struct phoenix_socket *s = h->socket;
    bool has_pings = !client_polls(s);
    bool told_by_app = announce_for_application(h);
    h->announced = true;
    if (!told_by_app && !s->channels)
        return false;
    h->owes_drained = has_pings;
    h->awaits_pong = true;
    look_in(h, h->patience_us < PONG_US ? h->patience_us : PONG_US);
    for (struct channel *ch = s->channels; ch; ch = ch->next)
        channel_announce_restart(ch);
    struct buf *out = has_pings ? transport_frame_begin(s->transport) : NULL;
    if (out) {
        buf_add_slice(out, ping_payload);
        transport_frame_end(s->transport, FRAME_PING);
    }
    return true;
}

/* The application's pushes cannot be refused. So a client that keeps sending them is told to leave when the patience
 * ends, and its replies are awaited for half as long again. */
static bool awaits_application(const struct handover *h, uint64_t waited_us)
{
    const struct phoenix_socket *s = h->socket;
    return client_guest(s) && waited_us < h->patience_us + (h->announced || h->told_by_app ? h->patience_us / 2 : 0) &&
           s->px->guests->awaits_reply(client_guest(s));
}

/* A stream may never end by itself. One that waits for its turn on the channel is found by a later look. */
static void end_streams(struct phoenix_socket *s)
{
    for (struct channel *ch = s->channels; ch; ch = ch->next) {
        if (s->token_expired)
            gateway_streams_expire(&ch->waiting);
        else
            gateway_streams_interrupt(&ch->waiting);
    }
}

/* The token guards the application's topics too. The client is told first, and its last pushes are answered. */
static void leave_application(struct handover *h, uint64_t waited_us)
{
    struct phoenix_socket *s = h->socket;
    struct hosted_client *guest = client_guest(s);
    (void)announce_for_application(h);
    if (!guest || waited_us < h->patience_us + h->patience_us / 2)
        return;
    s->extra->guest = NULL;
    s->px->guests->end(guest);
    transport_pause(s->transport, false);
}

static void close_client(struct phoenix_socket *s)
{
    if (s->token_expired)
        transport_close_with(s->transport, CLOSE_POLICY, SLICE_LIT("token expired"));
    else
        transport_close(s->transport, CLOSE_RESTART);
}

/* If the client moved now, its next calls could overtake the `none` calls that wait here. The patience is half of the
 * drain's time, and calls that have yet to be sent get all of it. Another gateway shares no bound with this one, so a
 * stop also waits for those that run. */
static bool awaits_none_calls(const struct handover *h, uint64_t waited_us)
{
    const struct phoenix_socket *s = h->socket;
    if (s->token_expired || h->announced || s->in_flight == 0)
        return false;
    bool has_waiting_calls = waited_us < 2 * h->patience_us && any_channel(s, gateway_owes_run);
    return is_stopping(s) || waited_us < h->patience_us || has_waiting_calls;
}

/* A socket that stays for its `none` calls anyway is served, as long as that does not prolong its stay. */
static void lose_patience(struct handover *h, bool awaits_none)
{
    if (!awaits_none || is_stopping(h->socket)) {
        refuse_requests(h->socket);
    } else if (!h->keeps_order) {
        h->keeps_order = true;
        h->socket->px->keeping_order++;
        refuse_waiting_calls(h->socket);
    }
}

/* The drain's end spares a socket that has kept order. Like any other, it has one patience for its last answers. */
static bool is_overdue(const struct handover *h, uint64_t waited_us)
{
    return h->keeps_order && !h->announced && waited_us >= h->held_us + h->patience_us;
}

/* A client with a long request is looked at less and less often. */
static void on_look(struct timer *t)
{
    struct handover *h = container_of(t, struct handover, timer);
    struct phoenix_socket *s = h->socket;
    uint64_t waited_us = s->px->timers->now_us - h->begun_us, pause_us = LOOK_MIN_US + waited_us / 16;
    h->awaits_pong = false;
    if (client_guest(s) && s->px->guests->release(client_guest(s)))
        return;
    if (s->token_expired || (s->closing && handover_has_refused(s))) /* Refusals alone cannot make it idle. */
        end_streams(s);
    bool awaits_none = awaits_none_calls(h, waited_us);
    if (awaits_none)
        h->held_us = waited_us;
    if (is_overdue(h, waited_us)) {
        close_client(s);
    } else if (!is_idle(s) || awaits_none || awaits_application(h, waited_us)) {
        if (waited_us >= h->patience_us)
            lose_patience(h, awaits_none);
        if (client_is_locked_out(s))
            leave_application(h, waited_us);
        look_in(h, pause_us < LOOK_MAX_US ? pause_us : LOOK_MAX_US);
    } else if (h->announced || !announce(h)) {
        for (struct channel *ch = s->channels; ch && h->owes_drained; ch = ch->next)
            channel_announce_drained(ch);
        close_client(s);
    }
}

/* A stop does not wait for a pong: the generated client sends again what has crossed the close. */
static void close_at_once(struct phoenix_socket *s)
{
    bool is_announced = s->extra && handover_is_announced(s->extra->handover);
    for (struct channel *ch = s->channels; ch && !client_polls(s); ch = ch->next) {
        if (!is_announced)
            channel_announce_restart(ch);
        channel_announce_drained(ch);
    }
    transport_close(s->transport, CLOSE_RESTART);
}

/* Returns whether it has begun one. Without memory, the drain's next look tries again. */
static bool begin_short_handover(struct phoenix_socket *s, uint64_t patience_us)
{
    if (!client_extra_make(s) || s->extra->handover)
        return false;
    s->extra->handover = handover_new(s, (uint32_t)((patience_us < PONG_US ? patience_us : PONG_US) / 1000));
    return s->extra->handover != NULL;
}

/* The application may owe a reply, or be sent a push while the gateway's calls end. That reply need not ever come, so
 * the client is served meanwhile. */
static bool may_await_application(const struct phoenix_socket *s)
{
    bool is_busy = !is_idle(s) || s->in_flight > 0 || (s->extra && s->extra->handover);
    return client_guest(s) && (is_busy || s->px->guests->awaits_reply(client_guest(s)));
}

/* Refusals do not end a stream, so its client is served for a while. The first refusal then ends the stream. */
bool handover_in_stop(struct phoenix_socket *s)
{
    refuse_waiting_calls(s);
    if (!s->closing && any_channel(s, gateway_has_stream)) {
        if (s->px->timers->now_us < s->px->streams_end_us)
            return false;
        refuse_requests(s);
    }
    if (may_await_application(s))
        return begin_short_handover(s, s->px->reply_patience_us);
    refuse_requests(s);
    if (handover_has_refused(s))
        end_streams(s);
    if (!is_idle(s) || s->in_flight > 0) /* On another gateway, new calls would overtake its `none` calls. */
        return false;
    if (client_polls(s) && s->channels) /* It gets no `drained`, and so must fetch the notice. */
        return begin_short_handover(s, PONG_US);
    close_at_once(s);
    return true;
}

bool handover_keeps_order(const struct phoenix_socket *s)
{
    return s->extra && s->extra->handover && s->extra->handover->keeps_order;
}

struct handover *handover_new(struct phoenix_socket *s, uint32_t patience_ms)
{
    struct handover *h = calloc(1, sizeof(*h));
    if (!h)
        return NULL;
    h->timer.fn = on_look;
    h->socket = s;
    h->begun_us = s->px->timers->now_us;
    h->patience_us = (uint64_t)patience_ms * 1000;
    if (timer_arm_in(s->px->timers, &h->timer, 0) == BG_OK)
        return h;
    free(h);
    return NULL;
}

void handover_expire(struct phoenix_socket *s)
{
    struct handover *h = s->extra->handover;
    log_client("edge", "the client's token has expired", "conn=%u", s->transport->id);
    s->token_expired = true;
    if (h) {
        uint64_t patience_us = s->px->timers->now_us - h->begun_us + (uint64_t)EXPIRED_PATIENCE_MS * 1000;
        h->patience_us = patience_us < h->patience_us ? patience_us : h->patience_us;
        return;
    }
    s->extra->handover = handover_new(s, EXPIRED_PATIENCE_MS);
    if (!s->extra->handover)
        close_client(s);
}

void handover_free(struct handover *h)
{
    if (!h)
        return;
    timer_disarm(h->socket->px->timers, &h->timer);
    h->socket->px->keeping_order -= h->keeps_order;
    free(h);
}

/* The timer runs before the client's next request is read, so a client that asks again at once is found idle too. */
void handover_answered(struct handover *h)
{
    if (h && !h->announced)
        look_in(h, 0);
}

bool handover_take_pong(struct handover *h, struct slice payload)
{
    if (!h || !slice_eq(payload, ping_payload))
        return false;
    if (h->awaits_pong)
        look_in(h, SCRIPT_US);
    h->awaits_pong = false;
    return true;
}

void handover_caught_up(struct handover *h)
{
    if (!h || !h->awaits_pong)
        return;
    h->awaits_pong = false;
    look_in(h, POST_US);
}

bool handover_is_announced(const struct handover *h)
{
    return h && h->announced;
}
