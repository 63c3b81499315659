/*
 * request_balance.h: load balancing. Steers calls away from a node on which a function is slow or fails (E-247, E-248).
 */
#ifndef BEAMGATE_REQUEST_BALANCE_H
#define BEAMGATE_REQUEST_BALANCE_H

#include "../record/request_record.h"
#include "base/outliers.h"
#include "functions/request/request_load.h"

/* The load and error statistics of one function on each of its nodes. */
struct balance {
    struct map nodes;       /* struct node_load, by the node's name */
    struct node_load *last; /* caches the record that was looked up last */
    struct outliers outliers;
    uint64_t watch_until_us; /* nodes are checked for failures until this time; 0: no call has ever failed */
    uint64_t marked_us;      /* when mark_ready() last refreshed the nodes' ready flags */
};

void balance_init(struct balance *b);
void balance_fini(struct balance *b);

/* A request's nodes and their order of preference, which balance_order() may change. */
struct balance_choice {
    struct fun_config *fc; /* the FunConfig whose choose_node_mode has produced the order */
    const struct slice *nodes;
    uint32_t nodes_count;
    uint16_t *order;     /* the candidates, best first, as indices into `nodes` */
    uint32_t candidates; /* the length of `order` */
    bool (*is_first_choice)(void *ctx, struct slice node);
    void *ctx;
};

/* Returns whether balance_order() may reorder this function's nodes. It never does for hash and sticky modes, where the
 * key decides the node. */
static inline bool balance_applies(const struct fun_config *fc)
{
    return fc->choose_node_mode == CHOOSE_RANDOM || fc->choose_node_mode == CHOOSE_ROUND_ROBIN;
}

/* Reorders the candidates so that the least busy healthy node comes first. Only nodes for which
 * choice->is_first_choice() is true can move to the front. */
void balance_order(struct request *r, const struct balance_choice *choice);

/* Returns whether the function's calls avoid the node, because they fail there far more often than elsewhere
 * (E-248). */
bool balance_avoids(struct balance *b, struct slice name);
/* Returns whether the function has lately returned clearly more errors on the node `name` than on `other_name`. */
bool balance_errs_far_more(struct balance *b, struct slice name, struct slice other_name);

/* Returns whether the request's call counts in its node's statistics. It does if the node was chosen by load, or if a
 * max_running_per_node limit applies. */
static inline bool balance_watches(const struct request *r)
{
    return r->balancing.applies || r->admission.need.nodes != 0;
}

/* A call must run on the node that ran its hook or callback (F-260), so it already counts as load there from
 * balance_note_asked() until balance_note_answered(). If the hook or callback does not agree, that counts as an error
 * of the node (E-5150). balance_note_answered() does nothing for a request that was not counted. */
enum question_end { QUESTION_AGREED, QUESTION_DECLINED, QUESTION_CANCELLED };
void balance_note_asked(struct request *r);
void balance_note_answered(struct request *r, enum question_end end);

/* What the end of a call says about its node. */
enum node_verdict {
    NODE_SUCCEEDED,
    NODE_REFUSED, /* the function has returned an error that is a regular answer, not a failure */
    NODE_FAILED,
    NODE_TIMED_OUT,
    NODE_UNJUDGED
};

/* These three report on the node of the request's last call: the call was sent, it is no longer running, and how it has
 * ended. They do nothing unless balance_watches() is true for the request. */
void balance_note_sent(struct request *r);
void balance_note_stopped(struct request *r);
void balance_judge(const struct request *r, enum node_verdict verdict);

/* Iterates over the nodes that the function avoids, and sets v->node and v->percent. Start with *pos = 0. Returns false
 * at the end. */
bool balance_next_avoided(struct balance *b, uint64_t now_us, size_t *pos, struct avoided_view *v);

#endif
