/*
 * http_reply.h: reads an HTTP/1.x response as a proxy must (RFC 9112). It is strict: a response whose end two readers
 * could find in two places is refused, since the connection carries other clients' responses afterwards.
 */
#ifndef BEAMGATE_HTTP_REPLY_H
#define BEAMGATE_HTTP_REPLY_H

#include "base/buf.h"
#include "codec/http/http_chunks.h"

enum { HTTP_REPLY_HEAD_MAX = 256 * 1024 };

enum http_reply_framing { HTTP_REPLY_COUNTED, HTTP_REPLY_CHUNKED, HTTP_REPLY_UNTIL_CLOSE };

struct http_reply {
    unsigned status;     /* 100, or 102 to 999 */
    struct slice reason; /* part of the input, possibly empty */
    struct slice route;  /* the value of the header beamgate-route (U-2700): part of the input, or empty */
    int64_t length;      /* the content-length, or -1 without one */
    bool is_event_stream;
    enum http_reply_framing framing;
    /* private from here on */
    uint64_t left;
    struct http_chunks chunks;
};

/* Tells whether a header of that name concerns only one connection, so that a proxy does not pass it on. */
bool http_is_hop_header(struct slice name);

/* Reads one head from the front of *in. to_head says that the request's method was HEAD. On BG_OK the head is taken off
 * *in, and its header lines are appended to `lines`, without content-length, beamgate-route and the headers of the
 * connection. Other results are BG_EMORE, BG_EINVAL, BG_ELIMIT above HTTP_REPLY_HEAD_MAX, and BG_ENOMEM; `lines` may
 * then hold a part. */
int http_reply_head(struct http_reply *r, struct slice *in, bool to_head, struct buf *lines) MUST_CHECK;

/* Takes the body's bytes off *in. *data is what they hold: a part of the input, or the content of `room`, which is
 * overwritten. BG_OK: the body has ended, and *in is what follows it. BG_EMORE: *in is used up. After BG_EINVAL,
 * BG_ELIMIT or BG_ENOMEM, *data is what was well-formed. */
int http_reply_body(struct http_reply *r, struct slice *in, struct buf *room, struct slice *data) MUST_CHECK;

#endif
