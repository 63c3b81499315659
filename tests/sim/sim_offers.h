/*
 * sim_offers.h: a world in which nodes of several releases of one service come and go behind three gateways.
 *   sim_offers.c         the events, and what must hold once they have settled
 *   sim_offer_nodes.c    the nodes and their links, and what must hold for each call
 *   sim_offer_members.c  gateways with the real receiver, puller, store and requests, and how they share pushes
 *
 * Each FunConfig passes its release to its function and its permission callback, so a node sees whose it is.
 */
#ifndef BEAMGATE_SIM_OFFERS_H
#define BEAMGATE_SIM_OFFERS_H

#include "sim.h"

#include "functions/services/config_receiver.h"

/* The visitor is the last node, and has a release of its own. */
enum { SHOPS = 4, VISITOR = SHOPS, RELEASES = 3, VISITOR_RELEASE, GATEWAYS = 3, PUSHES_MAX = 64 };
enum { TICK_US = 100000, SECOND_US = 1000000 };
enum delivery { PULLED, PUSHED, PUSHED_AND_PULLED, DELIVERIES };
enum naming { NAMES_ITSELF, NAMES_LIST, NAMES_CONNECTED, NAMES_BY_FUNCTION, NAMINGS };
enum phase { DOWN, BOOTING, RUNNING, STOPPING };

struct shop {
    char name[16];
    enum phase phase;
    uint32_t release;
    uint32_t own_release; /* of its own offer, which a loan does not change */
    uint32_t creation;
    uint64_t started_us;
    uint64_t phase_ends_us;
    uint64_t push; /* the bit of this start's push, or 0 */
    bool hangs;
    bool is_silent; /* whether its machine is gone, so that a dial fails only by its timeout */
    bool is_cordoned;
};

struct shop_link {
    struct shop_member *member;
    struct shop *shop;
    struct node_state state;
    struct list calls;
    struct timer answers;
    uint64_t heard_us;
    uint64_t dial_us;       /* time at which its next dial ends, in a world that has a backoff */
    uint64_t dial_began_us; /* of a silent node: the start of that dial; 0: none is under way */
    bool is_cut;
    bool is_wanted;      /* by a call */
    bool is_unreachable; /* at the last attempt */
    bool has_sent_list;
    bool is_pulled; /* whether all questions of a pull have had their answer */
};

struct shop_member {
    struct shop_world *w;
    char name[16];
    enum offer_mode mode;
    struct shop_link links[SHOPS + 1];
    struct node_registry registry;
    struct offer_store store;
    struct node_exports *exports;
    struct config_puller *puller;
    struct config_receiver *receiver;
    struct gateway *gw;
    const struct shared_memory *memory; /* of its gateway, if it is a worker */
    struct asker asker;
    struct request_list waiting;
    uint64_t pushes; /* a bit for each push that it has */
    bool is_split;   /* from the other members */
    bool was_split;
    /* the last answer to its client */
    uint32_t answer_shop;
    uint32_t answer_release; /* of the FunConfig; 0: an error */
    char error[64];
    uint32_t replies;
    uint32_t own_release; /* answer_release of the last function that only one release has */
};

struct shared_push {
    struct buf config;
    const struct shop *shop;
    uint64_t at_us;
    bool was_skipped;
};

/* Takes the place of what the nodes answer and of what is checked. With it, no link is slow by chance. */
struct shop_script {
    enum call_outcome (*answer)(struct shop_link *l, const char *function, struct slice args, struct buf *out);
    void (*on_call)(struct shop_link *l, const char *function, struct slice args);
    void (*on_failure)(struct shop_member *m, uint32_t function);
};

struct shop_world {
    struct sim *s;
    enum delivery delivery;
    enum naming naming;
    enum offer_mode mode;
    const struct shop_script *script; /* NULL: the nodes of sim_offer_nodes.c */
    const struct dial_ops *dials;     /* NULL: each link is dialled at each tick anyway */
    bool has_no_records;              /* requests.max_sticky: 0 */
    bool by_pattern;
    bool has_version;
    bool retries;
    uint64_t nodes_delay_us; /* the longest that the nodes function takes */
    uint32_t work_us;        /* the longest that a function takes, beside its way */
    uint64_t nodes_lag_us;   /* the time after its boot in which only a node itself knows that it is there */
    bool is_calm;            /* whether no link, node or gateway fails, so that no call may */
    bool must_answer;
    bool is_changing; /* whether a push lists all nodes that run */
    struct shop shops[SHOPS + 1];
    struct shop_member members[GATEWAYS];
    struct shared_push pushes[PUSHES_MAX];
    uint32_t pushes_count;
    struct slots calls;
    struct shop_call *open;
};

/* sim_offers.c */

/* Names the nodes, and starts so many gateways. */
void shops_begin(struct shop_world *w, uint32_t gateways, enum offer_mode mode);
/* Stops those, and frees the world. */
void shops_end(struct shop_world *w, uint32_t gateways);
/* Runs each timer of the next microseconds at its time. */
void shops_run_timers(struct shop_world *w, uint64_t us);

/* sim_routes.c */

/* Counts a call that was sent so long ago and has its answer now, for sim_routes_print_price(). */
void routes_count_call(uint64_t took_us, bool is_refused);

/* sim_offer_nodes.c */

/* Returns the ops by which the member calls the nodes, and gives it links that are down. */
struct call_ops shops_attach(struct shop_member *m);
/* Returns whether the nodes function of the other nodes names this one. */
bool shop_has_joined(const struct shop_world *w, const struct shop *shop);
/* Brings a link up or down, and tells the member's parts as a server does. */
void shop_link_set(struct shop_link *l, bool up);
/* Dials the node if the member wants it, or else lets the node tell its status. */
void shop_link_tick(struct shop_link *l);
/* Replaces the content of out by the node's PushConfig. */
struct slice shop_push_config(const struct shop_world *w, const struct shop *shop, struct buf *out);

/* sim_offer_members.c */

/* Starts a member without pushes. */
void member_start(struct shop_member *m);
/* Frees it, with its requests. */
void member_stop(struct shop_member *m);
/* Starts it anew: as a copy of the peer if that has all its pushes, or else from its snapshot. */
void member_restart(struct shop_member *m, const struct shop_member *peer);
/* Lets it pull from the first nodes. */
void member_pull_from(const struct shop_member *m, uint32_t count);
/* Tells the member a push of the node, and passes that or its refusal on to the peer at once. */
void member_share_push(struct shop_member *m, struct shop_member *peer, const struct shop *shop, struct slice config);
/* Returns whether the node's verify gets :matched. */
bool member_verify(struct shop_member *m, const struct shop *shop, const char *version);
/* Tells the member the node's push. */
void member_take_push(struct shop_member *m, struct shop *shop);
/* Gives it some of the pushes that the peer has, unless a split parts them. */
void member_catch_up(struct shop_member *m, const struct shop_member *peer);
/* Sends a request with this payload. */
void member_send(struct shop_member *m, const char *payload);
/* Sends a request for the function that only this release has, or with 0 for the one that all have. */
void member_request(struct shop_member *m, uint32_t only_in);

#endif
