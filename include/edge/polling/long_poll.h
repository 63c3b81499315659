/*
 * long_poll.h: clients who fetch their messages with one HTTP request after another and send theirs with others (L-):
 * the second way to speak to a Phoenix socket, beside WebSockets. A client is a session; which connections its requests
 * come on does not matter, nor to which gateway (poll_forward.h).
 */
#ifndef BEAMGATE_LONG_POLL_H
#define BEAMGATE_LONG_POLL_H

#include "edge/polling/poll_forward.h"
#include "net/transport.h"

struct edge;
struct long_polls;
struct socket_config;

struct long_poll_options {
    struct transports *transports;
    /* Where the requests come from; set before the first comes. */
    struct http_server *const *http;
    struct slice key, node; /* cookie and name of this gateway, for its tokens */
    uint32_t wait_ms;       /* the longest window of a socket */
    /* As in poll_forward_options. */
    bool (*tell)(void *ctx, struct slice node, struct slice msg);
    void *tell_ctx;
};

/* The options are copied, what they point to is borrowed. NULL without memory. */
struct long_polls *long_polls_new(const struct long_poll_options *o) MUST_CHECK;
/* Drops every session. NULL is allowed. */
void long_polls_free(struct long_polls *all);

/* Sessions for which a request waits here: the client and that connection are one. */
uint32_t long_polls_waiting(const struct long_polls *all);
/* Requests between gateways. */
struct poll_forwards *long_polls_forwards(struct long_polls *all);

/* A transport for long_poll_open(), or NULL if out of memory. Its socket is zeroed memory of that size, which the
 * caller fills in first. config is borrowed. */
struct transport *long_poll_new(struct long_polls *all, const struct socket_config *config,
                                size_t socket_bytes) MUST_CHECK;
/* Frees a transport that was not opened; it may be NULL. */
void long_poll_drop(struct transport *t);
/* Opens the session; res tells the client its token. From now on the transport frees itself. */
void long_poll_open(struct transport *t, struct http_response *res);

/* Whether the token names a session that lives on that socket, or one of another gateway. */
bool long_poll_lives(const struct long_polls *all, const struct socket_config *config, const struct poll_token *token);
/* From within http_handlers.request(): a client fetches its messages. It is held, unless res is its answer. The query
 * may have its number. */
void long_poll_fetch(struct long_polls *all, const struct socket_config *config, const struct poll_token *token,
                     struct slice query, struct http_response *res);
/* The same for one that sends messages, one a line or the whole body one. */
void long_poll_send(struct long_polls *all, const struct socket_config *config, const struct poll_token *token,
                    struct slice query, bool lines, const struct client_source *from, struct http_response *res);

#endif
