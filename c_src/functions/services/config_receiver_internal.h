/*
 * config_receiver_internal.h: services that were pushed, as the files that take care of them see them. Each calls only
 * those below it:
 *   config_receiver.c  the services, and what is asked about them
 *   config_push.c      how a push is taken
 *   pushed_standby.c   the skipped pushes of a service
 *   pushed_service.c   one service: who serves it, and whether it is pulled
 */
#ifndef BEAMGATE_CONFIG_RECEIVER_INTERNAL_H
#define BEAMGATE_CONFIG_RECEIVER_INTERNAL_H

#include "base/list.h"
#include "functions/services/config_receiver.h"
#include "push_config.h"

enum { PUSH_SOURCE_MAX = 5 + FUN_CONFIG_NAME_MAX, PUSHERS_MAX = 16 /* later ones */ };

/* A push that was skipped, and its node. */
struct standby {
    struct standby *next;
    struct slice node;
    struct slice term; /* the PushConfig, token unreadable */
};

/* One service that was pushed. */
struct pushed {
    struct buf term;           /* the PushConfig, token unreadable */
    struct push_config config; /* its fields, in term */
    /* Who serves it, each once: the node whose push was accepted, those that the PushConfig names, and later ones that
     * have pushed the same version, of which the oldest makes room. */
    struct node_set *nodes;
    uint32_t named; /* without the later ones */
    struct standby *standbys; /* at most one for each of these nodes, the newest first */
    struct config_receiver *r;
    handle_t question; /* for its nodes, where a function names them */
    bool pulled;               /* its functions are in the store as the puller's: see pushed_source_key() */
    bool taking;               /* in its place, but the push is not accepted yet: to others it is not there */
};

struct config_receiver {
    struct config_receiver_options o;
    char *token; /* NULL: none asked for */
    struct map services;
    size_t kept_bytes;
    size_t standby_bytes;
    /* pushes that are taken piece by piece, in the order in which they came */
    struct list jobs;
    uint32_t jobs_count;
    size_t jobs_bytes;
    struct timer step;
};

/* ---- pushed_service.c ---- */

/* NULL is fine. Its standbys have been freed or taken over. */
void pushed_free(struct pushed *p);
/* The node whose push was accepted. */
struct slice pushed_origin(const struct pushed *p);
/* A service that is pulled because it was pushed offers one and the same set both ways, so it has one source; what it
 * pushes beside a pull of the operator's is a set of its own. */
struct slice pushed_source_key(struct slice service, bool pulled, char out[PUSH_SOURCE_MAX]);
/* Returns how many. */
uint32_t pushed_remove_functions(struct config_receiver *r, struct slice service, bool pulled);
/* The config names the function to pull by, and no operator has said otherwise. */
bool pushed_may_pull(const struct config_receiver *r, const struct push_config *pc);
/* Begins to pull what was pushed, or ends it. */
void pushed_follow_pull(struct config_receiver *r, const struct pushed *now);
/* Ends the pull that a push has begun; one that an operator has set up stays. */
void pushed_stop_pull(struct config_receiver *r, struct slice service);
/* Finds out who serves it. False without memory. */
bool pushed_find_nodes(const struct config_receiver *r, struct pushed *p, struct slice pusher);
/* Nodes that served the old one (NULL: none) and are up do so still, perhaps with an older release. */
void pushed_take_over(const struct config_receiver *r, struct pushed *now, const struct pushed *old);
/* Another node has pushed what is here already. */
void pushed_join(struct config_receiver *r, struct pushed *p, struct slice pusher);

/* Tells whoever writes down what was pushed. */
void pushed_changed(const struct config_receiver *r);

/* ---- pushed_standby.c ---- */

/* Keeps a copy of what a node of the service has pushed with the version that is here, in place of its earlier one. */
void standby_keep(struct config_receiver *r, struct pushed *p, struct slice node, struct slice term);
/* Passes the standbys of old, and old itself, to a push of the same version. Otherwise it frees them. */
void standbys_take_over(struct config_receiver *r, struct pushed *now, struct pushed *old);
void standbys_free(struct config_receiver *r, struct pushed *p);
/* Returns the push that has to replace the accepted one, or NULL if its node serves or no other one does. */
const struct standby *standby_needed(const struct config_receiver *r, const struct pushed *p);

/* ---- config_push.c ---- */

/* Replaces the functions by those of a standby, in later turns of the loop, if that is needed. */
void config_push_replace(struct config_receiver *r, const struct pushed *p);
/* If a function names the nodes of the service, asks one of its nodes for them (F-091). */
void config_push_ask_nodes(struct pushed *p);
/* Finishes what has been begun, whoever waits for it; drops it, unanswered. */
void config_push_finish(struct config_receiver *r);
void config_push_drop(struct config_receiver *r);

#endif
