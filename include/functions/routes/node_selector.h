/*
 * node_selector.h: on which nodes to try a call, in which order (E-160..E-169). Choices by hash, round robin and
 * stickiness fall as on an Elixir gateway with the same list of nodes.
 */
#ifndef BEAMGATE_NODE_SELECTOR_H
#define BEAMGATE_NODE_SELECTOR_H

#include "functions/routes/sticky_records.h"

struct node_selector;

/* What a key is read from. The request's fields are raw, checked JSON; ptr NULL where they are missing. */
struct node_key_source {
    struct slice request_id;
    struct slice user_id;
    struct slice device_id;
    struct slice service;
    struct slice request_type;
    struct slice version;
    struct slice args;         /* the object */
    struct slice session_user; /* text; when ptr is not NULL it stands for user_id (E-002) */
    bool is_hooks_list;        /* whether a before hook has named the nodes */
};

/* All of a request that its order of nodes depends on. With the same key and nodes, the first choice is the same. */
struct node_key {
    enum choose_node_mode mode;
    bool keeps_state; /* whether it is the value of {:hash, key} or {:sticky, key} */
    bool has_number;  /* false: the next choice draws one, or takes a turn */
    bool names_version; /* of a sticky one: whether the request does */
    uint64_t number;  /* the hash, the draw or the turn */
    uint64_t sticky_id;
};

struct node_choice {
    struct node_key *key;
    const struct slice *nodes; /* the nodes that a nodes MFA gave; NULL: those of the config */
    uint32_t nodes_count;
    uint64_t listed_us; /* see struct sticky_question */
    bool is_partial;    /* likewise */
    uint64_t now_us;
    uint64_t loop_turn; /* the turn whose quick calls share a draw (E-1631); 0: a draw of its own */
    uint64_t asker; /* his id, for his share of the sticky choices */
    /* Nodes for which it says false are tried last. NULL: all are taken to be up. */
    bool (*node_up)(void *ctx, struct slice node);
    /* Nodes for which it says true keep their place, but no value is recorded for them (E-171). NULL: none. */
    bool (*node_unknown)(void *ctx, struct slice node);
    void *ctx;
};

enum choice_doubt {
    CHOICE_SURE,
    CHOICE_AWAITS_NODE,  /* The first node is unknown, or the value's record cannot be read now. */
    CHOICE_LIST_OUTDATED /* A newer answer of the nodes function has had the value's node. */
};

struct node_order {
    uint32_t count; /* of the indices; 0 when there is no node (E-161) */
    uint32_t home;  /* index of the node that the key has while that is up */
    enum choice_doubt doubt;
};

/* The records are borrowed. NULL without memory. */
struct node_selector *node_selector_new(struct sticky_records *records) MUST_CHECK;
void node_selector_free(struct node_selector *s);

/* Returns a request's key for the FunConfig's mode. */
struct node_key node_selector_key(struct node_selector *s, struct fun_config *fc, const struct node_key_source *source);
/* Writes up to max indices into the list of nodes to order, the first to try first, each once. Of nodes that are down no
 * more than 32 are among them. */
struct node_order node_selector_choose(struct node_selector *s, struct fun_config *fc, const struct node_choice *choice,
                                       uint16_t *order, uint32_t max);

/* Learns from a call that has ended whether its function is quick (E-1631). */
void node_selector_note_call(struct fun_config *fc, bool has_succeeded, uint32_t took_us);

/* Returns whether the function's calls are quick enough to share a draw. */
bool node_selector_is_quick(const struct fun_config *fc);

/* Round robin begins with the first node again. */
void node_selector_reset_turn(struct node_selector *s);

/* Replaces random_u64(): tests and the simulator choose the chances. */
void node_selector_set_random(struct node_selector *s, uint64_t (*next)(void *ctx), void *ctx);

#endif
