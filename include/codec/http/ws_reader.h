/*
 * ws_reader.h: reads the frames of a WebSocket client (RFC 6455 section 5) where libwebsockets cannot, because they do
 * not come straight from a socket. It does no I/O and keeps no bytes.
 */
#ifndef BEAMGATE_WS_READER_H
#define BEAMGATE_WS_READER_H

#include "base/base.h"

enum { WS_RSV1 = 0x40 };

/* A piece of a message, or a whole control frame. libwebsockets hands up the same. */
struct ws_piece {
    struct slice bytes;
    size_t rest;       /* bytes of the frame that are yet to come */
    unsigned control;  /* opcode of a close, a ping or a pong; 0 for a piece of a message */
    unsigned reserved; /* RSV bits of the frame, at their place in the first byte */
    bool binary;
    bool first; /* first piece of its message */
    bool final; /* last piece of its message */
};

/* All zero at the start. */
struct ws_reader {
    uint64_t rest;
    uint8_t mask[4]; /* rotated, so that mask[0] belongs to the next byte of the payload */
    uint8_t head;    /* first byte of the current frame */
    bool in_message, binary;
};

/* Reads the next piece from the front of len bytes, and unmasks it where it lies. A piece is empty only if its frame
 * is. Returns how many bytes it has used; 0 if it needs more, which is never so with 131 bytes; or BG_EINVAL if the
 * frame breaks the protocol (P-077). The RSV bits of a message are left to the caller, who knows the extensions. */
long ws_reader_next(struct ws_reader *r, uint8_t *data, size_t len, struct ws_piece *piece) MUST_CHECK;

#endif
