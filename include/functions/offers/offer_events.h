/*
 * offer_events.h: what happens to a node's own offer (S-201). No event of one node writes the offer of another.
 * offer_service_review() is due after each. That a node has restarted or gone is found by the review itself.
 */
#ifndef BEAMGATE_OFFER_EVENTS_H
#define BEAMGATE_OFFER_EVENTS_H

#include "functions/offers/offer_store.h"

/* What all workers and members know alike of one push. */
struct push_event {
    struct slice node;
    uint32_t creation; /* 0: not known */
    uint64_t stamp;    /* time of day; a small counter for pushes that a release before 0.6.0 has kept */
    uint64_t grace_us; /* time that its nodes may take to connect */
    bool is_accepted;
    bool is_late;
    bool is_first; /* of its node's start, as far as the process that was told knew */
};

/* Announces a push, before it becomes an offer or loans. */
void offer_push_begins(struct offer_service *s, const struct offer_list *list, const struct push_event *e);
/* Makes the list its sender's offer, unless that has a later one. position is the sender's place in the PushConfig.
 * Returns whether it did. */
bool offer_pushed(struct offer_service *s, struct offer_list *list, const struct push_event *e, uint32_t position,
                  bool is_change);
/* Ranks the push among the others. was_taken tells whether it has become any node's offer or loan. */
void offer_push_ends(struct offer_service *s, struct offer_list *list, const struct push_event *e, bool was_taken);
/* Notes that a push was refused. That keeps calls from the node only with requests.per_node_configs. */
void offer_refused(struct offer_service *s, struct slice node, struct offer_refusal refusal);
/* Notes that this start of the node has got :matched from verify. */
void offer_verified(struct offer_service *s, struct slice node, uint32_t creation);
/* Ends the node's pushed offer and loan. */
void offer_withdrawn(struct offer_service *s, struct slice node);

/* A node's answer to a pull. */
struct offer_answer {
    struct offer_list *list;
    struct offer_list *former; /* see struct offer; may be NULL */
    enum former_origin former_origin;
    uint32_t creation;
    uint64_t asked_us;
};

/* Makes the answer the node's offer. Returns false without room. */
bool offer_answered(struct offer_service *s, struct slice node, const struct offer_answer *answer);
/* Notes that the node is about to be pulled. */
void offer_expected(struct offer_service *s, struct slice node);
/* Notes that a nodes function has named the connected node, which has no offer. No review is due. */
void offer_missed(struct offer_service *s, struct slice node);

/* A pushed offer or loan, as a snapshot or another process has it. */
struct offer_record {
    struct slice node;
    struct slice lender; /* ptr NULL: an offer */
    uint64_t stamp;
    uint64_t pushed_us;
    uint64_t accepted;
    uint64_t started_us;
    uint32_t creation;
    uint32_t position;
    enum offer_start start;
    bool serves;
    bool has_ended; /* whether its start has */
    bool is_change;
    bool is_outlived;
};

/* Returns the record of one of the node's two. Its slices last as long as that. */
struct offer_record offer_record_of(const struct offer_node *n, const struct offer *o);
/* Takes over the record of an offer, unless the node has a later one here. Returns whether it did. */
bool offer_restored(struct offer_service *s, struct offer_list *list, const struct offer_record *record);
/* Takes over what a node has answered to another process, unless it has answered here. */
void offer_restored_answer(struct offer_service *s, struct slice node, struct offer_list *list, uint32_t creation);
/* Ends the pushed offers that do not serve, to make room. */
void offer_service_make_room(struct offer_service *s);

#endif
