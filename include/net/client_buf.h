/*
 * client_buf.h: buffers for clients: frames that a client has not read yet, or a message that has not arrived whole. A
 * client has one only while there is something in it, so an idle client costs no buffer. The sum of all is bounded.
 *
 * Frames that many clients are sent (struct shared_frames) exist once; each client's buffer only refers to them.
 */
#ifndef BEAMGATE_CLIENT_BUF_H
#define BEAMGATE_CLIENT_BUF_H

#include "base/asker.h"
#include "base/buf.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "net/unsent_budget.h"

struct transport;

/* The opcodes of RFC 6455. */
enum frame_type {
    FRAME_CONTINUATION = 0,
    FRAME_TEXT = 1,
    FRAME_BINARY = 2,
    FRAME_CLOSE = 8,
    FRAME_PING = 9,
    FRAME_PONG = 10
};

enum { CLIENT_BUF_CHUNK = 64 * 1024 }; /* sent at once, and what a slow client has to read in its time */

struct client_bufs;

/* Whole frames, ready to be sent: a message, or the rest of one that begins differently for each client. A message of more
 * than CLIENT_BUF_CHUNK bytes is fragmented (RFC 6455 section 5.4), so that no client takes more than a piece of it at a
 * time. */
struct shared_frames {
    struct client_bufs *all;
    uint32_t refs;
    size_t len;
    struct shared_frames **home; /* who finds them there has no reference; NULL: nobody */
    struct slice *compressed;    /* each frame as clients with compression get it; NULL until one does */
    uint8_t bytes[];
};

/* How far a buffer has been sent. */
struct send_point {
    size_t own;       /* bytes of b */
    uint32_t shared;  /* shared frames that are done */
    size_t in_shared; /* bytes of the next */
};

struct client_buf {
    struct buf b;
    struct timer deadline; /* for reading more of the frames, or for the rest of the message */
    uint64_t waited_us;    /* of a message, for cpu_postpone_timeout() */
    struct transport *of;
    struct asker *asker; /* whose share it counts against; NULL: nobody's */
    size_t counted;      /* bytes of it that are in client_bufs.kept */
    size_t extra;        /* memory elsewhere that counts with it */
    struct client_buf *next;
    struct unsent_reader reader; /* its client, while that is behind with its output */
    /* Only for frames. b has the client's own; the open one begins at open. */
    struct buf shared; /* struct shared_ref: frames that stand between those of b */
    size_t shared_left; /* their bytes that have not been sent */
    struct send_point sent;
    size_t compressed; /* payload of the next frame that has left already, in compressed pieces */
    size_t open;
    bool frame_open;
    size_t unwritten; /* upper bound of what the kernel has not taken of those sent */
    size_t largest;   /* frame since the buffer was empty: even a fast reader needs time for it */
    uint64_t acked;   /* what the client had acknowledged when the deadline was set */
};

struct client_bufs {
    struct timers *timers;
    struct metrics *metrics;
    struct common kept; /* bytes in all buffers, and of shared frames */
    struct unsent_budget unsent;
    struct buf gathered; /* small frames that leave together */
    struct client_buf *free;
    uint32_t free_count;
};

/* So many bytes more are kept for clients; less is more than SIZE_MAX, and the sum comes out right. */
static inline void client_bufs_keep(struct client_bufs *all, size_t more)
{
    all->kept.used += more;
    all->metrics->value[METRIC_CLIENT_BUFFERED_BYTES] = all->kept.used;
}

void client_bufs_init(struct client_bufs *all, struct timers *ts, struct metrics *m, size_t max_bytes);
/* Every buffer must have been put back. */
void client_bufs_fini(struct client_bufs *all);
/* An empty buffer for up to limit bytes, or NULL if out of memory. */
struct client_buf *client_buf_get(struct client_bufs *all, size_t limit) MUST_CHECK;
/* Puts the buffer at *slot back, and sets *slot to NULL. It may be NULL already. */
void client_buf_put(struct client_bufs *all, struct client_buf **slot);
/* Call it after the buffer has grown or shrunk: brings the sums up to date. */
void client_buf_count(struct client_bufs *all, struct client_buf *cb);

/* Frames are stored as they go over a WebSocket, header first. Between begin and end the payload is appended to b. */
void client_buf_frame_begin(struct client_buf *cb);
/* False if the frame did not fit; it is removed then. */
bool client_buf_frame_end(struct client_buf *cb, enum frame_type type);
/* Frames of one message, or with FRAME_CONTINUATION of the rest of one. With one reference, which is the caller's. NULL if
 * out of memory. */
struct shared_frames *shared_frames_new(struct client_bufs *all, enum frame_type type, struct slice payload) MUST_CHECK;
/* The same in two steps, of which any thread may take the first. Until the second, free() releases the frames. */
struct shared_frames *shared_frames_build(enum frame_type type, struct slice payload) MUST_CHECK;
void shared_frames_count(struct client_bufs *all, struct shared_frames *f);
/* Gives a reference back. NULL is allowed. */
void shared_frames_unref(struct shared_frames *f);
/* Appends shared frames, and takes a reference. An open frame ends, as the beginning of the text whose rest they are.
 * Returns the bytes of the whole message; 0 if out of memory, and nothing of it is there then. */
size_t client_buf_share(struct client_buf *cb, struct shared_frames *f) MUST_CHECK;

/* The compressed form of frame number index, or an empty slice if none is kept. */
struct slice shared_frames_compressed(const struct shared_frames *f, size_t index);
/* Keeps a copy of that form as long as f lives, if there is memory for it. */
void shared_frames_keep_compressed(struct shared_frames *f, size_t index, struct slice frame);
/* Appends a whole frame. first is its first byte: flags and opcode. */
void frame_put(struct buf *out, unsigned first, struct slice payload);

/* A frame that waits in a buffer. */
struct queued_frame {
    struct slice whole, payload;
    unsigned first;               /* its first byte */
    struct shared_frames *shared; /* NULL if it is the client's own */
    size_t index;                 /* its number among those */
};

/* The next frame to send; there must be one. Valid until the buffer changes. */
struct queued_frame client_buf_peek(const struct client_buf *cb);
/* The frames to send next: as many whole ones as fit into most bytes, at least one. Empty if all have been sent. Valid
 * until any buffer is asked again. */
struct slice client_buf_next(struct client_bufs *all, const struct client_buf *cb, size_t most);
/* The first n bytes of them have been sent. */
void client_buf_sent(struct client_buf *cb, size_t n);
/* Tells the budget for unsent output what waits in the buffer. */
void client_buf_watch(struct client_bufs *all, struct client_buf *cb, const struct unsent_ops *ops);
/* Notes the client's progress, and removes what has been sent, if that is most of the buffer. */
void client_buf_compact(struct client_bufs *all, struct client_buf *cb);
/* Forgets the frames that have not been sent. */
void client_buf_drop_unsent(struct client_buf *cb);

/* Bytes that have not been sent. */
static inline size_t client_buf_left(const struct client_buf *cb)
{
    return cb->b.len - cb->sent.own + cb->shared_left;
}

/* Bytes that the client has not read yet, as far as we know. */
static inline size_t client_buf_unsent(const struct client_buf *cb)
{
    return client_buf_left(cb) + cb->unwritten;
}

#endif
