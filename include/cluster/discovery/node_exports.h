/*
 * node_exports.h: the one cache of which modules a node can load, and which functions they export. It does no I/O.
 *
 * A lookup answers from the cache, or sends a question that all lookups of that module share. An answer ends with the
 * node's link. Since code can be loaded at any time, it also ages: see node_exports_find().
 */
#ifndef BEAMGATE_NODE_EXPORTS_H
#define BEAMGATE_NODE_EXPORTS_H

#include "base/call.h"
#include "base/list.h"
#include "base/timers.h"

struct node_exports;
struct node_set;

enum export_state {
    EXPORT_PRESENT,
    EXPORT_NO_FUNCTION, /* the module, but not this function */
    EXPORT_NO_MODULE,
    EXPORT_PENDING, /* a question in flight; look again when it is answered */
    EXPORT_UNKNOWN  /* no way to ask the node, or no usable answer */
};

enum { EXPORT_ANY_ARITY = -1 };

/* Is told once that a pending question has ended. Its owner sets fn and leaves the rest zero. */
struct export_waiter {
    void (*fn)(struct export_waiter *waiter);
    struct list link;
};

struct export_query {
    struct slice node;
    struct slice module;
    struct slice function;        /* empty: only the module is looked for */
    int arity;                    /* or EXPORT_ANY_ARITY */
    uint64_t after;               /* 0, or a node_exports_mark(): then only a question sent after it counts */
    uint64_t timeout_us;          /* of a question that this lookup sends; 0 means 10 s */
    struct export_waiter *waiter; /* waits if the result is EXPORT_PENDING; may be NULL */

    /* Set with a result of EXPORT_UNKNOWN. reason is a term or empty, and valid until the next lookup. */
    enum call_outcome outcome;
    struct slice reason;
    bool was_sent; /* false if no question could be sent */
};

/* Copies *call and borrows timers. Returns NULL without memory. */
struct node_exports *node_exports_new(const struct call_ops *call, struct timers *timers) MUST_CHECK;
/* Cancels all questions and tells no waiter. NULL is allowed. */
void node_exports_free(struct node_exports *x);
/* Calls fn after each answer, in place of the function that was set before. fn may be NULL. */
void node_exports_watch(struct node_exports *x, void (*fn)(void *ctx), void *ctx);
/* Forget what is known of the node, and tell its waiters. */
void node_exports_node_up(struct node_exports *x, struct slice node);
void node_exports_node_down(struct node_exports *x, struct slice node);

/* Returns a mark for export_query.after, which is never 0. */
uint64_t node_exports_mark(const struct node_exports *x);
/* Looks for a module or function. Without q->after, an answer is renewed in the background: after a minute if it is
 * EXPORT_PRESENT, and else after 1 to 10 s. One of the latter that is older than 15 s is not used. */
enum export_state node_exports_find(struct node_exports *x, struct export_query *q);
/* Looks on the nodes of the set, and leaves q as for the node that decides: one that has the function, preferably a
 * ready one; else one that is being asked; else one that cannot be asked. An empty set gives EXPORT_NO_MODULE. */
enum export_state node_exports_find_among(struct node_exports *x, const struct node_set *set, struct export_query *q);
/* Returns whether the cached answer of q->node has q->function, but not with q->arity. *arity is then the lowest that
 * it has. No question is sent. */
bool node_exports_has_other_arity(const struct node_exports *x, const struct export_query *q, int *arity);
/* Ends the waiting. It is harmless if the waiter does not wait. */
void export_waiter_cancel(struct export_waiter *waiter);

/* Returns whether a client's call of the module may be sent to the node (E-9512). A node is in the cluster before its
 * application has started, and each call of a module that is not loaded makes its code server search the disk. Some
 * hundred a second leave it no time to start. So in a node's first minute, and for as long as it lacks a module that is
 * called, no call is sent before the node has said that it can load the module. With false, *why is CALL_CONNECTING
 * while the node is asked, and CALL_ABSENT if it lacks the module. */
bool node_exports_may_call(struct node_exports *x, struct slice node, struct slice module, enum call_outcome *why);

#endif
