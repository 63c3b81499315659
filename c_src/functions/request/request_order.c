/*
 * request_order.c: the requests of a channel with in_order begin one after another, as in the library, whose channel
 * is one process (E-012). A request holds up the next until it has had its reply: a sync one until it is answered, any
 * other until it is accepted.
 *
 * Invariant: the requests that still owe their reply are the end of the channel's list, in the order in which they
 * came. The first of them is ORDER_FIRST and the others are ORDER_WAITS. They count as in flight, so the limits on
 * requests and on their memory bound the line.
 *
 * The next request begins from its own timer, and not inside the end of the one before: a long line of requests that
 * are refused at once makes no recursion and does not hold the loop.
 */
#include "request_order.h"

/* The timer is armed from the start, because moving an armed one cannot fail. */
#define WAIT_MAX_US (UINT64_C(3600) * 1000 * 1000)

static struct request *request_at(const struct request *r, struct list *node)
{
    return node == &r->waiting->head ? NULL : container_of(node, struct request, in_channel);
}

static void on_turn(struct timer *t)
{
    static const struct failure late = {.ending = ENDING_REFUSED,
                                        .what = "the earlier requests of its channel took an hour"};
    struct request *r = container_of(t, struct request, timer);
    r->go_on(r, r->order == ORDER_FIRST ? NULL : &late);
}

enum step order_enter(struct request *r, struct failure *f)
{
    const struct request *last = request_at(r, r->waiting->head.prev);
    if (!last || last->order == ORDER_NONE) {
        r->order = ORDER_FIRST;
        return STEP_NEXT;
    }
    r->timer.fn = on_turn;
    if (timer_arm_in(r->gw->o.timers, &r->timer, WAIT_MAX_US) != BG_OK)
        return step_failed(f, (struct failure){.ending = ENDING_REFUSED});
    r->order = ORDER_WAITS;
    return STEP_WAITS;
}

void order_leave(struct request *r)
{
    bool holds_up = r->order == ORDER_FIRST && list_linked(&r->in_channel);
    struct request *next = holds_up ? request_at(r, r->in_channel.next) : NULL;
    r->order = ORDER_NONE;
    if (!next)
        return;
    assert_always(next->order == ORDER_WAITS);
    next->order = ORDER_FIRST;
    (void)timer_arm_in(r->gw->o.timers, &next->timer, 0);
}
