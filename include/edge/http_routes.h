/*
 * http_routes.h: what each HTTP request gets: probes, the console page and its data, and clients, by WebSocket or by long
 * polling, with their checks in the recorded order (P-008).
 */
#ifndef BEAMGATE_HTTP_ROUTES_H
#define BEAMGATE_HTTP_ROUTES_H

#include "codec/channel_frame.h"
#include "codec/poll_token.h"
#include "edge/authenticate.h"
#include "net/http_server.h"

struct guest;
struct guest_host;
struct guest_ops;

struct http_routes {
    const struct edge_options *options;
    const struct guest_ops *guests; /* NULL: there are no hosts of paths; see guest.h */
    struct buf phoenix_js; /* the file of console_phoenix_js, or the built-in client */
};

/* What a function of the services has said about an Origin. */
enum origin_word {
    ORIGIN_NOT_ASKED,
    ORIGIN_ALLOWED,
    ORIGIN_REFUSED,
    ORIGIN_UNDECIDED /* refused, since no service has said anything */
};

/* What a long-polling client wants. */
enum poll_wish { POLL_NOTHING, POLL_OPEN, POLL_FETCH, POLL_SEND };

/* What an accepted client needs to know. */
struct upgrade {
    bool tls;                /* given: the client speaks TLS, to us or to a proxy */
    bool admin;              /* given: it came to a port for operators */
    enum origin_word origin; /* given */
    bool polls;              /* it is no WebSocket */
    enum poll_wish wish;
    struct poll_token session; /* of which it wants it */
    struct slice ask_origin; /* set: one has to be asked about this Origin, before anything else is looked at */
    const struct socket_config *config;
    enum serializer serializer;
    struct slice key; /* points into the request head */
    struct identity who;
    struct guest_host *host;  /* set: who decides whether it may come in, last of all, and has its channels */
    struct guest *guest;      /* the host has let it in */
    struct slice guest_id;    /* and knows its socket by this; empty: by nothing */
    const struct refusal *refusal; /* of who is refused by a service: what it is answered with; NULL: 403 */
    bool undecided;           /* refused, since no service has said anything */
};

/* Reads the file of console_phoenix_js. BG_ESYS with a text for the operator. */
int http_routes_init(struct http_routes *r, const struct edge_options *o, struct err *e) MUST_CHECK;
void http_routes_fini(struct http_routes *r);
/* True: the client is to become a WebSocket, or with up->polls has a wish of long polling; *up says how. If up->ask_origin is
 * set, only when that has been asked about, and http_routes_answer() again; if up->who.ask is set, only when that has been
 * asked. False: *res is the answer. up->who is the caller's. */
bool http_routes_answer(const struct http_routes *r, const struct http_head *h, struct http_response *res,
                        struct upgrade *up);
/* The socket that a request of long polling is for; NULL: it is none. */
const struct socket_config *http_routes_polled(const struct http_routes *r, const struct http_head *h);
/* Makes res an answer of long polling: headers for pages of any origin (L-010), and {"status":status} unless that is 0. */
void http_poll_answer(struct http_response *res, unsigned status);

#endif
