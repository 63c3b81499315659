/*
 * key_wait.h: whether a keyed call waits for one node, and why (E-171). The decision is a pure function of the facts,
 * which unknown_nodes.c gathers.
 */
#ifndef BEAMGATE_KEY_WAIT_H
#define BEAMGATE_KEY_WAIT_H

#include "base/call.h"

/* The state of this process's wait for a node's link and status. */
enum link_wait {
    LINK_WAIT_NOT_BEGUN,  /* No call has named the node yet. */
    LINK_WAIT_NEEDS_DIAL, /* An event has begun the wait, and the node has not been dialled since. */
    LINK_WAIT_RUNS,
    LINK_WAIT_OVER
};

/* What this process knows of a node, and of the node's offer of one service. */
struct node_facts {
    struct node_state state;
    enum link_wait link_wait;
    bool has_told_status;        /* whether the link and the store of offers both have the node's status */
    bool is_chosen_by_store;     /* whether the store still takes the node for ready, since it expects a link */
    bool lacks_offer;            /* whether the node has not offered the service, and neither failed nor was refused */
    bool retries_first_pull;     /* whether its first pull has failed, and will soon be repeated */
    bool expects_first_offer;    /* whether node and service have just met, and a pull or a push is due */
    bool sibling_has_offer;      /* whether another worker has just got an offer from this start of the node */
    enum node_rank sibling_rank; /* the node's rank in that worker */
};

enum key_wait_reason {
    KEY_WAIT_NONE,
    KEY_WAIT_LINK,
    KEY_WAIT_STATUS,
    KEY_WAIT_FIRST_OFFER,
    KEY_WAIT_SIBLINGS_OFFER,
    KEY_WAIT_SIBLINGS_RANK
};

/* What the owner of the facts has to do about the wait for the link. It decides again afterwards. */
enum link_action { LINK_ACTION_NONE, LINK_ACTION_BEGIN, LINK_ACTION_DIAL, LINK_ACTION_END };

struct key_wait {
    enum key_wait_reason reason;
    enum link_action action;
};

/* Returns why a call whose key may belong to the node has to wait, and what is to be done meanwhile. */
struct key_wait key_wait_decide(const struct node_facts *facts);
/* Returns the reason as a constant text for the log. */
const char *key_wait_words(enum key_wait_reason reason);

#endif
