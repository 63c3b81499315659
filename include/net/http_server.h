/*
 * http_server.h: clients until they are answered or become WebSockets: reading a request against a deadline, writing its
 * response, closing in order. Who comes here is the entrance's affair.
 *
 * A connection is for one request, unless its response says `keep`. Pipelined requests are answered one after another.
 * With HTTP/2 a "client" is a stream: dropping it resets the stream, and the connection stays.
 */
#ifndef BEAMGATE_HTTP_SERVER_H
#define BEAMGATE_HTTP_SERVER_H

#include "base/asker.h"
#include "base/metrics.h"
#include "base/slots.h"
#include "base/timers.h"
#include "codec/http_head.h"
#include "net/conn.h"

struct http_server;

struct blob;

struct http_response {
    unsigned status;
    const char *content_type; /* NULL: none */
    const char *cache_control; /* NULL: the usual one */
    bool keep;                 /* the connection is for further requests, if this one allows that */
    bool give_back;            /* gone() gets the body if the client has not taken all of it */
    bool verbatim;             /* the headers are an application's: only date, length and connection are added */
    bool compressible;         /* Although it is verbatim, it may be compressed if its headers say that it is JSON. */
    struct buf headers;        /* further lines, each with its end; like body */
    struct buf body;          /* emptied and freed by the server */
    struct blob *large;       /* borrowed; unless NULL it is the body of a whole response, and is kept without a copy */
};

struct http_handlers {
    void *ctx;
    /* Whether the request is for streamed(), in place of body() and request(). It is asked first, and may be NULL. */
    bool (*is_streamed)(void *ctx, const struct http_head *h, const struct client_source *from);
    /* A request has been read: from may be changed to what it tells of the client. 0, or the status to refuse it
     * with. streamed is what is_streamed() has said. */
    unsigned (*identify)(void *ctx, const struct http_head *h, struct client_source *from, bool streamed);
    /* Calls http_exchange_open(), or else the client gets 503. h and from are valid during the call, and
     * http_body_length() of h is not BG_EINVAL. */
    void (*streamed)(void *ctx, const struct http_head *h, const struct client_source *from);
    /* The longest body that is read of this request before request() is called; 0: none is. */
    size_t (*body)(void *ctx, const struct http_head *h);
    /* Whether request() itself refuses this request when its body is too long. It may be NULL. */
    bool (*explains)(void *ctx, const struct http_head *h);
    /* Fills res; or returns true when the client is to become a WebSocket: then upgrade() follows at once. Or it takes
     * http_server_hold(), and what it returns does not matter. again: the request was held, and http_server_resume()
     * has let it go on. */
    bool (*request)(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                    struct http_response *res);
    /* from->at is the callee's. It returns 0 if it has taken conn, whose input begins behind the request head, or else the
     * status that the server refuses the client with. conn is NULL for a stream of HTTP/2, which must be refused. */
    unsigned (*upgrade)(void *ctx, struct conn *conn, const struct http_head *h, struct client_source *from);
};

/* A held client has gone, or has waited until its deadline. unsent: the body of an answer with
 * give_back, valid during the call; else empty. */
typedef void http_gone_fn(void *ctx, uint64_t tag, struct slice unsent);
/* The client of a stream has taken all that had to wait. ctx and tag are those of http_server_hold(). */
typedef void http_drained_fn(void *ctx, uint64_t tag);

struct http_options {
    struct timers *timers;
    struct metrics *metrics;
    struct client_limits *limits; /* LIMIT_HANDSHAKE: from accept to the end of the request head, and again for the response */
    struct gate *gate;
    struct common *messages; /* the room for unfinished messages, which bodies and unread answers share; NULL: no bound */
    size_t max_unsent_bytes; /* of a stream (LIMIT_BUFFERED); 0: no bound */
    uint64_t max_unread_us;  /* of a stream (LIMIT_UNREAD); 0: the time of LIMIT_HANDSHAKE */
    uint64_t keep_alive_us;  /* between two requests; 0: 75 s */
    bool gzip;               /* Responses of the type application/json are compressed for clients that accept it. */
    bool strict;             /* An invalid length is refused on every route, and a route may answer a body that is too long. */
    struct http_handlers handlers;
};

/* The options are copied, what they point to is borrowed. NULL without memory. */
struct http_server *http_server_new(const struct http_options *o) MUST_CHECK;
/* Drops every connection; each frees itself in a later turn of the loop. Not from a callback. NULL is allowed. */
void http_server_free(struct http_server *s);
/* Serves a new client, whose connection is the server's from now on. If its input holds a request, that is handled at once. */
void http_server_adopt(struct http_server *s, struct conn *conn);
/* From within request(): the client waits for http_server_release() or http_server_resume(), as long as its deadline
 * allows. ctx and tag are what gone() is called with, unless it is NULL; the server's handlers hear no more of the client
 * once it has been. HANDLE_NONE without memory. */
handle_t http_server_hold(struct http_server *s, http_gone_fn *gone, void *ctx, uint64_t tag) MUST_CHECK;
/* The held client may wait for as long as it takes, and costs little meanwhile: its request head is forgotten, and without a
 * body it takes no place at the gate. Only for http_server_release(). */
void http_server_hold_long(struct http_server *s, handle_t held);
/* The same, but the body is forgotten too, and the client keeps its place at the gate. */
void http_server_hold_seated(struct http_server *s, handle_t held);
/* From within request(): the end of this client's input does not mean that it has left, as long as it is held for a whole
 * response. If it has closed its socket, gone() is called half a second and a round trip later. */
void http_server_expect_half_close(struct http_server *s);
/* The body of the request that request() is called for, or of a held client's; empty on a stale handle. */
struct slice http_server_body(const struct http_server *s);
struct slice http_server_held_body(const struct http_server *s, handle_t held);
/* Whether the body of the request that request() is called for is too long, and has not been read. This happens only with
 * `strict`, and only to requests for which explains() is true. */
bool http_server_body_is_too_long(const struct http_server *s);
/* Whether the handle is still that of a client. */
bool http_server_holds(const struct http_server *s, handle_t held);
/* Where a held client comes from, until it is released; NULL on a stale handle. */
const struct client_source *http_server_source(const struct http_server *s, handle_t held);
/* Ends the waiting: request() is called again for the same request head. Harmless on a stale handle. */
void http_server_resume(struct http_server *s, handle_t held);
/* Ends the waiting: res NULL makes it a WebSocket (upgrade() is called, with h NULL), else it is answered with *res,
 * whose body stays the caller's. With give_back the handle lives until the client has taken the answer. With res it may be
 * called from within the client's own request(). Harmless on a stale handle. */
void http_server_release(struct http_server *s, handle_t held, const struct http_response *res);

/* Ends the waiting with a response whose body follows in pieces: in chunks, or for HTTP/1.0 until the connection closes.
 * res->body is the first piece, and stays the caller's. The handle lives until http_server_stream_end(), or until gone()
 * is called: the client has left, or reads too slowly. A stream has no deadline while the client keeps up. drained may
 * be NULL. None of the four stream functions calls gone() or drained() itself, and all are harmless on a stale handle. */
void http_server_stream(struct http_server *s, handle_t held, const struct http_response *res, http_drained_fn *drained);
/* Sends a piece, or queues what the socket does not take. A client that lets more than max_unsent_bytes wait beside its
 * largest piece, or that takes less than 16 KiB in max_unread_us, is dropped. */
void http_server_stream_write(struct http_server *s, handle_t held, struct slice piece);
/* The bytes that wait for the client. A writer that can pause does so while this is not 0, until drained() is called. */
size_t http_server_stream_unsent(const struct http_server *s, handle_t held);
/* Ends the body after what is queued. The handle is stale from now on, and no callback follows. */
void http_server_stream_end(struct http_server *s, handle_t held);

/* Drops a client that is held, is streamed to or still takes an answer with give_back: gone() is called. Harmless on a
 * stale handle. */
void http_server_drop(struct http_server *s, handle_t held);
/* Closes the connection that has waited longest for another request. False: there is none. */
bool http_server_make_room(struct http_server *s);
/* The gateway drains: the response of a streamed exchange is the last of its connection, and one without `keep` sends
 * an HTTP/2 client away. */
void http_server_drain(struct http_server *s);
/* Keeps nobody any longer: closes the connections between two requests now, the others after their answer. HTTP/2
 * clients get GOAWAY, and what they have sent until they see it is served. */
void http_server_keep_none(struct http_server *s);
/* Clients that are being read from or answered, or kept. */
uint32_t http_server_count(const struct http_server *s);
/* Answers whoever is at fd with a status and no more, without reading, and closes it. */
void http_refuse(int fd, unsigned status);

#endif
