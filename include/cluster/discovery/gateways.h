/*
 * gateways.h: the other gateways of the cluster. They find each other through the nodes that they share (B-107), and parts of
 * this gateway exchange terms with the parts of the same name on all others, through a pg scope of their own,
 * 'Elixir.Beamgate'.
 */
#ifndef BEAMGATE_GATEWAYS_H
#define BEAMGATE_GATEWAYS_H

#include "cluster/discovery/seen_nodes.h"
#include "cluster/otp/pg_scope.h"
#include "cluster/otp/remote_call.h"
#include "cluster/otp/rpc_server.h"

struct gateways;
struct node_registry;

struct gateways_options {
    const struct node_identity *self;
    struct cluster *cluster;
    struct process_table *processes;
    struct timers *timers;
    struct remote_calls *calls;
    /* cluster_unlisted_port() and cluster_set_port(), for gateways that no epmd knows (N-052). Both may be NULL. */
    uint16_t (*own_port)(const struct cluster *c);
    void (*set_port)(struct cluster *c, struct slice node, uint16_t port);
    void (*expect_down)(struct cluster *c, struct slice node); /* cluster_expect_down(), or NULL */
    bool lacks_epmd; /* whether node.epmd is false */
};

/* NULL with *e when there is no room for its process. */
struct gateways *gateways_new(const struct gateways_options *o, struct err *e) MUST_CHECK;
/* NULL is allowed, for both. */
void gateways_free(struct gateways *g);
void gateways_link_up(struct gateways *g, struct dist_link *l);
/* That node is a gateway, whoever says so: the configuration. The caller keeps the connection. BG_ELIMIT, BG_ENOMEM. */
int gateways_add(struct gateways *g, struct slice node) MUST_CHECK;
/* Takes that back. A gateway that is connected stays one. */
void gateways_remove(struct gateways *g, struct slice node);
/* As gateways_add(), on another gateway's word. The node is forgotten after five minutes without that word or a link. */
int gateways_introduce(struct gateways *g, struct slice node) MUST_CHECK;
/* Returns what the nodes' lists of hidden nodes say about a gateway. One of gateways_add() is always listed. */
enum listing gateways_listing(const struct gateways *g, struct slice node);
/* Asks the node on lister whether a node that it has named is one of its hidden ones. A known hidden node is left out. */
void gateways_ask_if_hidden(struct gateways *g, struct slice node, const struct dist_link *lister);
/* Returns whether it is still open if a node is hidden, if it is a gateway, or which port it has. */
bool gateways_is_asking(const struct gateways *g, struct slice node);
/* 'Elixir.Beamgate':gateway/0, by which gateways are told from other hidden nodes, and port/0. */
struct rpc_group rpc_gateways(struct gateways *g);

/* From now on message hears what the parts called name on other gateways send to this one, and met, which may be NULL,
 * when such a part appears there or goes. What cannot be read is empty, and so is its node. Slices are valid during the
 * call. name is borrowed, and taken once. 0, BG_ELIMIT or BG_ENOMEM. */
int gateways_listen(struct gateways *g, const char *name, void (*message)(void *ctx, struct slice node, struct slice msg),
                    void (*met)(void *ctx, struct slice node, bool up), void *ctx) MUST_CHECK;
/* Sends msg, a term, to the parts of that name on all other gateways. Returns how many these were. Whoever is not
 * connected, or for whom too much waits, misses it. */
uint32_t gateways_send(struct gateways *g, const char *name, struct slice msg);
/* The same to one. False: it does not reach it. */
bool gateways_send_to(struct gateways *g, struct slice node, const char *name, struct slice msg);
/* The same however much waits there. If it cannot be sent, the connection ends. */
void gateways_owe(struct gateways *g, struct slice node, const char *name, struct slice msg);
/* Calls 'Elixir.Beamgate':function(args), args being a list term, on the hidden nodes that show no part of that name:
 * such as gateways that are not connected yet (B-109). The call goes through a shared node unless
 * there is a connection. A node that lacks the function is left alone until it is next asked what it is. */
void gateways_call_others(struct gateways *g, const char *name, const char *function, struct slice args);
/* Walks the connected gateways: start with *pos = 0; false at the end. Sending is allowed meanwhile. */
bool gateways_next_node(const struct gateways *g, size_t *pos, struct slice *node);
/* Whether the nodes have told us of all other gateways, and each has shown its part of that name or has left. */
bool gateways_all_met(const struct gateways *g, const char *name);

/* How long a node that is listed, but not connected, counts as one that may yet name a gateway. */
enum absent_node_wait { WAIT_FOR_FIRST_ATTEMPT, WAIT_FOR_CONNECTION };
/* Whether a gateway that starts can expect no further one, of any release. While a node is connected, all must have been met.
 * Without a node, none may be on its way: by the rule of wait, or through a pattern in nodes. */
bool gateways_none_to_come(const struct gateways *g, const struct node_registry *nodes, enum absent_node_wait wait);
/* Returns a number that differs after that gateway has restarted, or 0 if it is not connected. */
uint32_t gateways_creation(const struct gateways *g, struct slice node);
/* Whether that node is a gateway with a part of that name. */
bool gateways_has(const struct gateways *g, struct slice node, const char *name);

#endif
