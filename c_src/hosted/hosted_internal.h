/*
 * hosted_internal.h: what the files of this folder share. The gateway is a remote web server for an application's
 * sockets: it forwards requests and frames, and imitates no rule of Phoenix.
 *
 *   hosted.c            the start and the end of the whole part
 *   hosted_members.c    which nodes an application has
 *   hosted_node.c       whether a node takes clients
 *   hosted_load.c       loads the gateway's module into a node
 *   hosted_learn.c      what a node tells of its endpoint
 *   hosted_paths.c      which requests are forwarded, and to which application
 *   hosted_request.c    a request as a term
 *   hosted_exchange.c   one request on one node, and the queue for admissions
 *   hosted_collector.c  the batches that come from a node; hosted_item.c reads them
 *   hosted_guest.c      a client: its admission, its frames, flow control
 *   hosted_topics.c     the topics that a client has joined, read from its frames
 *   hosted_move.c       what happens to a client that loses its node
 *   hosted_forward.c    requests that are no WebSockets, and the application's own long polling
 *   hosted_bridge.c     long polling on a path that the gateway shares with the application
 *   hosted_show.c       all that as people see it
 */
#ifndef BEAMGATE_HOSTED_INTERNAL_H
#define BEAMGATE_HOSTED_INTERNAL_H

#include "base/log.h"
#include "cluster/otp/remote_script.h"
#include "codec/term_pairs.h"
#include "edge/guest.h"
#include "hosted/hosted.h"
#include "hosted_item.h"

struct hosted {
    struct hosted_options o;
    struct guest_ops ops;
    struct app *apps;
    struct slots exchanges; /* A handle is the Id by which a node knows the request. */
    struct slots asked;     /* These exchanges have a client that waits at the edge. */
    struct slots topics;
    struct map sessions;    /* These are the applications' long-polling sessions, by their tokens. */
    struct buf text, names; /* These are scratch space. */
};

/* A socket path of an application. It stays, whatever nodes come and go. */
struct guest_host {
    struct socket_config config;
    struct app *app;
    struct guest_host *next;
    bool listed; /* applications[].paths has it. */
    bool warned; /* The log has said that another application has it too. */
    char path[];
};

enum { PUBSUBS_MAX = 4 };

struct app {
    struct hosted *h;
    const struct application_settings *set;
    struct node_set *members;
    struct app_node **nodes; /* The members come first, in their order, then former ones that are still in use. */
    uint32_t nodes_count;
    struct timer sweep;  /* It frees former members. */
    struct timer hasten; /* See app_hasten(). */
    bool learnt;         /* A node has told its paths. */
    bool has_pubsub;
    char *joined[PUBSUBS_MAX]; /* The gateway has joined these PubSubs. A deploy may rename one. */
    char url_host[256];
    struct guest_host *hosts;
    struct list waiting; /* These exchanges wait for a node with room. */
    struct timer give;
    struct list lost;    /* These guests have lost their node, and wait for their turn to move. */
    struct list closing; /* These have lost it, and are about to be closed. */
    struct timer pace;
    uint64_t next_moves_us;
};

/* ---- hosted_members.c ---- */

/* Returns BG_OK, BG_ENOMEM, or BG_EINVAL with *e. app_members_fini() is due in any case. */
int app_members_init(struct app *app, struct err *e);
void app_members_fini(struct app *app);
/* Returns its node of that name, which may be a former member, or NULL. */
struct app_node *node_named(const struct app *app, struct slice name);
/* Tells whether one of its nodes takes clients. */
bool app_is_available(const struct app *app);
/* Looks for its nodes that are away without the usual pauses, while clients wait or a node drains. */
void app_hasten(struct app *app);
/* Tells whether only a pattern makes it a member (N-046). */
bool node_by_pattern(const struct app_node *n);

/* ---- hosted_learn.c ---- */

/* A socket as one node serves it. The slices point into learnt.term. */
struct node_socket {
    struct guest_host *host; /* It is NULL if applications[].paths leaves the socket out. */
    struct slice path;
    struct slice routes; /* This is a list of binaries. */
    struct slice term;   /* This map has all that the node has told of it. */
};

/* A node's description of its endpoint. The slices point into term. */
struct learnt {
    struct slice term;
    struct slice endpoint, phoenix, plug;
    bool demands_certificate;
    uint32_t sockets_count;
    struct node_socket sockets[];
};

/* Takes the answer of the module's describe/1 into n->learnt. Returns NULL, or why the node cannot serve clients; that
 * text is valid until the next call. */
const char *learn_take(struct app_node *n, struct slice answer);
/* Returns the socket as that node serves it, or NULL. */
const struct node_socket *node_socket(const struct app_node *n, const struct guest_host *host);

/* ---- hosted_node.c ---- */

enum node_state {
    NODE_AWAY,   /* It is not connected, or has not told what it serves. */
    NODE_CLOSED, /* Its endpoint starts or stops. */
    NODE_READY,
    NODE_SILENT /* It does not answer. */
};

/* A pid whose node is known otherwise. All zero means none. */
struct remote_pid {
    uint32_t id, serial, creation;
};

struct app_node {
    struct app *app;
    struct node_address at;
    enum node_state state;
    handle_t link; /* It is HANDLE_NONE while the node is not connected. */
    handle_t pid;  /* The collector sends to this process, and ends with it. */
    struct remote_pid collector;
    char module[64]; /* This is the name of the module there, once it is loaded. */
    struct remote_script script;
    uint64_t loading_until_us;
    struct known_frames *known;
    struct learnt *learnt;
    uint64_t learnt_us;
    struct list exchanges; /* These have had no answer yet. */
    struct list guests;
    uint32_t guests_count;
    uint32_t pollers;        /* So many of the guests use long polling. */
    uint32_t busy;           /* So many admissions run there. */
    struct lasting connects; /* This counts them by address. */
    struct timer probe;
    handle_t describing;   /* This call asks for the description. */
    bool probing;          /* The collector owes the answer to a probe. */
    bool slow;             /* It takes long to answer probes, so other nodes get the new clients (H-090). */
    uint64_t asked_us;     /* The last probe was sent then. */
    uint64_t heard_us;     /* The last batch came then. */
    uint64_t confirmed_us; /* The last probe to which it has said that it is ready was sent then. */
    uint64_t up_us;
    bool member;             /* It is false once the application's list has dropped the node. */
    uint64_t quiet_until_us; /* Until then, the log does not say that it has closed. */
    bool stopping;           /* It has said so on this link (N-049). */
    bool bystander;          /* It fits a pattern, but has not shown that it serves clients (N-046). */
    struct log_repeat trouble;
};

enum { NODE_BUSY_MAX = 128 }; /* A node works on so many admissions at a time (H-093). */

void node_init(struct app_node *n, struct app *app);
void node_fini(struct app_node *n);
void node_link_up(struct app_node *n, struct dist_link *l);
void node_link_down(struct app_node *n);
/* Takes the collector's answer to a probe. */
void node_probed(struct app_node *n, bool ready);
/* Gives it no new clients until it says again that it is ready. */
void node_closes(struct app_node *n, const char *why);
/* Ends the collector, so that all clients lose the node, and starts another soon. */
void node_restart(struct app_node *n, const char *why);
/* Returns false once the link has closed, which is before its clients lose the node. */
bool node_is_linked(const struct app_node *n);
bool node_takes_clients(const struct app_node *n);
/* Opens a message to a process of the node, for node_commit(). Returns NULL if the link takes none. */
struct buf *node_begin(const struct app_node *n, struct remote_pid to, enum link_urgency urgency);
bool node_commit(const struct app_node *n);

/* ---- hosted_load.c ---- */

/* Has the node load the module and start a collector. n->pid then gets {beamgate_started, Module, Collector} or
 * {beamgate_failed, Reason}. */
void load_begin(struct app_node *n, const struct dist_link *l);

/* ---- hosted_paths.c ---- */

/* Returns the record of a path, which the first call makes. Returns NULL without memory, or if there are too many. */
struct guest_host *host_need(struct app *app, struct slice path);
/* This is guest_ops.find. */
struct guest_host *host_find(void *hosted, const struct http_head *h, uint16_t port,
                             const struct socket_config **config);
/* Tells whether the path is one of the socket's own routes, and so cannot be a page. */
bool host_has_route(const struct guest_host *host, struct slice path);
bool any_host_has_route(const struct hosted *h, struct slice path);
/* Tells whether a node has that socket, or may get requests for that path without one. */
bool host_is_on(const struct guest_host *host, const struct app_node *n);
/* Warns if nothing tells the clients of this path from those of another application. */
void host_check_taken(struct guest_host *host);

/* ---- hosted_request.c ---- */

/* A client's request, kept so that another node can get it. It is one allocation, for free(). */
struct saved_request {
    uint32_t pairs_len, headers_len, query_len, headers_count;
    bool has_origin;
    char bytes[];
};

/* What a long-polling request of the gateway's own adds to a saved one. */
struct request_extra {
    struct slice method, token, content_type, body;
};

/* Returns NULL without memory. */
struct saved_request *request_save(const struct guest_request *req) MUST_CHECK;
/* Appends the map that the module makes a Plug.Conn of. */
void request_put(struct buf *out, const struct saved_request *saved, const struct request_extra *extra);

/* ---- hosted_exchange.c ---- */

struct exchange;

struct exchange_ops {
    /* Appends the request. It is called again for each node that is tried. */
    void (*put_request)(const struct exchange *x, struct buf *out);
    /* Takes an item that is no frame, from node n. An item that ends the request has ended x already. */
    void (*item)(struct exchange *x, struct app_node *n, const struct item *it);
    /* No node has answered, and x has ended. */
    void (*failed)(struct exchange *x);
    /* The client has left the edge before the answer. It is NULL if x is not in hosted.asked. */
    void (*forget)(struct exchange *x);
};

/* One request on one node, and after an upgrade its stream of frames. */
struct exchange {
    const struct exchange_ops *ops;
    struct guest_host *host;
    struct app_node *node; /* It is NULL unless the request is on a node. */
    struct list link;      /* It is in app->waiting or node->exchanges until the answer. */
    handle_t id;
    uint64_t client; /* This stands for the client's address. */
    struct timer timer;
    uint8_t tries, waited;
    bool admits;   /* It runs the socket's connect, and so needs one of the node's places. */
    bool placed;   /* It holds such a place. */
    bool pinned;   /* No other node may be asked. */
    bool upgraded; /* It is the x of a guest, and gets frames. */
};

void exchange_init(struct exchange *x, const struct exchange_ops *ops, struct guest_host *host, uint64_t client);
/* Sends an admission to the node with the fewest clients, as soon as one has room. */
void exchange_admit(struct exchange *x);
/* Sends a request that may take any time to that node, or to any for NULL. Returns false if that fails at once. */
bool exchange_send(struct exchange *x, struct app_node *n) MUST_CHECK;
/* Ends it without a callback; later items of its Id are dropped. It may be started again. */
void exchange_end(struct exchange *x);
/* Takes an item that is no frame. x is NULL if the Id is not known. */
void exchange_item(struct exchange *x, struct app_node *n, const struct item *it);
/* Fails those that have no answer from the node yet; with polls_only, only those that are no admissions. */
void exchanges_fail(struct app_node *n, bool polls_only);
/* Tells a client's process that the client has gone. why is a term. */
void exchange_tell_gone(const struct app_node *n, struct remote_pid pid, struct slice why);
/* Gives out the free places in the next turn of the loop, by app_give_places(). */
void app_give_soon(struct app *app);
void app_give_places(struct timer *t);

/* ---- hosted_collector.c ---- */

/* Takes {beamgate, Collector, Items}, from the list on. */
void collector_take(struct app_node *n, struct term_reader items);
/* Frees the frames that are known by number. */
void collector_forget(struct app_node *n);

/* ---- hosted_guest.c ---- */

enum guest_state {
    GUEST_ASKING, /* It waits for its first admission. */
    GUEST_SETTLED,
    GUEST_LOST,   /* It is in app->lost. */
    GUEST_MOVING, /* It waits for an admission on another node. */
    GUEST_CLOSING
};

struct guest {
    struct exchange x;
    struct app_node *node; /* It is NULL unless the guest is settled. */
    struct list of_node;   /* It is in node->guests, app->lost or app->closing. */
    struct transport *transport;
    struct saved_request *request;   /* It is NULL if the guest will never move. */
    struct hosted_channel *channels; /* They are in the order of joining. */
    struct client_buf *held;         /* These messages of the client wait to be sent. It may be NULL. */
    struct poll_bridge *bridge;      /* It is set if the gateway polls the application for the client. */
    struct poll_session *session;    /* It is set if the client polls the application itself. */
    uint64_t ticket;
    handle_t asked;
    struct remote_pid pid; /* This is its process on the node. */
    uint32_t unacked;      /* The node has not returned credit for so much of the client's frames. */
    uint32_t unwritten;    /* The node has not had credit for so much of its frames. */
    uint32_t topic_bytes;
    uint16_t channels_count;
    uint16_t joins_pending;
    uint16_t replies_due;    /* So many channels have a push without a reply. */
    char heartbeat[14];      /* This is the ref of a heartbeat without an answer, as JSON, or "". */
    uint8_t state;           /* enum guest_state */
    uint8_t serializer;      /* It is SERIALIZER_OWN until the client has shown that it speaks V1 or V2. */
    uint8_t told_serializer; /* The node has named this one. */
    uint8_t backoff;
    bool opaque : 1; /* Its topics are not known, so it cannot move. */
    bool quick : 1;  /* It has asked for the quick rejoin. */
    bool paused : 1;
    bool restarts : 1;  /* It has been told that its worker is replaced. */
    bool off_route : 1; /* Its path is no route of a socket. */
    bool any_text : 1;  /* The application takes text that is not UTF-8. */
};

static inline struct hosted *guest_part(const struct guest *g)
{
    return g->x.host->app->h;
}

/* Returns a guest on no node, or NULL without memory. */
struct guest *guest_new(struct guest_host *host, uint64_t client) MUST_CHECK;
/* Starts the admission of a WebSocket, or of a session of the gateway's long polling. See guest_ops.request. */
handle_t guest_request(struct hosted *h, const struct guest_request *req);
/* These four are guest_ops.begin, .message, .idle and .end. */
void guest_begin(struct guest *g, struct transport *t, enum serializer v);
void guest_message(struct guest *g, enum frame_type type, struct slice payload);
bool guest_idle(struct guest *g, uint32_t timeout_ms);
void guest_end(struct guest *g);
/* This is exchange_ops.forget of a guest. */
void guest_forget(struct exchange *x);
/* Counts it among the clients of that node. */
void guest_settle(struct guest *g, struct app_node *n);
/* Takes it off its node, and ends its requests there. */
void guest_leave_node(struct guest *g);
/* Node n has admitted it, for the first time or after a move. g may have ended when this returns. */
void guest_admitted(struct guest *g, struct app_node *n, struct guest_admission *a);
/* The application has answered its admission with that response instead. g has ended when this returns. */
void guest_refused(struct guest *g, const struct item *response);
/* No node has answered its admission. g has ended when this returns. */
void guest_unanswered(struct guest *g, unsigned status);
/* Sends a message of the client to its node. Returns false if g has ended. */
bool guest_send(struct guest *g, enum frame_type type, struct slice payload);
/* Reads the held message at *at, and moves *at behind it. Returns false at the end. */
bool held_next(const struct client_buf *held, size_t *at, enum frame_type *type, struct slice *payload);
/* Stops or resumes reading from the client, by g->unacked. */
void guest_check_window(struct guest *g);
/* Writes a frame of the application to the client. shared may be NULL. may_end is topics_may_end() of it. */
void guest_frame(struct guest *g, enum frame_type type, struct slice payload, struct shared_frames *shared,
                 bool may_end);
/* Calls fn by g->x.timer, later each time while g->backoff is not reset. */
void guest_look_later(struct guest *g, timer_fn *fn);

/* ---- hosted_topics.c ---- */

enum topic_state { TOPIC_JOINING, TOPIC_JOINED, TOPIC_LEAVING, TOPIC_REJOINING };

/* A topic that a guest has joined, or joins. */
struct hosted_channel {
    struct guest *guest;
    struct hosted_channel *next;
    handle_t self;
    char *join; /* This is the client's join, if another node may get it, or NULL. */
    uint32_t join_len;
    uint32_t push_ref; /* This is a hash of the ref of its last push, or 0 once that has its reply. */
    uint32_t push_ms;  /* This is the time of that push or of the join, and wraps around. */
    uint16_t topic_len, join_ref_len, ref_len;
    uint8_t state;      /* enum topic_state */
    uint8_t closes_due; /* So many phx_close are for earlier joins with the same join_ref. */
    bool has_replied;   /* The application has replied to a push on it. */
    char text[];        /* These are topic, join_ref and ref, as JSON. */
};

struct slice channel_topic(const struct hosted_channel *ch);
/* Returns joining, joined or leaving. */
const char *channel_state(const struct hosted_channel *ch);
void channel_enter(struct hosted_channel *ch, enum topic_state state);
/* Returns the channel of a topic, which is JSON, or NULL. */
struct hosted_channel *channel_of(const struct guest *g, struct slice topic);
/* Frees it. Nobody is told. */
void channel_forget(struct hosted_channel *ch);
/* Sends the client phx_error for it, and frees it. */
void channel_lost(struct hosted_channel *ch);
/* Reads the head of a client's message. If it is neither V1 nor V2, the guest becomes opaque and this returns false. */
bool topics_read_head(struct guest *g, bool binary, struct slice message, struct channel_frame *f);
/* Returns whether it is the channel of a LiveView. */
bool channel_is_live_view(const struct hosted_channel *ch);
/* Notes a join, a leave, a push or a heartbeat that goes to the node. */
void topics_note(struct guest *g, const struct channel_frame *f, struct slice message);
/* Tells cheaply whether a text frame of the application may be phx_close or phx_error. */
bool topics_may_end(struct slice frame);
/* Notes what a frame of the application says of the topics. Returns false if the client must not get it. */
bool topics_watch(struct guest *g, bool binary, struct slice frame);
/* These two are guest_ops.awaits_reply and .announce_restart. */
bool topics_await_reply(const struct guest *g);
bool topics_announce_restart(struct guest *g);
/* Answers the heartbeat that was noted last, unless the node has. */
void topics_answer_heartbeat(struct guest *g);
/* Writes a message of the gateway's own. ref, topic and payload are JSON. */
void topics_push(struct guest *g, struct slice ref, struct slice topic, const char *event, struct slice payload);

/* ---- hosted_move.c ---- */

/* The guest has lost its node. It is moved or closed in a later turn of the loop. */
void guest_lose_node(struct guest *g);
/* Starts the move of a lost guest at once. */
void guest_move(struct guest *g);
/* Another node has admitted it. g may have ended when this returns. */
void guest_moved(struct guest *g);
/* This is the function of app->pace. */
void app_pace_moves(struct timer *t);

/* ---- hosted_forward.c ---- */

/* Forwards a request that is no WebSocket handshake. See guest_ops.request. */
handle_t forward_request(struct hosted *h, const struct guest_request *req, bool *waits);
/* This is guest_ops.polls. */
enum guest_poll forward_polls(void *hosted, const struct http_head *h);
/* Gives the application's response to the client of a ticket. With off_route a page becomes 404. */
void forward_response(struct hosted *h, uint64_t ticket, const struct item *response, bool off_route);
/* Answers with a status and no body. */
void forward_status(struct hosted *h, uint64_t ticket, unsigned status);
/* Ends a long-polling session of Phoenix on its node. It does nothing if pid is none. */
void session_disconnect(const struct app_node *n, struct remote_pid pid);
/* This is guest_ops.release. */
bool session_release(struct guest *g);
/* The guest of a session has ended. */
void session_end(struct poll_session *s);
void sessions_fini(struct hosted *h);

/* ---- hosted_bridge.c ---- */

/* Makes the guest one for which the gateway polls the application. Returns false without memory. */
bool bridge_init(struct guest *g) MUST_CHECK;
/* Sends the held messages, one request at a time. */
void bridge_flush(struct guest *g);
/* Ends its requests and forgets its session. */
void bridge_stop(struct guest *g);
/* Starts to poll in the next turn of the loop. */
void bridge_poll_soon(struct guest *g);

/* ---- hosted_show.c ---- */

/* Appends the paths of its sockets, with blanks between them. */
void node_put_paths(const struct app_node *n, struct buf *out);
/* These two are guest_ops.show and .state. */
void guest_show(const struct guest *g, struct edge_client *to);
void guest_put_state(const struct guest *g, struct process_state *st);

#endif
