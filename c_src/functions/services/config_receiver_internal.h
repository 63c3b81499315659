/*
 * config_receiver_internal.h: services that were pushed, as the files that take care of them see them.
 *   config_receiver.c  the services, and what is asked about them
 *   config_push.c      how a push is checked and answered
 *   pushed_offers.c    whose offer it becomes
 *   pushed_service.c   one service: which nodes are dialled for it, and whether it is pulled
 *   pushed_copy.c      pushes as snapshots and other gateways get them
 */
#ifndef BEAMGATE_CONFIG_RECEIVER_INTERNAL_H
#define BEAMGATE_CONFIG_RECEIVER_INTERNAL_H

#include "base/list.h"
#include "functions/services/config_receiver.h"
#include "push_config.h"

/* A PushConfig, for all nodes that have pushed the same. It belongs to their offer_list. */
struct kept_push {
    struct push_config config; /* its fields, in term */
    struct slice term;         /* token unreadable */
    struct slice sender;       /* the node that has pushed this term */
};

/* What all workers and members know alike of one push. */
struct push_event {
    struct slice node;
    uint32_t creation; /* 0: not known */
    uint64_t stamp;    /* time of day; a small counter for pushes that a release before 0.6.0 has kept */
    uint64_t grace_us; /* time that its nodes may take to connect */
    bool is_accepted;
    bool is_late;
};

/* One service that was pushed. The PushConfigs are among its offers. */
struct pushed {
    struct config_receiver *r;
    struct offer_service *offers;
    struct node_set *nodes; /* the nodes that the gateway stays connected to */
    struct node_set *named; /* the nodes that its nodes function has named */
    struct timer watcher;
    handle_t question;   /* for its nodes, where a function names them */
    uint64_t added_us;   /* time of day at which this process learnt of the service */
    uint64_t supporter;  /* digest of the functions by which it is pulled; 0: none */
    uint64_t pushed_us;  /* of the version that served last */
    uint64_t signature;  /* digest of what a snapshot holds */
    uint64_t changed_us; /* when that last changed */
};

struct config_receiver {
    struct config_receiver_options o;
    char *token; /* NULL: none asked for */
    struct map services;
    uint64_t clock;        /* highest stamp seen */
    uint64_t replay_clock; /* stamp of the last push that was restored */
    /* pushes that are taken piece by piece, in the order in which they came */
    struct list jobs;
    uint32_t jobs_count;
    size_t jobs_bytes;
    struct timer step;
};

/* ---- pushed_service.c ---- */

/* Returns the service, which is added if it is new, or NULL without memory. */
struct pushed *pushed_get(struct config_receiver *r, struct slice service);
/* Takes the service out of the receiver. Its offers stay. */
void pushed_free(struct pushed *p);
/* Returns the PushConfig that serves, or NULL if there is none. p may be NULL. */
const struct kept_push *pushed_serving(const struct pushed *p);
/* Returns whether push.allow has a row for the service, the node and, unless it is NULL, the nodes of the config. */
bool pushed_allows(const struct config_receiver *r, struct slice service, struct slice node, const struct push_config *pc);
/* Returns whether the config has this gateway among its nodes (K-033). */
bool pushed_names_gateway(const struct config_receiver *r, const struct push_config *pc);
/* Walks the config's list of nodes: start with all zero. A list of gateways and a function name none. */
struct node_walk {
    struct term_reader r;
    uint32_t left;
};
bool pushed_next_node(const struct config_receiver *r, const struct push_config *pc, struct node_walk *w, struct slice *node);
/* Whether the push names the function to pull by, and no operator has said otherwise. */
bool pushed_may_pull(const struct config_receiver *r, const struct kept_push *push);
/* Brings the nodes that are dialled, the pull and the snapshot in line with the offers. After an accepted push, a pull
 * that an operator has ended begins again. */
void pushed_follow(struct pushed *p, bool is_accepted);
/* Ends the pull and the offers, and frees p. Returns how many functions it had. */
uint32_t pushed_remove(struct pushed *p);

/* ---- pushed_offers.c ---- */

/* Makes the list the offer of the nodes that the push is for. */
void pushed_take(struct pushed *p, struct offer_list *list, const struct push_config *pc, const struct push_event *e);
/* Makes it the offer of one node. e->node is the node that `[node()]` means in it. */
void pushed_set_offer(struct pushed *p, struct offer_node *n, struct offer_list *list, const struct push_event *e);
/* Gives all nodes with the list's version the time of its last push, which is at least pushed_us. */
void pushed_rank(struct pushed *p, const struct offer_list *list, uint64_t pushed_us);
/* Ends the offers that do not serve, to make room. */
void pushed_drop_idle(struct pushed *p);

/* ---- pushed_copy.c ---- */

/* Sets the creation and the stamp that config_receiver_put_stamped() has put into a config. False if it has none. */
bool pushed_read_stamp(struct slice config, struct push_event *e);
/* Returns the term of a record that names the nodes whose offer it is, or an empty slice. */
struct slice pushed_holders(struct slice config);
/* Makes the list the offer of those nodes, unless they have a later one. */
void pushed_take_holders(struct pushed *p, struct offer_list *list, struct slice holders);
/* Appends the PushConfig as this node has it. With is_shared, a list of gateways gives way to the node (K-033). */
void pushed_put_config(const struct config_receiver *r, const struct offer_node *n, bool is_shared, struct buf *out);

/* ---- config_push.c ---- */

/* Returns a stamp above all that were seen. */
uint64_t config_push_stamp(struct config_receiver *r);
/* Finishes what has been begun, whoever waits for it; drops it, unanswered. */
void config_push_finish(struct config_receiver *r);
void config_push_drop(struct config_receiver *r);

#endif
