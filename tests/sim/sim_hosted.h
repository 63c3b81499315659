/*
 * sim_hosted.h: a whole gateway between the nodes of a Phoenix application and clients that use everything at a time.
 *
 *   sim_beam.c     the nodes, their links, and the calls that they answer
 *   sim_host.c     the module beamgate_host on a node: its collector, numbered frames and credits
 *   sim_app.c      Phoenix's sockets and channels, as far as a gateway can see them
 *   sim_visitor.c  the clients, their connections, and what they send
 *   sim_heard.c    the oracle for what a client is told
 *   sim_hosted.c   the gateway, what happens around it, and what must hold when all is quiet
 *   sim_moves.c    other clients, another application and another oracle, for deploys that must lose nothing
 *
 * Each message of a client has a number of its own, which is its ref, and for a join also the join_ref. Each frame of
 * the application has the key "app", which no frame of the gateway has.
 */
#ifndef BEAMGATE_SIM_HOSTED_H
#define BEAMGATE_SIM_HOSTED_H

#include "cluster/dist/dist_message.h"
#include "edge/app_clients.h"
#include "hosted/hosted.h"
#include "messaging/relay/relay_groups.h"
#include "sim.h"
#include "sim_edge.h"

enum { HOSTING = 3, VISITORS = 6, FEEDS = 2, APP_CLOSE_CODE = 4000, LARGE_BYTES = 3000 };

/* The application's topics, and after them the gateway's. rejoin_topics may name the second. */
enum { TOPIC_PLAIN, TOPIC_KEPT, TOPIC_LIVE_VIEW, TOPICS, TOPIC_FUNCTIONS = TOPICS, TOPIC_HEARTBEAT };

/* The module's flow control. */
enum { IN_WINDOW = 65536, IN_FRAME_COST = 2048, OUT_WINDOW = 1048576, OUT_FRAME_COST = 64, FLOOD_BYTES = 70000 };

struct letter {
    struct list link;
    uint32_t number; /* a call's worker, or the join that a frame answers, or 0 */
    bool binary;
    size_t len;
    char bytes[];
};

/* A queue of letters, the oldest first. */
struct mail {
    struct list letters;
    uint32_t count;
};

enum proc_kind { PROC_COLLECTOR, PROC_REQUEST, PROC_SOCKET };

/* A process of the module on a node. Its record stays after its end. */
struct proc {
    struct beam *beam;
    uint32_t number; /* id of the pid, unique among all nodes */
    enum proc_kind kind;
    bool alive;
    struct mail mail;

    /* members of a collector */
    struct buf gateway; /* the pid that gets the batches */
    struct buf watcher; /* pid and reference of a monitor on the collector, or empty */
    struct buf items;
    uint32_t items_count;
    struct mail known; /* frames since the last `forget` */
    bool torn;         /* ended or given up by the gateway, so its last batches may never count */

    /* members of a request, which becomes a socket */
    struct proc *collector;
    int64_t id;
    uint32_t visitor, visit;
    uint64_t busy_until_us;
    uint32_t join[TOPICS];
    uint32_t last_said; /* the client's last message that the gateway has sent to it */
    /* bytes for which the gateway has had no credit; the part of them that the process has taken */
    size_t unacked, taken;
    size_t unwritten;
    struct mail blocked; /* frames that wait for credit */
    struct mail owed;    /* frames that have gone to the collector, but that the client has not heard */
    unsigned close_code; /* code with which the application has closed the socket, or 0 */
    bool left;           /* whether it has said `leaving` */
};

/* A node. The first HOSTING of them run the application. */
struct beam {
    struct hosting *w;
    struct dist_link *link;
    bool runs;
    bool hangs;
    bool open; /* whether the endpoint runs */
    uint32_t creation;
    struct mail in, out, calls;
};

enum said_kind { SAID_JOIN, SAID_EVENT, SAID_LEAVE, SAID_REQUEST, SAID_HEARTBEAT };

/* A message that a client has sent. */
struct said {
    enum said_kind kind;
    uint32_t visitor, visit, topic;
    uint32_t join;                  /* the join that has opened its channel; for a join, its own number */
    const struct proc *sent_to;     /* where the gateway has forwarded it last, or NULL */
    uint32_t answers, results;      /* results only for a request */
    const struct proc *accepted_by; /* the socket that the client has heard accept the join, or NULL */
    bool over;                      /* whether the join's channel has ended, or the client has given it up */
    bool told;                      /* whether the client has had phx_close or phx_error for the join */
};

struct visitor_conn {
    struct transport t;
    struct visitor *visitor;
    struct buf message; /* the fragments so far */
    bool binary;
};

struct visitor {
    struct visitor_conn *conn; /* NULL unless the client is connected */
    handle_t asked;            /* HANDLE_NONE unless the client waits for the application's answer */
    uint32_t visit;            /* number of connections so far */
    enum serializer v;
    const struct socket_config *alone; /* set if the path has no channels of the gateway */
    bool hosted;
    bool quick; /* quick rejoin requested */
    bool reads;
    uint32_t kept_joins;
    bool joined_anew; /* joined TOPIC_KEPT twice, so it may hear the reply to a join of the gateway */
    unsigned close_code;
    struct client_source from;
    uint32_t join[TOPICS + 1]; /* number of the last join; 0 if it does not want the topic */
    uint32_t heartbeat;
    uint32_t next[FEEDS]; /* next numbers of the group's messages and of the gateway's broadcasts */
    struct proc *socket;  /* source of the application's last frame, or NULL */
    uint32_t moves_told;  /* `moved` messages so far */
    uint32_t sockets;     /* admissions by the application so far */
};

struct hosting {
    struct sim *s;
    struct edge edge;
    struct process_table *processes;
    uint32_t processes_at_rest;
    struct dist_dispatch *dispatch;
    struct hosted *hosted;
    struct application_settings settings;
    struct node_registry registry;
    struct relay_groups *groups;
    struct beam beam[SIM_NODES];
    struct proc **proc; /* number i at index i - 1 */
    uint32_t procs;
    uint32_t workers;
    uint32_t known_max; /* frames at which a collector forgets them */
    struct visitor visitor[VISITORS];
    struct said *said; /* number i at index i - 1 */
    uint32_t says;
    uint32_t fed[FEEDS]; /* messages so far */
    uint32_t broadcasts;
    struct {
        uint32_t batch_size, batch_interval_ms;
    } drainer;           /* the options of the socket's `drainer`; all zero for Phoenix's default */
    struct moves *moves; /* set if sim_moves.c plays the clients and the application */
    bool tight;          /* with a very small limit on what clients leave unread */
    bool calm;           /* no refusals, no delays by the application, and no lack of memory */
};

static inline struct slice letter_bytes(const struct letter *letter)
{
    return slice_make(letter->bytes, letter->len);
}

static inline uint32_t visitor_index(const struct hosting *w, const struct visitor *v)
{
    return (uint32_t)(v - w->visitor);
}

/* Tells by chance whether the application has a bad moment. */
static inline bool trouble(struct hosting *w, uint32_t percent)
{
    return !w->calm && sim_chance(w->s, percent);
}

static inline bool policy_is(const struct hosting *w, const char *on_node_loss)
{
    return strcmp(w->settings.on_node_loss, on_node_loss) == 0;
}

/* ---- sim_hosted.c ---- */

void hosting_link_up(struct beam *b);
/* It does nothing if the link is down. */
void hosting_link_down(struct beam *b);
/* Lets everything arrive that is under way, before each step of that time. */
void hosting_pass_time(struct hosting *w, uint64_t us, uint64_t step);

/* ---- sim_moves.c ---- */

/* Plays its rounds in a world that has just started, and leaves all nodes running. */
void moves_play(struct hosting *w);
void moves_free(struct hosting *w);
/* These take the place of host_judge_sent() for a client's frame, app_handle_in(), heard() and heard_close(). */
void moves_judge_sent(struct proc *p, struct slice frame);
void moves_handle_in(struct proc *p, struct slice frame);
void moves_heard(struct hosting *w, struct visitor *v, struct slice message);
void moves_closed(struct hosting *w, struct visitor *v);
/* Tells whether connect/3 refuses this request. */
bool moves_refuses(const struct proc *p);
/* The socket is asked to end behind its channels (A-5320). */
void moves_leave(struct proc *p);

/* ---- sim_beam.c ---- */

void mail_init(struct mail *m);
/* Appends a copy, and returns it. */
struct letter *mail_put(struct mail *m, struct slice bytes);
/* Returns letter i, which stays in the queue, or NULL. */
struct letter *mail_at(const struct mail *m, uint32_t i);
/* Removes letter i, which the caller frees. */
struct letter *mail_take(struct mail *m, uint32_t i);
void mail_drop(struct mail *m);

void beam_init(struct beam *b, struct hosting *w, struct dist_link *link);
void beam_start(struct beam *b);
/* The link to the gateway is lost, with all that was on its way. */
void beam_cut_off(struct beam *b);
void beam_die(struct beam *b);
/* The gateway has written this packet. This is sim.sent. */
void beam_sent(struct dist_link *l, struct slice packet);
/* Takes one packet, or goes on with something that waits. Returns false if there is nothing to do now. */
bool beam_work(struct beam *b);
void beam_put_pid(const struct beam *b, struct buf *out, uint32_t number);
/* Sends a message from the process of that number to a pid of the gateway. */
void beam_send(struct beam *b, uint32_t number, struct slice to, struct slice message);
/* Sends a control message, and behind it the message unless that is empty. */
void beam_post(struct beam *b, enum dist_op op, const struct slice *terms, unsigned n, struct slice message);

/* ---- sim_host.c ---- */

/* Starts a collector for that pid of the gateway, and returns its number. */
uint32_t host_start(struct beam *b, struct slice gateway);
/* Judges a message in the moment that the gateway sends it to p. */
void host_judge_sent(struct proc *p, struct slice message);
/* Lets a living process do one thing. Returns false if it has nothing to do now. */
bool host_work(struct proc *p);
/* Ends a collector and its clients' processes. */
void host_end_collector(struct proc *collector);
/* Ends the socket as Phoenix's drainer does, with `leaving`. */
void host_drain(struct proc *p);
/* Stops the endpoint: each socket says `leaving`. */
void host_stop_endpoint(struct beam *b);
/* Sends a frame to the socket's client once there is credit. join is the join that it answers, or 0. */
void host_push(struct proc *p, bool binary, struct slice frame, uint32_t join);
/* Ends the socket with `left`. */
void host_leave(struct proc *p);
/* Ends the socket with APP_CLOSE_CODE. */
void host_close(struct proc *p);
/* Adds an item that is about nobody, or one that cannot be read. */
void host_add_stray_item(struct proc *collector, bool readable);
void host_free(struct hosting *w);

/* ---- sim_app.c ---- */

/* The socket takes a message of its client. */
void app_handle_in(struct proc *p, struct slice frame);
/* Each socket of that node that has joined the topic gets the same frame, of at least so many bytes. */
void app_broadcast(struct beam *b, uint32_t topic, size_t bytes);

/* ---- sim_visitor.c ---- */

extern const char *const topic_names[];

/* Returns the record of that number, or NULL. It moves when a client says more. */
struct said *said(struct hosting *w, uint32_t number);
/* Returns the number that follows the first such key in a text, or 0. */
uint32_t number_after(struct slice text, const char *key);
void visitor_come(struct hosting *w, struct visitor *v);
void visitor_go(struct hosting *w, struct visitor *v);
/* Sends something that fits what the client has joined, unless the gateway does not read from it. */
void visitor_act(struct hosting *w, struct visitor *v);
/* Joins the topic unless the client wants it already. */
void visitor_want(struct hosting *w, struct visitor *v, uint32_t topic);
/* Lets go of those whose connection was closed. It is due after each turn of the loop. */
void visitors_part(struct hosting *w);

/* ---- sim_heard.c ---- */

/* Judges a message that the client has read. */
void heard(struct hosting *w, struct visitor *v, bool binary, struct slice message);
/* Judges v->close_code, after the client has read all that came before. */
void heard_close(struct hosting *w, struct visitor *v);
/* Serves transport_handlers.leave: judges the close of a client that has not joined again (H-5312), and closes it. */
bool heard_leave(struct phoenix_socket *socket, uint32_t patience_ms);
/* Returns the client's living socket with the highest number, or NULL. */
struct proc *socket_of(const struct hosting *w, const struct visitor *v);
/* Checks that the client has got everything. All must be quiet. */
void heard_everything(struct hosting *w, struct visitor *v);

#endif
