/*
 * http_server.h: clients until they are answered or become WebSockets: reading a request against a deadline, writing its
 * response, closing in order. Who comes here is the entrance's affair.
 *
 * A connection is for one request, unless its response says `keep`: long polling has thousands of requests on each.
 */
#ifndef BEAMGATE_HTTP_SERVER_H
#define BEAMGATE_HTTP_SERVER_H

#include <uv.h>

#include "base/asker.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "codec/http_head.h"
#include "net/gate.h"

struct http_server;

struct http_response {
    unsigned status;
    const char *content_type; /* NULL: none */
    const char *cache_control; /* NULL: the usual one */
    bool keep;                 /* the connection is for further requests, if this one allows that */
    bool give_back;            /* gone() gets the body if the client has not taken all of it */
    struct buf headers;        /* further lines, each with its end; like body */
    struct buf body;          /* emptied and freed by the server */
};

struct http_handlers {
    void *ctx;
    /* A request has been read: from may be changed to what it tells of the client. 0, or the status to refuse it
     * with. */
    unsigned (*identify)(void *ctx, const struct http_head *h, struct client_source *from);
    /* The longest body that is read of this request before request() is called; 0: none is. */
    size_t (*body)(void *ctx, const struct http_head *h);
    /* Fills res; or returns true when the client is to become a WebSocket: then upgrade() follows at once. Or it takes
     * http_server_hold(), and what it returns does not matter. again: the request was held, and http_server_resume()
     * has let it go on. */
    bool (*request)(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                    struct http_response *res);
    /* fd is the callee's, non-blocking; nothing behind the request head has been read from it. So is from->at. */
    void (*upgrade)(void *ctx, int fd, const struct http_head *h, struct client_source *from);
};

/* A held client has gone, or has waited until its deadline. unsent: the body of an answer with
 * give_back, valid during the call; else empty. */
typedef void http_gone_fn(void *ctx, uint64_t tag, struct slice unsent);

struct http_options {
    uv_loop_t *loop;
    struct timers *timers;
    struct metrics *metrics;
    struct client_limits *limits; /* LIMIT_HANDSHAKE: from accept to the end of the request head, and again for the response */
    struct gate *gate;
    struct common *messages; /* the room for unfinished messages, which bodies and unread answers share; NULL: no bound */
    struct http_handlers handlers;
};

/* The options are copied, what they point to is borrowed. NULL without memory. */
struct http_server *http_server_new(const struct http_options *o) MUST_CHECK;
/* Drops every connection; each frees itself in a later turn of the loop. Not from a callback. NULL is allowed. */
void http_server_free(struct http_server *s);
/* Serves a new client on the stream socket fd, which is the server's from now on, as is from->at: one request. */
void http_server_adopt(struct http_server *s, int fd, const struct client_source *from);
/* From within request(): the client waits for http_server_release() or http_server_resume(), as long as its deadline
 * allows. ctx and tag are what gone() is called with, unless it is NULL; the server's handlers hear no more of the client
 * once it has been. HANDLE_NONE without memory. */
handle_t http_server_hold(struct http_server *s, http_gone_fn *gone, void *ctx, uint64_t tag) MUST_CHECK;
/* The held client may wait for as long as it takes, and costs little meanwhile: its request head is forgotten, and without a
 * body it takes no place at the gate. Only for http_server_release(). */
void http_server_hold_long(struct http_server *s, handle_t held);
/* The body of the request that request() is called for, or of a held client's; empty on a stale handle. */
struct slice http_server_body(const struct http_server *s);
struct slice http_server_held_body(const struct http_server *s, handle_t held);
/* Whether the handle is still that of a client. */
bool http_server_holds(const struct http_server *s, handle_t held);
/* Where a held client comes from, until it is released; NULL on a stale handle. */
const struct client_source *http_server_source(const struct http_server *s, handle_t held);
/* Ends the waiting: request() is called again for the same request head. Harmless on a stale handle. */
void http_server_resume(struct http_server *s, handle_t held);
/* Ends the waiting: res NULL makes it a WebSocket (upgrade() is called, with h NULL), else it is answered with *res,
 * whose body stays the caller's. With give_back the handle lives until the client has taken the answer. Harmless on a stale
 * handle. */
void http_server_release(struct http_server *s, handle_t held, const struct http_response *res);
/* Drops a client that is held or still takes an answer with give_back: gone() is called. Harmless on a stale handle. */
void http_server_drop(struct http_server *s, handle_t held);
/* Closes the connection that has waited longest for another request. False: there is none. */
bool http_server_make_room(struct http_server *s);
/* Keeps nobody any longer: closes the connections between two requests now, the others after their answer. */
void http_server_keep_none(struct http_server *s);
/* Clients that are being read from or answered, or kept. */
uint32_t http_server_count(const struct http_server *s);
/* Answers whoever is at fd with a status and no more, without reading, and closes it. */
void http_refuse(int fd, unsigned status);

#endif
