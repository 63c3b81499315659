/*
 * liveness.c: whether a client is still there (E-9513). See phoenix_internal.h.
 *
 * A phone that loses its network leaves its socket open until a heartbeat is missed. A pong shows that the client
 * reads. No timeout stands in for it: a client that does not answer stays in doubt until its socket ends.
 */
#include "phoenix_internal.h"

/* Long enough for each call that waits for the pong to see it, since those look four times a second. */
enum { PONG_VALID_US = 500 * 1000 };

static const struct slice ping_payload = SLICE_LIT("beamgate:liveness");

static bool send_ping(struct phoenix_socket *s)
{
    struct buf *out = transport_frame_begin(s->transport);
    if (!out)
        return false;
    buf_add_slice(out, ping_payload);
    transport_frame_end(s->transport, FRAME_PING);
    return true;
}

enum liveness liveness_ask(struct phoenix_socket *s)
{
    if (client_polls(s) || !client_extra_make(s))
        return LIVENESS_UNKNOWN;
    struct liveness_probe *probe = &s->extra->probe;
    if (s->px->timers->now_us < probe->valid_until_us)
        return LIVENESS_SHOWN;
    if (!probe->awaits_pong)
        probe->awaits_pong = send_ping(s);
    return probe->awaits_pong ? LIVENESS_ASKED : LIVENESS_UNKNOWN;
}

bool liveness_take_pong(struct phoenix_socket *s, struct slice payload)
{
    if (!s->extra || !s->extra->probe.awaits_pong || !slice_eq(payload, ping_payload))
        return false;
    s->extra->probe = (struct liveness_probe){.valid_until_us = s->px->timers->now_us + PONG_VALID_US};
    return true;
}
