/* hosted_item.h: reads what the module on a node sends to the gateway. It does no I/O and keeps no state. */
#ifndef BEAMGATE_HOSTED_ITEM_H
#define BEAMGATE_HOSTED_ITEM_H

#include "codec/channel/poll_numbers.h"
#include "codec/term/term.h"
#include "net/client_buf.h"

enum item_kind {
    ITEM_FORGET,      /* restart of the frame numbers at 0 */
    ITEM_PROBED,      /* answer to a probe; number is 1 if the endpoint is ready, else 0 */
    ITEM_FRAME,       /* a frame with type and bytes, which gets the next number */
    ITEM_REPEAT,      /* an earlier frame again, by its number */
    ITEM_CREDIT,      /* the number of bytes that the client's process has taken */
    ITEM_IDLE,        /* no frame handled by the client's process within the timeout */
    ITEM_VIEW,        /* the module of a LiveView in bytes, with its channel */
    ITEM_TOO_LARGE,   /* a frame or response above node.max_packet_bytes; the request's end follows */
    ITEM_UPGRADED,    /* with pid, headers and options */
    ITEM_SESSION,     /* with the pid of a long-polling session, and the socket's id in bytes */
    ITEM_RESPONSE,    /* with the status in number, headers, and the body in bytes; ends its request */
    ITEM_UNAVAILABLE, /* nothing has run, so another node may be asked; ends its request */
    ITEM_CLOSE,       /* with the code in number and the reason in bytes; ends its request */
    ITEM_LEAVING,     /* the endpoint stops; ends its request */
    ITEM_LEFT         /* the socket and its channels have ended as the gateway has asked; ends its request */
};

/* One element of a batch. Its slices point into the batch. */
struct item {
    enum item_kind kind;
    handle_t id, channel;
    int64_t number; /* never negative */
    enum frame_type type;
    bool is_crash; /* whether an ITEM_CLOSE comes of a crash of the client's process */
    struct slice bytes;
    struct term_pid pid;
    struct slice headers, options; /* terms */
    struct slice caller;           /* a term in ITEM_UPGRADED and ITEM_SESSION if it was asked for, or empty */
};

/* Reads the next element from checked terms. Returns false if it is none of the above. */
bool item_read(struct term_reader *r, struct item *to) MUST_CHECK;
/* Appends a list of {Name, Value} as header lines, without those that belong to the connection. Returns false if one
 * could not stand in a response. */
bool item_put_headers(struct slice headers, struct buf *out) MUST_CHECK;
/* Returns the number under that key of a map: 0 for infinity, and the fallback if there is none that fits. */
uint32_t item_number(struct slice map, const char *key, uint32_t fallback);
/* Returns the binary or the atom's text under that key of a map, or SLICE_NONE. nil is no text. */
struct slice item_text(struct slice map, const char *key);

/* The JSON body with which Phoenix answers a poll. */
struct poll_reply {
    unsigned status;
    struct slice token;      /* safe in a URL, or empty */
    struct slice messages;   /* a checked JSON array, or empty */
    struct poll_number last; /* of its messages, if the session numbers them */
};

/* Returns false if the body is no such answer. */
bool poll_reply_read(struct slice body, struct poll_reply *to) MUST_CHECK;
/* Returns the name of the node that a long-polling token of Phoenix names, or SLICE_NONE. The name points into scratch.
 * The signature is not checked: that node does it. */
struct slice session_token_node(struct slice token, struct buf *scratch);

#endif
