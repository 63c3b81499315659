/*
 * app_clients.h: clients whose socket runs in an application on another node. A part above the edge knows which paths
 * belong to applications, forwards the requests for them, and gets the messages that no channel of the gateway takes.
 * It writes the application's frames into the client's transport.
 *
 * The life of such a client is request(), app_clients_admit(), begin(), message()*, end(). The Phoenix socket keeps it
 * in the member `guest`, although it may well have a user.
 */
#ifndef BEAMGATE_APP_CLIENTS_H
#define BEAMGATE_APP_CLIENTS_H

#include "edge/auth/upgrade.h"
#include "net/ws_server.h"

struct hosted_client; /* a client as that part sees it */
struct hosted_path;   /* a socket path of an application */
struct process_state;

enum app_request_kind {
    APP_FORWARD,   /* no WebSocket handshake: gets the application's response */
    APP_WEBSOCKET, /* a WebSocket, if the application upgrades */
    APP_POLLING    /* a long-polling session of the gateway, if the application opens one */
};

struct app_request {
    struct hosted_path *host;
    enum app_request_kind wish;
    const struct http_head *head;
    const struct client_source *from;
    struct slice body;
    uint64_t ticket;   /* the request's name in the answer */
    bool wants_caller; /* whether the application says who the client is (H-200) */
};

/* What a request has to do with an application's own long polling. */
enum app_poll { APP_POLL_NONE, APP_POLL_UNKNOWN_TOKEN, APP_POLL_SESSION, APP_POLL_ENDED };

/* What a stop needs to know of a client's channels in the application. */
struct app_channels {
    bool has_live_views;
    bool has_others;        /* channels whose client buffers its pushes after phx_error */
    bool end_with_endpoint; /* whether their endpoint stops after this drain, and no slow `drainer` paces them */
};

struct app_ops {
    void *ctx;
    /* Returns the path that serves a request which came to that port, or NULL. *config lives as long as the edge. */
    struct hosted_path *(*find)(void *ctx, const struct http_head *h, uint16_t port,
                                const struct socket_config **config);
    /* The same for a WebSocket on a path that nothing else has, which an application with `pages` may upgrade. */
    struct hosted_path *(*find_router)(void *ctx, const struct http_head *h, uint16_t port,
                                       const struct socket_config **config);
    /* Returns the sub-path of the application that the request is for, with what follows it in *rest; or nothing. */
    struct slice (*find_base)(void *ctx, const struct http_head *h, uint16_t port, struct slice *rest);
    /* Tells whether a path that find() does not know may be one that an application has not told yet. */
    bool (*may_be_ours)(void *ctx);
    /* The same for a path of `sockets`, if its clients are to wait until that is known (H-057). */
    bool (*may_be_shared)(void *ctx);
    /* Tells whether the path's application has no node, but will probably have one in a moment. NULL stands for the
     * paths that are not known yet. After true, app_clients_resume() follows within seconds. */
    bool (*expects_node)(void *ctx, const struct hosted_path *host);
    enum app_poll (*polls)(void *ctx, const struct http_head *h);
    /* Forwards a request. app_clients_admit() or app_clients_respond() follows, never before this returns. Returns the
     * handle for forget(), or HANDLE_NONE if the answer is 503. *waits is set if the response may take any time. */
    handle_t (*request)(void *ctx, const struct app_request *req, bool *waits);
    /* The client has left before the answer. */
    void (*forget)(void *ctx, handle_t asked);
    /* Tells whether a poll that waits may still bring the reply to a push. */
    bool (*poll_awaits_reply)(void *ctx, handle_t asked);
    /* The client may use t until end(). v is SERIALIZER_OWN unless the gateway has channels on that socket too. */
    void (*begin)(struct hosted_client *g, struct transport *t, enum serializer v);
    /* Takes a message, a ping or a pong of the client. Text is not checked for UTF-8. */
    void (*message)(struct hosted_client *g, enum frame_type type, struct slice payload);
    /* Serves transport_handlers.idle. */
    bool (*idle)(struct hosted_client *g, uint32_t timeout_ms);
    /* show() and state() add to what people see of the client. */
    void (*show)(const struct hosted_client *g, struct edge_client *to);
    void (*state)(const struct hosted_client *g, struct process_state *st);
    /* The last call for each client that was admitted, also for one that never began. */
    void (*end)(struct hosted_client *g);
    /* Tells whether the application has a PubSub, on which its sockets hear "disconnect" by themselves. */
    bool (*has_pubsub)(const struct hosted_client *g);
    /* The gateway drains. Returns whether the pace of the client's socket lets it leave now, and then counts it. */
    bool (*take_turn)(struct hosted_client *g);
    struct app_channels (*channels)(const struct hosted_client *g);
    /* The last three serve the move to another worker (P-085). release() ends a client whose session can go on without
     * this worker, and then returns true. */
    bool (*release)(struct hosted_client *g);
    /* Tells whether the application owes the client a reply that is worth waiting for. */
    bool (*awaits_reply)(const struct hosted_client *g);
    /* Sends phx_error for its channels, which stay, and takes no more joins. Returns whether the client is told. */
    bool (*announce_restart)(struct hosted_client *g);
};

/* An application's yes. The slices are read before the call returns. */
struct app_admission {
    struct hosted_client *client;
    struct slice id;      /* the socket's id for edge_disconnect() and the limit for each user; may be empty */
    struct slice caller;  /* with wants_caller, a term for identity_take_caller() */
    struct slice headers; /* lines for the 101 */
    uint32_t timeout_ms;  /* ignored, like the next two, where the path is also in the configuration */
    uint32_t max_message_bytes;
    struct ws_wire_limits wire;
    bool compress;
    bool own_serializer; /* frames that cannot be read here, so no channels of the gateway (H-057) */
};

/* Lets the client of a request in. Takes over a->client, which may have ended when this returns. */
void app_clients_admit(struct edge *ed, uint64_t ticket, const struct app_admission *a);
/* Answers the client of a request. The buffers of res stay the caller's. It is harmless on a stale ticket. */
void app_clients_respond(struct edge *ed, uint64_t ticket, const struct http_response *res);
/* Counts the sender of a forwarded request as a client, whose long-polling session is on the node. Returns an open
 * transport with these ops, which the caller frees after transport_gone(). Returns NULL if a limit refuses the client,
 * or without memory. Takes over a->client in either case. The request still needs app_clients_respond(). */
struct transport *app_clients_admit_session(struct edge *ed, uint64_t ticket, const struct app_admission *a,
                                            const struct transport_ops *ops);
/* Routes the requests again that wait because of expects_node(), from the next turn of the loop on. */
void app_clients_resume(struct edge *ed);
/* Tells whether the gateway stops, and waits for its clients to leave. */
bool edge_is_draining(const struct edge *ed);
/* Gives the socket of t another id, which may be empty. Returns BG_OK or BG_ENOMEM. */
int edge_set_socket_id(struct transport *t, struct slice id) MUST_CHECK;
/* The application has replied to all of the client's pushes, so that the client may be moved now (P-085). */
void app_clients_answered(const struct transport *t);
/* Returns the process that stands for the client's socket. */
handle_t edge_client_process(const struct transport *t);

#endif
