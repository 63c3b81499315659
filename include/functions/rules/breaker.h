/*
 * breaker.h: circuit breakers, one per node. Calls that are not answered in time say little of a node: one slow function
 * is enough for them. So after several in a row the node is asked something small, and only one that does not answer that
 * either is passed over. It is asked again after each cooldown, until it answers or is no longer connected: no breaker
 * outlives its node, and none waits for a client.
 */
#ifndef BEAMGATE_BREAKER_H
#define BEAMGATE_BREAKER_H

#include "base/call.h"
#include "base/timers.h"

struct breakers;

enum breaker_state {
    BREAKER_CLOSED, /* has counted a call that was not answered, or asks */
    BREAKER_OPEN,   /* its node is passed over */
    BREAKER_TRYING  /* still passed over, and asked again */
};

struct breaker_options {
    uint32_t threshold;   /* calls in a row without an answer after which the node is asked; 0: never */
    uint64_t cooldown_us; /* from a question without an answer to the next one */
    struct timers *timers;
    const struct call_ops *call;
    /* It has opened, or is closed again. */
    void (*changed)(void *ctx, struct slice node, bool open);
    void *ctx;
};

/* *o is copied, what it points to is borrowed. NULL without memory. */
struct breakers *breakers_new(const struct breaker_options *o) MUST_CHECK;
/* Questions under way must not be answered any more. */
void breakers_free(struct breakers *b);

/* Whether calls may go there now. */
bool breaker_allows(const struct breakers *b, struct slice node);
/* It has answered a call, whatever the answer is. */
void breaker_answered(struct breakers *b, struct slice node);
/* It has not, in the time that the call had. */
void breaker_unanswered(struct breakers *b, struct slice node);
/* It is no longer connected. */
void breaker_node_down(struct breakers *b, struct slice node);

/* How many are open, or trying. */
uint32_t breakers_open(const struct breakers *b);

/* Every breaker, in no order: start with *pos = 0. False at the end. */
struct breaker_info {
    struct slice node;
    enum breaker_state state;
    uint32_t failures; /* in a row */
};
bool breakers_next(const struct breakers *b, size_t *pos, struct breaker_info *info);

#endif
