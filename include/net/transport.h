/*
 * transport.h: the connection between a Phoenix socket and its client. The socket sends frames and receives whole
 * messages; how the bytes travel is up to the transport behind the table of functions: WebSockets (ws_server.c) or long
 * polling (long_poll.c).
 *
 * What all transports have in common is implemented here: frames that a client has not read yet, the limits on them,
 * and the list of clients.
 *
 *   TRANSPORT_NEW --> TRANSPORT_OPEN --> TRANSPORT_CLOSING --> TRANSPORT_BROKEN --> released
 *                            +-----------------------------------^
 */
#ifndef BEAMGATE_TRANSPORT_H
#define BEAMGATE_TRANSPORT_H

#include "base/limit.h"
#include "net/client_buf.h"
#include "net/deferred.h"
#include "net/stop_work.h"

struct gather;
struct phoenix_socket;
struct transport;

/* RFC 6455 section 7.4.1; which cause gets which code: P-070..P-080. */
enum close_code {
    CLOSE_NORMAL = 1000,
    CLOSE_GOING_AWAY = 1001,
    CLOSE_PROTOCOL = 1002,
    CLOSE_ABNORMAL = 1006, /* the connection ends without a close frame, from which clients make this code */
    CLOSE_BAD_UTF8 = 1007,
    CLOSE_POLICY = 1008,
    CLOSE_TOO_BIG = 1009,
    CLOSE_SERVER_ERROR = 1011,
    CLOSE_RESTART = 1012,
    CLOSE_TRY_LATER = 1013
};

/* What each transport implements. */
struct transport_ops {
    const char *name; /* as Phoenix calls it: websocket, longpoll */
    /* Sends the frames in t->out. Called at the end of a loop turn if transport_want_flush() asked for it, and within a
     * turn when much is queued. If the conversation is over, it calls transport_ended(). */
    void (*flush)(struct transport *t, bool turn_ends);
    /* Ends an open conversation with this code, after the queued frames. On return the state is no longer
     * TRANSPORT_OPEN. Asks for a flush, and does not call transport_ended() itself. */
    void (*close)(struct transport *t, enum close_code code);
    /* The client's TCP socket, only for asking the kernel about it; -1 if there is none now. */
    int (*tcp)(const struct transport *t);
    /* The bytes that the client has sent and that still wait to be looked at. NULL if it sends no frames. */
    size_t (*unread)(const struct transport *t);
    /* Tells whether a message of the client has arrived in part. NULL if it sends no frames. */
    bool (*is_receiving)(const struct transport *t);
    /* As close, with any code and a reason. NULL if the transport has neither. */
    void (*close_with)(struct transport *t, unsigned code, struct slice reason);
    /* t->paused has changed. NULL if the transport cannot stop reading. */
    void (*pause)(struct transport *t);
    /* Closes the client if it is still idle, after handlers.idle() has put that off. NULL if it never calls that. */
    void (*close_if_idle)(struct transport *t);
    /* Adds the output that the client may still be reading. NULL if the transport has none. */
    void (*add_work)(const struct transport *t, struct stop_work *work);
    /* See transport_shorten_queue(). NULL if the transport has no connection of its own. */
    void (*shorten_queue)(struct transport *t, bool is_short);
    /* See transport_count_expansion(). NULL if the transport carries no messages that expand. */
    void (*count_expansion)(struct transport *t, size_t bytes);
};

/* What the transport tells the socket: message* ended release. */
struct transport_handlers {
    /* One whole message, valid during the call. Text is not checked for UTF-8. */
    void (*message)(struct phoenix_socket *s, bool binary, struct slice message);
    /* The conversation is over, whoever ended it: nothing more comes in, and nothing can be sent. Never called from
     * within transport_frame_begin() or transport_frame_end(). */
    void (*ended)(struct phoenix_socket *s);
    /* The gateway drains, and asks until the socket has closed its client. patience_ms is that of edge_drain(). Returns
     * true once, when the client counts for a batch. */
    bool (*leave)(struct phoenix_socket *s, uint32_t patience_ms);
    /* The last call. The socket gives back what it holds; its memory belongs to the transport. */
    void (*release)(struct phoenix_socket *s);
    /* A pong with a payload came. Pings and empty pongs are not told. May be NULL. */
    void (*pong)(struct phoenix_socket *s, struct slice payload);
    /* A polling client asks for more, and nothing waits for it: it has read all that it was sent. */
    void (*caught_up)(struct phoenix_socket *s);
    /* The client has sent nothing for its timeout. Returns true to put the close off until ops.close_if_idle(), or
     * until this is asked again after the same time. May be NULL. */
    bool (*idle)(struct phoenix_socket *s, uint32_t timeout_ms);
    /* Returns the client's address as text. May be NULL. */
    struct slice (*address)(const struct phoenix_socket *s);
};

struct transport_options {
    struct timers *timers;
    struct metrics *metrics;
    struct gather *gather; /* told of each message; may be NULL */
    struct client_limits *limits;
    size_t max_buffered_bytes; /* unsent bytes of one client; beyond it the client is closed as too slow */
    size_t max_frame_bytes;    /* one frame, which may be unsent in addition */
    uint64_t max_unread_us;    /* the time a client has to read 64 KiB */
    size_t max_held_bytes;     /* unsent bytes and unfinished messages of all clients */
    struct transport_handlers handlers;
};

/* What the transports of one edge share. */
struct transports {
    struct transport_options o;
    struct client_bufs bufs;
    struct asker others;    /* stands for clients without an asker of their own */
    struct list all;        /* in the order of their ids */
    struct list pending;    /* those to flush at the end of this loop turn */
    struct deferred crowd;  /* those to flush in slices, see transports_fan_out() */
    uint64_t crowd_turn_us; /* the turn of the loop in which such frames were counted */
    uint32_t crowd_frames;
    bool fans_out;
    uint32_t count;
    uint32_t last_id;
};

enum transport_state { TRANSPORT_NEW, TRANSPORT_OPEN, TRANSPORT_CLOSING, TRANSPORT_BROKEN };

/* Why a conversation is over. */
enum transport_end {
    TRANSPORT_LOST,
    TRANSPORT_CLOSED_BY_US,
    TRANSPORT_CLOSED_BY_PEER,
    TRANSPORT_TIMED_OUT,
    TRANSPORT_CRASHED, /* closed by us, since its process in the application has crashed */
    /* With the others, we have closed it for an error. */
    TRANSPORT_REFUSED,
    TRANSPORT_BAD_TEXT,
    TRANSPORT_FRAME_TOO_BIG,
    TRANSPORT_FRAGMENTS_TOO_BIG,
    TRANSPORT_INFLATES_TOO_MUCH
};

/* The first member of each transport's own struct. */
struct transport {
    const struct transport_ops *ops;
    struct transports *shared;
    struct phoenix_socket *socket;
    struct asker *asker;                /* whose share its messages and requests count against; may be NULL */
    struct token_bucket *address_bytes; /* shared by all connections of its address; may be NULL */
    struct client_buf *out;             /* frames that the client has not read yet; NULL if there are none */
    struct list all;
    struct list pending;
    uint32_t id;   /* conn=N in the log; 0 until it is open */
    uint8_t state; /* enum transport_state */
    bool told_ended : 1;
    bool in_crowd : 1;        /* pending is in transports.crowd */
    bool has_only_notice : 1; /* whether `out` holds nothing but notices of a handover or of twins; any other frame
                                 clears it */
    bool paused;
    uint8_t end; /* enum transport_end, from ended() on */
};

/* The options are copied, what they point to is borrowed. */
void transports_init(struct transports *all, const struct transport_options *o);
/* Numbers the clients of this process by a counter that other processes use too. */
void transports_share_ids(_Atomic uint32_t *last_id);
/* Every transport must be gone. */
void transports_fini(struct transports *all);
/* Sends what is queued. Called once per loop turn, before the loop waits. */
void transports_flush(struct transports *all);
/* Asks open clients to leave until max of them count for the batch. Returns how many do. */
uint32_t transports_drain_some(struct transports *all, uint32_t max, uint32_t patience_ms);
/* Closes all open clients with this code, except those that `stays` names, if it is given. Returns how many. */
uint32_t transports_close_all(struct transports *all, enum close_code code,
                              bool (*stays)(const struct phoenix_socket *));
/* While this is on, frames go to many clients. Beyond the first few of a turn they are queued as ever, but written in
 * slices of the loop's time. Any other frame for one of these clients takes them along, so the order stays. */
void transports_fan_out(struct transports *all, bool on);
/* For diagnostics: calls fn for up to max clients with a greater id than after, in order. fn must change nothing. */
typedef void transport_seen_fn(void *ctx, const struct transport *t);
void transports_each_after(const struct transports *all, uint32_t after, uint32_t max, transport_seen_fn *fn,
                           void *ctx);

/* ---- for the socket ---- */

/* The buffer for the payload of the next frame, or NULL if nothing can be sent any more. End or cancel the frame before
 * anything else happens to the transport. */
struct buf *transport_frame_begin(struct transport *t);
/* The buffer of the open frame. */
struct buf *transport_frame_buf(struct transport *t);
void transport_frame_end(struct transport *t, enum frame_type type);
void transport_frame_cancel(struct transport *t);
/* Queues frames that others are sent, too; takes a reference to them. If a frame is open, they are the rest of its
 * message. */
void transport_share(struct transport *t, struct shared_frames *f);
/* Sends what is queued now, and not at the end of the turn: for who writes to many clients, a few at a time. */
void transport_flush(struct transport *t);
/* Sends the queued frames, then closes with this code. Calls ended() before it returns. Does nothing if the
 * conversation is over. */
void transport_close(struct transport *t, enum close_code code);
/* The same with any code that may be sent, and a reason in UTF-8, which is cut to 123 bytes. A transport that cannot
 * send them closes as with CLOSE_NORMAL. */
void transport_close_with(struct transport *t, unsigned code, struct slice reason);
/* Stops reading from the client, or goes on. What has been read is still delivered. The idle timeout starts anew
 * after a pause, and a pause is no part of a flood. */
void transport_pause(struct transport *t, bool paused);
/* Lets the kernel take only little that it cannot send yet, or again as much as it likes (E-7602). */
void transport_shorten_queue(struct transport *t, bool is_short);
/* Counts bytes by which the present message has grown in decoding against the client's rates, as if it had sent them.
 * This may close the transport. */
void transport_count_expansion(struct transport *t, size_t bytes);
/* Bytes of frames that the kernel has not taken yet. */
size_t transport_unsent(const struct transport *t);

/* ---- for the implementations ---- */

/* t is zeroed. */
void transport_init(struct transport *t, struct transports *all, const struct transport_ops *ops);
/* Opens the conversation, and gives it an id. */
void transport_opened(struct transport *t);
/* Hands a whole message to the socket. */
void transport_deliver(struct transport *t, bool binary, struct slice message);
/* t->out, created if need be; NULL if out of memory. */
struct client_buf *transport_out(struct transport *t);
/* The kernel has not taken all that was sent. From now on the client has max_unread_us to read the next 64 KiB, or is
 * closed as too slow. */
void transport_expect_progress(struct transport *t);
/* Tells the socket that the conversation is over, if it does not know yet. */
void transport_ended(struct transport *t);
/* Takes t off all lists, and releases its socket. */
void transport_gone(struct transport *t);

/* Flushes t at the end of this loop turn. */
static inline void transport_want_flush(struct transport *t)
{
    if (t->in_crowd)
        list_remove(&t->pending);
    t->in_crowd = false;
    if (!list_linked(&t->pending))
        list_append(&t->shared->pending, &t->pending);
}

/* Flushes t in a slice of a later turn, unless it is to be flushed anyway. */
void transport_flush_later(struct transport *t);

/* Returns the client's address as text, or SLICE_NONE. */
static inline struct slice transport_address(const struct transport *t)
{
    return t->socket && t->shared->o.handlers.address ? t->shared->o.handlers.address(t->socket) : SLICE_NONE;
}

/* The client has reached a limit: as limit_refuse(). */
static inline bool transport_refused(const struct transport *t, enum limit which)
{
    return limit_refuse(t->shared->o.limits, which, t->id, transport_address(t));
}

#endif
