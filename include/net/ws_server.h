/*
 * ws_server.h: WebSockets as a transport. The box around libwebsockets: nobody outside it includes that.
 *
 * The HTTP server reads the upgrade request and hands the connection over to ws_adopt().
 */
#ifndef BEAMGATE_WS_SERVER_H
#define BEAMGATE_WS_SERVER_H

#include "codec/http/deflate.h"
#include "net/conn.h"
#include "net/transport.h"

struct ws_server;

struct ws_options {
    uv_loop_t *loop;
    struct cpu_shares *cpu_shares;
    struct transports *transports;
};

/* Limits on a message as it is on the wire, where it may be fragmented and compressed. Each closes with 1009.
 * All zero means that only max_message_bytes applies. */
struct ws_wire_limits {
    uint32_t frame_bytes;      /* This bounds the payload of each frame. */
    uint32_t fragmented_bytes; /* This bounds the sum of the payloads, if there are several frames. */
    uint16_t inflate_ratio;    /* A compressed message may grow so many times, even beyond max_message_bytes. */
    uint8_t limit;             /* the enum limit on the size of a frame; 0 for LIMIT_MESSAGE_BYTES */
};

struct ws_client {
    size_t socket_bytes;        /* size of its transport.socket, which shares the allocation */
    uint32_t max_message_bytes; /* a longer message closes with 1009, P-075 */
    uint32_t idle_timeout_ms;   /* no data for so long closes with 1002, P-079; 0: never */
    struct ws_wire_limits wire;
    enum deflate_offer deflate; /* the offer of compression to accept, W-018 */
};

/* The options are copied, what they point to is borrowed. NULL with a text for the operator when libwebsockets does not
 * start. */
struct ws_server *ws_server_new(const struct ws_options *o, struct err *e) MUST_CHECK;
/* Drops every connection; their memory is freed in the next turn of the loop. Not from a callback. */
void ws_server_free(struct ws_server *ws);

/* A transport for ws_adopt(), or NULL if out of memory. Its socket is zeroed memory: the caller fills it in first. */
struct transport *ws_new(struct ws_server *ws, const struct ws_client *client) MUST_CHECK;
/* Frees a transport that was not adopted; it may be NULL. */
void ws_drop(struct transport *t);

enum { WS_HEADERS_MAX = 16 * 1024 };

/* Takes the connection (also on failure) and answers 101 with the Sec-WebSocket-Accept of key, and with headers:
 * checked lines that each end in CRLF, of WS_HEADERS_MAX bytes at most. From now on the transport frees itself. On
 * failure (BG_ESYS, BG_EINVAL) no handler is called, and the caller still has to ws_drop() it. */
int ws_adopt(struct ws_server *ws, struct transport *t, struct conn *conn, struct slice key,
             struct slice headers) MUST_CHECK;

#endif
