/*
 * http_internal.h: a client of the HTTP server, for http_server.c (its states, holding), http_read.c (requests) and
 * http_write.c (responses and streams).
 *
 *   READING --> READING_BODY --> HELD --> STREAMING --> WRITING --> KEPT --> READING
 *                                                          +------> LINGERING
 *
 * The states between READING and WRITING may be skipped, and any may lead to GONE.
 */
#ifndef BEAMGATE_HTTP_INTERNAL_H
#define BEAMGATE_HTTP_INTERNAL_H

#include <time.h>

#include "base/blob.h"
#include "codec/gzip.h"
#include "codec/http_chunks.h"
#include "net/http_server.h"

enum http_state { READING, READING_BODY, HELD, STREAMING, WRITING, LINGERING, KEPT, GONE };

enum { HTTP_USUAL_HEAD = 16 * 1024 }; /* Input up to this size counts against nobody's share. */

/* What is forgotten between two requests of a connection. */
struct http_exchange {
    struct buf head;
    struct buf body;
    struct blob *answer;  /* a body that is written in pieces, or is given back unless the client takes it all */
    struct slice unsent;  /* what the connection has not been given of it */
    struct buf late_head; /* of a compressed body, without its length: it leaves with the first piece */
    struct gzip_writer gzip;
    struct http_chunks chunks;
    size_t scanned;   /* bytes of an unfinished head that have been looked at */
    size_t line;      /* where its last line begins */
    size_t body_len;  /* by Content-Length */
    size_t body_max;  /* of the route */
    size_t largest;   /* piece of a stream since nothing waited */
    size_t swallowed; /* while LINGERING */
    uint64_t mark;    /* how far the client had read when its deadline was set */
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
};

struct http_client {
    struct http_server *server;
    struct conn *conn;
    struct list node;
    enum http_state state;
    struct http_exchange x;
    size_t counted;            /* in the common room for messages */
    struct ip_address address; /* as the connection told it: each request may come from another client */
    uint16_t port;
    bool tls;
    bool seated;   /* the connection itself has its place at the gate; else each request has */
    handle_t held; /* while HELD or STREAMING, and while an answer with give_back is written */
    http_gone_fn *gone;
    http_drained_fn *drained;
    void *gone_ctx;
    uint64_t tag;
    struct timer unread; /* armed while a stream waits for the client */
    struct timer probe;  /* armed while a patient client is held whose input has ended */
    struct list turn;    /* while it waits for the compression of its next piece */
};

struct http_server {
    struct http_options o;
    struct conn_queue reading;
    struct list busy;
    struct list kept; /* between two requests, for longest first */
    uint32_t count;
    struct slots held;
    struct http_client *asking; /* whose request() is running */
    struct buf scratch;         /* what is about to be written */
    struct deflater *deflater;  /* NULL without gzip */
    struct buf packed;          /* the piece that has just been compressed */
    struct deferred compressing;
    uint64_t packed_turn_us; /* the turn of the loop in which */
    size_t packed_bytes;     /* so much has been compressed without waiting */
    time_t date_s;
    char date[40];
    bool keep_none;
};

/* ---- http_server.c ---- */

/* The only way from one state to another. */
void http_enter(struct http_client *c, enum http_state state);
/* Closes the connection, calls gone() if the client is held, and frees it. */
void http_end(struct http_client *c);
/* Counts what the client holds against its address, as long as that is at the gate. */
void http_count(struct http_client *c);
/* Takes that back. It must be called before the place at the gate changes. */
void http_uncount(struct http_client *c);
/* Whether what is counted is within the share of the address. */
bool http_fits(const struct http_client *c);
/* Counts a limit; false in a dry run. */
bool http_refused(const struct http_client *c, enum limit which);
/* Sets the deadline to the time of a limit from now. counted: the limit counts and may be a dry run. */
void http_allow(struct http_client *c, enum limit which, bool counted);
/* Asks what is to become of the request, and does it. The client may be gone afterwards. */
void http_handle(struct http_client *c, const struct http_head *h, bool again);
/* The client in this state, or NULL. */
struct http_client *http_find(const struct http_server *s, handle_t held, enum http_state state);
/* Ends a hold: a client that has waited without its place at the gate takes it again. */
void http_take_seat(struct http_client *c);
/* The response has been written: waits for the next request, or closes in order. It never frees the client. */
void http_finish(struct http_client *c);

/* ---- http_read.c ---- */

/* Both go on with the input that is there. The client may be gone afterwards. */
void http_read_head(struct http_client *c);
void http_read_body(struct http_client *c);
/* Parses the head again, and calls http_handle(). */
void http_handle_stored(struct http_client *c, bool again);

/* ---- http_write.c: none of these frees the client ---- */

void http_answer(struct http_client *c, const struct http_response *res);
/* Answers with these bytes, and closes in order. */
void http_answer_raw(struct http_client *c, const char *response);
/* Sends the bytes with which every response begins, once. A client that has closed its socket answers with a reset. */
void http_probe(struct http_client *c);
/* Compresses and sends the next piece for the client whose `turn` this is. */
void http_compress_next(struct list *turn);
/* Goes on after the connection has sent something, while WRITING or STREAMING. */
void http_wrote(struct http_client *c);

#endif
