/*
 * offer_store.h: what each node has last pushed or answered for each service (S-200..S-208). The store follows the
 * nodes' states, and keeps the FunConfigs that serve in the config_db.
 *
 * Only functions/offers writes the structs of this header. The puller and the receiver tell it what has happened
 * (offer_events.h, offer_loans.h), and requests and operators ask (offer_query.h, offer_report.h).
 */
#ifndef BEAMGATE_OFFER_STORE_H
#define BEAMGATE_OFFER_STORE_H

#include "base/timers.h"
#include "functions/offers/offer_choice.h"
#include "functions/offers/offer_list.h"
#include "functions/rules/config_db.h"
#include "functions/rules/mfa_rules.h"

enum {
    OFFER_GRACE_US = 5000000, /* time for which an offer outlasts its node's link, and a first offer is awaited */
    OFFER_NODES_MAX = 2048,   /* of one service */
    OFFER_SLICE = 200,        /* FunConfigs that one turn of the loop reads or stores */
    OFFER_SOURCES = 2,        /* the values of enum config_source */
    OFFER_DEPARTED_MAX = 8    /* releases of one service whose functions are missed */
};

/* By whose FunConfigs a node is called. */
enum offer_mode {
    OFFERS_NEWEST,   /* the newest offer or loan serves all nodes: without requests.per_node_configs */
    OFFERS_BORROWED, /* its own or a loan, or else one that names it: with requests.borrow_configs */
    OFFERS_OWN,      /* its own alone */
    OFFER_MODES
};

/* The owner fills the first part, and leaves the rest zero. */
struct offer_store {
    struct call_ops call;
    struct config_db *db;
    struct config_failed *failed;
    struct metrics *metrics;
    const struct mfa_rules *rules; /* NULL: the deny list alone */
    struct telemetry *telemetry;   /* NULL: no events */
    struct timers *timers;
    enum offer_mode mode;
    /* optional: hears that the config_db has caught up with a change of the service's offers or nodes */
    void (*changed)(void *ctx, struct slice service, bool has_other_functions);
    void *ctx;

    struct map services;
    uint32_t mixed;    /* number of services that are mixed */
    uint32_t epoch;    /* number of changes so far */
    size_t bytes;      /* of all definitions, as they came */
    size_t push_bytes; /* of all PushConfigs that are kept */
    uint64_t turn_us;
    uint32_t turn_work;
};

static inline bool offers_are_per_node(const struct offer_store *store)
{
    return store->mode != OFFERS_NEWEST;
}

static inline bool offers_may_be_lent(const struct offer_store *store)
{
    return store->mode != OFFERS_OWN;
}

/* The start of its node to which an offer or loan belongs. */
enum offer_start {
    START_UNKNOWN, /* a release before 0.6.0 has kept none */
    START_ASSUMED, /* the first that was seen since */
    START_TOLD,
    START_ANY /* each: the loan of a push for others */
};

enum offer_standing {
    OFFER_DORMANT,
    OFFER_LAST_RESORT, /* of the release that counted last, while no offer counts */
    OFFER_COUNTS
};

enum former_origin { FORMER_OF_THIS_START, FORMER_OF_EARLIER_START, FORMER_OF_OTHER_NODE };

/* An offer or a loan. */
struct offer {
    struct offer_list *list;   /* NULL: none, or a loan that has ended */
    struct offer_list *former; /* the list before, until a second look has missed its functions too (S-058) */
    char *lender;              /* the sender of a loan; NULL for an offer */
    uint64_t stamp;            /* time of day of its push; for an answer, when it was asked for, by the timers */
    uint64_t pushed_us;        /* time of day of the last push of that version, by any node */
    uint64_t taken_us;         /* arrival of its push here, by the timers; 0 for an answer or a late push */
    uint64_t until_us;         /* end of the time in which it counts without a link; 0: its start has ended */
    uint32_t creation;         /* number of the node's start */
    uint32_t position;         /* the node's place in the PushConfig */
    enum offer_start start;
    enum offer_standing standing;
    enum former_origin former_origin;
    bool is_change;   /* whether it comes from a change at run time */
    bool is_repeated; /* whether this process has only found it in a journal, a snapshot or a copy */
};

/* What a node has from one source. A loan is always the later of the two. */
struct offer_pair {
    struct offer own;
    struct offer loan;
};

enum refusal_kind {
    REFUSAL_NONE,
    REFUSAL_OF_PUSH,   /* for its token or version: it bars a start that has no offer */
    REFUSAL_OF_CONFIGS /* for its FunConfigs: it also ends those of the earlier offer or loan */
};

struct offer_refusal {
    enum refusal_kind kind;
    uint32_t creation;
    uint64_t stamp;
    struct slice types; /* a list of the request types that it ends, as a term; empty: all */
};

/* Whether the first offer of a node's start is to come. */
enum offer_wait {
    WAIT_NONE,
    WAIT_POSSIBLE,
    WAIT_DUE /* sure enough for a request to wait */
};

enum pull_listing {
    PULL_UNLISTED,
    PULL_LISTED,
    PULL_PENDING,  /* about to be asked for the first time */
    PULL_RETRYING, /* its first pulls have failed */
    PULL_FAILING   /* so have the further ones */
};

/* What an operator has to know about a node of a service (S-208). */
enum offer_trouble {
    TROUBLE_NONE,
    TROUBLE_PUSH_REFUSED,
    TROUBLE_CHANGE_REFUSED,
    TROUBLE_CONFIG_REFUSED,
    TROUBLE_UNREACHED,
    TROUBLE_LACKS_FUNCTION,
    TROUBLE_EARLIER_SERVES,
    TROUBLE_NO_OFFER,
    TROUBLE_NO_ANSWER,
    TROUBLE_DESCRIBES_OTHERS,
    TROUBLE_LOAN_DIFFERS,
    TROUBLE_BORROWS
};

struct offer_node {
    struct list link;
    struct slice name; /* with a zero byte behind it */
    struct offer_pair sources[OFFER_SOURCES];
    enum config_source latest; /* the source that has spoken last */
    uint64_t push_taken_us;    /* when its last push came, by the timers */
    struct offer_refusal refusal;
    char *refused_types;        /* the memory of refusal.types */
    uint64_t refusal_taken_us;  /* when that came, by the timers */
    uint32_t verified_creation; /* the start that has got :matched from verify, or 0 */
    uint64_t named_until_us;    /* end of the time for which a nodes function is known to name it */
    /* what the last review has found */
    struct node_state state; /* with what an earlier link of the same start has told */
    uint64_t lost_us;        /* since when it has had neither a link nor a list that counts; 0: it has one */
    uint32_t position;       /* its place in the service's list of nodes */
    enum pull_listing listing;
    enum offer_wait wait;
    enum offer_trouble logged;
    uint64_t lacked;  /* digest of a function that it lacks, and that names no node which has it; or 0 */
    bool may_push;    /* whether its link is new, and it is no visitor */
    bool is_named;    /* by a list of some FunConfig or PushConfig */
    bool is_outlived; /* whether another version was accepted after it had gone, so that it is not dialled */
};

/* A list whose node has gone a short while ago. */
struct departed_list {
    struct offer_list *list; /* NULL: a free entry */
    enum config_source source;
    uint64_t until_us;
};

/* Returns how the puller stands to a node, and may set its place in the service's list. */
typedef enum pull_listing offer_listing_fn(void *puller, struct slice node, uint32_t *position);

/* What the puller asks. */
enum pull_kind {
    PULL_KIND_SEPARATE,    /* the nodes that an operator has named, whose pushes are a set of their own */
    PULL_KIND_AFTER_PUSH,  /* the nodes of a push, whose answers replace it (S-026) */
    PULL_KIND_OLD_GATEWAY, /* an Elixir gateway, which describes other nodes (E-049) */
};

struct offer_service {
    struct offer_store *store;
    struct slice name;
    struct slice sources[OFFER_SOURCES]; /* its names in the config_db */
    struct list nodes;
    struct map node_by_name;
    struct offer_node *lead[OFFER_SOURCES]; /* a node of the release that serves, or NULL */
    uint64_t last_release[OFFER_SOURCES];
    struct departed_list departed[OFFER_DEPARTED_MAX];
    uint64_t changed_us;
    uint64_t first_offer_us;   /* when a list first counted; 0: none has */
    uint64_t differs_since_us; /* start of the time in which several releases count, or 0 */
    uint32_t removed;          /* functions removed since the log was last told */
    uint32_t most_running;     /* the most nodes that have run at a time, less those that have stopped */
    bool has_counting;
    bool is_mixed; /* whether a request has to ask about each node */
    bool is_storing;
    enum pull_kind pull_kind;
    offer_listing_fn *listing; /* NULL: not pulled now */
    void *puller;
    struct timer *watcher; /* the receiver's, armed after each change; may be NULL */
    /* private */
    uint32_t users;
    uint64_t signature;
    struct timer timer;
    struct map definition_by_digest;
    struct list definitions;
    struct list lists;
    struct list *cursor; /* the next definition to store */
    uint64_t marks[OFFER_SOURCES];
    bool overrules[OFFER_SOURCES];      /* whether this pass undoes what an operator has added or deleted */
    bool has_other_functions;           /* the argument of the next offer_store.changed() */
    bool is_filling;                    /* whether a node's list may still grow */
    bool was_cleared;                   /* by ConfigDb.clear, since its last push */
    uint64_t logged_us;                 /* when the log was last told of troubles */
    char *single_node;                  /* the node that takes the calls of [node()], or NULL */
    struct offer_candidate *candidates; /* room for one of each node */
};

/* Returns the later of the node's offer and loan. Its list may be NULL. */
static inline const struct offer *offer_current(const struct offer_node *n, enum config_source source)
{
    const struct offer_pair *pair = &n->sources[source];
    return pair->loan.lender ? &pair->loan : &pair->own;
}

static inline bool offer_counts(const struct offer *o)
{
    return o->standing == OFFER_COUNTS;
}

static inline bool offer_serves(const struct offer *o)
{
    return o->standing != OFFER_DORMANT;
}

/* Returns whether the node has a list that counts, from any source. */
static inline bool offer_node_counts(const struct offer_node *n)
{
    return offer_counts(offer_current(n, CONFIG_PULL)) || offer_counts(offer_current(n, CONFIG_PUSH));
}

/* Returns the node's record, or NULL. It lasts until the next review. */
static inline const struct offer_node *offer_node_find(const struct offer_service *s, struct slice name)
{
    return map_get(&s->node_by_name, name);
}

/* Returns the list of the release that serves, or NULL. */
static inline const struct offer_list *offer_lead_list(const struct offer_service *s, enum config_source source)
{
    return s->lead[source] ? offer_current(s->lead[source], source)->list : NULL;
}

static inline bool offer_pull_follows_push(const struct offer_service *s)
{
    return s->pull_kind == PULL_KIND_AFTER_PUSH;
}

/* ---- offer_store.c ---- */

/* Frees all services. Their functions stay in the config_db. */
void offer_store_fini(struct offer_store *store);
/* Takes one FunConfig's part of this turn's work. Returns false if the turn has done enough. */
bool offer_store_may_work(struct offer_store *store);
/* Returns the service, which stays until it is closed and has no offers, or NULL without memory. */
struct offer_service *offer_service_open(struct offer_store *store, struct slice name) MUST_CHECK;
void offer_service_close(struct offer_service *s);
/* Sets who answers for the pulls. Both NULL: nobody does. */
void offer_service_set_puller(struct offer_service *s, offer_listing_fn *listing, void *puller);
void offer_service_set_pull_kind(struct offer_service *s, enum pull_kind kind);
/* Sets the timer to arm after each change, or NULL. */
void offer_service_set_watcher(struct offer_service *s, struct timer *watcher);
/* Returns how many functions were removed since the last call. */
uint32_t offer_service_take_removed(struct offer_service *s);

/* ---- offer_review.c ---- */

/* The node's link or status has changed. With may_push, services that are pushed expect its push. */
void offer_store_note(struct offer_store *store, struct slice node, bool may_push);
/* Looks at the offers and the nodes' states, and begins to store what has changed. Due after each event. */
void offer_service_review(struct offer_service *s);
/* The same, and what the source offers takes the place of an operator's additions and deletions. */
void offer_service_overrule(struct offer_service *s, enum config_source source);
/* Makes the next offer_store.changed() say that the service has other functions. */
void offer_service_recheck(struct offer_service *s);
/* Stores at once what is left to store. */
void offer_service_finish(struct offer_service *s);
/* Ends all offers of a source, and removes their functions at once. Returns how many. */
uint32_t offer_service_drop(struct offer_service *s, enum config_source source);

/* ---- offer_apply.c ---- */

/* Keeps what an operator has deleted from the config_db from being stored again. A ptr of NULL stands for any. */
void offer_store_delete(struct offer_store *store, struct slice service, struct slice type, struct slice version);

#endif
