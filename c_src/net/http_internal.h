/*
 * http_internal.h: what the files of the HTTP server share. An HTTP/1 connection uses its own exchange for one request
 * after another; with HTTP/2 each stream has one. "Stream" means nothing else in these files.
 *
 *   request:   HEAD --> BUFFERING --> DONE or TOO_LONG                          for request()
 *              HEAD --> EXPECTING --> AWAITED <--> READABLE --> DONE or MALFORMED   for proxy()
 *   response:  NONE <--> PROBED --> WHOLE
 *                          +--> BODY --> ENDED or BROKEN
 *
 * States may be skipped. Any response may become GONE, that of a proxied stream by way of ABANDONED.
 */
#ifndef BEAMGATE_HTTP_INTERNAL_H
#define BEAMGATE_HTTP_INTERNAL_H

#include <time.h>

#include "base/blob.h"
#include "codec/http/gzip.h"
#include "codec/http/http_chunks.h"
#include "net/http_server.h"
#include "net/unsent_budget.h"

enum request_state {
    REQUEST_HEAD,      /* head incomplete or refused */
    REQUEST_BUFFERING, /* collecting the body for request() */
    REQUEST_EXPECTING, /* the client waiting for 100 before it sends its body */
    REQUEST_AWAITED,   /* the handler waiting for readable() */
    REQUEST_READABLE,  /* the client waiting until the handler reads */
    REQUEST_DONE,      /* no more reading, though a body may be left that the route does not take */
    REQUEST_TOO_LONG,  /* the same, and the route itself refuses the body */
    REQUEST_MALFORMED
};

enum response_state {
    RESPONSE_NONE,
    RESPONSE_PROBED,    /* first bytes of the status line sent */
    RESPONSE_BODY,      /* head sent; the handler writes pieces */
    RESPONSE_WHOLE,     /* the first of three states in which the handler is done, and the client takes the rest */
    RESPONSE_ENDED,     /* last piece written */
    RESPONSE_BROKEN,    /* ended before the end of its body */
    RESPONSE_ABANDONED, /* stream reset; counts until its handler closes the exchange */
    RESPONSE_GONE
};

/* How the client finds the end of the response's body. */
enum http_framing { FRAMING_NO_BODY, FRAMING_LENGTH, FRAMING_CHUNKS, FRAMING_END };

enum {
    HTTP_USUAL_HEAD = 16 * 1024,    /* input that counts against nobody's share */
    HTTP_READ_AT_LEAST = 16 * 1024, /* of a response, in the time that the client has */
    HTTP_GZIP_PIECE = 64 * 1024     /* what is compressed at a time, in about a millisecond */
};
#define HTTP_NO_LENGTH SIZE_MAX

struct http_exchange {
    struct http_server *server;
    struct http_connection *connection;
    struct conn *conn;           /* of the connection */
    struct http2_stream *stream; /* only for http_wire.h; NULL for the connection's own exchange */
    struct client_source *from;  /* the connection's or the stream's, like `in` */
    struct buf *in;
    enum request_state request;
    enum response_state response;
    size_t counted; /* bytes in the common room for messages */
    /* The handler. */
    handle_t handle; /* until the handler is done, or the client has taken an answer with give_back */
    const struct http_exchange_events *events;
    void *ctx;
    uint64_t tag;
    enum http_parking parking;
    bool proxied; /* for proxy(), not request() */
    bool patient; /* see http_server_expect_half_close() */
    /* The request. */
    bool is_head, is_http10;
    bool keep; /* nothing so far against another request on the connection */
    struct buf head;
    struct buf body;
    size_t body_left; /* unread bytes, or HTTP_NO_LENGTH until the body has ended */
    size_t body_max;  /* the route's limit */
    struct http_chunks chunks;
    uint64_t busy_us; /* the time of the handler's last read, or of the response's head */
    /* The response. */
    enum http_framing framing;
    uint64_t left;             /* of the announced length */
    struct blob *answer;       /* a whole body that leaves in pieces, or is given back unless the client takes it all */
    struct slice rest;         /* the part of it that has not been written */
    size_t largest;            /* the largest piece since nothing waited */
    struct timer unread;       /* armed while output waits */
    uint64_t unread_waited_us; /* for conn_postpone_timeout() */
    struct unsent_reader reader;
    struct {
        enum { GZIP_UNWANTED, GZIP_ACCEPTED, GZIP_ON } state;
        struct gzip_writer writer;
        struct buf head;  /* of a whole body, held back until the first piece tells its length */
        struct list turn; /* in the server's `compressing` */
    } gzip;
};

enum connection_state { CONNECTION_BUSY, CONNECTION_IDLE, CONNECTION_LINGERING };

struct http_connection {
    struct list node; /* in the server's `idle` or `busy` */
    enum connection_state state;
    uint64_t since_us;         /* the time of the last change of state */
    struct ip_address address; /* as the connection told it: each request may come from another client */
    uint16_t port;
    bool tls;
    bool admitted;       /* counted at the gate as a connection, and not request by request */
    struct http2 *http2; /* NULL with HTTP/1 */
    /* The rest is for HTTP/1. */
    size_t scanned;     /* bytes of an unfinished head that have been looked at */
    size_t line;        /* the beginning of its last line */
    uint64_t mark;      /* the bytes that the client had acknowledged when its period for reading began */
    struct timer probe; /* armed while a patient client waits whose input has ended */
    struct http_exchange own;
};

struct http_server {
    struct http_options o;
    struct conn_queue reading;
    struct list busy;
    struct list idle;       /* HTTP/1 connections between two requests, for longest first */
    struct list idle_http2; /* the same of HTTP/2 */
    uint32_t count;
    struct slots handles;
    struct http_exchange *asking; /* the exchange whose handler is running */
    struct buf scratch;           /* output that is about to be sent */
    struct buf lines;             /* the headers of a struct http_response */
    struct deflater *deflater;    /* NULL without gzip */
    struct buf packed;            /* the piece that has just been compressed */
    struct buf piece;             /* the last result of http_exchange_read() */
    struct buf frames;            /* of HTTP/2, about to be written */
    struct deferred compressing;
    struct deferred multiplexing; /* HTTP/2 connections that have something to do */
    uint64_t packed_turn_us;      /* the turn of the loop for which packed_bytes counts */
    size_t packed_bytes;          /* input of gzip in that turn */
    time_t date_s;
    char date[40];
    bool draining;
    bool keep_none;
};

/* Tells whether a handler has the exchange, and has not ended its response. */
static inline bool http_is_open(const struct http_exchange *x)
{
    return x->handle != HANDLE_NONE && x->response <= RESPONSE_BODY;
}

/* Tells whether the handler is done, and the client takes the rest of the response. */
static inline bool http_is_ending(const struct http_exchange *x)
{
    return x->response >= RESPONSE_WHOLE && x->response <= RESPONSE_BROKEN;
}

/* Tells whether the handler is told of the next input. */
static inline bool http_awaits_input(const struct http_exchange *x)
{
    return x->request == REQUEST_EXPECTING || x->request == REQUEST_AWAITED;
}

static inline bool http_status_has_body(unsigned status)
{
    return status != 204 && status != 304;
}

/* ---- http_server.c: connections, and the life of an exchange ---- */

/* The only way from one state of a connection to another. */
void http_connection_enter(struct http_connection *c, enum connection_state state);
/* Takes the connection out of the server, and leaves its socket and its memory to the caller. */
void http_connection_remove(struct http_connection *c);
/* Makes *x a new exchange of the connection, or of one of its streams. */
void http_init(struct http_exchange *x, struct http_server *s, struct http_connection *c, struct conn *conn);
/* Goes on after something may have changed. The exchange may be gone afterwards. */
void http_changed(struct http_exchange *x);
/* Asks what is to become of the request, and does it. The exchange may be gone afterwards. */
void http_handle(struct http_exchange *x, const struct http_head *h, bool again);
/* Hands the connection to the handler upgrade(), or sends its refusal. The exchange may be gone afterwards. */
void http_upgrade(struct http_exchange *x, const struct http_head *h);
/* Frees what a parked exchange does not need, and removes its deadline. */
void http_lighten(struct http_exchange *x);
/* Makes the handle stale. */
void http_let_go(struct http_exchange *x);
/* Stops the exchange's timers and counts. */
void http_stop_waiting(struct http_exchange *x);
/* Frees the exchange's buffers. */
void http_fini(struct http_exchange *x);
/* Closes the connection or resets the stream, calls gone() if a handler has the exchange, and frees it. An open proxied
 * stream is only abandoned. */
void http_end(struct http_exchange *x);
/* Counts what the client holds against its address, as long as that is at the gate. */
void http_count(struct http_exchange *x);
/* Takes that back, which must happen before the client's entry at the gate changes. */
void http_uncount(struct http_exchange *x);
/* Tells whether what is counted is within the share of the address. */
bool http_fits(const struct http_exchange *x);
/* Counts a limit. Returns false in a dry run. */
bool http_refused(const struct http_exchange *x, enum limit which);
/* Counts a client at the gate again that was parked without. */
void http_return_to_gate(struct http_exchange *x);

/* ---- http_read.c: after each of these the exchange may be gone ---- */

/* Answers, and returns true, unless the parser's result rc is a head within the limits, or the beginning of one. len is
 * the size of the head so far. */
bool http_refuses_head(struct http_exchange *x, const struct http_head *h, size_t len, int rc);
/* Begins a request whose head, in x->head, has passed that check. */
void http_begin_request(struct http_exchange *x, struct http_head *h);
/* Goes on with the input that is there, while the request is BUFFERING. */
void http_read_body(struct http_exchange *x);
/* Parses the head again, and calls http_handle(). */
void http_handle_stored(struct http_exchange *x, bool again);

/* ---- http_exchange.c ---- */

/* http_changed() for an open exchange. */
void http_exchange_changed(struct http_exchange *x);

/* ---- http_write.c: the one writer, which collects in the server's scratch buffer. ---- */

/* Puts a status line. An empty reason stands for the usual one. */
void http_put_status(struct http_exchange *x, unsigned status, struct slice reason);
/* Puts a final head, and decides the framing and whether the connection is kept. With length_follows the head stays
 * unfinished for http_put_late_length(). */
void http_put_head(struct http_exchange *x, const struct http_exchange_head *head, bool keep, bool length_follows);
/* Finishes such a head. length is -1 if it is still unknown. */
void http_put_late_length(struct http_exchange *x, int64_t length);
/* Puts a piece of the body in the response's framing. A large one is sent at once. */
void http_put_piece(struct http_exchange *x, struct slice piece);
/* Sends what has been put, and the end of the body if the response has no more. */
void http_flush(struct http_exchange *x);
/* Flushes, and watches that the client takes what has to wait. `added` is the size of the piece that was put. */
void http_flush_watched(struct http_exchange *x, size_t added);
/* Tells the budget for unsent output what waits for the client. */
void http_watch_output(struct http_exchange *x);
/* Gives the client a new period in which to take some of what waits. */
void http_expect_progress(struct http_exchange *x);
/* Goes on with an ending response that has been flushed. The exchange may be gone afterwards. */
void http_await_delivery(struct http_exchange *x);
/* Goes on after the connection has sent something. The exchange may be gone afterwards. */
void http_wrote(struct http_exchange *x);
/* Sends the bytes with which every response begins, once. A client that has closed its socket answers with a reset. */
void http_probe(struct http_exchange *x);

/* ---- http_response.c: struct http_response, on top of the writer ---- */

/* Puts the head of a response whose body follows in pieces. */
void http_put_response(struct http_exchange *x, const struct http_response *res);
/* Sends a whole response. The exchange may be gone afterwards. */
void http_answer(struct http_exchange *x, const struct http_response *res);
/* Answers with these bytes, and closes in order. The exchange may be gone afterwards. */
void http_answer_raw(struct http_exchange *x, const char *response);
/* Sends the next piece of x->rest, or queues for that, if the client has taken the last one. */
void http_send_rest(struct http_exchange *x);
/* Sends the next piece for the exchange whose gzip.turn this is, which may be gone afterwards. */
void http_send_on_turn(struct list *turn);

/* ---- http_gzip.c: a filter between handler and writer ---- */

/* Decides whether the response is compressed, and appends the headers that say so. length is -1 if it is unknown. */
void http_gzip_decide(struct http_exchange *x, const struct http_response *res, int64_t length, struct buf *lines);
/* Returns the piece as it is sent, valid until the next call. */
struct slice http_gzip_filter(struct http_exchange *x, struct slice piece, bool last);
/* Tells whether this turn of the loop has time to compress another piece. */
bool http_gzip_has_time(struct http_server *s);

#endif
