/*
 * conn.h: a client's buffered connection, with TLS as an optional layer. It belongs to one owner at a time: the reader
 * of the PROXY header, the TLS handshake, the HTTP server, then perhaps a WebSocket.
 *
 * The owner has one callback. It is called when something may have changed, and looks at the fields to see what. Only
 * conn_await() and conn_queue_drop*() call a callback themselves; what else fails is reported from the loop.
 */
#ifndef BEAMGATE_CONN_H
#define BEAMGATE_CONN_H

#include "base/list.h"
#include "base/timers.h"
#include "codec/tls/tls.h"
#include "loop/poller.h"
#include "net/cpu_share.h"
#include "net/deferred.h"
#include "net/gate.h"

enum { CONN_READ_MAX = 64 * 1024, CONN_BULK_MAX = 256 * 1024, CONN_QUIET_US = 1000000 };

/* What the connections of one loop share. */
struct conns {
    uv_loop_t *loop;
    struct timers *timers;
    struct client_limits *limits;
    struct gate *gate;
    struct deferred leaving;
    struct cpu_shares cpu_shares;
    struct buf sealed; /* what TLS has just encrypted */
    struct buf input;  /* what `in` is during one read of a connection that borrows */
    uint8_t received[CONN_READ_MAX];
    uint8_t opened[TLS_RECORD_MAX];
};

/* Connections that have yet to say something, oldest first. */
struct conn_queue {
    struct list waiting;
    struct list unread;    /* those that have said something, and wait for the CPU before their first read */
    uint32_t count;        /* of both lists */
    uint32_t unread_count; /* these hold no buffer, so LIMIT_PENDING leaves them out */
};

enum conn_failure {
    CONN_FINE,
    CONN_BROKEN,  /* the socket has failed, memory has run out, or conn_abort() was called */
    CONN_BAD_TLS, /* the reason is in the log */
    CONN_LATE,    /* its deadline has passed */
    CONN_CROWDED, /* it was the oldest in a full queue */
    CONN_STOPPED  /* by conn_queue_drop() */
};

struct conn;
typedef void conn_fn(struct conn *c);

struct conn {
    /* set by the owner */
    conn_fn *changed;
    void *owner;
    struct client_source from; /* closing gives back from.at */
    struct buf in;             /* plaintext that has arrived; the owner removes it with conn_consume() */
    /* whether the owner mostly consumes all at once, and keeps no pointer into `in` beyond its callback */
    bool borrows;
    /* whether output is sent while input waits for the CPU, because the owner cannot slow down what it has to send */
    bool sends_while_waiting;
    /* whether a reset is no failure: output is then discarded, and `eof` follows the input that has arrived. Other
     * owners get that input only as long as they want more, and then CONN_BROKEN (W-015). */
    bool outlives_reset;
    struct cpu_waiter cpu; /* its key is CPU_KEY_EXEMPT until the owner knows the client */
    /* read by the owner */
    struct conns *all;
    int fd;
    enum conn_failure failure; /* unless it is CONN_FINE, the owner has to close */
    uint64_t sent, received;   /* bytes that the kernel has taken, and given */
    struct tls_session *tls;   /* NULL without TLS, and before the client's first bytes */
    bool shaking;              /* the TLS handshake is not done */
    bool eof;                  /* nothing follows what `in` holds */
    bool hung_up;              /* the client has ended its side, though not all may have been read */
    bool fin;                  /* our side has been ended, behind all output */
    /* private from here on */
    bool ending, woken, calling, extended, has_borrowed;
    bool has_decrypted;
    bool is_unread;      /* whether it is in queue->unread */
    bool is_aside;       /* whether the TLS session lies in the side heap */
    bool end_seen;       /* whether the poll has told of the client's end */
    bool reset;          /* whether the socket has failed, so that nothing more can be sent or will arrive */
    struct list leaving; /* while it waits for its turn among a crowd that leaves */
    enum limit deadline_limit;
    uint64_t deadline_waited_us;     /* the part of its waits that `deadline` already allows for */
    struct buf early;                /* ciphertext that came before conn_start_tls(), and is not decrypted yet */
    struct tls_context *tls_context; /* NULL without TLS */
    size_t want;
    struct buf out; /* plaintext that waits, from out_at on */
    size_t out_at;
    struct buf wire; /* ciphertext that waits; it goes before out */
    struct buf certificate;
    struct conn_queue *queue;
    struct list node;
    struct timer deadline;
    struct watch watch;
};

/* Everything is borrowed. */
void conns_init(struct conns *all, uv_loop_t *loop, struct timers *ts, struct client_limits *limits, struct gate *gate);
/* Every connection must have been closed. */
void conns_fini(struct conns *all);

/* Takes the non-blocking stream socket fd and from->at, also when it returns NULL for lack of memory. The caller gives
 * it an owner before the loop goes on. */
struct conn *conn_new(struct conns *all, int fd, const struct client_source *from) MUST_CHECK;
/* Closes the socket and drops what waits. No callback follows; the memory lives until the end of the loop's turn. */
void conn_close(struct conn *c);
/* The same with a reset, which frees what the kernel holds for a client that does not read. */
void conn_reset(struct conn *c);
/* The same as conn_close(), but the socket stays open and is returned. */
int conn_detach(struct conn *c) MUST_CHECK;
/* Says whether the socket ends with a reset, however it is closed, even by the death of this process. */
void conn_reset_at_close(const struct conn *c, bool resets);
/* Fails the connection, for an owner that must not close it from where it is. Closing it then sends a reset. */
void conn_abort(struct conn *c);

/* Reads from the socket whenever `in` holds less than so many bytes. One read may go beyond that by a few KiB, or by a
 * TLS record. One read takes at most CONN_READ_MAX, or CONN_BULK_MAX on a plain connection that borrows. */
void conn_want(struct conn *c, size_t bytes);
/* Removes the first n bytes of `in`. An empty buffer holds no memory. */
void conn_consume(struct conn *c, size_t n);
/* Calls the owner from the loop as soon as the socket takes output, so that it goes on with what `in` still holds. */
void conn_wake(struct conn *c);

/* Sends the bytes, and keeps what the kernel does not take. The owner bounds that by conn_unsent(). */
void conn_write(struct conn *c, struct slice bytes);
/* Sends what the kernel takes of the bytes, and returns how many have been dealt with. If these are not all, a few of
 * them wait, so that the owner hears when more can be sent. Nothing may be waiting yet. */
size_t conn_write_some(struct conn *c, struct slice bytes);
/* Ends our side when all has been sent: close_notify with TLS, then FIN. Later writes are ignored. */
void conn_shutdown(struct conn *c);
/* The bytes that wait for the kernel to take them. */
static inline size_t conn_unsent(const struct conn *c)
{
    return c->out.len - c->out_at + c->wire.len;
}

/* Begins to accept TLS; what `in` holds is its beginning. t must outlive the connection. When the handshake is done,
 * `shaking` is false and from.certificate is set. */
void conn_start_tls(struct conn *c, struct tls_context *t);

/* Fails the connection with CONN_LATE at that time, in place of any other deadline. `which` is the limit that counts
 * it, or LIMIT_COUNT for none. In a dry run of the limit the client gets the longest time that can be configured, once.
 * Waits for the CPU are added to the time. */
void conn_deadline(struct conn *c, uint64_t at_us, enum limit which);
/* Takes the connection out of its queue, and removes its deadline. */
void conn_arrived(struct conn *c);
/* These are cpu_waiter_total_us() and cpu_postpone_timeout() for a connection. */
uint64_t conn_waited_us(const struct conn *c);
bool conn_postpone_timeout(const struct conn *c, struct timer *timeout, uint64_t *waited_us) MUST_CHECK;

void conn_queue_init(struct conn_queue *q);
/* Queues the connection until conn_arrived(), with LIMIT_HANDSHAKE from since_us on. Beyond LIMIT_PENDING the oldest
 * fails at once, so whoever only opens connections drives out his own. */
void conn_await(struct conn *c, struct conn_queue *q, uint64_t since_us);
/* Fails all that are queued, at once. */
void conn_queue_drop(struct conn_queue *q);
/* The same for those that have been quiet since they were accepted. */
void conn_queue_drop_quiet(struct conn_queue *q);
/* Tells whether since_us is CONN_QUIET_US ago, and the client has begun nothing: no input waits, not even in the
 * kernel, and no TLS handshake is under way. */
bool conn_is_quiet(const struct conn *c, uint64_t since_us);

#endif
