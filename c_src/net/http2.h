/*
 * http2.h: HTTP/2 by libnghttp2, for http2.c (the connection) and http2_stream.c (its streams). A stream turns its
 * request's head into the text of HTTP/1.1 and such text into its response's head, so the rest of the server reads and
 * writes one form (U-019).
 *
 * Callbacks of the library only note what has happened. Exchanges go on when it has returned, so a request that is
 * reset in the same read never starts (U-033).
 */
#ifndef BEAMGATE_HTTP2_H
#define BEAMGATE_HTTP2_H

#include "http2_memory.h"
#include "http_internal.h"

enum {
    HTTP2_STREAMS_MAX = 100,
    HTTP2_FRAME_HEAD = 9,
    HTTP2_DATA_MAX = TLS_RECORD_MAX - HTTP2_FRAME_HEAD, /* so that a frame fills a record */
    HTTP2_BATCH = 5 * TLS_RECORD_MAX /* size of one write: a whole read from a node, with the heads of its frames */
};

struct http2 {
    struct nghttp2_session *session;
    struct http2_memory memory;
    struct http_exchange *own; /* of the connection */
    struct list streams;       /* all of them */
    struct list waiting;       /* streams whose head is complete, until they may start */
    struct list woken;         /* streams with news */
    struct list ended;         /* streams whose last frame is in the connection's buffer */
    struct list turn;          /* in the server's `multiplexing` */
    struct timer timer;        /* for the idle time, and for the answer to the first GOAWAY */
    uint32_t running;          /* streams that have started, abandoned ones too */
    uint32_t live;             /* streams that are not abandoned */
    uint32_t resets;           /* RST_STREAM frames of the client */
    size_t decoded;            /* bytes of heads in this read */
    enum {
        HTTP2_SERVING,
        HTTP2_WARNED,      /* after the first GOAWAY */
        HTTP2_WARNED_IDLE, /* the same if it had no streams then: new ones wait until the client shows that it stays */
        HTTP2_CLOSING      /* after the GOAWAY that names the last stream */
    } phase;
    int32_t last_before_warning; /* the id of the last stream that came before the first GOAWAY */
    bool serving;                /* within a turn, which ends with a flush */
    bool failed;
};

struct http2_stream {
    struct http_exchange x;
    struct http2 *h2;
    int32_t id;
    struct list node;  /* in `streams` */
    struct list queue; /* in `waiting`, `woken` or `ended` */
    struct client_source from;
    struct buf in;
    struct buf out; /* of the response's body, from out_at on */
    size_t out_at;
    struct buf method, path, authority, cookie; /* until the head is complete */
    struct timer deadline;
    enum limit deadline_limit;
    uint64_t deadline_waited_us; /* for conn_postpone_timeout() */
    uint64_t sent;               /* of the body, since progress was last judged */
    uint64_t acknowledged;       /* by the connection's client at that time */
    enum {
        OUTPUT_HEAD,     /* before the final head of the response is submitted */
        OUTPUT_BODY,     /* with more to come in `out` */
        OUTPUT_LAST,     /* with the rest of the body in `out` */
        OUTPUT_ENDED,    /* last frame made */
        OUTPUT_DELIVERED /* last frame taken by the kernel */
    } output;
    enum {
        STREAM_OPEN,
        STREAM_CLOSED,  /* forgotten by the library */
        STREAM_RELEASED /* holding nothing but its place among the running streams */
    } life;
    bool has_length; /* a content-length in the request */
    bool is_held;    /* a GET or HEAD that waits to see whether it has a body */
    bool started;
    bool eof;
    bool failed;
    bool shares_entry; /* from.at is the connection's, with a hold */
};

/* Until a stream starts, parts of its head are kept apart. */
static inline size_t http2_head_bytes(const struct http2_stream *st)
{
    return st->x.head.len + st->method.len + st->path.len + st->authority.len + st->cookie.len;
}

/* ---- http2.c ---- */

/* Goes on with a connection whose input begins with the preface. The connection may be gone afterwards. */
void http2_begin(struct http_connection *c);
/* Takes the connection's input, lets exchanges go on and sends. The connection may be gone afterwards. */
void http2_changed(struct http2 *h2);
/* The same for the connection whose `turn` this is. */
void http2_on_turn(struct list *turn);
/* Has http2_changed() called soon. */
void http2_schedule(struct http2 *h2);
/* Sends frames as long as the socket takes them, without calling an exchange. */
void http2_flush(struct http2 *h2);
/* Tells the client to use another connection, serves what it has sent until it knows, and then closes. */
void http2_go_away(struct http2 *h2);
/* Ends all streams, and leaves the connection to the caller. NULL is allowed. */
void http2_free(struct http2 *h2);

/* ---- http2_stream.c; see also http_wire.h ---- */

/* Sets the callbacks for streams, whose user data is the struct http2. */
void http2_stream_callbacks(struct nghttp2_session_callbacks *callbacks);
/* Notes a frame of a stream that has been received whole. */
void http2_stream_received(struct http2 *h2, int32_t id, bool is_head, bool is_last);
/* Begins the request of a stream that has waited. The stream may be gone afterwards. */
void http2_stream_start(struct http2_stream *st);
/* Resets the stream unless it is complete, and frees its buffers. `how` is RESPONSE_ABANDONED, or RESPONSE_GONE, with
 * which the stream also leaves the connection. */
void http2_stream_close(struct http2_stream *st, enum response_state how);
/* Says that what has been sent is all of the response, or all that there will be of a broken one. */
void http2_stream_end(struct http2_stream *st);
/* Lets the client send n more bytes, which have been taken out of `in`. */
void http2_stream_give_window(struct http2_stream *st, size_t n);
/* Returns the bytes that the client has taken since the last call: of this stream, or of the connection if only that
 * holds the stream back. acknowledged is the connection's total. */
uint64_t http2_stream_progress(struct http2_stream *st, uint64_t acknowledged);
/* Tells whether the client lets the rest of the stream's output come. */
bool http2_stream_has_window(const struct http2_stream *st);
/* The HTTP/2 halves of their namesakes in http_wire.h. */
void http2_stream_share_entry(struct http2_stream *st);
void http2_stream_unshare_entry(struct http2_stream *st);
void http2_stream_send(struct http2_stream *st, struct slice bytes);
void http2_stream_consume(struct http2_stream *st, size_t n);
void http2_stream_wake(struct http2_stream *st);
void http2_stream_fail(struct http2_stream *st);
void http2_stream_deadline(struct http2_stream *st, uint64_t at_us, enum limit which);

#endif
