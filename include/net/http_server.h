/*
 * http_server.h: clients until they are answered or become WebSockets: reading a request against a deadline, writing its
 * response, closing in order. Who comes here is the entrance's affair.
 *
 * A connection is for one request, unless its response says `keep`. Pipelined requests are answered one after another.
 * With HTTP/2 a "client" is a stream: dropping it resets the stream, and the connection stays. A handler that does not
 * answer at once uses http_exchange.h.
 */
#ifndef BEAMGATE_HTTP_SERVER_H
#define BEAMGATE_HTTP_SERVER_H

#include "base/asker.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "codec/http/http_head.h"
#include "net/conn.h"
#include "net/http_exchange.h"
#include "net/stop_work.h"

struct http_handlers {
    void *ctx;
    /* May change the path of a head that has just been parsed, before any other handler sees it. It may be NULL. */
    void (*rewrite)(void *ctx, struct http_head *h, const struct client_source *from);
    /* Whether the request is for proxy(), in place of body() and request(). It is asked first, and may be NULL. */
    bool (*is_proxied)(void *ctx, const struct http_head *h, const struct client_source *from);
    /* A request has been read: from may be changed to what it tells of the client. 0, or the status to refuse it
     * with. proxied is what is_proxied() has said. */
    unsigned (*identify)(void *ctx, const struct http_head *h, struct client_source *from, bool proxied);
    /* Calls http_exchange_open(), or else the client gets 503. h and from are valid during the call, and
     * http_body_length() of h is not BG_EINVAL. */
    void (*proxy)(void *ctx, const struct http_head *h, const struct client_source *from);
    /* The longest body that is read of this request before request() is called; 0: none is. */
    size_t (*body)(void *ctx, const struct http_head *h);
    /* Which limit that size comes from. If this is NULL, it is LIMIT_MESSAGE_BYTES. */
    enum limit (*body_limit)(void *ctx, const struct http_head *h);
    /* Whether request() itself refuses this request when its body is too long. It may be NULL. */
    bool (*explains)(void *ctx, const struct http_head *h);
    /* Fills res, whose buffers the server frees; or returns true when the client is to become a WebSocket: then upgrade()
     * follows at once. Or it calls http_exchange_open(), and what it returns does not matter. again: the request has
     * waited, and http_exchange_resume() has let it go on. */
    bool (*request)(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                    struct http_response *res);
    /* from->at is the callee's. It returns 0 if it has taken conn, whose input begins behind the request head, or else the
     * status that the server refuses the client with. conn is NULL for a stream of HTTP/2, which must be refused. */
    unsigned (*upgrade)(void *ctx, struct conn *conn, const struct http_head *h, struct client_source *from);
};

struct http_options {
    struct timers *timers;
    struct metrics *metrics;
    struct client_limits *limits; /* LIMIT_HANDSHAKE: from accept to the end of the request head, and again for the response */
    struct gate *gate;
    struct common *messages; /* the room for unfinished messages, which bodies and unread answers share; NULL: no bound */
    struct unsent_budget *unsent; /* the budget of unread answers; NULL: none */
    size_t max_unsent_bytes; /* of a response in pieces (LIMIT_BUFFERED); 0: no bound */
    uint64_t max_unread_us;  /* of any response (LIMIT_UNREAD); 0: the time of LIMIT_HANDSHAKE */
    uint64_t keep_alive_us;  /* between two requests; 0: 75 s */
    uint64_t http2_idle_us;  /* the same for HTTP/2; 0: keep_alive_us */
    const char *hsts;        /* Strict-Transport-Security for responses by HTTPS that have none; or NULL */
    bool gzip;               /* Responses of the type application/json are compressed for clients that accept it. */
    struct http_handlers handlers;
};

/* The options are copied, what they point to is borrowed. NULL without memory. */
struct http_server *http_server_new(const struct http_options *o) MUST_CHECK;
/* Drops every connection; each frees itself in a later turn of the loop. Not from a callback. NULL is allowed. */
void http_server_free(struct http_server *s);
/* Serves a new client, whose connection is the server's from now on. If its input holds a request, that is handled at once. */
void http_server_adopt(struct http_server *s, struct conn *conn);
/* From within request(): the end of this client's input does not mean that it has left, as long as it waits for a whole
 * response. If it has closed its socket, gone() is called half a second and a round trip later. */
void http_server_expect_half_close(struct http_server *s);
/* The body of the request that request() is called for. */
struct slice http_server_body(const struct http_server *s);
/* Whether the body of the request that request() is called for is too long, and has not been read. This happens only to
 * requests for which explains() is true. */
bool http_server_body_is_too_long(const struct http_server *s);
/* Closes the connection that has waited longest for another request, one of HTTP/2 if possible. False: there is none. */
bool http_server_make_room(struct http_server *s);
/* Says whether the gateway drains. Meanwhile the response to a proxied request is the last of its connection, and one
 * without `keep` sends an HTTP/2 client away. */
void http_server_drain(struct http_server *s, bool draining);
bool http_server_is_draining(const struct http_server *s);
/* Keeps nobody any longer, and is called again until all are gone. Each answer from now on is the last of its connection.
 * A connection that has been quiet for CONN_QUIET_US is closed. HTTP/2 clients get GOAWAY, and what they have sent until
 * they see it is served. */
void http_server_keep_none(struct http_server *s);
/* Ends every connection now, whatever runs on it. */
void http_server_end_all(struct http_server *s);
/* Adds what its clients still have to do. Looks at each connection until it finds a request that runs. */
void http_server_add_work(const struct http_server *s, struct stop_work *work);
/* Returns whether a connection is being kept for its next request. */
bool http_server_has_idle(const struct http_server *s);
/* Clients that are being read from or answered, or kept. */
uint32_t http_server_count(const struct http_server *s);
/* Answers whoever is at fd with a status and no more, without reading, and closes it. */
void http_refuse(int fd, unsigned status);

#endif
