/*
 * unsent_budget.c: see unsent_budget.h. Even a fast client needs a moment for a large result. So one that has read in
 * the last second is closed only beyond twice the budget, and the only reader is left to its own limits.
 */
#include "net/unsent_budget.h"

enum { STALLED_US = 1000000, LOOK_US = 10000, TURN_CLOSES = 256 };

static size_t total_of(const struct unsent_budget *b)
{
    return b->limits ? b->limits->value[LIMIT_UNSENT] : 0;
}

static bool is_exceeded(const struct unsent_budget *b)
{
    bool has_several_readers = b->readers.next != b->readers.prev;
    return total_of(b) > 0 && b->used > total_of(b) && has_several_readers;
}

/* If the timer finds no memory, the next output tries again. */
static void look_soon(struct unsent_budget *b)
{
    if (is_exceeded(b) && !timer_armed(&b->timer))
        (void)timer_arm_in(b->timers, &b->timer, LOOK_US);
}

static void on_look(struct timer *t)
{
    struct unsent_budget *b = container_of(t, struct unsent_budget, timer);
    for (unsigned closed = 0; closed < TURN_CLOSES && is_exceeded(b); closed++) {
        struct unsent_reader *first = container_of(b->readers.next, struct unsent_reader, node);
        unsent_close_fn *close = first->close;
        bool is_stalled = b->timers->now_us - first->read_us >= STALLED_US;
        if (!is_stalled && b->used / 2 <= total_of(b))
            break;
        unsent_forget(b, first);
        close(first);
    }
    look_soon(b);
}

void unsent_init(struct unsent_budget *b, struct timers *timers)
{
    *b = (struct unsent_budget){.timers = timers, .timer.fn = on_look};
    list_init(&b->readers);
}

void unsent_fini(struct unsent_budget *b)
{
    timer_disarm(b->timers, &b->timer);
}

void unsent_watch(struct unsent_budget *b, struct unsent_reader *reader, size_t held, size_t left,
                  unsent_close_fn *close)
{
    if (!reader->close || left < reader->left) {
        unsent_forget(b, reader);
        list_append(&b->readers, &reader->node);
        reader->read_us = b->timers->now_us;
    }
    b->used = b->used - reader->held + held;
    reader->close = close;
    reader->held = held;
    reader->left = left;
    look_soon(b);
}
