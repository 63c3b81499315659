/* node.h: one node of an application: whether it takes clients, what it has told of its endpoint, and its collector. */
#ifndef BEAMGATE_HOSTED_NODE_H
#define BEAMGATE_HOSTED_NODE_H

#include "app.h"
#include "codec/term_pairs.h"
#include "hosted_item.h"

/* A socket as one node serves it. The slices point into learnt.term. */
struct node_socket {
    struct hosted_path *host; /* It is NULL if applications[].paths leaves the socket out. */
    struct slice path;
    struct slice routes; /* This is a list of binaries. */
    struct slice term;   /* This map has all that the node has told of it. */
};

/* A node's description of its endpoint. The slices point into term. */
struct node_description {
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
const struct node_socket *node_socket(const struct app_node *n, const struct hosted_path *host);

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

static inline struct remote_pid item_pid(const struct item *it)
{
    return (struct remote_pid){it->pid.id, it->pid.serial, it->pid.creation};
}

struct app_node {
    struct app *app;
    struct node_address at;
    enum node_state state;
    handle_t link; /* It is HANDLE_NONE while the node is not connected. */
    handle_t pid;  /* The collector sends to this process, and ends with it. */
    struct remote_pid collector;
    handle_t starting; /* This call loads the modules, or starts the collector. */
    struct known_frames *known;
    struct node_description *learnt;
    uint64_t described_us;
    struct list exchanges; /* These have had no answer yet. */
    struct list clients;
    uint32_t clients_count;
    uint32_t pollers;        /* So many of the clients use long polling. */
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
    uint64_t expected_until_us; /* Until then it counts as being prepared. It is 0 once the node has said yes or no. */
    bool cordoned;
    bool member;             /* It is false once the application's list has dropped the node. */
    uint64_t quiet_until_us; /* Until then, the log does not say that it has closed. */
    bool stopping;           /* It has said so on this link (N-049). */
    bool bystander;          /* It fits a pattern, but has not shown that it serves clients (N-046). */
    bool admits_browsers;    /* It has admitted a WebSocket with an Origin on this link. */
    struct refused_origin refused;
    struct log_repeat trouble;
    struct outlier outlier;
    bool told_avoided; /* what the log has said last */
    struct node_traffic traffic;
};

enum { NODE_BUSY_MAX = 128 }; /* A node works on so many admissions at a time (H-093). */

void node_init(struct app_node *n, struct app *app);
void node_fini(struct app_node *n);
void node_link_up(struct app_node *n, struct dist_link *l);
void node_link_down(struct app_node *n);
/* Takes the collector's answer to a probe. */
void node_probed(struct app_node *n, bool ready);
/* Asks a connected node that is not ready at once whether it is now. */
void node_hasten(struct app_node *n);
/* Gives it no new clients until it says again that it is ready. */
void node_closes(struct app_node *n, const char *why);
/* Ends the collector, so that all clients lose the node, and starts another soon. */
void node_restart(struct app_node *n, const char *why);
/* Returns false once the link has closed, which is before its clients lose the node. */
bool node_is_linked(const struct app_node *n);
/* Opens a message to a process of the node, for node_commit(). Returns NULL if the link takes none. */
struct buf *node_begin(const struct app_node *n, struct remote_pid to, enum link_urgency urgency);
/* The same for {beamgate, Tag, Term} to a client's process. The caller appends Term. */
struct buf *node_begin_client(const struct app_node *n, struct remote_pid to, const char *tag,
                              enum link_urgency urgency);
bool node_commit(const struct app_node *n);
/* Sends {beamgate, Tag, Number} to a client's process. Returns false if the link has not taken it. */
bool node_tell(const struct app_node *n, struct remote_pid to, const char *tag, uint64_t number);
/* Appends the paths of its sockets, with blanks between them. */
void node_put_paths(const struct app_node *n, struct buf *out);

/* Takes {beamgate, Collector, Items}, from the list on. */
void collector_take(struct app_node *n, struct term_reader items);
/* Frees the frames that are known by number. */
void collector_forget(struct app_node *n);

#endif
