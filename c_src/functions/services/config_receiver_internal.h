/*
 * config_receiver_internal.h: services that were pushed, as the files that take care of them see them.
 *   config_receiver.c  the services, and what is asked about them
 *   config_push.c      how a push is taken
 *   pushed_service.c   one service: who serves it, and whether it is pulled
 *   pushed_standby.c   the last push of each of its nodes
 *   pushed_copy.c      pushes as other gateways get them
 */
#ifndef BEAMGATE_CONFIG_RECEIVER_INTERNAL_H
#define BEAMGATE_CONFIG_RECEIVER_INTERNAL_H

#include "base/list.h"
#include "functions/services/config_receiver.h"
#include "push_config.h"

enum { PUSH_SOURCE_MAX = 5 + FUN_CONFIG_NAME_MAX, PUSHERS_MAX = 16 /* later ones */ };

enum { PUSH_LINK_WAIT_US = 4000000 /* what a node may take to connect, if another member is connected to it */ };

/* The last push of a node, while that of another node serves. */
struct standby {
    struct standby *next;
    struct slice node;
    struct slice term; /* the PushConfig, token unreadable */
    struct slice version;
    uint64_t rank;
    uint32_t creation; /* of the node when its link ended; 0: not known */
    uint64_t dial_until_us; /* end of the wait for a node that has not pushed to this process itself; 0: none */
};

/* One service that was pushed. */
struct pushed {
    struct buf term;           /* the PushConfig, token unreadable */
    struct push_config config; /* its fields, in term */
    /* Who serves it, each once: the node whose push was accepted, those that the PushConfig names, and later ones that
     * have pushed the same version, of which the oldest makes room. */
    struct node_set *nodes;
    uint32_t named; /* without the later ones */
    struct standby *standbys; /* at most one for each of these nodes, by rising rank, and in a rank the newest first */
    uint64_t rank;            /* as in a standby, like the next two */
    uint32_t creation;
    uint64_t dial_until_us;
    struct timer settle; /* While it is armed, its node may still be connecting, and no older version takes over. */
    struct timer dialled; /* end of the wait for the nodes of its standbys */
    struct config_receiver *r;
    handle_t question; /* for its nodes, where a function names them */
    bool pulled;               /* its functions are in the store as the puller's: see pushed_source_key() */
    bool is_stale;             /* as in struct service_config */
    bool is_peers_choice;      /* the push that serves on the peer from which it was copied */
    bool has_refused;          /* a later push that another member has taken */
    bool taking;               /* in its place, but the push is not accepted yet: to others it is not there */
};

struct config_receiver {
    struct config_receiver_options o;
    char *token; /* NULL: none asked for */
    struct map services;
    size_t kept_bytes;
    size_t standby_bytes;
    uint64_t last_rank;
    /* pushes that are taken piece by piece, in the order in which they came */
    struct list jobs;
    uint32_t jobs_count;
    size_t jobs_bytes;
    struct timer step;
};

/* ---- pushed_service.c ---- */

/* NULL is fine. */
void pushed_free(struct pushed *p);
/* The node whose push was accepted. */
struct slice pushed_origin(const struct pushed *p);
/* Appends that node and the later ones, with blanks between. */
void pushed_put_pushers(const struct pushed *p, struct buf *out);
/* A service that is pulled because it was pushed offers one and the same set both ways, so it has one source; what it
 * pushes beside a pull of the operator's is a set of its own. */
struct slice pushed_source_key(struct slice service, bool pulled, char out[PUSH_SOURCE_MAX]);
/* Returns how many. */
uint32_t pushed_remove_functions(struct config_receiver *r, struct slice service, bool pulled);
/* The config names the function to pull by, and no operator has said otherwise. */
bool pushed_may_pull(const struct pushed *p);
/* Begins to pull what was pushed, or ends it. */
void pushed_follow_pull(struct config_receiver *r, const struct pushed *now);
/* Returns whether the config has this gateway among its nodes (K-033). */
bool pushed_names_gateway(const struct config_receiver *r, const struct push_config *pc);
/* Takes the service and its functions out; the caller frees p. Returns how many functions it had. */
uint32_t pushed_remove(struct config_receiver *r, struct pushed *p);
/* Finds out who serves it. False without memory. */
bool pushed_find_nodes(const struct config_receiver *r, struct pushed *p, struct slice pusher);
/* Nodes that served the old one (NULL: none) and are up do so still, perhaps with an older release. Those with a newer
 * push and those being dialled are waited for, and with keeps_all so are the others. */
void pushed_take_over(struct pushed *now, const struct pushed *old, bool keeps_all);
/* Another node has pushed what is here already. */
void pushed_join(struct config_receiver *r, struct pushed *p, struct slice pusher);

/* Tells whoever writes down what was pushed. */
void pushed_changed(const struct config_receiver *r);

/* ---- pushed_standby.c ---- */

/* Keeps a copy of what a node of the service has pushed, in place of its earlier one. */
void standby_keep(struct pushed *p, struct slice node, const struct pushed *push);
/* Passes the standbys of old, and old itself, to the push that takes its place. */
void standbys_take_over(struct pushed *now, struct pushed *old);
void standbys_free(struct pushed *p);
/* Returns whether the node's last push has a higher rank than this. */
bool standby_outranks(const struct pushed *p, struct slice node, uint64_t rank);
/* Returns whether another member has passed on the node's last push just now, so that its link may still be to come. */
bool standby_is_dialled(const struct pushed *p, struct slice node);
/* Returns whether that holds for any standby. */
bool standbys_are_dialled(const struct pushed *p);
/* Returns the rank of a version that does not serve. One that is not kept stands right below the one that serves. */
uint64_t standby_rank(const struct pushed *p, struct slice version);
/* Is told when the link of a node of the service comes up or ends. */
void standbys_note_link(struct pushed *p, struct slice node, bool up, uint32_t creation);
/* Removes the nodes that are away and have pushed an older version. */
void standbys_forget_old(struct pushed *p);
/* Returns the push that has to replace the accepted one, or NULL. */
const struct standby *standby_needed(const struct pushed *p);

/* ---- config_push.c ---- */

/* Is config_receiver_restore() for a record of another gateway. creation is that of the first of the nodes. With is_later,
 * the record is kept as a later push than the one that serves. */
void config_push_restore_record(struct config_receiver *r, struct slice config, struct slice nodes, uint32_t creation,
                                bool is_later);
/* Begins the second in which the node of the push may still be connecting. */
void config_push_settle(struct pushed *p);
/* Replaces the functions by those of a standby, in later turns of the loop, if that is needed. */
void config_push_replace(struct config_receiver *r, const struct pushed *p);
/* If a function names the nodes of the service, asks one of its nodes for them (F-091). */
void config_push_ask_nodes(struct pushed *p);
/* Finishes what has been begun, whoever waits for it; drops it, unanswered. */
void config_push_finish(struct config_receiver *r);
void config_push_drop(struct config_receiver *r);

#endif
