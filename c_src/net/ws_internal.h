/*
 * ws_internal.h: a WebSocket connection, for ws_server.c (libwebsockets, writing, closing) and ws_protocol.c (which
 * knows no socket).
 */
#ifndef BEAMGATE_WS_INTERNAL_H
#define BEAMGATE_WS_INTERNAL_H

#include "net/throttle.h"
#include "net/ws_server.h"

struct ws_conn {
    struct transport t;
    void *wsi; /* struct lws; NULL once lws has let go */
    handle_t bridge;
    struct throttle throttle;
    struct client_buf *in; /* a message that came in pieces; NULL between messages */
    struct timer timer;    /* idle, while held the end of that, and once closing the deadline of the close */
    uint64_t last_rx_us;
    uint32_t max_message_bytes;
    uint32_t idle_timeout_ms : 28;
    bool to_hold : 1;   /* it has sent too much: held from the end of the turn on */
    bool held : 1;      /* it is not read from */
    bool mid_frame : 1; /* the next piece belongs to a frame that has begun */
    bool half_closed : 1;
};
enum { IDLE_TIMEOUT_MAX_MS = (1 << 28) - 1 };

_Static_assert(sizeof(struct ws_conn) <= 184, "with its socket and short texts it fits malloc's 288-byte class");

/* A piece of a message, as it was read. */
struct ws_piece {
    struct slice bytes;
    size_t rest; /* bytes of its frame that are yet to come */
    bool binary;
    bool first;          /* of the message */
    bool final;          /* with it the message is complete */
    const uint8_t *read; /* the buffer that it was read into, of WS_READ bytes; NULL: not known */
};
enum { WS_READ = 4096 };

/* Looks at a piece, and keeps it in c->in unless it is the whole message. Returns 0, or the code to close with. */
int ws_message_take(struct ws_conn *c, const struct ws_piece *p) MUST_CHECK;
/* Appends the request that libwebsockets gets to see. Its answer, the 101, goes to the client. False: the client's key
 * cannot be one. */
bool ws_put_request(struct buf *out, struct slice key) MUST_CHECK;
/* What a peer's close frame with this body is answered with. */
enum close_code ws_close_answer(struct slice body);

#endif
