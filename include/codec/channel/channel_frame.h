/*
 * channel_frame.h: the Phoenix channel serializers V1 and V2 (P-020..P-039), text and binary, as
 * slices in and bytes out. Knows no socket and no policy.
 */
#ifndef BEAMGATE_CHANNEL_FRAME_H
#define BEAMGATE_CHANNEL_FRAME_H

#include "codec/json/json.h"

enum serializer {
    SERIALIZER_V1,
    SERIALIZER_V2,
    SERIALIZER_OWN, /* an application's own, which nothing here reads or writes (H-057) */
    SERIALIZER_TOON /* V2 with TOON for JSON; the functions here do not take it, since the edge converts whole frames */
};

/* One message from a client. For text frames every field is the raw JSON of that element (strings
 * with their quotes; refs may be any JSON value, P-025). For binary frames (P-030) the four names are
 * bare bytes and payload is the data. A missing V1 join_ref is the raw text null. Beyond json_limits.max_payload, payload is
 * SLICE_NONE and unread has its bytes. */
struct channel_frame {
    bool binary;
    struct slice join_ref;
    struct slice ref;
    struct slice topic;
    struct slice event;
    struct slice payload;
    struct slice unread; /* the unchecked bytes of a payload that is too long, to the end of the message; else empty */
    struct json_members members; /* of the payload; whole only where a V2 text frame has an object of not too many */
};

/* Parses one whole message. BG_EINVAL: the socket closes with 1011 (P-070); BG_ELIMIT likewise. */
int channel_frame_parse(enum serializer v, bool binary_opcode, struct slice message, const struct json_limits *lim,
                        struct channel_frame *f, struct err *e) MUST_CHECK;
/* Brings the names into one form: raw JSON, and the topic without needless escapes, so that comparing bytes compares
 * topics. Only binary frames and topics with escapes need any work; then names lie in scratch, until its next use.
 * BG_ENOMEM. */
int channel_frame_normalize(struct channel_frame *f, struct buf *scratch) MUST_CHECK;

/* Writers. join_ref, ref and topic are raw JSON; event is bare text. frame_put_push_head writes
 * everything up to the payload, the caller appends one JSON value, and frame_put_push_tail closes.
 * join_ref of raw text null with ref null makes a broadcast (P-023, P-024). */
void frame_put_push_head(struct buf *out, enum serializer v, struct slice join_ref, struct slice ref, struct slice topic,
                         struct slice event);
void frame_put_push_tail(struct buf *out, enum serializer v, struct slice topic);
/* A whole phx_reply; response is raw JSON (P-023, P-024). */
void frame_put_reply(struct buf *out, enum serializer v, struct slice join_ref, struct slice ref, struct slice topic,
                     const char *status, struct slice response);
/* A binary broadcast (P-033); names are bare bytes. BG_ELIMIT when a name is over 255 bytes (C-57): nothing is written. */
int frame_put_binary_broadcast(struct buf *out, struct slice topic, struct slice event, struct slice data) MUST_CHECK;

#endif
