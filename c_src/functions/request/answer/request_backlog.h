/*
 * request_backlog.h: flow control for streams. A stream's backlog buffers the messages that cannot be forwarded yet,
 * for example because the client reads slowly, and credit slows its producer down.
 */
#ifndef BEAMGATE_REQUEST_BACKLOG_H
#define BEAMGATE_REQUEST_BACKLOG_H

#include "../record/request_record.h"

/* The callbacks of a backlog. Either of them may end the request. */
struct backlog_ops {
    void (*pass_on)(struct request *r, struct slice msg);
    go_on_fn *done; /* called when all messages have been forwarded, or with a failure if they cannot be */
};

/* When a node is asked to encode the structs of one stream message, it also encodes those of the next messages in the
 * backlog. This keeps their JSON until they are forwarded. request_structs.c fills and reads it. */
struct encoded_ahead {
    struct buf counts;     /* a uint32_t for each of these messages: the number of its structs */
    size_t passed;         /* offset in `counts` of the next message to be forwarded */
    struct buf json;       /* the JSON array that the node has returned, with one element for each struct */
    struct json_iter next; /* position in `json` of the next message's first struct */
    bool asked;            /* whether the call that will return the array is still running */
    bool one_by_one;       /* whether batching is off for this backlog, because a batch has failed */
};

/* An iterator over the waiting messages. Start with all fields zero. The backlog must not change during the
 * iteration. */
struct backlog_walk {
    const struct block *block;
    size_t at;
};

/* Returns whether a new message of the stream can be forwarded at once, without going through the backlog. */
bool backlog_is_clear(const struct request *r);
/* Appends a message to the backlog. `last` says that it ends the stream. Returns NULL, or a text for the log that says
 * why the message cannot be kept. */
const char *backlog_add(struct request *r, struct slice msg, bool last, const struct backlog_ops *ops) MUST_CHECK;
/* Counts the backlog's memory for its request again. Call this when the buffers of backlog_ahead() have changed. */
void backlog_recount(struct request *r);
/* Returns whether, with `bytes` more, the backlog would still use at most half of its limit and half of its client's
 * memory quota. */
bool backlog_has_room(const struct request *r, size_t bytes);
/* Returns whether the stream's last message is waiting in the backlog. */
bool backlog_has_end(const struct request *r);
/* Sets *msg to the next waiting message, without removing it. Returns false at the end, and at a large message. The
 * request must have a backlog. */
bool backlog_peek(const struct request *r, struct backlog_walk *w, struct slice *msg);
/* Returns the backlog's struct encoded_ahead, which the backlog owns. The request must have a backlog. */
struct encoded_ahead *backlog_ahead(const struct request *r);
/* Forwards some of the waiting messages now, and schedules the rest. The request may have ended afterwards. */
void backlog_send(struct request *r);
void backlog_forget(struct request *r);

/* Returns a reference-counted blob that holds *part, as blob_keep() does. No copy is made if *part lies in the packet
 * or the backlog message that is being delivered. */
struct blob *large_blob(const struct gateway *gw, struct slice *part) MUST_CHECK;

/* ---- credit ---- */

/*
 * The producer of an @expose stream must ask for credit before it sends more, so it runs no faster than its client
 * reads (E-5500).
 */

enum { CREDIT_KEY_COUNT = 2 };

/* Returns whether the request is a stream with flow control, whose producer asks for credit. */
bool credit_applies(const struct request *r);
/* Appends CREDIT_KEY_COUNT map entries for request_info. They tell the producer its initial credit, and that it may
 * send items in batches. */
void credit_put_pairs(const struct request *r, struct buf *out);
/* Call this for a stream message whose turn has come. Grants the credit if the message asks for some, and ignores any
 * other message. Returns BG_OK, or BG_ENOMEM if the grant could not be sent, so that the producer would wait
 * forever. */
int credit_answer(struct request *r, struct slice msg) MUST_CHECK;
/* Call this for a message that has just been added to the backlog. If it asks for credit, that may be granted early,
 * before its turn (E-7600). Returns the same as credit_answer(). */
int credit_note_queued(const struct request *r, struct slice msg) MUST_CHECK;

/* Restores the usual length of the client's send queue, if this stream has shortened it. */
void send_queue_restore(struct request *r);

/* These create and free gateway.backlogs. */
bool backlogs_init(struct gateway *gw) MUST_CHECK;
void backlogs_fini(struct gateway *gw);

#endif
