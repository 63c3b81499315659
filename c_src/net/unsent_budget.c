/*
 * unsent_budget.c: see unsent_budget.h. A client that reads is closed only beyond twice the budget, and the only
 * reader is left to its own limits.
 *
 * The kernel takes more output only when much of its buffer is free, which on a slow line happens every few seconds.
 * So a client that seems to have stalled gets another period if it has acknowledged bytes since it was last asked.
 */
#include "net/unsent_budget.h"

enum {
    ASK_US = 3000000, /* after this time without output, the kernel is asked what the client has read */
    LOOK_US = 10000,
    TURN_READERS = 256
};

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

/* Asks the kernel. Returns whether the client has read, which makes it the last to be closed. */
static bool renew_if_read(struct unsent_budget *b, struct unsent_reader *reader)
{
    uint64_t acknowledged = reader->ops->acknowledged ? reader->ops->acknowledged(reader) : 0;
    if (acknowledged <= reader->acknowledged)
        return false;
    reader->acknowledged = acknowledged;
    reader->read_us = b->timers->now_us;
    list_remove(&reader->node);
    list_append(&b->readers, &reader->node);
    return true;
}

static void close_reader(struct unsent_budget *b, struct unsent_reader *reader)
{
    const struct unsent_ops *ops = reader->ops;
    unsent_forget(b, reader);
    ops->close(reader);
}

static bool is_beyond_twice(const struct unsent_budget *b)
{
    return is_exceeded(b) && b->used / 2 > total_of(b);
}

/* Beyond twice the budget, each client is asked once more, so that those who have stalled are the first to go. */
static void on_look(struct timer *t)
{
    struct unsent_budget *b = container_of(t, struct unsent_budget, timer);
    if (!b->beyond_twice_us)
        b->beyond_twice_us = b->timers->now_us;
    for (unsigned seen = 0; seen < TURN_READERS && is_exceeded(b); seen++) {
        struct unsent_reader *first = container_of(b->readers.next, struct unsent_reader, node);
        uint64_t quiet_us = b->timers->now_us - first->read_us;
        bool must_close = is_beyond_twice(b);
        bool was_spared = must_close && first->read_us >= b->beyond_twice_us;
        if (!must_close && quiet_us < ASK_US)
            break;
        if (!was_spared && renew_if_read(b, first))
            continue;
        if (!must_close && quiet_us < READER_PAUSE_US)
            break;
        close_reader(b, first);
    }
    if (is_beyond_twice(b)) {
        (void)timer_arm_in(b->timers, t, 0);
    } else {
        b->beyond_twice_us = 0;
        look_soon(b);
    }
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
                  const struct unsent_ops *ops)
{
    if (!reader->ops || left < reader->left) {
        unsent_forget(b, reader);
        list_append(&b->readers, &reader->node);
        reader->read_us = b->timers->now_us;
    }
    b->used = b->used - reader->held + held;
    reader->ops = ops;
    reader->held = held;
    reader->left = left;
    look_soon(b);
}

bool unsent_holds_back(const struct unsent_budget *b, const struct unsent_reader *reader)
{
    return reader->ops && is_exceeded(b) && !b->limits->dry_run[LIMIT_UNSENT];
}
