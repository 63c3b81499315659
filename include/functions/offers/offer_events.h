/*
 * offer_events.h: the events that change a node's own offer: it has pushed, answered a pull, or been refused (S-201).
 * An event of one node never changes the offer of another. Call offer_service_review() after each event. No event is
 * needed when a node restarts or disappears, because the review notices that by itself.
 */
#ifndef BEAMGATE_OFFER_EVENTS_H
#define BEAMGATE_OFFER_EVENTS_H

#include "functions/offers/offer_store.h"

/* The facts about one push that are the same in all workers, and in all gateways of a fleet. */
struct push_event {
    struct slice node;
    uint32_t creation; /* Erlang's number for this start of the node; 0: not known */
    uint64_t stamp;    /* wall-clock time of the push; a small counter if its stored record has no holders */
    uint64_t grace_us; /* how long the push counts while its nodes are not connected yet */
    bool is_accepted;
    bool is_late;
    bool is_first; /* whether it is the node's first push since it started, as far as the receiving process knew */
};

/* Call this first for each push, before it is stored as an offer or lent to other nodes. */
void offer_push_begins(struct offer_service *s, const struct offer_list *list, const struct push_event *e);
/* Stores the list as the offer of the node that has pushed it, unless that node already has a later one. Returns
 * whether it was stored. `position` is the sender's index in the PushConfig's nodes. */
bool offer_pushed(struct offer_service *s, struct offer_list *list, const struct push_event *e, uint32_t position,
                  bool is_change);
/* Call this last for each push. It updates the times by which the push's version ranks against other versions.
 * was_taken says whether the push was stored for any node, as an offer or a loan. */
void offer_push_ends(struct offer_service *s, struct offer_list *list, const struct push_event *e, bool was_taken);
/* Records that a push of the node was refused. This can keep calls away from the node. */
void offer_refused(struct offer_service *s, struct slice node, struct offer_refusal refusal);
/* Records that this start of the node has checked its version with `verify` and got :matched, so that it will not
 * push. */
void offer_verified(struct offer_service *s, struct slice node, uint32_t creation);
/* Removes the FunConfigs that were pushed by the node or for it. */
void offer_withdrawn(struct offer_service *s, struct slice node);

/* A node's answer to a pull. */
struct offer_answer {
    struct offer_list *list;
    struct offer_list *former; /* the previous list, whose functions stay for now (see struct offer); may be NULL */
    enum former_origin former_origin;
    uint32_t creation;
    uint64_t asked_us;
};

/* Stores the answer as the node's pulled offer. Returns false if the service has too many nodes, or memory runs out. */
bool offer_answered(struct offer_service *s, struct slice node, const struct offer_answer *answer);
/* Creates a record for a node that is about to be pulled, so that requests can wait for its offer. */
void offer_expected(struct offer_service *s, struct slice node);
/* Records that a nodes function has returned this connected node, although it has no offer. The operator is warned of
 * that. The caller need not call offer_service_review(). */
void offer_missed(struct offer_service *s, struct slice node);

/* A pushed offer or loan in the form in which it is saved in a snapshot, or sent to another process. */
struct offer_record {
    struct slice node;
    struct slice lender; /* for a loan, the node that pushed it; ptr is NULL for a node's own offer */
    uint64_t stamp;
    uint64_t pushed_us;
    uint64_t accepted;
    uint64_t started_us;
    uint32_t creation;
    uint32_t position;
    enum offer_start start;
    bool serves;
    bool has_ended; /* whether the node has stopped or restarted since */
    bool is_change;
    bool is_outlived;
};

/* Returns the record of o, which is the node's pushed offer or its loan. The slices are valid as long as the node and o
 * are unchanged. */
struct offer_record offer_record_of(const struct offer_node *n, const struct offer *o);
/* Restores an offer from its record, unless this process has a later one for the node. Returns whether it was
 * restored. */
bool offer_restored(struct offer_service *s, struct offer_list *list, const struct offer_record *record);
/* Restores a list that another process has pulled from the node, unless this process has already pulled the node
 * itself. */
void offer_restored_answer(struct offer_service *s, struct slice node, struct offer_list *list, uint32_t creation);
/* Frees memory by removing the pushed offers that are not in use. */
void offer_service_make_room(struct offer_service *s);

#endif
