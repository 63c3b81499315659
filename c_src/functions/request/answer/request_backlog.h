/* request_backlog.h: the messages of a stream that wait for their turn, or for the client. */
#ifndef BEAMGATE_REQUEST_BACKLOG_H
#define BEAMGATE_REQUEST_BACKLOG_H

#include "../record/request_record.h"

/* Whom a backlog calls. Both may end the request. */
struct backlog_ops {
    void (*pass_on)(struct request *r, struct slice msg);
    go_on_fn *done; /* called when all has been passed on, or cannot be */
};

/* The JSON of the structs in the first messages of a backlog, which the node has encoded together with an earlier
 * piece's. request_structs.c fills and reads it. */
struct encoded_ahead {
    struct buf counts;     /* a uint32_t for each of these messages: the number of its structs */
    size_t passed;         /* bytes of counts that belong to messages that have left */
    struct buf json;       /* the node's array */
    struct json_iter next; /* position of the next message's first struct in it */
    bool asked;            /* whether the call that brings the array is under way */
    bool one_by_one;       /* one call for each piece of this backlog, since such a call has failed */
};

/* The producer's requests for credit, in bytes. request_credit.c keeps this account. */
struct credit_account {
    uint64_t queued; /* what the requests in the backlog ask for */
    uint64_t owed;   /* what has not been granted yet; less than queued after early credit */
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
/* Returns the bytes of its messages, which max_stream_backlog_bytes limits. There must be one. */
size_t backlog_bytes(const struct request *r);
/* Whether so many bytes more would leave half of its limit free, and half of its asker's share. */
bool backlog_has_room(const struct request *r, size_t bytes);
/* Whether it holds the stream's last message. */
bool backlog_has_end(const struct request *r);
/* Steps to the next message that waits. Returns false at the end, and at a large one. There must be a backlog. */
bool backlog_peek(const struct request *r, struct backlog_walk *w, struct slice *msg);
/* The request must have a backlog, which owns the result. */
struct encoded_ahead *backlog_ahead(const struct request *r);
/* The same holds for this one. */
struct credit_account *backlog_credit(const struct request *r);
/* Passes on some of what waits, and the rest later. The request may have ended afterwards. */
void backlog_send(struct request *r);
void backlog_forget(struct request *r);

#endif
