/*
 * config_receiver.h: functions that services push (S-010..S-044): the gateway's half of ConfigPusher. A push replaces
 * what the same node pushed before; services are told apart by the text of their name (S-030 want).
 */
#ifndef BEAMGATE_CONFIG_RECEIVER_H
#define BEAMGATE_CONFIG_RECEIVER_H

#include "functions/services/config_puller.h"

struct config_receiver;

/* Who may push a service: one row of the allow-list (S-084 want). In each text, * stands for any characters. */
struct push_rule {
    struct slice service;
    const struct slice *nodes; /* the pushing node, and every node of the PushConfig, must fit one of them */
    uint32_t nodes_count;
};

/* What is not copied must outlive the receiver. */
struct config_receiver_options {
    struct slice self; /* this node's name */
    struct node_registry *nodes;
    struct offer_store *store; /* without call.ask, no function is asked for the nodes of a service */
    struct config_puller *puller; /* for services that name the function to pull by (S-026) */
    bool disabled;                 /* every push is refused */
    bool rejects_downgrades;       /* S-034 */
    struct slice token;            /* what a push must bring (S-022); ptr NULL: nothing */
    const struct push_rule *allow; /* NULL: any node may push any service */
    uint32_t allow_count;
    uint32_t max_services;                         /* 0: 1000 */
    struct timers *timers;                         /* for pushes in pieces; NULL: all are taken at once */
    void (*changed)(void *ctx);                    /* told when what a snapshot holds has changed; NULL: nobody is */
    void *ctx;
};

/* Bounds besides max_services: functions of one push, and bytes of all distinct PushConfigs that are kept. */
enum { PUSH_FUNCTIONS_MAX = 10000, PUSH_KEPT_BYTES_MAX = 96 * 1024 * 1024 };

/* NULL when memory is out. */
struct config_receiver *config_receiver_new(const struct config_receiver_options *o) MUST_CHECK;
/* The functions stay in the store. */
void config_receiver_free(struct config_receiver *r);

/* Puts these in place of what the options said, from the next push on. token is copied, allow is not. BG_ENOMEM: then
 * all is as before. */
int config_receiver_set_rules(struct config_receiver *r, struct slice token, const struct push_rule *allow,
                              uint32_t allow_count, uint32_t max_services) MUST_CHECK;

/* Sets the option of that name, from the next push on. */
void config_receiver_reject_downgrades(struct config_receiver *r, bool rejects);

/* S-020..S-027. config: a checked term of any kind; options: the keyword list with force, or anything, or empty; node:
 * who pushes. Appends {ok, accepted}, {ok, skipped, version_matches} or {error, Reason}, and never anything else: other
 * terms crash the caller (S-012). After an error everything is as before. Pushes that wait are taken first. */
void config_receiver_push(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                          struct buf *out);
/* Whether a push of this size should be taken by the next function: it is large, or others wait before it. */
bool config_receiver_waits(const struct config_receiver *r, struct slice config);
/* The same in pieces, in later turns of the loop, in the order in which pushes come. True: done(ctx, tag, answer) is
 * called once, later; the answer is valid during the call. False: the answer is in out, as above. Everything is
 * copied. */
typedef void config_push_done_fn(void *ctx, uint64_t tag, struct slice answer);
bool config_receiver_push_later(struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                                struct buf *out, config_push_done_fn *done, void *ctx, uint64_t tag);
/* What was accepted before a restart, or a record: taken as a push whose token is good.
 * False when it is refused now. Any checked term, any nodes. With force, it replaces a push of the same version. */
bool config_receiver_restore(struct config_receiver *r, struct slice config, struct slice nodes, bool force);
/* A push that another member of the fleet has taken. Its token was good there; all other rules are asked again. */
struct push_copy {
    struct slice config; /* any checked term */
    struct slice node;   /* who has pushed */
    uint64_t stamp;      /* for a config without one; never 0 */
    bool was_skipped;
    bool may_downgrade; /* a forced push, or one that the member has found to be no downgrade */
    bool is_adopted;    /* a push from before the fleet, which replaces only a lower version */
    bool is_replaced;   /* by a later push, so that it undoes no change of an operator's */
    bool is_late;       /* an old push, whose node may be gone and whose service may offer other functions by now */
    bool is_restored;   /* as in config_receiver_restore(), and at once */
};
/* Appends the config of a push that this process was told, with what makes all workers and members take it alike. */
void config_receiver_put_stamped(struct config_receiver *r, struct slice config, struct slice node, struct buf *out);
/* S-207: appends a term that tells other members what the node's push, which was just refused, has ended. */
void config_receiver_put_refusal(const struct config_receiver *r, struct slice service, struct slice node, struct buf *out);
/* Notes that another member has refused a push by this start of the node. refusal is that term, or empty. */
void config_receiver_take_refusal(struct config_receiver *r, struct slice service, struct slice node, uint32_t creation,
                                  struct slice refusal);
/* Appends the config of a push of this node for other gateways. It has no token, and if it names this gateway (K-033), it
 * names the node instead. */
void config_receiver_put_shared(const struct config_receiver *r, struct slice config, struct slice node, struct buf *out);
/* Appends two terms for a push that was let in: that config, and the boolean may_downgrade. */
void config_receiver_put_copy(const struct config_receiver *r, struct slice config, struct slice options, struct slice node,
                              struct buf *out);
/* Appends a term with the pushed offers of a service, without tokens (W-2653). */
void config_receiver_put_records(const struct config_receiver *r, struct slice service, struct buf *out);
/* Calls fn for each of such records, which may be any checked term, with the arguments of config_receiver_restore(). */
typedef void push_record_fn(void *ctx, struct slice nodes, struct slice config);
void push_records_each(struct slice records, push_record_fn *fn, void *ctx);
/* Adds such records to a service that is here, at once and by the rules here. Of a node's two offers the later holds. */
void config_receiver_take_records(struct config_receiver *r, struct slice records);
/* Takes a copy. True: that needs several turns, after which done is called. A refusal is logged like any other. */
bool config_receiver_take_copy(struct config_receiver *r, const struct push_copy *copy, config_push_done_fn *done, void *ctx);
/* S-014: appends {ok, matched}, {ok, mismatch, Stored} or {error, not_found}. Any terms. node: who asks. */
void config_receiver_verify(struct config_receiver *r, struct slice service, struct slice version, struct slice node,
                            struct buf *out);
/* S-041: appends the PushConfig struct that serves, its token unreadable (want), or nil. Any term. */
void config_receiver_put_config(const struct config_receiver *r, struct slice service, struct buf *out);
/* S-042: appends #{Service => Version}. */
void config_receiver_put_services(const struct config_receiver *r, struct buf *out);
/* S-043: forgets the service, removes the functions it pushed (want) and what was pulled for it since. Any term; a
 * service that is not there is fine. */
void config_receiver_delete(struct config_receiver *r, struct slice service);
/* Returns the nodes that serve a pushed service, or NULL if there is none of that name. Borrowed until the next change. */
const struct node_set *config_receiver_nodes(const struct config_receiver *r, struct slice service);
/* One pushed service, for showing it: start with *pos = 0; false at the end. Borrowed until the next change. */
struct config_receiver_status {
    struct slice service;
    struct slice version;
    bool pulled; /* and pulled since: config_puller_next() has it too */
    size_t functions;
    const struct offer_service *offers;
    uint64_t changed_us; /* when its records last changed */
};
bool config_receiver_next(const struct config_receiver *r, size_t *pos, struct config_receiver_status *status);
/* The same, but also for a service that is not pulled, and all of whose pushes were refused. That has no version. */
bool config_receiver_next_shown(const struct config_receiver *r, size_t *pos, struct config_receiver_status *status);
/* S-044: appends #{status, pushed_services, pushed_configs}. */
void config_receiver_put_status(const struct config_receiver *r, struct buf *out);

#endif
