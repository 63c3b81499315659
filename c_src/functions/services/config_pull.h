/*
 * config_pull.h: one service that is pulled, and the pull from each of its nodes. Private to the puller's files.
 */
#ifndef BEAMGATE_CONFIG_PULL_H
#define BEAMGATE_CONFIG_PULL_H

#include "cluster/discovery/function_nodes.h"
#include "functions/offers/offer_events.h"
#include "functions/services/config_puller.h"

enum {
    PULL_FIRST_MS = 1000,         /* S-050: when no link has come up by then */
    PULL_YOUNG_MS = 500,          /* S-050: after a node that is up has answered badly; then doubling */
    PULL_DOUBT_MS = 5000,         /* S-058: between two looks at what has gone */
    PULL_BACKOFF_MAX_MS = 300000, /* S-050 */
    PULL_SERVICES_MAX = 1024,
    PULL_ERROR_MAX = 320,
    PULL_INSPECT_MAX = 120,
    PULL_VERSION_MAX = 4096,
    PULL_NAME_MAX = 256 /* of a node, with its zero byte */
};

struct config_puller {
    struct config_puller_options o;
    struct pulled_service **services; /* in the order they were added */
    uint32_t count;
    struct timer review; /* of the names that the indexes have */
    struct list asking;  /* the pulls that have a turn on their node */
    struct list waiting; /* the pulls that wait for one, the oldest first */
};

enum pull_state { PULL_IDLE, PULL_WAITING, PULL_VERSION, PULL_CONFIGS, PULL_MODULES, PULL_READING, PULL_STORING };
enum pull_turn { TURN_NONE, TURN_AWAITED, TURN_TAKEN };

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
    bool turned; /* in this pull */
};

struct node_pull {
    struct list link;
    struct pulled_service *s;
    struct slice node;
    struct call_args args;
    struct call_args version_args;
    struct timer timer; /* IDLE: a pull of this node alone; else the next step */
    enum pull_state state;
    bool is_wanted;

    /* this pull */
    enum pull_turn turn;
    struct list turn_link;
    handle_t call;
    struct timer deadline;  /* of that call, or of the wait for overdue_configs */
    bool searches;          /* with otp_app: the node does not recall its service's module */
    struct buf new_version; /* term; empty: not asked, or not answered */
    struct buf list;        /* the configs as they came */
    uint64_t new_hash;      /* of the list */
    struct pull_module *modules;
    struct map module_by_name;
    uint32_t modules_count;
    uint32_t modules_done;
    uint64_t modules_mark;
    struct export_waiter waiter;
    struct offer_reader reader;
    uint32_t creation;
    bool was_starting;
    bool is_sample; /* asked in place of its whole release */
    bool is_forced;
    bool has_changed;

    /* kept over pulls */
    handle_t overdue_version; /* calls that have timed out, and still run on the node */
    handle_t overdue_configs;
    uint64_t called_us;                    /* when the last call was sent */
    struct export_waiter supporter_waiter; /* for the exports of a supporter that was undefined */
    struct buf version;                    /* term; empty: none stored */
    struct buf names;                      /* for an index: the node's last answer, a list of binaries */
    uint64_t left_release;                 /* the release that this start has answered before its present one, or 0 */
    uint64_t list_hash;                    /* of the list stored last; 0: whatever comes next is read */
    uint64_t asked_us;
    uint64_t retry_us;   /* when its timer asks it again, at the latest */
    uint64_t missed_us;  /* when its list lost a function */
    uint64_t forces;     /* the service's number when the last list was asked for */
    uint32_t retries;    /* pulls in a row that have to be repeated soon */
    uint32_t timeouts;   /* calls that have timed out since all last went well */
    uint32_t refused;
    bool is_settled;     /* whether the same version again means that there is nothing to do */
    bool has_answered;   /* well, in its last pull */
};

/* What only an index has. */
struct pull_index {
    struct slice *nodes; /* as the entry lists them, for its services */
    uint32_t nodes_count;
    bool is_read; /* whether the services of its first answer have been added */
    char contested[FUN_CONFIG_NAME_MAX + 1];
};

struct pulled_service {
    struct config_puller *puller;
    const struct config_puller_options *o; /* the puller's */
    struct service_config config; /* slices in memory */
    struct offer_service *offers;
    struct function_nodes supporters;
    const struct node_set *nodes; /* those of them that may be asked */
    struct node_set *order;       /* the names in the order of the configuration */
    struct pull_nodes *nodes_function; /* NULL: the nodes are a list */
    bool is_listed_in_file;            /* Its nodes need not be in the allowlist. */
    struct call_args args;
    struct call_args version_args;
    struct call_args search_args; /* with otp_app */
    struct arena memory;
    struct timer timer; /* the next regular round */
    struct list pulls;
    uint64_t added_us;
    bool is_changing_nodes; /* set from pulled_service_set_nodes() until pulled_service_start() */
    bool is_retired;        /* It has left the file, and goes unless an index takes it over. */
    struct pull_index index;

    /* this round, which lasts while any node is being asked */
    uint32_t active;
    bool in_round;
    bool is_round_forced;
    bool is_beginning; /* set while pulls are being begun */
    uint64_t began_us; /* while somebody wants to be told only */
    bool has_stored;
    bool answered;                /* some node did, be it badly */
    enum call_outcome error_kind; /* of the node that failed last, with its text */
    bool has_wrong_arity;         /* whether that node has the supporter, but only with supporter_arity */
    int supporter_arity;
    char error[PULL_ERROR_MAX];
    char logged_error[PULL_ERROR_MAX]; /* without the values that a service gave: they may be secrets */

    /* kept over rounds */
    uint64_t forces; /* number of forced rounds */
    uint64_t refused_hash;
    uint64_t losses; /* of the config_db when a list was stored last */
    uint32_t stored;
    uint32_t failures;                /* rounds in a row */
    char delivered_by[PULL_NAME_MAX]; /* the node that answered well last; empty: none yet */
    uint64_t pulled_at_us;
    uint64_t stored_at_us;
    char last_error[PULL_ERROR_MAX];
    char last_error_in_full[PULL_ERROR_MAX];
    bool tried_once;
    bool has_met_nodes; /* whether a start has stopped waiting for it */
    uint64_t refused_since_us; /* since when the nodes answer, but with no functions; 0: they do not */
};

static inline bool pull_is_away(enum call_outcome outcome)
{
    return outcome == CALL_NODEDOWN || outcome == CALL_CONNECTING;
}

/* ---- config_puller.c ---- */

/* Returns the service of this name, or NULL. */
struct pulled_service *config_puller_find(const struct config_puller *p, struct slice service);

/* ---- config_pull.c ---- */

/* config has been checked and is copied. NULL when memory is out, or an argument list is none. */
struct pulled_service *pulled_service_new(struct config_puller *puller, const struct service_config *config) MUST_CHECK;
/* Cancels its calls. The offers stay. */
void pulled_service_free(struct pulled_service *s);
/* Gives the service the nodes of the config. Returns false without memory. */
bool pulled_service_set_nodes(struct pulled_service *s, const struct service_config *config);
/* Lets the service answer for its offers, and asks the nodes that a push has left without one. The first regular round
 * is in so many milliseconds, unless one is planned. */
void pulled_service_start(struct pulled_service *s, uint64_t ms);
/* Asks every node, and those that are being asked once more. */
void pulled_service_pull(struct pulled_service *s, bool force);
/* Returns when a node is asked next. */
uint64_t pulled_service_next_us(const struct pulled_service *s);
/* Returns the version of the release that serves, as a term, or an empty slice. */
struct slice pulled_service_version(const struct pulled_service *s);
/* Returns the node's pulled offer if that counts, or NULL. */
const struct offer *pull_offer(const struct node_pull *p);
/* Has pull_index_review() run in the loop's next turn. */
void pull_plan_review(struct config_puller *puller);
/* Arms the node's timer. */
void pull_step_in(struct node_pull *p, uint64_t ms);
/* Returns how long a function must have been missing before it is removed (S-058). */
uint64_t pull_second_look_ms(const struct pulled_service *s);

enum pull_result { PULL_FAILED, PULL_INCOMPLETE /* an empty list, or a module that is not loaded */, PULL_COMPLETE };
/* Ends the pull from one node. */
void pull_end(struct node_pull *p, enum pull_result result);

/* ---- pull_error.c ---- */

/* Ends the pull with the round's error. That a node is away does not replace what another one has answered. */
void pull_fail(struct node_pull *p, const char *what, enum call_outcome outcome, struct slice value);
/* Returns what the operator can do about the error. */
const char *pull_hint(const struct pulled_service *s);

/* ---- pull_ask.c ---- */

/* Asks the node for its version, and for its list unless that version is known. A pull that has to wait stays in
 * PULL_WAITING, and this is called again when its timer fires. */
void pull_ask(struct node_pull *p);
/* Gives up the call, if there is one, which kills its function on the node. */
void pull_cancel(const struct node_pull *p, handle_t *call);
/* Is the callback of node_pull.deadline. */
void pull_on_deadline(struct timer *t);
/* Returns whether the supporter is the ConfigDb of an Elixir gateway, which a push cannot name (E-049). */
bool pull_reads_config_db(const struct service_config *config);

/* ---- pull_turns.c ---- */

/* Returns whether the pull may ask its node now. Otherwise its timer fires when it may. */
bool pull_turn_take(struct node_pull *p);
/* Passes the pull's turn on, or ends its wait for one. */
void pull_turn_end(struct node_pull *p);
/* Gives a turn to every pull that waits for this node now. */
void pull_turns_give_all(struct config_puller *puller, struct slice node);

/* ---- pull_modules.c ---- */

/* Begins to check the modules of p->list, and then stores it. */
void pull_modules_begin(struct node_pull *p);
/* Takes the verdicts in order, and keeps the questions for the next modules under way. */
void pull_modules_check(struct export_waiter *waiter);

/* ---- pull_store.c ---- */

/* Every module has its verdict: the list can become the node's offer. */
void pull_store_begin(struct node_pull *p);
/* Takes the next slice, when the timer says so. */
void pull_store_go_on(struct node_pull *p);

/* ---- pull_loans.c ---- */

/* Lends each node whose last pull has failed the list to which another node of its release has changed (S-202). */
void pull_lend_answers(struct pulled_service *s);

/* ---- pull_index.c ---- */

/* Adds the services that the indexes name, and removes the retired ones. */
void pull_index_review(struct config_puller *puller);
/* Gives the services that were found under this index's name its present nodes and applications. */
void pull_index_renew_found(const struct pulled_service *index);
/* Marks the index's services as retired. */
void pull_index_retire_found(const struct pulled_service *index);
/* Are config_puller_save(), config_puller_restore() and a status' changed_us for an index. */
void pull_index_save(const struct pulled_service *index, struct buf *out);
void pull_index_restore(struct pulled_service *index, struct slice saved);
uint64_t pull_index_changed_us(const struct pulled_service *index);

/* ---- pull_copy.c ---- */

/* Are config_puller_save() and config_puller_restore() for one service. */
void pull_copy_save(const struct pulled_service *s, struct buf *out);
void pull_copy_restore(struct pulled_service *s, struct slice saved, bool same_supporter);

#endif
