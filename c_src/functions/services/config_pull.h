/*
 * config_pull.h: one service that is pulled, and the round that pulls it. Private to the puller's files.
 */
#ifndef BEAMGATE_CONFIG_PULL_H
#define BEAMGATE_CONFIG_PULL_H

#include "cluster/discovery/function_nodes.h"
#include "functions/services/config_puller.h"

enum {
    PULL_FIRST_MS = 1000,         /* S-050: when no link has come up by then */
    PULL_YOUNG_MS = 500,          /* S-050: after a node that is up has answered badly; then doubling */
    PULL_DOUBT_MS = 5000,         /* S-058: between two looks at what has gone */
    PULL_BACKOFF_MAX_MS = 300000, /* S-050 */
    PULL_ERROR_MAX = 320,
    PULL_INSPECT_MAX = 120,
    PULL_VERSION_MAX = 4096,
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

/* The nodes that are asked first while the links of a pushed service come up. All zero is none. */
struct pull_preference {
    struct node_set *nodes; /* at least one; a pull waits for the link of the first */
    uint32_t best;          /* index of the one that is asked first */
    uint64_t until_us;
    uint64_t wait_until_us; /* end of that wait */
    uint32_t starting;      /* a bit for each of the nodes that had not started when the last round began */
};

/* What is known of a node of a pushed service. */
struct seen_node {
    uint32_t creation; /* of its last link; 0: none yet */
    bool is_lost;      /* a link that has ended, and no return since */
    bool is_outdated;  /* no restart and no push since another node's push of a new version */
};

struct pulled_service {
    const struct config_puller_options *o;
    struct service_config config; /* slices in memory */
    struct function_nodes supporters;
    const struct node_set *nodes; /* those of them that may be asked */
    struct pull_nodes *nodes_function; /* NULL: the nodes are a list */
    bool is_listed_in_file;            /* Its nodes need not be in the allowlist. */
    struct pull_preference preference;
    struct timer preference_timer;
    struct seen_node *seen; /* one for each of the nodes of a pushed service; otherwise NULL */
    uint64_t pushed_at_us;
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
    char last_error_in_full[PULL_ERROR_MAX];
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
/* The node's link is up. It is asked before the others, if it may bring something new. */
void pulled_service_node_comes(struct pulled_service *s, struct slice node);
/* The node has begun to stop or has gone. If it delivered the functions, they are pulled from another one (N-048). */
void pulled_service_node_leaves(struct pulled_service *s, struct slice node);
/* Whether one of its nodes is connected and not stopping. */
bool pulled_service_has_node(const struct pulled_service *s);
/* Makes the timer begin the next round in so many milliseconds. IDLE only. */
void pulled_service_pull_in(struct pulled_service *s, uint64_t ms);

/* The node whose turn it is, during a round. */
static inline uint32_t pull_node_index(const struct pulled_service *s)
{
    return node_search_index(s->asked, &s->search);
}

static inline struct slice pull_node(const struct pulled_service *s)
{
    return s->asked->nodes[pull_node_index(s)];
}

static inline bool pull_is_away(enum call_outcome outcome)
{
    return outcome == CALL_NODEDOWN || outcome == CALL_CONNECTING;
}

/* ---- config_pull.c ---- */

/* Returns whether the node whose FunConfigs are in the store is away, stopping or no member. */
bool pull_source_has_left(const struct pulled_service *s);
/* Frees the round's list and modules. Lists can be large and pulls are rare, so nothing is kept between rounds. */
void pull_release_list(struct pulled_service *s);
/* Arms the timer for the next step, or for the next round. */
void pull_step_in(struct pulled_service *s, uint64_t ms);
/* Returns how long a function must have been missing before it is removed (S-058). */
uint64_t pull_second_look_ms(const struct pulled_service *s);
/* Both end the round. A failure is logged the first, second and fourth time and so on, as a starting node is asked often. */
void pull_fail(struct pulled_service *s);
void pull_succeed(struct pulled_service *s, uint32_t stored);
/* The node whose turn it is has said all that it has. */
void pull_delivered(struct pulled_service *s);
/* Ends a round that has brought nothing new. by says what has shown that. */
void pull_unchanged(struct pulled_service *s, const char *by);

/* ---- pull_preference.c ---- */

/* Are config_puller_prefer() and config_puller_prefer_also() for one service. */
void pull_preference_begin(struct pulled_service *s, struct slice node, struct slice away, uint64_t wait_us);
void pull_preference_add(struct pulled_service *s, struct slice node, bool is_dialled);
/* Frees the preference, so that the usual order holds. */
void pull_preference_end(struct pulled_service *s);
/* Makes the node the first choice, if there is a preference. */
void pull_preference_promote(struct pulled_service *s, struct slice node);
/* Takes the preference of the service that s replaces, and what that knew of its nodes. */
void pull_preference_inherit(struct pulled_service *s, struct pulled_service *old);
/* Returns whether a link of this node that comes up gives no reason to ask it first. */
bool pull_preference_ignores(const struct pulled_service *s, struct slice node);
/* Returns how long a round has to wait for the link of the first node, or 0. */
uint64_t pull_preference_wait_us(const struct pulled_service *s);
/* Appends the preferred nodes that serve, those that have started first. Another round follows when one of the others
 * has started. Returns false without memory. */
bool pull_preference_put(struct pulled_service *s, struct node_set *order);

/* ---- pull_returns.c ---- */

/* Begins to follow the nodes, if the service is pushed. Returns false without memory. */
bool pull_seen_init(struct pulled_service *s) MUST_CHECK;
/* Copies what the service that s replaces knew of the nodes that s has too. */
void pull_seen_inherit(struct pulled_service *s, const struct pulled_service *old);
/* Notes that the node's link is up. A node that has restarted is not outdated. */
void pull_note_link(struct pulled_service *s, struct slice node);
/* Notes that the node has left, or that it is back. */
void pull_note_loss(struct pulled_service *s, struct slice node, bool is_lost);
/* Is config_puller_note_push() for one service. */
void pull_note_push(struct pulled_service *s, struct slice node, bool is_new_version);
/* Return the members of that name in struct seen_node, or false for a node that is not followed. */
bool pull_is_lost(const struct pulled_service *s, struct slice node);
bool pull_is_outdated(const struct pulled_service *s, struct slice node);
/* Returns whether the service is pushed, and has its functions from a node that serves and is not outdated. From one pull
 * interval after the push, that node must also have started. */
bool pull_source_is_current(const struct pulled_service *s);

/* ---- pull_error.c ---- */

/* Appends why a call failed, as the library prints the reason of a badrpc. */
void pull_inspect_outcome(enum term_shown how, enum call_outcome outcome, struct slice value, struct buf *out);
/* Sets the round's error. That a node is away does not replace what another one has answered. */
void pull_set_error(struct pulled_service *s, const char *what, enum call_outcome outcome, struct slice value);
/* Returns what the operator can do about the error. */
const char *pull_hint(const struct pulled_service *s);

/* ---- pull_ask.c ---- */

/* Calls the function with s as owner. Returns HANDLE_NONE and sets *why if it cannot be sent. */
handle_t pull_send(struct pulled_service *s, struct slice node, struct slice module, struct slice function,
                   const struct call_args *args, call_done_fn *done, enum call_outcome *why);
/* Passes the turn to the next node. */
void pull_next_node(struct pulled_service *s);
/* S-055: when no node tells its version, a full pull is tried all the same. */
void pull_ask_version(struct pulled_service *s);
/* False, with the error set, when the answer is no list that can be taken. */
bool pull_accept_list(struct pulled_service *s, struct slice value);
/* Keeps the round's version, once what it stands for is in the store. */
void pull_keep_version(struct pulled_service *s);
/* Asks the next usable node for its list, or fails the round. */
void pull_ask_configs(struct pulled_service *s);

/* ---- pull_modules.c ---- */

/* Begins to check the modules of s->list, and then stores it. */
void pull_modules_begin(struct pulled_service *s);
/* Takes the verdicts in order, and keeps the questions for the next modules under way. */
void pull_modules_check(struct export_waiter *waiter);

/* ---- pull_store.c ---- */

/* Every module has its verdict: the list can go into the store. */
void pull_store_begin(struct pulled_service *s);
/* Takes the next slice, when the timer says so. */
void pull_store_go_on(struct pulled_service *s);

#endif
