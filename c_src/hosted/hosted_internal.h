/*
 * hosted_internal.h: applications on their own nodes, as the files that host them see them:
 *   hosted.c          the part as a whole: whose a path is, connections to nodes, beginning and end
 *   hosted_connect.c  whether a client may come in, and its way to another node
 *   hosted_join.c     how it joins a topic
 *   hosted_channel.c  messages in both directions, and how channels end
 *   hosted_serializer.c  the same for clients whose messages only the application can read
 *   hosted_request.c  a client's HTTP request as terms
 *   hosted_members.c  which nodes an application has
 *   hosted_node.c     the nodes: which are ready, who may ask them when
 *   hosted_transport.c  a client's process on the application's node, where that is wanted
 *   hosted_learn.c    what a node tells of its application
 *   hosted_options.c  of that the options of its sockets
 *   hosted_show.c     all that as people see it
 *
 * A client is a guest of the edge. It has one pid here (H-064), that of its socket, and all its channels on one node.
 * What is sent to a node is built from fixed shapes; what the application has said about a client is kept as bytes.
 */
#ifndef BEAMGATE_HOSTED_INTERNAL_H
#define BEAMGATE_HOSTED_INTERNAL_H

#include "base/asker.h"
#include "base/log.h"
#include "codec/term_pairs.h"
#include "edge/guest.h"
#include "edge/remote_ask.h"
#include "hosted/hosted.h"

struct hosted {
    struct hosted_options o;
    struct guest_ops ops;
    struct app *apps;
    struct slots guests;
    struct slots channels;                /* a channel's handle is also the reference in its join's reply */
    handle_t pid;                         /* ends processes for those who have gone */
    const struct process_ops *socket_ops; /* what the edge's processes show of a client */
    struct timer rest;                    /* of what clients hear of a node that has gone */
    struct buf text, frame;               /* scratch */
};

/* ---- hosted.c ---- */

/* A path of an application, as the edge sees it. It stays, whatever nodes come and go. */
struct guest_host {
    struct socket_config config;
    struct app *app;
    struct guest_host *next;
    char *path;       /* /socket, may hold parts such as :room */
    char *websocket;  /* /websocket: what stands behind it in requests */
    struct buf texts; /* that the configuration refers to */
    char **origins;
};

enum { PUBSUBS_MAX = 4 };

struct app {
    struct hosted *h;
    const struct application_settings *set;
    struct node_set *members;
    struct node_set *asked;  /* of the members those that are named in full or serve it: for an Origin function (N-047) */
    struct app_node **nodes; /* one for each member, in the same order; then former members that are still in use */
    uint32_t nodes_count;
    struct timer sweep;  /* frees former members */
    struct timer hasten; /* see app_hasten() */
    bool learnt;         /* a node has told its paths */
    struct guest_host *hosts;
    char *pubsub[PUBSUBS_MAX]; /* those that we have joined, as in MyApp.PubSub: more than one only after a deploy */
    struct list turns;         /* who waits for any node */
    struct timer give;         /* turns that have become free */
    struct list lost;          /* clients who are still to hear that their channels have gone */
    struct timer tell_lost;
};

/* The one for a path; made at the first call. NULL without memory, or when there are too many. */
struct guest_host *host_need(struct app *app, struct slice path);
/* Joins the application's PubSub, an atom's text, for broadcasts of "disconnect" (H-030). */
void app_hear(struct app *app, struct slice name);
/* Takes over what a node has told: the options of the socket, and of its endpoint check_origin and url. */
void host_configure(struct guest_host *host, struct slice options, struct slice check_origin, struct slice url);

/* ---- hosted_members.c ---- */

/* Returns BG_OK, BG_ENOMEM, or BG_EINVAL with *e. app_members_fini() is due in any case. */
int app_members_init(struct app *app, struct err *e);
void app_members_fini(struct app *app);
/* Whether one of its nodes takes clients. */
bool app_is_available(const struct app *app);
/* Looks for its nodes that are away without the usual pauses, while clients wait or a node drains. */
void app_hasten(struct app *app);
/* Whether only a pattern makes it a member (N-046). */
bool node_by_pattern(const struct app_node *n);
/* Enters a member into app->asked. */
void node_may_be_asked(const struct app_node *n);

/* ---- hosted_learn.c ---- */

/* Options of a socket for one transport (H-013). */
struct socket_options {
    struct buf all;     /* what load_config/2 made of them */
    struct buf connect; /* what connect/1 gets */
};

/* A socket as one node serves it. */
struct node_socket {
    struct node_socket *next;
    struct guest_host *host;
    char *module; /* an atom's text, as all names here */
    struct socket_options websocket, longpoll; /* the latter empty: as the former */
};

/* A module with channels, and the child spec that its node gave for it. */
struct channel_kind {
    struct channel_kind *next;
    struct buf spec;
    char module[];
};

/* A topic, and what __channel__/1 has said of it. */
struct known_topic {
    struct channel_kind *kind;
    struct buf assigns; /* empty: none of its own */
    size_t len;
    char text[]; /* the key: the socket's path, a zero byte, and the topic as raw JSON */
};

/* What a node has told of its application, since it was connected. */
struct learnt {
    char *endpoint;
    struct node_socket *sockets;
    struct channel_kind *kinds;
    struct map topics; /* of the last minute */
    uint64_t topics_until_us;
    bool start_child_4; /* older than Phoenix 1.7.2 */
    bool connect_info_4;
    struct buf message; /* pairs that every Phoenix.Socket.Message has, besides its own five */
    uint32_t message_pairs;
    struct buf conn; /* the same of a Plug.Conn */
    uint32_t conn_pairs;
};

/* Asks a node that is connected; node_learnt() is the answer. */
void learn_begin(struct app_node *n);
void learn_stop(struct app_node *n);
void learnt_free(struct learnt *l);
void learnt_forget_topics(struct learnt *l);
/* Child specs, too. */
void learnt_forget_channels(struct learnt *l);

/* ---- hosted_options.c ---- */

/* The value of an option; false: it is not there. */
bool option_get(struct slice options, const char *key, struct slice *value);
void options_init(struct socket_options *o);
void options_fini(struct socket_options *o);
/* False: they are too long, or there was no memory. */
bool options_ok(const struct socket_options *o);
/* What load_config/2 has to complete: the options that an endpoint has for the socket, and of those the ones for that
 * transport (empty: none). */
void options_begin(struct socket_options *o, struct slice of_socket, struct slice of_transport);
/* Its answer. */
void options_take(struct socket_options *o, struct slice loaded);
const struct socket_options *options_for(const struct node_socket *s, bool polls);

/* ---- hosted_node.c ---- */

enum node_state {
    NODE_AWAY,   /* not connected, or what it serves is not known yet */
    NODE_CLOSED, /* its endpoint takes no joins: it starts, or stops */
    NODE_READY,
    NODE_SILENT /* it does not answer */
};

struct app_node {
    struct app *app;
    struct node_address at;
    enum node_state state;
    handle_t link;    /* HANDLE_NONE: not connected */
    handle_t pid;     /* lives as long as the connection */
    struct buf watch; /* the pid of a process there that ends with that one: child specs name it (H-041) */
    struct learnt *learnt;
    struct learnt *forgotten;  /* to be freed when its clients have been dealt with: it may know 10,000 topics */
    struct learning *learning; /* under way */
    struct list guests;        /* clients whose channels are there */
    uint32_t guests_count;
    struct list turns; /* who waits until it has less to do */
    uint32_t busy;           /* turns that run there */
    struct lasting connects; /* those of them that are connects, by client */
    struct timer probe;
    handle_t probing;
    uint64_t closed_until_us; /* it was stopping: the probe is not believed before */
    uint64_t up_us;           /* when its link came up */
    bool member;              /* false: the application's list no longer has it */
    bool stopping;            /* it has said so on this link (N-049) */
    bool bystander;           /* it fits a pattern, but has not shown that it serves clients (N-046) */
    struct log_repeat trouble;
};

/* The right to ask a node something that costs it work. All zero at first. */
struct turn {
    struct list link;
    struct app_node *node; /* whose it is */
    const struct guest_host *host; /* of a connect; NULL: a join's */
    uint64_t client;               /* of a connect */
    void (*run)(struct turn *t);
    bool asked, runs;
};

void node_init(struct app_node *n, struct app *app);
void node_fini(struct app_node *n);
void node_link_up(struct app_node *n, struct dist_link *l);
void node_link_down(struct app_node *n);
/* It has told what it serves, or *why not yet. */
void node_learnt(struct app_node *n, struct learnt *l, const char *why);
/* What the process that is to be n->watch asks n->pid for. */
#define WATCH "beamgate_watch"
/* Takes it. False: there is another one. */
bool node_watch(struct app_node *n, struct slice pid);
/* Whom a child spec names: that process, or n->pid where there is none. room: PROCESS_PID_MAX bytes. */
struct slice node_watched(const struct app_node *n, uint8_t *room);
/* It refuses joins: it is stopping, or its endpoint is. */
void node_closes(struct app_node *n, const char *why);
/* Looks now whether it takes joins: something there has failed. */
void node_look(struct app_node *n);
/* Whether new clients may go there. */
bool node_takes_clients(const struct app_node *n);
/* Gives out the turns that are free, in the next turn of the loop. */
void app_give_soon(struct app *app);
/* app->tell_lost, app->give. */
void app_tell_lost(struct timer *t);
void app_give_turns(struct timer *t);
/* The socket as that node serves it; NULL: it does not. */
struct node_socket *node_socket(const struct app_node *n, const struct guest_host *host);
struct dist_link *node_link(const struct app_node *n);
/* t->run(t) is called when it is the turn of t at that node, maybe at once, and whatever the node's state is then. */
void turn_take(struct turn *t, struct app_node *n, void (*run)(struct turn *t));
/* The same for a connect, at any node that is ready: t->node says which. It takes as long as the application likes, so a
 * client's address has only its share of a node's turns, by the rule of asker.h. */
void turn_connect(struct turn *t, const struct guest *g, void (*run)(struct turn *t));
/* Harmless when it has none and waits for none. */
void turn_end(struct turn *t);
/* Opens a call on the node, for node_commit(). NULL: it takes none now. */
struct buf *node_call(const struct app_node *n, const char *module, const char *function, uint32_t nargs);
handle_t node_commit(const struct app_node *n, uint32_t timeout_ms, call_done_fn *done, void *owner, uint64_t tag);

/* ---- hosted_show.c ---- */

/* Appends the paths of its sockets, with blanks between them. */
void node_put_paths(const struct app_node *n, struct buf *out);

/* ---- hosted_request.c ---- */

/* What is remembered of the request: its parameters and connect_info, both as terms. */
/* Appends the params map of a request to that path. BG_EINVAL, BG_ELIMIT: they are not acceptable. */
int request_put_params(struct buf *out, const struct http_head *h, const struct guest_host *host) MUST_CHECK;
/* Appends the pairs of connect_info that these options of a socket name, but the session; returns how many. *session: the
 * option of that name, if there is one. */
uint32_t request_put_info(struct buf *out, struct slice options, const struct http_head *h,
                          const struct client_source *from, struct slice token, struct slice *session);
/* Appends the request as a Plug.Conn for that node (H-024). */
void request_put_conn(struct buf *out, const struct app_node *n, const struct http_head *h,
                      const struct client_source *from, struct slice params);

/* ---- hosted_connect.c ---- */

struct remote_pid {
    uint32_t id, serial, creation; /* all zero: none */
};

/* A client of the edge whose channels are on the application's nodes. */
struct guest {
    struct hosted *h;
    struct guest_host *host;
    struct app_node *node; /* where its channels are; NULL: nowhere now */
    struct list of_node;   /* among node->guests, or app->lost */
    handle_t self;
    handle_t process;
    uint64_t client;                 /* its address, by the id of its asker */
    struct transport *transport;     /* NULL: it is not in yet */
    struct hosted_channel *channels; /* the newest first */
    struct connecting *connecting;   /* NULL: it has a socket on its node, or is lost */
    struct own_serializer *own;      /* NULL: it speaks one that we know */
    /* Its request (params, connect_info) and its Socket: the pairs that never change, and its assigns. Terms. */
    char *kept;
    uint32_t params_len, info_len, pairs_len, assigns_len;
    uint32_t max_channels;
    uint16_t pairs, channels_count;
    uint8_t serializer;
    struct remote_pid transport_pid; /* its process on the node, where that is wanted */
    handle_t transport_monitor;
    handle_t transport_call;
    bool lost; /* node has gone, and the client does not know that of all its channels */
};

handle_t guest_connect(void *ctx, struct guest_host *host, const struct http_head *h, const struct client_source *from,
                       uint64_t ticket, unsigned *status);
void guest_forget(void *ctx, handle_t asked);
void guest_end(struct guest *g);
/* Gives it a socket on another node; its joins go on when it has one. It may end within this call. */
void guest_move(struct guest *g);
/* Takes it off its node. */
void guest_leave_node(struct guest *g);
/* Its socket is on a node that takes joins. */
bool guest_settled(const struct guest *g);
struct slice guest_pairs(const struct guest *g);
struct slice guest_assigns(const struct guest *g);

/* ---- hosted_transport.c ---- */

/* Whether the application wants its clients' transports on its own nodes (H-066). */
bool transport_wanted(const struct guest *g);
/* Starts it on g->node; the guest's joins go on when it is there. */
void transport_start(struct guest *g);
void transport_forget(struct guest *g);
/* Ends it: the client leaves the node. When the client goes it ends by itself, as Phoenix' own does. */
void transport_end(const struct guest *g);
/* The pid that the application knows: that process, or the client's own. room: PROCESS_PID_MAX bytes. */
struct slice transport_pid(const struct guest *g, uint8_t *room);
/* It watches a channel, whose end then comes as a message. False: the node takes nothing. */
bool transport_watch(struct guest *g, struct slice channel);
/* Loads its module, question by question, as the steps of hosted_learn.c. */
bool transport_ask(struct app_node *n, struct buf *kept, uint32_t item, struct buf **out);
const char *transport_take(struct buf *kept, uint32_t item, struct slice value);

/* ---- hosted_serializer.c ---- */

/* Which one a module is, an atom's text. */
enum serializer serializer_of(struct slice module);
/* Takes the serializer that the application has chosen for the client. NULL, or why it cannot be hosted: also where one
 * that is in already would get another. */
const char *serializer_take(struct guest *g, struct slice socket);
/* Nothing that was asked of its node comes back; it is asked again by serializer_go_on(), when there is another. */
void serializer_stop(struct guest *g);
void serializer_go_on(struct guest *g);
void serializer_free(struct guest *g);
/* guest_ops.bytes. */
void guest_bytes(struct guest *g, bool binary, struct slice message);
/* Keeps a frame behind messages that are still to be encoded. False: there are none. */
bool serializer_holds(struct guest *g, bool binary, struct slice frame);
/* Messages for a client with g->own; names are raw JSON, the payload is a term. */
void serializer_reply(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
                      struct slice payload);
/* The same with {} or {"reason": Text}, raw JSON. */
void serializer_reply_own(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic,
                          const char *status, struct slice response);
void serializer_push_own(struct guest *g, struct slice ref, struct slice topic, const char *event,
                         struct slice payload);
/* Appends the Phoenix.Socket.Reply that encode!/1 takes. */
void reply_put(struct buf *out, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
               struct slice payload);

/* ---- hosted_join.c ---- */

/* A topic that a guest has joined, or joins. */
struct hosted_channel {
    struct guest *guest;
    struct hosted_channel *next;
    handle_t self;
    handle_t monitor;
    struct joining *joining; /* NULL: it has joined */
    struct again *again;     /* what it takes to join again for the client; NULL: the client does that */
    struct remote_pid pid;   /* of its process, on guest->node */
    uint16_t topic_len, join_ref_len;
    bool null_join_ref; /* joined without one (P-052): join_ref holds the ref of the join */
    bool leaving;
    bool replaced; /* another one for its topic waits for its end */
    char text[];   /* topic, join_ref: raw JSON */
};

void hosted_join_ask(struct guest *g, const struct channel_frame *f);
/* The guest has a socket on a node: those that wait for that begin. */
void hosted_joins_start(struct guest *g);
/* {Ref, Reply}. False: it is none. */
bool hosted_join_answered(struct guest *g, struct slice msg);
/* Its process has ended before it answered. */
void hosted_join_died(struct hosted_channel *ch);
/* Whoever had the topic has ended: ch, if it waited for that, begins. closes: the join_ref with which the old one is
 * still to be closed; empty: it has been. */
void hosted_join_unblocked(struct hosted_channel *ch, struct slice closes);
/* Keeps a message until the join is answered. */
void hosted_join_queue(struct hosted_channel *ch, const struct channel_frame *f, struct slice event);
/* Keeps a frame of its topic that overtakes the answer, or drops it when it can belong to none. False: it may go. */
bool hosted_join_holds(struct guest *g, bool binary, struct slice frame);
/* Its node has gone or closes: begins to join again for the client, who hears nothing unless that fails (H-091). False:
 * it is not to be. The guest has to move then. */
bool hosted_join_again(struct hosted_channel *ch);
/* Its guest leaves the node: what it has begun there ends, and it waits for a socket on another one. */
void hosted_join_restart(struct hosted_channel *ch);
/* Ends the process of a join that nobody waits for any more: it would not end by itself (H-046). */
void hosted_join_orphan(const struct hosted_channel *ch);
/* Ends a join without an answer. */
void hosted_join_stop(struct hosted_channel *ch);

/* ---- hosted_channel.c ---- */

void guest_begin(struct guest *g, const struct guest_seat *seat);
void guest_message(struct guest *g, const struct channel_frame *f, struct slice event);
void guest_show(const struct guest *g, struct edge_client *to);
/* The client has its node no longer: each channel joins again elsewhere, or gets phx_error. */
void guest_lose_node(struct guest *g);
/* The same when the node has gone; what it was joining goes on elsewhere. */
void guest_tell_lost(struct guest *g);
/* A reply of our own; all but status are raw JSON, the response {} or {"reason": Text} for a client with g->own. */
void guest_reply(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
                 struct slice response);
/* phx_close or phx_error. */
void guest_put_end(struct guest *g, struct slice ref, struct slice topic, const char *event, struct slice payload);
void guest_frame(struct guest *g, bool binary, struct slice frame);
/* The same, whatever waits. */
void guest_write(struct guest *g, bool binary, struct slice frame);
/* {socket_push, text | binary, Iodata}: a frame for the client. False: it is none that can be read. */
bool guest_push(struct guest *g, struct slice msg);

struct slice channel_topic(const struct hosted_channel *ch);
/* As pushes and replies carry it. */
struct slice channel_join_ref(const struct hosted_channel *ch);
/* For people: joining, joined or leaving. */
const char *channel_state(const struct hosted_channel *ch);
/* The newest for a topic, raw JSON; or NULL. */
struct hosted_channel *channel_of(const struct guest *g, struct slice topic);
/* Takes it out of everything and frees it. Nobody is told. */
void channel_forget(struct hosted_channel *ch);
/* The same when its client goes or leaves the node: what has not joined yet would not end by itself (H-046). */
void channel_abandon(struct hosted_channel *ch);
/* Sends its process an exit signal; reason: a term. False: it has none, or the node cannot be reached. */
bool channel_exit(const struct hosted_channel *ch, struct slice reason);
/* A pid of the guest's node. */
void guest_put_pid(struct buf *out, const struct guest *g, struct remote_pid pid);
/* The same to a process that belongs to nobody. */
void pid_exit(struct hosted *h, struct slice pid, struct slice reason);
/* Opens a message to its process, for channel_commit(); NULL: the node takes nothing now. */
struct buf *channel_begin(const struct hosted_channel *ch);
bool channel_commit(const struct hosted_channel *ch);
/* Raw JSON as a term. */
void channel_put_json(struct buf *out, struct slice json);
/* The payload of a client's message as channels get it. */
void channel_put_payload(struct buf *out, const struct guest *g, const struct channel_frame *f);

extern const struct slice exit_shutdown, exit_duplicate, exit_kill;

#endif
