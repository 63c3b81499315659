/*
 * config_pull.h: one service that is pulled, and the round that pulls it. Private to config_puller and config_pull.
 */
#ifndef BEAMGATE_CONFIG_PULL_H
#define BEAMGATE_CONFIG_PULL_H

#include "cluster/discovery/function_nodes.h"
#include "functions/rules/config_offer.h"
#include "functions/services/config_puller.h"

enum {
    PULL_FIRST_MS = 1000,         /* S-050: when no link has come up by then */
    PULL_YOUNG_MS = 500,          /* S-050: after a node that is up has answered badly; then doubling */
    PULL_DOUBT_MS = 5000,         /* S-058: between two looks at what has gone */
    PULL_BACKOFF_MAX_MS = 300000, /* S-050 */
    PULL_ERROR_MAX = 320,
    PULL_NAME_MAX = 256 /* of a node, with its zero byte */
};

enum pull_state { PULL_IDLE, PULL_VERSION, PULL_CONFIGS, PULL_MODULES, PULL_STORING, PULL_OTHERS, PULL_KEEPING, PULL_REMOVING };

/* One distinct module of a round's configs. */
struct pull_module {
    struct slice name; /* in the round's list */
    bool loaded;
    char *reason; /* why not, for ConfigFailed; NULL: none */
};

/* Argument terms as a call wants them. */
struct call_args {
    struct slice terms;
    uint32_t count;
    bool named;  /* this node's name goes with the call: see other_arity() */
    bool turned; /* for the node whose turn it is */
};

struct pulled_service {
    const struct config_puller_options *o;
    struct service_config config; /* slices in memory */
    struct function_nodes supporters;
    const struct node_set *nodes; /* those of them that may be asked */
    struct pull_nodes *nodes_function; /* NULL: the nodes are a list */
    struct call_args args;
    struct call_args version_args;
    struct arena memory;
    struct timer timer; /* IDLE: the next round; else the round's own next step */
    enum pull_state state;

    /* this round */
    struct node_set *asked;    /* the nodes in the order in which they are asked; a copy, since members come and go */
    struct node_search search; /* stands at the one that is being asked */
    uint64_t began_us; /* while somebody wants to be told only */
    bool forced;
    handle_t call;
    struct buf new_version; /* term; empty: not asked, or not answered */
    struct buf list;        /* the configs as they came */
    struct pull_module *modules;
    struct map module_by_name;
    uint32_t modules_count;
    uint32_t modules_done;
    uint64_t modules_mark;
    struct export_waiter waiter;
    struct config_offer offer;
    struct config_offer other; /* what another node still offers */
    uint32_t others_asked;
    uint64_t new_hash;         /* of the list */
    bool answered;             /* some node did, be it badly */
    bool came_up;              /* the newcomer did so meanwhile */
    enum call_outcome error_kind; /* of the node that failed last, with its text */
    char error[PULL_ERROR_MAX];
    char logged_error[PULL_ERROR_MAX]; /* without the values that a service gave: they may be secrets */

    /* kept over rounds */
    struct buf version; /* term; empty: none stored */
    bool settled;       /* the same version again means that there is nothing to do */
    uint64_t list_hash; /* of the list stored last; 0: whatever comes next is processed */
    uint64_t refused_hash;
    uint64_t losses;      /* of the store when the list was stored last */
    uint64_t doubt;       /* mark of the offer that first missed something; 0: none did */
    uint64_t doubt_us;
    uint32_t young;       /* rounds since that have to be tried again soon */
    uint32_t stored;
    uint32_t refused;
    uint32_t failures;     /* rounds in a row */
    char newcomer[PULL_NAME_MAX];     /* the node that came up last and has not delivered yet; empty: none */
    char starting[PULL_NAME_MAX];     /* while starting_timer is armed: the newcomer-to-be, which is still starting */
    struct timer starting_timer;
    char delivered_by[PULL_NAME_MAX]; /* the node that answered well last; empty: none yet */
    char source[PULL_NAME_MAX];       /* the node whose FunConfigs are in the store; empty: none yet */
    bool replacing;                   /* that node has left, and the others are being asked (N-048) */
    uint64_t pulled_at_us;
    uint64_t stored_at_us;
    char last_error[PULL_ERROR_MAX];
    bool tried_once;
    uint64_t refused_since_us; /* since when the nodes answer, but with no functions; 0: they do not */
    bool again; /* another round was asked for during this one */
    bool again_forced;
};

/* config has been checked and is copied. NULL when memory is out, or an argument list is none. */
struct pulled_service *pulled_service_new(const struct config_puller_options *o,
                                          const struct service_config *config) MUST_CHECK;
/* Cancels its calls. */
void pulled_service_free(struct pulled_service *s);
/* Begins a round, or, during one, asks for another. */
void pulled_service_pull(struct pulled_service *s, bool force);
/* The node has begun to stop or has gone. If it delivered the functions, they are pulled from another one (N-048). */
void pulled_service_node_leaves(struct pulled_service *s, struct slice node);
/* Whether one of its nodes is connected and not stopping. */
bool pulled_service_has_node(const struct pulled_service *s);
/* Makes the timer begin the next round in so many milliseconds. IDLE only. */
void pulled_service_pull_in(struct pulled_service *s, uint64_t ms);

#endif
