/* request_backlog.h: the messages of a stream that wait for their turn, or for the client. */
#ifndef BEAMGATE_REQUEST_BACKLOG_H
#define BEAMGATE_REQUEST_BACKLOG_H

#include "request_record.h"

/* Whom a backlog calls. Both may end the request. */
struct backlog_ops {
    void (*pass_on)(struct request *r, struct slice msg);
    go_on_fn *done; /* All has been passed on, or it cannot be. */
};

/* The JSON of the structs in the first messages of a backlog, which the node has encoded together with an earlier
 * piece's. request_structs.c fills and reads it. */
struct encoded_ahead {
    struct buf counts;     /* For each of these messages a uint32_t says how many structs it has. */
    size_t passed;         /* So many bytes of counts belong to messages that have left. */
    struct buf json;       /* This is the node's array, */
    struct json_iter next; /* and this stands at the next message's first struct. */
    bool asked;            /* The call that brings the array is under way. */
    bool one_by_one;       /* Such a call has failed, so each piece of this backlog gets its own. */
};

/* A walk over the messages that wait, which begins all zero. The backlog must not change meanwhile. */
struct backlog_walk {
    const struct block *block;
    size_t at;
};

void backlogs_init(struct gateway *gw);
/* Whether a message of the stream may be passed on now, without waiting in the backlog. */
bool backlog_is_clear(const struct request *r);
/* Keeps a message until its turn comes; last: the stream ends with it. Returns NULL, or for the log why it cannot. */
const char *backlog_add(struct request *r, struct slice msg, bool last, const struct backlog_ops *ops) MUST_CHECK;
/* Returns the bytes of memory that it takes. There must be one. */
size_t backlog_weight(const struct request *r);
/* Whether so many bytes more would leave half of its limit free, and half of its asker's share. */
bool backlog_has_room(const struct request *r, size_t bytes);
/* Whether it holds the stream's last message. */
bool backlog_has_end(const struct request *r);
/* Steps to the next message that waits. Returns false at the end, and at a large one. There must be a backlog. */
bool backlog_peek(const struct request *r, struct backlog_walk *w, struct slice *msg);
/* There must be a backlog, which owns the result. */
struct encoded_ahead *backlog_ahead(const struct request *r);
/* Passes on some of what waits, and the rest later. The request may have ended afterwards. */
void backlog_send(struct request *r);
void backlog_forget(struct request *r);

#endif
