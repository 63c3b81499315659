/*
 * config_receiver_internal.h: services that were pushed, as the files that take care of them see them.
 *   config_receiver.c  the services, and what is asked about them
 *   config_push.c      how a push is checked and answered
 *   pushed_offers.c    how it becomes its sender's offer
 *   pushed_loans.c     which other nodes it reaches; only with borrowing
 *   pushed_service.c   one service: which nodes are dialled for it, and whether it is pulled
 *   pushed_copy.c      a push as other workers and gateways get it
 *   pushed_records.c   all offers of a service, for snapshots and for processes that start
 */
#ifndef BEAMGATE_CONFIG_RECEIVER_INTERNAL_H
#define BEAMGATE_CONFIG_RECEIVER_INTERNAL_H

#include "base/list.h"
#include "base/slots.h"
#include "functions/offers/offer_events.h"
#include "functions/services/config_receiver.h"
#include "push_config.h"

/* A PushConfig, for all nodes that have pushed the same. It belongs to their offer_list. */
struct kept_push {
    struct push_config config; /* its fields, in term */
    struct slice term;         /* token unreadable */
    struct slice sender;       /* the node that has pushed this term */
};

/* A push that was let in, with its FunConfigs read. */
struct taken_push {
    struct offer_list *list;
    const struct push_config *config;
    const struct push_event *event;
    struct slice loans; /* whom it reaches, as another process has decided; empty: none has */
};

/* One service that was pushed. The PushConfigs are among its offers. */
struct pushed {
    struct config_receiver *r;
    struct offer_service *offers;
    struct node_set *nodes; /* the nodes that the gateway stays connected to */
    struct node_set *named; /* the nodes that its nodes function has named */
    struct timer watcher;
    handle_t place;      /* in the receiver's places */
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
    struct slots places;   /* the same services, for walks that take several turns: a map moves them when it grows */
    uint64_t clock;        /* highest stamp seen */
    uint64_t replay_clock; /* stamp of the last push that was restored */
    /* pushes that are taken piece by piece, in the order in which they came */
    struct list jobs;
    uint32_t jobs_count;
    size_t jobs_bytes;
    struct timer step;
};

/* ---- config_receiver.c ---- */

/* Returns such a refusal as another process has told it. Its types may be any bytes. */
struct offer_refusal pushed_refusal_of_configs(uint32_t creation, uint64_t stamp, struct slice types);
/* Notes that a push of the node was refused, here or by another member (S-207). */
void pushed_note_refusal(struct config_receiver *r, struct slice service, struct slice node, struct offer_refusal refusal);

/* ---- pushed_service.c ---- */

/* Returns the service, which is added if it is new, or NULL without memory. */
struct pushed *pushed_get(struct config_receiver *r, struct slice service);
/* Returns whether the push of a node that is still there was refused. */
bool pushed_has_refusals(const struct pushed *p);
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
/* Ends the offers of the nodes that push.allow does not allow, except the one that serves. */
void pushed_apply_rules(struct pushed *p);
/* Ends the pull and the offers, and frees p. Returns how many functions it had. */
uint32_t pushed_remove(struct pushed *p);

/* ---- pushed_offers.c ---- */

/* Makes the push its sender's offer, and with borrowing the loan of the nodes that it reaches. */
void pushed_take(struct pushed *p, const struct taken_push *push);
/* Does only the first. Returns whether it has become the offer. */
bool pushed_take_own(struct pushed *p, const struct taken_push *push, bool is_change);
/* Returns whether the start that has made this push has pushed before. n may be NULL. */
bool pushed_start_has_offered(const struct offer_node *n, const struct push_event *e);
/* Returns the node's place in the config's list, or UINT32_MAX. */
uint32_t pushed_position(const struct config_receiver *r, const struct push_config *pc, struct slice node);
/* Connects to a node that has just got a list, before the review asks whether it is on its way. */
void pushed_dial(struct pushed *p, struct slice node);

/* ---- pushed_loans.c ---- */

/* Appends a term that says whom the push reaches if it is accepted. The config need not be valid. */
void pushed_put_loans(const struct config_receiver *r, const struct push_config *pc, const struct push_event *e,
                      struct buf *out);
/* Is pushed_take() with borrowing. Returns whether the push has become its sender's offer, or a script's loan. */
bool pushed_take_with_loans(struct pushed *p, const struct taken_push *push);

/* ---- pushed_copy.c ---- */

/* Sets the creation and the stamp that config_receiver_put_stamped() has put into a config. False if it has none. */
bool pushed_read_stamp(struct slice config, struct push_event *e);
/* Returns the creation that config_receiver_put_shared() has taken from a record, or 0. */
uint32_t pushed_read_start(struct slice config);
/* Returns the term of pushed_put_loans() that it has put there, or an empty slice. */
struct slice pushed_read_loans(struct slice config);
/* Returns the node that `[node()]` means in the PushConfig of the node's offer or loan. */
struct slice pushed_sender(const struct offer_node *n, const struct offer *o);
/* Appends that PushConfig. With is_shared, a list of gateways gives way to the sender (K-033). */
void pushed_put_config(const struct config_receiver *r, const struct offer_node *n, const struct offer *o,
                       bool is_shared, struct buf *out);
/* Makes the map that ends the buffer, and begins at this offset, one pair longer. The caller appends the value. */
void pushed_put_key(struct buf *out, size_t map_at, const char *key);
/* Reads so many numbers, none negative or beyond any stamp. */
bool pushed_read_numbers(struct term_reader *r, uint64_t *numbers, unsigned count);

/* ---- pushed_records.c ---- */

/* Returns whether the config is a record that names the nodes whose offer it is. */
bool pushed_is_record(struct slice config);
/* Returns the start of the node whose own offer the record is, or 0. */
uint32_t pushed_record_creation(struct slice config, struct slice node);
/* Makes the record's list the offer or loan of those nodes, unless they have a later one. */
void pushed_take_record(struct pushed *p, struct offer_list *list, struct slice config);

/* ---- config_push.c ---- */

/* Returns a stamp above all that were seen. */
uint64_t config_push_stamp(struct config_receiver *r);
/* Finishes what has been begun, whoever waits for it; drops it, unanswered. */
void config_push_finish(struct config_receiver *r);
void config_push_drop(struct config_receiver *r);

#endif
