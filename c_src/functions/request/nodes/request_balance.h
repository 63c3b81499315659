/* request_balance.h: steers calls away from a node on which a function is slow or fails (E-247, E-248). */
#ifndef BEAMGATE_REQUEST_BALANCE_H
#define BEAMGATE_REQUEST_BALANCE_H

#include "../record/request_record.h"
#include "base/outliers.h"
#include "functions/request/request_load.h"

/* What one function does on its nodes. */
struct balance {
    struct map nodes;       /* struct node_load, by the node's name */
    struct node_load *last; /* the one that was looked up last */
    struct outliers outliers;
    uint64_t watch_until_us; /* until then the failures matter; 0: none has been seen */
    uint64_t marked_us;      /* time at which the nodes were last marked as ready or not */
};

void balance_init(struct balance *b);
void balance_fini(struct balance *b);

/* The nodes among which a request's candidates were ordered. */
struct balance_choice {
    struct fun_config *fc; /* the FunConfig whose mode has ordered them */
    const struct slice *nodes;
    uint32_t nodes_count;
    uint16_t *order;     /* the candidates, as indices into the nodes */
    uint32_t candidates; /* their number */
    bool (*is_first_choice)(void *ctx, struct slice node);
    void *ctx;
};

/* Returns whether balance_order() applies. Hash and sticky calls never move. */
static inline bool balance_applies(const struct gateway *gw, const struct fun_config *fc)
{
    bool may_move = fc->choose_node_mode == CHOOSE_RANDOM || fc->choose_node_mode == CHOOSE_ROUND_ROBIN;
    return may_move && is_on(gw->o.set.avoid_bad_nodes);
}

/* Puts the best of the first choices at the head of the order. */
void balance_order(struct request *r, const struct balance_choice *choice);

/* Returns whether the function's calls avoid the node (E-248). */
bool balance_avoids(struct balance *b, struct slice name);
/* Returns whether the function has lately given clearly more errors on the node than on the other. */
bool balance_errs_far_more(struct balance *b, struct slice name, struct slice other_name);

/* Returns whether the end of the request's call is noted: load has chosen its node, or a bound counts it there. */
static inline bool balance_watches(const struct request *r)
{
    return r->balancing.applies || r->admission.need.nodes != 0;
}

/* A call stays with the node that runs its hook or callback (F-260), so it counts there from the question to the
 * answer. Any answer but a yes is an error of that node (E-5150). balance_note_answered() does nothing for a request
 * that does not count. */
enum question_end { QUESTION_AGREED, QUESTION_DECLINED, QUESTION_CANCELLED };
void balance_note_asked(struct request *r);
void balance_note_answered(struct request *r, enum question_end end);

/* What the end of a call says about its node. */
enum node_verdict {
    NODE_SUCCEEDED,
    NODE_REFUSED, /* an error that health takes for the function's answer */
    NODE_FAILED,
    NODE_TIMED_OUT,
    NODE_UNJUDGED
};

/* The following three do nothing unless balance_watches() the request. They are for the node of its last
 * call: the call was sent, it runs no longer, and what its end was. */
void balance_note_sent(struct request *r);
void balance_note_stopped(struct request *r);
void balance_judge(const struct request *r, enum node_verdict verdict);

/* Walks the avoided nodes, and sets the node and its percent in *v. Start with *pos = 0. Returns false at the end. */
bool balance_next_avoided(struct balance *b, uint64_t now_us, size_t *pos, struct avoided_view *v);

#endif
