/*
 * unsent_budget.h: one budget for the output that waits for all clients of a worker (E-3100). Beyond it, clients
 * with such output begin no calls, and those that have stopped reading are closed. The rule does no I/O, and closes
 * only from a timer.
 */
#ifndef BEAMGATE_UNSENT_BUDGET_H
#define BEAMGATE_UNSENT_BUDGET_H

#include "base/limit.h"
#include "base/list.h"
#include "base/timers.h"

/* How long a client that reads can seem to read nothing. A proxy takes output in steps of up to a third of its buffer
 * of 4 MB, which last 11 s at 1 Mbit/s. */
enum { READER_PAUSE_US = 15000000 };

struct unsent_reader;

struct unsent_ops {
    /* Closes the client and drops its output, unless the limit has a dry run. The reader has been forgotten by then. */
    void (*close)(struct unsent_reader *reader);
    /* Returns the bytes that the client's kernel has acknowledged so far, or 0 if they say nothing of this output. NULL
     * if the output has no connection. */
    uint64_t (*acknowledged)(struct unsent_reader *reader);
};

/* A client for which output waits. All zero is one that is not watched. */
struct unsent_reader {
    const struct unsent_ops *ops; /* NULL while it is not watched */
    struct list node;             /* entry in unsent_budget.readers */
    size_t held;                  /* bytes of memory that only this client holds */
    size_t left;                  /* bytes that it has yet to read */
    uint64_t read_us;             /* time at which it was last seen to read, or began to be watched */
    uint64_t acknowledged;        /* last result of ops.acknowledged; 0 before the first */
};

struct unsent_budget {
    struct timers *timers;
    const struct client_limits *limits; /* LIMIT_UNSENT; NULL, or a value of 0: no budget */
    size_t used;                        /* bytes that the readers hold, and those of shared frames */
    struct list readers;                /* in the order of read_us */
    uint64_t beyond_twice_us;           /* time since which twice the budget is exceeded; 0 below that */
    struct timer timer;
};

/* Makes a budget without limits. */
void unsent_init(struct unsent_budget *b, struct timers *timers);
/* Stops its timer. */
void unsent_fini(struct unsent_budget *b);
/* Notes what waits for a client now. It has read if `left` is less than the last time. */
void unsent_watch(struct unsent_budget *b, struct unsent_reader *reader, size_t held, size_t left,
                  const struct unsent_ops *ops);
/* Tells whether the client's calls are to wait, because output waits for it and the budget is used. */
bool unsent_holds_back(const struct unsent_budget *b, const struct unsent_reader *reader);

/* Notes that nothing waits for the client any more. It is harmless on a reader that is not watched. */
static inline void unsent_forget(struct unsent_budget *b, struct unsent_reader *reader)
{
    if (!reader->ops)
        return;
    b->used -= reader->held;
    list_remove(&reader->node);
    *reader = (struct unsent_reader){0};
}

#endif
