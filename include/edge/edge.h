/*
 * edge.h: everything that clients reach: the listening sockets, HTTP routes, Phoenix sockets and channels.
 * libwebsockets itself is boxed into ws_server.c; phoenix_socket.c and channel.c hold the channel protocol (P-).
 */
#ifndef BEAMGATE_EDGE_H
#define BEAMGATE_EDGE_H

#include <uv.h>

#include "codec/channel_frame.h"
#include "auth/jwt.h"
#include "base/limit.h"
#include "auth/phoenix_token.h"
#include "codec/position.h"
#include "cluster/otp/process_table.h"
#include "functions/request/request.h"
#include "codec/ip_address.h"
#include "codec/tls.h"

struct edge;
struct gather;
struct guest;
struct guest_ops;
struct http_response;
struct node_set;

/* A function of the services that decides for us. Borrowed texts. */
struct remote_function {
    const char *module;
    const char *function;
    const struct node_set *nodes; /* tried in turn, those that are connected; none is: refused */
    uint32_t timeout_ms;
    uint32_t cache_ms; /* how long a yes to the same (parameters and token, or Origin) holds; 0: each is asked for */
};

struct channel_config {
    const char *topic; /* a pattern for topic_match() (P-050); first declared wins */
    const char *event; /* default phoenix_gen_api */
    struct channel_rules rules;
    /* Who may join; each refuses with unauthorized. */
    bool require_user;
    char *const *roles; /* one of them; none: whatever the roles are */
    uint32_t roles_count;
    struct remote_function join; /* asked last; module NULL: nobody is */
    bool broadcasts;        /* its clients hear what is broadcast on their topic */
    const char *relay_group;  /* for whoever watches channels: the relay group of its clients, with {topic_rest}; NULL: none */
    const char *relay_create; /* the type of one that is not there; NULL: the join is refused */
    uint32_t history_size;  /* messages that are kept for clients that come back (B-200); 0: none */
    uint32_t history_ttl_s; /* for how long */
    bool history_last_only; /* the last of them is all that a client needs (B-209) */
};

/* What a client gets about whom a connect function has said {error, Reason}, with this Reason (P-007). */
struct refusal {
    const char *reason; /* an atom's text or a string */
    uint32_t status;
    const char *body; /* NULL: none */
};

enum auth_type {
    AUTH_PHOENIX_TOKEN, /* a token that a Phoenix application has signed */
    AUTH_PHOENIX_ENCRYPTED, /* or encrypted */
    AUTH_JWT,
    AUTH_REMOTE, /* a function of the services decides, as UserSocket.connect/3 does */
    AUTH_PARAM,         /* who the connect parameter says: for behind something that has checked it */
    AUTH_NONE           /* nobody in particular */
};

/* One way to tell who a client is, ready for use: files read, keys derived. */
struct auth_method {
    enum auth_type type;
    const char *param;        /* connect parameter with the token, for AUTH_PARAM with the user; NULL: none */
    const char *user_id_path; /* where token_find() finds the user; NULL: the data itself */
    const char *roles_path;   /* where a role or a list of them is; NULL: no roles */
    const char *device_id_path; /* where the device is; NULL: requests say it */
    uint32_t max_age_s;
    struct phoenix_key key;
    struct jwt_keys *jwt_keys; /* the server's, which may put others here between two turns of the loop */
    struct jwt_rules jwt_rules;
    struct remote_function remote;
};

/* P-009. The first is the default. */
enum origin_check {
    ORIGIN_SAME_HOST,  /* the host of Origin is socket_config.host, or where there is none the request's Host */
    ORIGIN_LIST,       /* one of socket_config.origins */
    ORIGIN_CONNECTION, /* scheme, host and port of the request */
    ORIGIN_FUNCTION,   /* socket_config.origin_function says true */
    ORIGIN_ANY
};

struct socket_config {
    const char *path;          /* /socket: serves /socket/websocket (P-002) */
    const char *user_id_param; /* connect parameter that names the user, NULL: no user id; only without auth */
    const struct auth_method *auth; /* tried in this order; none: user_id_param */
    uint32_t auth_count;
    const struct refusal *refusals; /* any other reason: 403, without a body */
    uint32_t refusals_count;
    uint32_t timeout_ms;       /* idle, P-043: 60000 */
    uint32_t poll_ms;          /* how long a request of long polling waits for messages (L-041): 10000; 0: no long polling */
    uint32_t max_channels;     /* P-012: 100 */
    uint32_t max_frame_bytes;  /* P-075: 10000000 */
    uint32_t max_topic_bytes;  /* P-151: 1024 */
    const char *id; /* what the sockets of a user are known by (P-010), with {user_id}; NULL: nothing */
    enum origin_check origin_check;
    const char *host;     /* the name under which clients know this gateway; NULL: what they say in Host */
    char *const *origins; /* patterns for origin_parse_pattern() */
    uint32_t origins_count;
    struct remote_function origin_function;
    struct slice origin_args; /* terms, one after another: what it is called with behind the URI */
    uint32_t origin_args_count;
    const struct channel_config *channels;
    uint32_t channels_count;
};

enum { FILES_PER_TLS_CLIENT = 3 }; /* descriptors of one client that speaks TLS to us */

/* One port that clients can reach. */
struct listener_config {
    const char *address;
    uint16_t port;   /* 0: the kernel chooses */
    bool reuse_port; /* SO_REUSEPORT: several workers share the port */
    struct tls_context *tls; /* borrowed; NULL: no TLS */
    bool proxy_protocol;     /* only for trusted proxies, which say who the client is before anything else */
    bool admin;              /* for operators: the console and admin_pages; there is room when clients have taken theirs, and
                              * it stays open while clients are drained */
};

struct http_head;
struct http_response;
struct node_set;

/* What ports for operators serve besides what the edge has. */
struct admin_pages {
    void *ctx;
    /* Asked about each request there that is for no socket. True: *res is the answer; or edge_hold() has been called, and
     * edge_answer() gives it. False: it is the edge's. */
    bool (*get)(void *ctx, const struct http_head *h, struct http_response *res);
};

struct edge_options {
    uv_loop_t *loop;
    struct call_ops call; /* for remote functions; not needed where there are none */
    struct timers *timers;
    struct metrics *metrics;
    struct gather *gather; /* is told of clients' messages; NULL: nobody is */
    struct gateway *gateway; /* may be set later with edge_set_gateway() */
    struct process_table *processes;
    struct config_db *db;       /* for the function list of the console page */
    const struct listener_config *listeners; /* default: one, 127.0.0.1 and a port that the kernel chooses */
    uint32_t listeners_count;
    const struct ip_range *trusted; /* proxies that are believed what they say about the client */
    uint32_t trusted_count;
    const struct socket_config *sockets;
    uint32_t sockets_count;
    struct client_limits *limits;          /* may change while the edge runs */
    size_t max_buffered_bytes;      /* unsent bytes of one client before it is closed as too slow */
    size_t max_result_bytes;        /* of one frame, which may be unsent besides */
    struct slice cookie, node;      /* this gateway's, by which others know its long-polling sessions; borrowed */
    /* Sends a term to the gateway on that node, for its edge_hear_gateway(). False: it does not reach it. NULL: there are no
     * others. */
    bool (*tell_gateway)(void *ctx, struct slice node, struct slice msg);
    void *tell_ctx;
    uint32_t max_unread_ms;         /* time for it to take 64 KiB of them: 30000 */
    struct json_limits json;        /* of a client's message; beyond them the socket closes with 1011 */
    size_t max_held_bytes;          /* the same of all clients, and of messages that are still coming in */
    size_t max_history_bytes;       /* of all messages that are kept for clients that come back */
    bool console;                   /* serve the page at / and the function list it needs */
    const char *console_phoenix_js; /* path of the phoenix.js that the page loads, read at start; NULL: a small client
                                       that is built in */
    /* For /ready: fills a short reason with what is missing, whether it is ready or not. */
    bool (*ready)(void *ctx, char *reason, size_t size);
    void *ready_ctx;
    struct admin_pages admin; /* get NULL: there are none */
};

/* Fills the defaults; loop, timers, metrics, limits, processes, db and sockets stay for the caller. */
void edge_options_default(struct edge_options *o);
/* The defaults of one socket (P-150), of one channel. */
void socket_config_default(struct socket_config *c);
void channel_config_default(struct channel_config *c);
/* Listens. The options' arrays and strings are borrowed until edge_free(). NULL with a text for the operator. */
struct edge *edge_new(const struct edge_options *o, struct err *e) MUST_CHECK;
/* Drops every client and runs the loop until all handles are closed; not from a callback. The gateway and the process
 * table must still be there: channels end in both. */
void edge_free(struct edge *ed);
/* Until then requests are answered with an error. NULL takes the gateway away again: its requests must be gone. */
void edge_set_gateway(struct edge *ed, struct gateway *gw);
/* The frames of the rules reach the clients through these. */
struct client_ops edge_client_ops(struct edge *ed);
/* Whom other paths belong to, and what no channel of ours has: see guest.h. ops is borrowed until edge_free(). */
void edge_set_guests(struct edge *ed, const struct guest_ops *ops);
/* The answer to guest_ops.connect(). With a guest the client is let in, and speaks v; edge_disconnect() knows it by id, if
 * that is not empty. Without it is refused with *res, whose body stays the caller's. */
void edge_admit(struct edge *ed, uint64_t ticket, struct guest *g, enum serializer v, struct slice id,
                const struct http_response *res);
/* Long polling works whichever gateway a request comes to (L-024): there is another gateway on that node, or no longer; and
 * what it says. */
void edge_meet_gateway(struct edge *ed, struct slice node, bool up);
void edge_hear_gateway(struct edge *ed, struct slice node, struct slice msg);
/* Writes out what the sockets hold; called once per loop turn by the server, before it waits. */
void edge_flush(struct edge *ed);
/* Refuses new clients, closes the others with 1012 in batches of batch every interval_ms (P-083, P-074 want), each when
 * its requests are answered, then calls done(ctx). */
void edge_drain(struct edge *ed, uint32_t batch, uint32_t interval_ms, void (*done)(void *ctx), void *ctx);
/* Closes those that are left, whatever runs for them. Returns how many that were; done() is still to come. */
uint32_t edge_drain_rest(struct edge *ed);
/* Calls fn for up to max WebSockets that came after the one called after (0: from the first), in the order in which
 * they came, each with the process that stands for it: for diagnostics. Returns how many these were. fn changes
 * nothing. */
uint32_t edge_each_client(const struct edge *ed, uint32_t after, uint32_t max,
                          void (*fn)(void *ctx, uint32_t id, handle_t process, int fd, size_t unsent_bytes), void *ctx);
/* One WebSocket, for showing it. Slices and path are valid during the call. */
struct edge_client {
    uint32_t id; /* as in the log's conn=N */
    size_t unsent_bytes;
    const char *transport; /* websocket or longpoll */
    struct slice user_id;  /* empty: none */
    struct slice ip_address;
    const char *path; /* of its socket in the configuration */
    struct slice node; /* where its channels are, if an application has them; else empty */
    uint32_t channels;
};
/* The same, with what is shown of it to people. */
uint32_t edge_next_clients(const struct edge *ed, uint32_t after, uint32_t max,
                           void (*fn)(void *ctx, const struct edge_client *c), void *ctx);
/* Closes the sockets with that id (socket_config.id) with 1001, as a broadcast of "disconnect" does in Phoenix (P-010),
 * and forgets what connect functions have said about them. Returns how many that were. */
uint32_t edge_disconnect(struct edge *ed, struct slice id);
/* The same for a "disconnect" on the PubSub of that name (B-026): it closes the sockets of the applications that use
 * this PubSub, and with own also those that have their id from the gateway's configuration. */
uint32_t edge_disconnect_on(struct edge *ed, struct slice id, struct slice pubsub, bool own);
/* The same for the clients of a user, and for one by its number (0: none). Looks at every client once. */
uint32_t edge_disconnect_clients(struct edge *ed, struct slice user, uint32_t conn);
/* Forgets what connect and Origin functions have said: the rules may have changed. */
void edge_forget_known(struct edge *ed);
/* What parts above the edge hear of channels. Each may be NULL. They end no channel before they return. */
struct channel_watch {
    void *ctx;
    /* The client may join, as far as the edge knows; nothing has been said to it yet. False: it may not, and reason is a
     * JSON string for the answer; ended() is called, too. */
    bool (*joining)(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                    struct slice topic, struct buf *reason);
    /* It has joined: the reply is written. topic: its text. */
    void (*joined)(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                   struct slice topic);
    /* missed: the edge has ended it because it missed broadcasts, and its client is expected to join again (B-210). */
    void (*ended)(void *ctx, handle_t channel, bool missed);
};
/* w is borrowed until edge_free(). At most four may watch. */
void edge_watch_channels(struct edge *ed, const struct channel_watch *w);
/* Whether a broadcast on this topic, a text, would reach anybody. */
bool edge_has_topic(struct edge *ed, struct slice topic);
/* Everybody on the topic gets [null,null,Topic,Event,Payload]: those with a channel whose configuration has broadcasts.
 * topic, event: texts; payload: JSON, or with binary bytes. BG_EGONE: there is nobody. BG_ELIMIT, BG_ENOMEM: dropped,
 * counted and logged. */
int edge_broadcast(struct edge *ed, struct slice topic, struct slice event, struct slice payload, bool binary);
/* Broadcasts may have been missed: clients with positions are told so, now or when they come back (B-205, B-210). */
void edge_broadcasts_missed(struct edge *ed);
/* Whether broadcasts are being missed at this moment. For so long no client is told that it has recovered. */
void edge_broadcasts_missing(struct edge *ed, bool missing);
/* Whether some topics have a history. */
bool edge_has_history(const struct edge *ed);
/* All that was broadcast before that time, by our timers, has come. Positions mean something to other gateways only while this
 * is told again and again (B-206). */
void edge_broadcasts_heard(struct edge *ed, uint64_t until_us);
/* Stands for the nodes whose broadcasts come: only gateways that hear the same ones can help each other's clients. */
void edge_hears(struct edge *ed, uint64_t members);
/* The position of now, for other gateways. */
struct position edge_position(struct edge *ed);
/* That of another gateway, which it gave after asked_us, by our timers: clients who come from there are understood (B-206). */
void edge_compare_position(struct edge *ed, const struct position *theirs, uint64_t asked_us);
/* The same as edge_broadcasts_missed() for one topic, a text: a broadcast on it does not reach clients. */
void edge_broadcast_lost(struct edge *ed, struct slice topic);
/* For copies of the histories: see history_copy.h. */
struct topics *edge_topics(struct edge *ed);
/* For audiences that are no topic's: see fanout.h. */
struct fanout *edge_fanout(struct edge *ed);
/* Clients that hold a socket now: WebSockets, and HTTP requests in progress. */
uint32_t edge_connections(const struct edge *ed);
/* From within admin_pages.get(): the client waits for edge_answer(), as long as listen.handshake_timeout_ms allows.
 * HANDLE_NONE without memory. */
handle_t edge_hold(struct edge *ed) MUST_CHECK;
/* res stays the caller's. Harmless when the client has gone. */
void edge_answer(struct edge *ed, handle_t held, const struct http_response *res);
/* The port of listener i. */
uint16_t edge_port(const struct edge *ed, uint32_t i);

#endif
