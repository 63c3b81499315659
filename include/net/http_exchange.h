/*
 * http_exchange.h: streamed exchanges, whose handler reads the request's body and writes the response in pieces, both
 * at once. The server does the framing of HTTP/1.0, HTTP/1.1 and HTTP/2.
 *
 * Neither body has a limit of size or of total time. A client is dropped if it sends nothing for LIMIT_MESSAGE_TIME
 * while the handler waits for its body, or takes less than 16 KiB in max_unread_us. The wait for the handler has no
 * deadline. A client that has closed only its sending side gets its answer.
 *
 * No function here calls an event itself, each may be called from any event, and all are harmless on a stale handle.
 */
#ifndef BEAMGATE_HTTP_EXCHANGE_H
#define BEAMGATE_HTTP_EXCHANGE_H

#include "net/http_server.h"

enum { HTTP_EXCHANGE_BUFFER = 64 * 1024 }; /* The writer is told to pause while so many bytes wait for the client. */

struct http_exchange_events {
    /* More of the body has come since the last http_exchange_read(). A handler that cannot take it does nothing, and
     * reads later: the client is paused meanwhile. */
    void (*readable)(void *ctx);
    /* A write has returned false, and the client has now taken all that waited. */
    void (*writable)(void *ctx);
    /* The client has left, has made no progress, or has sent a malformed body. No event follows. The handler calls
     * http_exchange_close() when the work that the request began has ended, now or later: until then the exchange
     * counts among the streams of an HTTP/2 connection. */
    void (*gone)(void *ctx);
};

struct http_exchange_head {
    unsigned status;
    struct slice reason; /* If it is empty, the usual phrase is sent. */
    /* Valid lines, each with its CRLF, without content-length, transfer-encoding and the headers of a connection.
     * The server adds only those, and a date if there is none. */
    struct slice headers;
    int64_t length; /* Of the body, or -1 if it is unknown. With HEAD and 304 it is announced, but no body is sent. */
};

/* Takes the request, from within the handler streamed(). events is borrowed, and is called with ctx. Returns
 * HANDLE_NONE without memory. http_server_source() works with the handle until gone() or the end of the response. */
handle_t http_exchange_open(struct http_server *s, const struct http_exchange_events *events, void *ctx) MUST_CHECK;
/* Takes all of the request's body that has arrived, without its framing. *piece may be empty, and is valid until the
 * next read of any exchange. Returns true if the body has ended; otherwise readable() follows when there is more. */
bool http_exchange_read(struct http_server *s, handle_t exchange, struct slice *piece);
/* Sends an informational response, 100 or 102 to 199, before the final one. HTTP/1.0 clients do not get it. The server
 * never sends 100 by itself. The length is ignored. The result is that of http_exchange_write(). */
bool http_exchange_inform(struct http_server *s, handle_t exchange, const struct http_exchange_head *head);
/* Sends the final head at once, in one write with the first piece of the body. The request's body need not have been
 * read. The rest is as for http_exchange_write(). */
bool http_exchange_respond(struct http_server *s, handle_t exchange, const struct http_exchange_head *head,
                           struct slice piece, bool last);
/* Sends or queues all of the piece, which may be empty. With `last` the response is complete: the handle is stale, and
 * no event follows. Returns false if the writer must pause until writable() or gone(). */
bool http_exchange_write(struct http_server *s, handle_t exchange, struct slice piece, bool last);
/* Ends an exchange whose response is not complete. The client gets what was written, and then sees that the response
 * broke off. The handle is stale, and no event follows. */
void http_exchange_close(struct http_server *s, handle_t exchange);

#endif
