/* hosted_item.h: reads what the module on a node sends to the gateway. It does no I/O and keeps no state. */
#ifndef BEAMGATE_HOSTED_ITEM_H
#define BEAMGATE_HOSTED_ITEM_H

#include "codec/term.h"
#include "net/client_buf.h"

enum item_kind {
    ITEM_FORGET,      /* The numbers of frames begin at 0 again. */
    ITEM_PROBED,      /* It answers a probe. number is 1 if the endpoint is ready, and else 0. */
    ITEM_FRAME,       /* It has type and bytes, and gets the next number. */
    ITEM_REPEAT,      /* It has the number of an earlier frame. */
    ITEM_CREDIT,      /* The client's process has taken so many bytes. */
    ITEM_IDLE,        /* The client's process has handled no frame for the timeout. */
    ITEM_UPGRADED,    /* It has pid, headers and options. */
    ITEM_SESSION,     /* It has the pid of a long-polling session, and the socket's id in bytes. */
    ITEM_RESPONSE,    /* It has the status in number, headers, and the body in bytes. It ends its request. */
    ITEM_UNAVAILABLE, /* Nothing has run, so another node may be asked. It ends its request. */
    ITEM_CLOSE,       /* It has the code in number and the reason in bytes. It ends its request. */
    ITEM_LEAVING      /* The endpoint stops. It ends its request. */
};

/* One element of a batch. Its slices point into the batch. */
struct item {
    enum item_kind kind;
    handle_t id;
    int64_t number; /* It is never negative. */
    enum frame_type type;
    struct slice bytes;
    struct term_pid pid;
    struct slice headers, options; /* These are terms. */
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
    struct slice token;    /* It is safe in a URL, or empty. */
    struct slice messages; /* This is a checked JSON array, or empty. */
};

/* Returns false if the body is no such answer. */
bool poll_reply_read(struct slice body, struct poll_reply *to) MUST_CHECK;
/* Returns the name of the node that a long-polling token of Phoenix names, or SLICE_NONE. The name points into scratch.
 * The signature is not checked: that node does it. */
struct slice session_token_node(struct slice token, struct buf *scratch);

#endif
