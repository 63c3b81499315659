/*
 * throttle.h: how fast a client may send, on its own and together with the other clients of its address.
 *
 * A client that exceeds a rate is held: nothing is read from it until it is within the rate again. One that exceeds its
 * own rates again and again, and does not wait for replies, is closed as a flood (P-089). The rate of its address never
 * closes it, since others may be behind that.
 */
#ifndef BEAMGATE_THROTTLE_H
#define BEAMGATE_THROTTLE_H

#include "net/transport.h"

/* Embedded in the transport's record of the client, zeroed. */
struct throttle {
    struct token_bucket messages;
    struct token_bucket bytes;
    uint64_t let_go_us;      /* when it was last let go */
    uint32_t flood_since_ms; /* held again and again since then, modulo 2^32; 0: never */
    uint32_t frame_bytes;    /* the size of its larger recent frames; 0: its transport has no frames */
};

enum throttle_verdict { THROTTLE_GO, THROTTLE_HOLD, THROTTLE_CLOSE };

/* Notes that a WebSocket frame with len bytes of payload begins. The estimate follows a larger frame at once and smaller
 * ones slowly, so that the small messages between the chunks of an upload do not count. */
static inline void throttle_note_frame(struct throttle *th, size_t len)
{
    enum { HEAD = 6, DECAY = 64 };
    uint32_t size = len < UINT32_MAX - HEAD ? (uint32_t)len + HEAD : UINT32_MAX;
    uint32_t decayed = th->frame_bytes - th->frame_bytes / DECAY - (th->frame_bytes > 0);
    th->frame_bytes = size > decayed ? size : decayed;
}

/* Counts len bytes from the client; whole: they complete a message. held: the client is held already, or about to be;
 * then the answer is THROTTLE_GO. */
enum throttle_verdict throttle_take(struct throttle *th, const struct transport *t, bool held, size_t len, bool whole);
/* How long until the client and its address are within their rates again; 0: they are. */
uint64_t throttle_debt_us(const struct throttle *th, const struct transport *t);

#endif
