/* upgrade.h: the checks of a request for a socket, by WebSocket (upgrade.c) or long polling (poll_request.c). */
#ifndef BEAMGATE_UPGRADE_H
#define BEAMGATE_UPGRADE_H

#include "codec/channel/channel_frame.h"
#include "codec/channel/poll_token.h"
#include "codec/http/deflate.h"
#include "edge/auth/authenticate.h"
#include "edge/http/http_routes.h"

struct app_admission;
struct hosted_path;

/* The sockets that clients can reach. */
struct socket_paths {
    const struct edge_options *options;
    const struct app_ops *app_ops; /* NULL if no application is hosted; see app_clients.h */
};

/* The verdict of an Origin function. ORIGIN_UNDECIDED is a refusal because no service has answered. */
enum origin_word { ORIGIN_NOT_ASKED, ORIGIN_ALLOWED, ORIGIN_REFUSED, ORIGIN_UNDECIDED };

/* The operation that a long-polling request asks for. */
enum poll_wish { POLL_NOTHING, POLL_OPEN, POLL_FETCH, POLL_SEND };

/* The state of one request on its way through the checks. The caller sets tls, admin and origin. */
struct upgrade {
    bool tls;         /* whether the client speaks TLS, to us or to a proxy */
    bool admin;       /* on a port for operators */
    bool may_be_page; /* whether an application has `pages`, and no route of the gateway keeps the path */
    enum origin_word origin;
    bool polls; /* long polling */
    bool calls; /* a call, which wants no socket (caller.h) */
    enum poll_wish wish;
    struct poll_token session;
    struct slice ask_origin; /* an Origin that a function must allow before the other checks run, if set */
    const struct socket_config *config;
    enum serializer serializer;
    struct slice key; /* part of the request head */
    enum deflate_offer deflate;
    struct identity who;
    struct hosted_path *host;        /* the application that decides last and has the channels, or NULL */
    bool forwards;                   /* a path of an application alone, so without the gateway's checks */
    struct app_admission *admission; /* the application's approval; its client is NULL once taken */
    const struct refusal *refusal;   /* answer to a client that a service refuses; NULL: 403 */
    bool undecided;                  /* refused because no service has answered */
};

/* Return the configured socket whose WebSocket, or whose long polling, has this path, or NULL. */
const struct socket_config *upgrade_socket(const struct socket_paths *r, struct slice path);
const struct socket_config *poll_socket(const struct socket_paths *r, struct slice path);
/* Tells whether the path is one of those two, also where long polling is off. */
bool is_socket_path(const struct socket_paths *r, struct slice path);
/* Sets up->host if an application serves the request, which came to that port. If up->config is NULL then, the path is
 * only the application's: up->config and up->forwards are set, and up->key if the request is a valid handshake. */
void upgrade_find_host(const struct socket_paths *r, const struct http_head *h, uint16_t port, struct upgrade *up);
/* Returns the last part of a path. */
struct slice http_path_last(struct slice path);
/* Check a request for up->config; false means that res is the answer. After true the caller asks about up->ask_origin,
 * if that is set, and checks again; or about up->who.ask, if that is set. The caller frees up->who. */
bool upgrade_check(const struct socket_paths *r, const struct http_head *h, struct http_response *res,
                   struct upgrade *up);
bool poll_check(const struct socket_paths *r, const struct http_head *h, struct http_response *res, struct upgrade *up);
/* Checks the Origin. Returns BG_OK, BG_EINVAL, or BG_EMORE if a function of the services has to be asked. */
int upgrade_check_origin(const struct socket_paths *r, const struct http_head *h, struct upgrade *up);
/* Finds the serializer and the user. A refusal is counted and logged, and returns false. */
bool upgrade_check_client(const struct socket_paths *r, const struct http_head *h, struct upgrade *up);
/* Returns the status for a client that is not let in and has no entry in `refusals`: 403, or that of an outage (P-007).
 * With long polling it is the status in the body (L-032). */
unsigned upgrade_refusal_status(const struct upgrade *up);
/* Adds the headers of long polling for pages of any origin (L-010), and {"status":status} unless status is 0. */
void http_poll_answer(struct http_response *res, unsigned status);

#endif
