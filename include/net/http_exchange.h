/*
 * http_exchange.h: the one interface by which a handler answers a request later or in pieces. An exchange is a request
 * and its response. The server does the framing of HTTP/1.0, HTTP/1.1 and HTTP/2.
 *
 * A response has no limit of size or of total time, but a client that takes less than 16 KiB in max_unread_us is
 * dropped. The two handlers of http_server.h differ in what else holds:
 *
 *                              request()                              proxy()
 *   the request's body         has been read whole                    is read in pieces, without a limit of size
 *   the wait for the handler   LIMIT_HANDSHAKE, unless it is parked   has no deadline
 *   output that waits          max_unsent_bytes                       is bounded by the writer, who pauses
 *   a half-closed client       see http_server_expect_half_close()    gets its answer
 *
 * Only http_exchange_drop() calls an event itself. Each function may be called from any event, and all are harmless on
 * a stale handle.
 */
#ifndef BEAMGATE_HTTP_EXCHANGE_H
#define BEAMGATE_HTTP_EXCHANGE_H

#include "base/slots.h"
#include "net/client_source.h"

struct blob;
struct http_server;

enum { HTTP_EXCHANGE_BUFFER = 64 * 1024 }; /* waiting bytes at which the writer is told to pause */

/* Each may be NULL, except that a proxied request needs readable() and gone() unless it is answered at once. */
struct http_exchange_events {
    /* More of the body has come since the last http_exchange_read(). A handler that cannot take it does nothing, and
     * reads later: the client is paused meanwhile. A client that sends nothing for LIMIT_MESSAGE_TIME while the handler
     * waits for this event is dropped. */
    void (*readable)(void *ctx);
    /* Output had to wait, and the client has now taken all of it. */
    void (*writable)(void *ctx);
    /* The client has left, is past a deadline, or has sent a malformed body. No event follows. `unsent` is the body of
     * an answer with give_back, valid during the call, or else empty. A proxy calls http_exchange_close() when the work
     * that the request began has ended, now or later: until then the exchange counts among the streams of an HTTP/2
     * connection. */
    void (*gone)(void *ctx, uint64_t tag, struct slice unsent);
};

/* ---- waiting ---- */

/* Takes the request, from within request() or proxy(). events is borrowed and may be NULL; it is called with ctx, and
 * gone() with the tag. Returns HANDLE_NONE without memory. */
handle_t http_exchange_open(struct http_server *s, const struct http_exchange_events *events, void *ctx,
                            uint64_t tag) MUST_CHECK;

enum http_parking {
    HTTP_NOT_PARKED,
    HTTP_PARK_WITH_BODY, /* body kept; a request without one does not count at the gate meanwhile */
    HTTP_PARK_POLL,      /* the same for a request that only waits for news, and so holds no stop */
    HTTP_PARK_COUNTED    /* body forgotten; the client counts at the gate */
};

/* Lets the client of request() wait without a deadline, at little cost. The head is forgotten, so the exchange cannot
 * be resumed. */
void http_exchange_park(struct http_server *s, handle_t exchange, enum http_parking how);
/* Makes the handle stale, and calls request() again for the same head. Not from within that request(). */
void http_exchange_resume(struct http_server *s, handle_t exchange);
/* Makes the handle stale, and calls the handler upgrade() without a head. Not from within the client's request(). */
void http_exchange_upgrade(struct http_server *s, handle_t exchange);
/* Tells whether the handle is not stale. */
bool http_exchange_exists(const struct http_server *s, handle_t exchange);
/* Closes the connection, or with HTTP/2 resets the stream, and calls gone(). */
void http_exchange_drop(struct http_server *s, handle_t exchange);

/* ---- the request ---- */

/* Returns where the client comes from, or NULL after gone() or the end of the response. */
const struct client_source *http_exchange_source(const struct http_server *s, handle_t exchange);
/* Takes all of a proxied request's body that has arrived, without its framing. *piece may be empty, and is valid until
 * the next read of any exchange. Returns true if the body has ended; otherwise readable() follows when there is more.
 */
bool http_exchange_read(struct http_server *s, handle_t exchange, struct slice *piece);

/* ---- the response, in pieces ---- */

struct http_exchange_head {
    unsigned status;
    struct slice reason; /* empty for the usual phrase */
    /* Valid lines, each with its CRLF, without content-length, transfer-encoding and the headers of a connection.
     * The server adds only those, and a date if there is none. */
    struct slice headers;
    int64_t length; /* of the body, or -1 if it is unknown; with HEAD and 304 it is announced, but no body is sent */
};

/* Sends an informational response, 100 or 102 to 199, before the final one. HTTP/1.0 clients do not get it. The server
 * never sends 100 by itself for a proxied request. The length is ignored. The result is that of http_exchange_write().
 */
bool http_exchange_inform(struct http_server *s, handle_t exchange, const struct http_exchange_head *head);
/* Sends the final head at once, in one write with the first piece of the body. The request's body need not have been
 * read. The rest is as for http_exchange_write(). */
bool http_exchange_respond(struct http_server *s, handle_t exchange, const struct http_exchange_head *head,
                           struct slice piece, bool last);
/* Sends or queues all of the piece, which may be empty. With `last` the response is complete: the handle is stale, and
 * no event follows. Returns false if the writer should pause until writable() or gone(). A client of request() that
 * lets more than max_unsent_bytes wait beside its largest piece is dropped. */
bool http_exchange_write(struct http_server *s, handle_t exchange, struct slice piece, bool last);
/* Sends a part of a long piece of a body with a length: what the client takes now, within one turn's share. Returns its
 * size. The rest is not copied; if there is any, writable() or gone() follows. */
size_t http_exchange_write_some(struct http_server *s, handle_t exchange, struct slice piece);
/* Returns the best size for the next piece of a long body, from HTTP_EXCHANGE_BUFFER to CONN_BULK_MAX. More than the
 * first is named only if the client would take it at once. It may cost a system call. */
size_t http_exchange_piece_size(const struct http_server *s, handle_t exchange);
/* Returns the bytes that wait for the client. If there are any, writable() or gone() follows. */
size_t http_exchange_unsent(const struct http_server *s, handle_t exchange);
/* Ends an exchange whose response is not complete. The client gets what was written, and then sees that the response
 * broke off; or it gets 502 if nothing was. The handle is stale, and no event follows. */
void http_exchange_close(struct http_server *s, handle_t exchange);

/* ---- helpers on top of that: the gateway's usual headers, gzip, and a body that is there at once ---- */

struct http_response {
    unsigned status;
    const char *content_type;  /* NULL for none */
    const char *cache_control; /* NULL for the usual one */
    bool keep;                 /* the wish to keep the connection for further requests */
    bool give_back;            /* the wish that gone() gets the body unless the client takes all of it */
    bool verbatim;             /* an application's headers, to which only date, length and connection are added */
    bool compressible;         /* leave to compress a verbatim response whose headers say that it is JSON */
    struct buf headers;        /* further lines, each with its CRLF */
    struct buf body;
    struct blob *large; /* borrowed; unless NULL, the body of a whole response, which is kept without a copy */
};

/* Sends a whole response, whose buffers stay the caller's. The handle is stale afterwards; with give_back, when the
 * client has taken the answer. */
void http_exchange_answer(struct http_server *s, handle_t exchange, const struct http_response *res);
/* Sends the head of a response of unknown length, with res->body as its first piece. http_exchange_write() sends the
 * rest. */
void http_exchange_begin(struct http_server *s, handle_t exchange, const struct http_response *res);

#endif
