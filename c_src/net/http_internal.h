/*
 * http_internal.h: the connections of the HTTP server and their exchanges, for http_server.c (states, holding),
 * http_read.c (requests), http_write.c (responses), http_exchange.c (streamed exchanges) and HTTP/2.
 *
 *   READING --> READING_BODY --> HELD --> STREAMING --> WRITING --> KEPT --> READING
 *      +--> OPEN -----------------------------------------^  +----> LINGERING
 *            +--> ABANDONED
 *
 * The states between READING and WRITING may be skipped, and any may lead to GONE. An HTTP/1 connection uses its own
 * exchange for one request after another. With HTTP/2 each stream has an exchange, which ends after WRITING, and the
 * connection's own is MULTIPLEXED, KEPT or LINGERING.
 */
#ifndef BEAMGATE_HTTP_INTERNAL_H
#define BEAMGATE_HTTP_INTERNAL_H

#include <time.h>

#include "base/blob.h"
#include "codec/gzip.h"
#include "codec/http_chunks.h"
#include "net/http_exchange.h"

enum http_state {
    READING,
    READING_BODY,
    HELD,
    STREAMING,
    OPEN,
    ABANDONED,
    WRITING,
    MULTIPLEXED,
    LINGERING,
    KEPT,
    GONE
};

enum { HTTP_USUAL_HEAD = 16 * 1024 }; /* Input up to this size counts against nobody's share. */

/* A request and its response. */
struct http_exchange {
    struct http_server *server;
    struct http_connection *connection;
    struct conn *conn;           /* of the connection */
    struct http2_stream *stream; /* NULL for the connection's own exchange */
    struct client_source *from;  /* the connection's or the stream's, like `in` */
    struct buf *in;
    enum http_state state;
    size_t counted; /* in the common room for messages */
    handle_t held;  /* from HELD to ABANDONED, and while an answer with give_back is written */
    http_gone_fn *gone;
    http_drained_fn *drained;
    const struct http_exchange_events *events; /* of a streamed exchange, in place of those two */
    void *ctx;
    uint64_t tag;
    struct timer unread; /* armed while output waits for the client, but for whole responses of HTTP/1 */
    struct timer probe;  /* armed while a patient client waits whose input has ended */
    struct list turn;    /* while it waits for the compression of its next piece */
    struct buf head;
    struct buf body;
    struct blob *answer;  /* a body that is written in pieces, or is given back unless the client takes it all */
    struct slice unsent;  /* what the connection has not been given of it */
    struct buf late_head; /* of a compressed body, without its length: it leaves with the first piece */
    struct gzip_writer gzip;
    struct http_chunks chunks;
    size_t scanned;   /* bytes of an unfinished head that have been looked at */
    size_t line;      /* where its last line begins */
    size_t body_len;  /* by Content-Length; of a streamed exchange what has not been read */
    size_t body_max;  /* of the route */
    size_t largest;   /* piece of a stream since nothing waited */
    size_t swallowed; /* while LINGERING */
    uint64_t mark;    /* how far the client had read when its deadline was set */
    uint64_t left;    /* of the announced length of a streamed exchange's response */
    uint64_t busy_us; /* when that response began, or the request's body ended */
    bool chunked;     /* the request's body */
    bool head_only;   /* the method is HEAD */
    bool old;         /* HTTP/1.0 */
    bool may_keep;    /* the request leaves the connection fit for another */
    bool keep;        /* and its answer wants that */
    bool long_hold;
    bool keeps_seat; /* during that, in place of its body */
    bool streamed;
    bool chunks_out;   /* the response's body is in chunks */
    bool too_long;     /* the request's body has not been read, and the route says so */
    bool accepts_gzip; /* and the server has it */
    bool compressed;   /* the response */
    bool patient;      /* see http_server_expect_half_close() */
    bool probed;       /* the first bytes of the status line have been sent */
    bool shares_seat;  /* from->at is the connection's, with a hold */
    /* The rest is for streamed exchanges. */
    bool is_streamed_request;
    bool reading;    /* the handler waits for readable() */
    bool paused;     /* the handler waits for writable() */
    bool expects;    /* the client waits for 100 before it sends its body */
    bool malformed;  /* the request's body */
    bool has_length; /* the response */
    bool broken;     /* the response ends before its body does */
};

struct http_connection {
    struct list node;
    struct ip_address address; /* as the connection told it: each request may come from another client */
    uint16_t port;
    bool tls;
    bool seated;         /* the connection itself has its place at the gate; else each request has */
    struct http2 *http2; /* NULL with HTTP/1 */
    struct http_exchange own;
};

struct http_server {
    struct http_options o;
    struct conn_queue reading;
    struct list busy;
    struct list kept; /* between two requests, for longest first */
    uint32_t count;
    struct slots held;
    struct http_exchange *asking; /* whose request() is running */
    struct buf scratch;           /* what is about to be written */
    struct deflater *deflater;    /* NULL without gzip */
    struct buf packed;            /* the piece that has just been compressed */
    struct buf piece;             /* what http_exchange_read() has last returned */
    struct buf frames;            /* of HTTP/2, about to be written */
    struct deferred compressing;
    struct deferred multiplexing; /* HTTP/2 connections that have something to do */
    uint64_t packed_turn_us;      /* the turn of the loop in which */
    size_t packed_bytes;          /* so much has been compressed without waiting */
    time_t date_s;
    char date[40];
    bool draining;
    bool keep_none;
};

/* ---- http_server.c ---- */

/* Makes *x a new exchange of the connection, or of one of its streams. */
void http_init(struct http_exchange *x, struct http_server *s, struct http_connection *c, struct conn *conn);
/* Goes on after something may have changed. The exchange may be gone afterwards. */
void http_changed(struct http_exchange *x);
/* Gives a stream without a place at the gate that of its connection, if that has one. */
void http_share_seat(struct http_exchange *x);
/* Gives up the place at the gate. */
void http_leave_gate(struct http_exchange *x);
/* Makes the handle stale. */
void http_let_go(struct http_exchange *x);
/* The only way from one state to another. */
void http_enter(struct http_exchange *x, enum http_state state);
/* Closes the connection or resets the stream, calls gone() if the client is held, and frees the exchange. An OPEN
 * stream is only ABANDONED. */
void http_end(struct http_exchange *x);
/* Counts what the client holds against its address, as long as that is at the gate. */
void http_count(struct http_exchange *x);
/* Takes that back. It must be called before the place at the gate changes. */
void http_uncount(struct http_exchange *x);
/* Whether what is counted is within the share of the address. */
bool http_fits(const struct http_exchange *x);
/* Counts a limit; false in a dry run. */
bool http_refused(const struct http_exchange *x, enum limit which);
/* Asks what is to become of the request, and does it. The client may be gone afterwards. */
void http_handle(struct http_exchange *x, const struct http_head *h, bool again);
/* The client in this state, or NULL. */
struct http_exchange *http_find(const struct http_server *s, handle_t held, enum http_state state);
/* Ends a hold: a client that has waited without its place at the gate takes it again. */
void http_take_seat(struct http_exchange *x);
/* The response has been written: waits for the next request, or closes in order. It frees only a stream. */
void http_finish(struct http_exchange *x);

/* ---- http_read.c ---- */

/* Both go on with the input that is there. The client may be gone afterwards. */
void http_read_head(struct http_exchange *x);
void http_read_body(struct http_exchange *x);
/* Begins the request of a stream whose `head` is complete. The exchange may be gone afterwards. */
void http_read_stream(struct http_exchange *x);
/* Parses the head again, and calls http_handle(). */
void http_handle_stored(struct http_exchange *x, bool again);

/* ---- http_write.c: only http_wrote() and http_compress_next() may free the exchange ---- */

void http_answer(struct http_exchange *x, const struct http_response *res);
/* Answers with these bytes, and closes in order. */
void http_answer_raw(struct http_exchange *x, const char *response);
/* Sends the bytes with which every response begins, once. A client that has closed its socket answers with a reset. */
void http_probe(struct http_exchange *x);
/* Compresses and sends the next piece for the client whose `turn` this is. */
void http_compress_next(struct list *turn);
/* Goes on after the connection has sent something, while WRITING, STREAMING or OPEN. */
void http_wrote(struct http_exchange *x);
/* Puts a status line into the scratch buffer. An empty reason stands for the usual one. */
void http_put_status(struct http_exchange *x, unsigned status, struct slice reason);
/* Puts the head of a streamed exchange's final response there. x->keep and x->chunks_out have been decided. */
void http_put_head(struct http_exchange *x, const struct http_exchange_head *head);
/* Sends the scratch buffer and then a piece of the body, and watches that the client takes them. */
void http_send_piece(struct http_exchange *x, struct slice piece);
/* Sends the last piece of a body that came in pieces, and makes the handle stale. */
void http_send_last(struct http_exchange *x, struct slice piece);

/* ---- http_exchange.c ---- */

/* http_changed() for an OPEN exchange. */
void http_exchange_changed(struct http_exchange *x);
/* Whether the end of an OPEN exchange's input comes so late that it means that the client has left. */
bool http_exchange_ends_late(const struct http_exchange *x);

#endif
