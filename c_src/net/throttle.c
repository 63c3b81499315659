/*
 * throttle.c: see throttle.h. It reads nothing and holds nobody: the transport does.
 */
#include "net/throttle.h"

#include "net/gate.h"

#define FLOOD_REST_US UINT64_C(1000000) /* half a burst: who needs no more has rested */

enum { UNREAD_FRAMES_MAX = 128 }; /* more than a client has under way that uploads on each of its 100 channels */

/* A client that waits for replies, as an upload does, has few frames under way however long it is held (P-089). A client
 * that polls has no frames: it is judged by its messages alone. */
static bool pushes_on(const struct throttle *th, const struct transport *t, bool too_many_messages)
{
    if (!th->frame_bytes)
        return too_many_messages;
    return t->ops->unread(t) / th->frame_bytes > UNREAD_FRAMES_MAX;
}

/* True when the client has been held so often for so long, without a rest worth the name, that it must go. */
static bool is_flood(struct throttle *th, const struct transport *t, bool too_many_messages)
{
    uint64_t now = t->shared->o.timers->now_us;
    uint32_t now_ms = (uint32_t)(now / 1000) | 1;
    if (!th->flood_since_ms || now > th->let_go_us + FLOOD_REST_US)
        th->flood_since_ms = now_ms;
    if (now_ms - th->flood_since_ms < t->shared->o.limits->value[LIMIT_FLOOD])
        return false;
    th->flood_since_ms = now_ms;
    return pushes_on(th, t, too_many_messages) && transport_refused(t, LIMIT_FLOOD);
}

/* Over one rate or more. The first that is no dry run decides. */
static enum throttle_verdict on_debt(struct throttle *th, const struct transport *t, const uint64_t debt_us[3])
{
    static const enum limit limits[] = {LIMIT_ADDRESS_BYTES, LIMIT_BYTES, LIMIT_MESSAGES};
    for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
        if (debt_us[i] && transport_refused(t, limits[i]))
            return limits[i] != LIMIT_ADDRESS_BYTES && is_flood(th, t, debt_us[2] > 0) ? THROTTLE_CLOSE : THROTTLE_HOLD;
    return THROTTLE_GO;
}

/* A piece of a frame has a price beside its bytes: many small ones are no cheaper than large ones. */
enum throttle_verdict throttle_take(struct throttle *th, const struct transport *t, bool held, size_t len, bool whole)
{
    enum { FRAME_COST = 32 };
    const struct token_rate *rate = t->shared->o.limits->rate;
    uint64_t now_us = t->shared->o.timers->now_us;
    uint32_t cost = (uint32_t)len + FRAME_COST;
    const uint64_t debt_us[] = {
        t->address_bytes ? gate_take_bytes(t->shared->o.limits, t->address_bytes, now_us, cost) : 0,
        token_bucket_take(&th->bytes, &rate[LIMIT_BYTES], now_us, cost),
        whole ? token_bucket_take(&th->messages, &rate[LIMIT_MESSAGES], now_us, 1) : 0,
    };
    if (held || !(debt_us[0] | debt_us[1] | debt_us[2]))
        return THROTTLE_GO;
    return on_debt(th, t, debt_us);
}

uint64_t throttle_debt_us(const struct throttle *th, const struct transport *t)
{
    const struct client_limits *l = t->shared->o.limits;
    uint64_t now = t->shared->o.timers->now_us;
    const struct {
        enum limit which;
        const struct token_bucket *bucket;
    } rates[] = {{LIMIT_MESSAGES, &th->messages}, {LIMIT_BYTES, &th->bytes}, {LIMIT_ADDRESS_BYTES, t->address_bytes}};
    uint64_t most = 0;
    for (size_t i = 0; i < ARRAY_SIZE(rates); i++) {
        bool holds = rates[i].bucket && !l->dry_run[rates[i].which];
        uint64_t debt = holds ? token_bucket_debt_us(rates[i].bucket, &l->rate[rates[i].which], now) : 0;
        most = debt > most ? debt : most;
    }
    return most;
}
