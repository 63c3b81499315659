/*
 * key_wait.h: a keyed call (one with a hash or sticky key) must reach the node that holds its state. This decides
 * whether it has to wait for a node that the gateway has not fully heard from, and why (E-171). The decision is a pure
 * function of the facts that unknown_nodes.c collects.
 */
#ifndef BEAMGATE_KEY_WAIT_H
#define BEAMGATE_KEY_WAIT_H

#include "base/call.h"

/* How far this process has got in waiting for a node to connect and report its status. */
enum link_wait {
    LINK_WAIT_NOT_BEGUN,  /* No call has needed the node yet. */
    LINK_WAIT_NEEDS_DIAL, /* An event has started the wait, and no connection has been attempted since. */
    LINK_WAIT_RUNS,
    LINK_WAIT_OVER
};

/* What this process knows about a node, and about the FunConfigs that the node offers for one service. */
struct node_facts {
    struct node_state state;
    enum link_wait link_wait;
    bool has_told_status; /* whether the node has reported its status, and the offer store has seen that too */
    /* Whether the offer store still counts the node as ready, because it expects it to connect. */
    bool is_chosen_by_store;
    /* Whether the node has not offered the service yet, and no pull has failed and no push was refused. */
    bool lacks_offer;
    bool retries_first_pull; /* whether the first pull from the node has failed, and will soon be retried */
    /* Whether the node or the service is new, so that the node's first pull or push is still expected. */
    bool expects_first_offer;
    /* Whether another worker has just got an offer from the node, since the node's last start. */
    bool sibling_has_offer;
    enum node_rank sibling_rank; /* the node's rank as that worker sees it */
};

enum key_wait_reason {
    KEY_WAIT_NONE,
    KEY_WAIT_LINK,
    KEY_WAIT_STATUS,
    KEY_WAIT_FIRST_OFFER,
    KEY_WAIT_SIBLINGS_OFFER,
    KEY_WAIT_SIBLINGS_RANK
};

/* What the caller must do about the node's connection, before it calls key_wait_decide() again. */
enum link_action { LINK_ACTION_NONE, LINK_ACTION_BEGIN, LINK_ACTION_DIAL, LINK_ACTION_END };

struct key_wait {
    enum key_wait_reason reason;
    enum link_action action;
};

/* Returns whether and why a call whose key may belong to the node has to wait, and what the caller must do
 * meanwhile. */
struct key_wait key_wait_decide(const struct node_facts *facts);
/* Returns the reason as a constant text for the log. */
const char *key_wait_words(enum key_wait_reason reason);

#endif
