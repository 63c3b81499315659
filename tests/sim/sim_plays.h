/*
 * sim_plays.h: the enumeration of short deploys. A play is one set-up and one sequence of events, in the world of
 * sim_offers.h with three nodes, two releases, two functions and two gateways. It begins with two nodes of release 1.
 * At its end both gateways are asked, and what they call is held against the invariants of S-200. Each beginning of a
 * sequence is a play too, so they are checked after each event.
 *   sim_plays.c        goes through the set-ups and sequences
 *   sim_play_events.c  what happens in an event, and what the nodes push and answer
 *   sim_play_rules.c   the oracle, which knows only what each gateway was told
 *
 * A FunConfig passes its content's number to the function, so a node sees whose it is. Release 2 lacks function 1.
 */
#ifndef BEAMGATE_SIM_PLAYS_H
#define BEAMGATE_SIM_PLAYS_H

#include "sim_offers.h"

enum { PLAY_NODES = 3, SCRIPT = PLAY_NODES, PLAY_GATEWAYS = 2, PLAY_FUNCTIONS = 2, PLAY_EVENTS_MAX = 12 };
enum { DELIVERIES_MAX = 64 };

enum play_source { PULL_ALL, PULL_ONE, PUSH, VERIFY_THEN_PUSH, ONE_FOR_ALL, BY_SCRIPT, PUSH_AND_PULL, PLAY_SOURCES };
/* A FunConfig's nodes. With ONE_EACH, function 0 names node 0, and function 1 names node 1. */
enum play_naming { SENDER, ALL_NODES, ALL_OTHERS, FIRST_TWO, ONE_EACH, NODE_LIST, A_FUNCTION, PLAY_NAMINGS };
/* A PushConfig's nodes. */
enum play_listing { LISTS_SENDER, LISTS_ALL, LISTS_FIRST, PLAY_LISTINGS };

struct play_setup {
    enum play_source source;
    enum play_naming naming;
    enum play_listing listing;
    enum offer_mode mode;
};

enum play_action {
    /* of one node */
    START_1, /* a running node is killed first */
    START_2,
    OFFER,
    OFFER_ONE_REFUSED,
    OFFER_ALL_REFUSED,
    SUPPORTER_FAILS,
    CHANGE,
    STOP,
    KILL,
    LOSE_LINK,
    REGAIN_LINK,
    NODE_ACTIONS,
    /* of the world; only the first gateway restarts */
    SIX_SECONDS = NODE_ACTIONS,
    AN_HOUR,
    RESTART,
    RESTART_EMPTY,
    RESTART_WITHOUT_BORROWING,
    PLAY_ACTIONS
};

struct play_event {
    enum play_action action;
    uint32_t node;
};

/* A list of FunConfigs. Its number is also its config_version. */
struct content {
    uint32_t number; /* 1 and 2: the releases; above: made at run time */
    bool has[PLAY_FUNCTIONS];
    bool is_invalid[PLAY_FUNCTIONS];
};

/* A push or an answer, as one gateway has got it. */
struct delivery_note {
    uint32_t sender;
    uint32_t creation;
    struct content content;
    bool is_pulled;
    bool is_for_others; /* only a loan, and no offer of its sender */
    uint64_t gone_us;   /* when its sender has gone; 0: it is there */
};

/* What the oracle knows of one gateway. */
struct gateway_notes {
    struct delivery_note deliveries[DELIVERIES_MAX];
    uint32_t count;
    uint32_t calls[PLAY_FUNCTIONS][SHOPS + 1]; /* the content by which a node was called, or 0 */
    uint32_t failures[PLAY_FUNCTIONS];
    uint32_t unknowns[PLAY_FUNCTIONS]; /* failures that say that there is no such function */
    uint32_t binding_change;           /* content of a change at run time that has to hold on all nodes, or 0 */
    uint64_t first_offer_us;           /* time of its first offer since it has started, or 0 */
    uint64_t pushed_us;                /* time of the last push, or 0 */
    bool has_restarted;
    bool has_forgotten;
};

struct play {
    struct shop_world w;
    struct play_setup setup;
    struct content contents[PLAY_NODES];
    bool supporter_fails[PLAY_NODES];
    bool has_matched[PLAY_NODES]; /* by verify, in this start */
    uint32_t last_number;
    struct gateway_notes notes[PLAY_GATEWAYS];
    char violation[160]; /* the first; empty: none */
};

/* sim_play_events.c */

/* Returns whether the event can happen in the set-up, after those before it. */
bool play_allows(const struct play_setup *setup, const struct play_event *before, uint32_t count, struct play_event e);
/* Starts the gateways and two nodes, which offer release 1. */
void play_begin(struct play *p, struct sim *s, const struct play_setup *setup);
void play_event(struct play *p, struct play_event e);
/* Lets time pass while all that is under way gets its answer. */
void play_wait(struct play *p, uint64_t us);
void play_end(struct play *p);
/* Returns a bit for each node that the sender's FunConfig of the function has in a list. */
uint32_t play_listed_by(const struct play_setup *setup, uint32_t sender, uint32_t function);

/* sim_play_rules.c */

/* Notes that the gateway has got the list. */
void rules_note_delivery(struct play *p, uint32_t gateway, struct delivery_note note);
/* Notes that the node's links have come or gone. */
void rules_note_link(struct play *p, uint32_t node, bool up);
/* Notes that the node is about to push this change at run time. */
void rules_note_change(struct play *p, uint32_t sender, uint32_t number);
/* Notes that the first gateway has restarted. */
void rules_note_restart(struct play *p, bool has_snapshot);
/* Notes that verify has answered :matched. */
void rules_note_match(struct play *p, uint32_t node);
/* Holds a call of a function against the invariants. */
void rules_check_call(struct play *p, uint32_t gateway, uint32_t node, uint32_t function, uint32_t number);
/* Asks both gateways for both functions, and checks what they have done. */
void rules_check_end(struct play *p);

#endif
