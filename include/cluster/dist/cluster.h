/*
 * cluster.h: the node's place in the cluster: listens, registers with epmd, connects to the configured
 * peers and stays connected, accepts any node with the cookie, and hands packets up. Owns every
 * dist_link. Knows no control message (dist_dispatch) and no call (remote_call).
 */
#ifndef BEAMGATE_CLUSTER_H
#define BEAMGATE_CLUSTER_H

#include <uv.h>

#include "base/metrics.h"
#include "base/timers.h"
#include "cluster/dist/dist_link.h"
#include "cluster/dist/node_identity.h"
#include "codec/tls/tls.h"

struct cluster;

struct cluster_events {
    /* One whole packet without its length: 'p' (112), version byte, control term and so on; never empty
     * (ticks stay below). Valid during the call. */
    void (*packet)(void *ctx, struct dist_link *l, struct slice packet);
    /* The same for a packet that is larger than max_packet_bytes: its first 16 KiB. The rest is not kept. */
    void (*packet_head)(void *ctx, struct dist_link *l, struct slice head);
    void (*link_up)(void *ctx, struct dist_link *l);
    /* The link is gone: l is valid during the call, and nothing can be sent on it any more. Comes from cluster_flush(),
     * cluster_stop(), or right before the link_up of the same node's newer connection. */
    void (*link_down)(void *ctx, struct dist_link *l, const char *reason);
    void *ctx;
    /* NULL, or hears that an attempt to connect to a node has failed, and when it began. */
    void (*unreachable)(void *ctx, struct slice node, uint64_t began_us);
    /* NULL, or returns whether the node is known to be a gateway. A handshake shows that too late for D-2901. */
    bool (*is_gateway)(void *ctx, struct slice node);
    /* NULL, or hears at once that a link takes no more calls; link_down follows in the same turn. It must send nothing. */
    void (*link_closed)(void *ctx, struct dist_link *l, bool was_silent);
};

struct cluster_options {
    uv_loop_t *loop;
    struct timers *timers; /* now_us is brought up to date before every callback of a socket */
    struct metrics *metrics;
    const struct node_identity *self;
    struct cluster_events events;
    const char *listen_address;   /* NULL: any, IPv6 and IPv4 */
    uint16_t listen_port;         /* 0: the kernel chooses */
    bool epmd;                    /* register and look up; false needs peers given with a port */
    uint32_t tick_interval_s;     /* net_ticktime / 4; default 15 */
    uint32_t handshake_timeout_s; /* default 7 (D-02) */
    uint32_t reconnect_min_ms;    /* default 100, doubles with jitter to */
    uint32_t reconnect_max_ms;    /* default 10000 */
    size_t max_packet_bytes;      /* default 64 MiB: of a larger packet only the head is looked at */
    size_t max_output_bytes;      /* per link, default 64 MiB (D-09); at most 1 GiB */
    uint32_t max_pending;         /* handshakes in progress on the listening port, default 256. One more, and the
                                   * oldest that has not said its name is dropped (else the oldest) */
    struct tls_context *tls;      /* borrowed; NULL: links are plain. Else all are TLS, as with inet_tls_dist */
    bool tls_check_host;          /* the certificate of a node we connect to must be for its host; default true */
    bool is_successor;            /* a process of this name has just ended, and nodes may still hold its links */
};

/* Fills the defaults named above; loop, timers, metrics, self and events stay for the caller. */
void cluster_options_default(struct cluster_options *o);
/* Listens and begins to register with epmd. NULL with *e when the port cannot be had. The process must ignore SIGPIPE.
 */
struct cluster *cluster_new(const struct cluster_options *o, struct err *e) MUST_CHECK;
/* Frees everything; only after cluster_stop() said done (it may be called from done). */
void cluster_free(struct cluster *c);
/* Stops listening, unregisters, tells link_down for every link, writes out what they hold and closes them. done(ctx)
 * when nothing is left, never before this returns and at most about two seconds later; the loop and cluster_flush()
 * must go on until then. Called again before done, it only changes who is told. */
void cluster_stop(struct cluster *c, void (*done)(void *ctx), void *ctx);

/* Keeps a connection to this node from now on; connects as soon as possible, again whenever it is lost.
 * node: "alive@host", or "alive@host:port" to do without epmd. BG_EINVAL for an illegal name, our own, or one without
 * port when epmd is off and there is no default port; BG_ELIMIT, BG_ENOMEM. A known peer is BG_OK. */
int cluster_add_peer(struct cluster *c, struct slice node) MUST_CHECK;
/* Ends that: an attempt under way is given up, a connection that is up stays, but is not made again. node as given to
 * cluster_add_peer(), without its port; a node that is no peer is fine. Not from within a callback of the cluster that
 * concerns this node's connection. */
void cluster_remove_peer(struct cluster *c, struct slice node);
/* The node is named for a call and has no link: it is looked for until nobody has named it for six times
 * reconnect_max_ms (a peer of cluster_add_peer() always), up to 1024 such nodes. now: the call has no other node, so
 * the next attempt comes within reconnect_min_ms. True: the connection is being made, and nothing speaks against it so
 * far. */
bool cluster_want(struct cluster *c, struct slice node, bool now);
/* The same without the backoff: the node is dialled at once, but at most once a second, and is expected until that has
 * failed. During a clash of names the backoff stays (D-2901). It may be called from link_down(). */
void cluster_dial_now(struct cluster *c, struct slice node);
/* Sets the port of the nodes that are given none (N-044). With 0, their epmd is asked. */
void cluster_set_default_port(struct cluster *c, uint16_t port);
/* The node that cluster_want() looks for listens on this port, and no epmd knows that (N-052). */
void cluster_set_port(struct cluster *c, struct slice node, uint16_t port);
/* Returns the port that other gateways cannot learn from an epmd, or 0 if they can. */
uint16_t cluster_unlisted_port(const struct cluster *c);

/* Where a node was found, and which of its starts was found there. */
struct node_place {
    char ip[INET6_ADDRSTRLEN];
    uint16_t port;
    uint32_t creation;
};
/* Keeps a connection to a node that discovery has found, until cluster_forget(). It is dialled at the place, or by its
 * name while no place was given or cluster_add_peer() names it (N-042). The pause between attempts begins anew when the
 * node has restarted. Returns BG_OK, BG_EINVAL, BG_ELIMIT or BG_ENOMEM. */
int cluster_found(struct cluster *c, struct slice node, const struct node_place *place) MUST_CHECK;
/* Has this one node always dialled at the place, wherever the host in its name leads. node is borrowed. */
void cluster_pin(struct cluster *c, const char *node, const struct node_place *place);
/* Ends cluster_found(), unless something else wants the node (N-051). A link stays up. */
void cluster_forget(struct cluster *c, struct slice node);
enum dial_verdict {
    DIAL_ALLOWED,
    DIAL_LATER,  /* The question is repeated in a moment. */
    DIAL_REFUSED /* The attempt has failed. The next comes as usual, or at once after cluster_found(). */
};
/* A filter that knows the node's port may set *port, which then holds as after cluster_set_port(). */
typedef enum dial_verdict dial_filter_fn(void *ctx, struct slice node, uint16_t *port);
/* Has the filter asked before each attempt to connect (N-055). NULL allows all. */
void cluster_filter_dials(struct cluster *c, dial_filter_fn *filter, void *ctx);
/* Notes that a connected node is stopping, so that the end of its link is not logged as a warning, nor are the failed
 * attempts of the next minute. Does nothing for other nodes. */
void cluster_expect_down(struct cluster *c, struct slice node);
/* Returns whether the node is connected or looked for. */
bool cluster_knows(const struct cluster *c, struct slice node);
/* Returns whether the link is of a hidden node that has dialled this one, and that discovery has not found. */
bool cluster_is_uninvited(const struct cluster *c, const struct dist_link *l);
/* Returns whether the node is looked for, and no attempt has failed since it was last connected. */
bool cluster_expects(const struct cluster *c, struct slice node);
/* Returns whether a handshake that this side began with the node is under way. */
bool cluster_is_dialling(const struct cluster *c, struct slice node);
/* Returns whether the first attempt to reach some node has yet to end. Known gateways do not count. */
bool cluster_has_untried_node(const struct cluster *c);
/* Returns whether this node may use its name: it is not stopping, and no epmd has given the name to another. */
bool cluster_may_dial(const struct cluster *c);
/* Returns the link that this side has opened to the address, which is written as in dist_link_stats, or NULL. */
struct dist_link *cluster_link_at(const struct cluster *c, const char *address);
/* Up links only; NULL otherwise. */
struct dist_link *cluster_link(const struct cluster *c, struct slice node);
/* By dist_link_handle(): for those who remember a link across turns. */
struct dist_link *cluster_link_by_handle(const struct cluster *c, handle_t h);
/* Walks the up links: start with *pos = 0. */
struct dist_link *cluster_next_link(const struct cluster *c, uint32_t *pos);
/* A node that is looked for and not connected. */
struct missing_node {
    struct slice node;
    uint64_t down_us;   /* when its connection was lost; 0: it never had one */
    const char *reason; /* of the last attempt; "": there was none */
    bool doubts_cookie; /* That attempt failed as it does when the cookies differ. */
    bool has_left;      /* It is a gateway that has stopped in order, and that no list names. */
};
/* Walks these: start with *pos = 0; false at the end. Valid until the loop turns. */
bool cluster_next_missing(const struct cluster *c, size_t *pos, struct missing_node *m);
/* Writes out what the links hold; called once per loop turn by the server, before it waits. */
void cluster_flush(struct cluster *c);
/* The port the node listens on. */
uint16_t cluster_port(const struct cluster *c);
/* True while the name stands in epmd (or epmd is off, or this host has never had one: N-052). */
bool cluster_registered(const struct cluster *c);
/* True when the name could not be registered because another node holds it: fatal, *e (may be NULL) says so (D-07). */
bool cluster_failed(const struct cluster *c, struct err *e);
enum name_clash {
    NAME_OURS,
    NAME_TAKEN,    /* A node is connected to another of our name, to which this one gives way. */
    NAME_CONTESTED /* Another of our name keeps taking a link, which this one takes back. */
};
/* Returns whether another node uses this one's name (D-2901). If so, *node is the node at which that shows. */
enum name_clash cluster_name_clash(const struct cluster *c, const char **node);

enum { LARGE_PACKET_BYTES = 256 * 1024 };
/* Returns the blob with the packet that is being delivered, borrowed, if that has at least so many bytes, or NULL. */
struct blob *cluster_large_packet(const struct cluster *c);

#endif
