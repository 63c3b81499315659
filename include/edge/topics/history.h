/*
 * history.h: the last messages of a topic, so that a client which lost its connection gets what it has missed (B-200), also
 * when it comes from another gateway (B-206).
 *
 * All histories together have a bound: beyond it, the one that has not been used for the longest time is forgotten.
 */
#ifndef BEAMGATE_HISTORY_H
#define BEAMGATE_HISTORY_H

#include "edge/topics/fanout.h"

struct history;

/* What we know of another gateway's clock, by which it numbers its messages, or of a node's. */
struct other_clock {
    uint64_t epoch;
    uint64_t lacks; /* what its numbers lack to ours, at least; modulo 2^64 */
    uint64_t since; /* our number when we first asked */
    uint64_t asked; /* and when we last did; 0: never */
    uint64_t answered; /* theirs, then */
};
enum { OTHER_CLOCKS = 128 }; /* beyond that, the one that was silent for the longest time is forgotten */

/* What the histories of one edge share. */
struct histories {
    struct timers *timers;
    size_t total;
    size_t used;
    struct list by_use; /* the longest unused first */
    uint64_t epoch;     /* even; the next one is for positions that hold only here */
    uint64_t clock_us;  /* what a number has more than the time of the timers */
    uint64_t heard_us;  /* all that was broadcast before this time of the timers has come */
    uint64_t members;   /* stands for the nodes that are heard: only gateways with the same can help each other */
    uint64_t newest;    /* the last number that was given */
    uint64_t gap;       /* before this number any topic may lack messages */
    bool missing;       /* broadcasts are being missed at this moment, so nobody recovers */
    /* Hears of each gap: in the history of that owner, or with NULL in all. May be NULL. */
    void (*on_gap)(struct histories *all, void *owner);
    uint64_t *forgotten; /* the same for topics without a history, by the hash of their name; NULL: nothing yet */
    struct other_clock clocks[OTHER_CLOCKS];
    uint64_t steady_until; /* until this number our own clock has not stood still, as others show; 0: nobody knows */
};

void histories_init(struct histories *all, struct timers *ts, size_t max_bytes);
/* After the last one was freed. */
void histories_fini(struct histories *all);
/* The position of now, in any topic. */
struct position histories_now(struct histories *all);
/* The same for a client that begins to listen now, and so has no claim to earlier broadcasts that are still on their way. */
struct position histories_begin(struct histories *all);
/* Another gateway has said which position is its newest, the hash standing for the members that it hears, or a node which time
 * it is. asked_us: the time of our timers when we asked. */
void histories_compare(struct histories *all, const struct position *theirs, uint64_t asked_us);
/* All that was broadcast before that time, by our timers, has come. Positions mean something to other gateways only while
 * this is told again and again (B-206). */
void histories_heard(struct histories *all, uint64_t until_us);
/* Broadcasts may have been missed, as when the connection to a node was lost: from now on nobody recovers anything from
 * before (B-205). */
void histories_gap(struct histories *all);
/* All together take too much: the oldest are to be forgotten. */
bool histories_full(const struct histories *all);
/* The owner of the one that has not been used for the longest time, of those that have something to forget; or NULL. */
void *histories_oldest(const struct histories *all);

struct history_limits {
    uint32_t size; /* messages; 0: there is no history */
    uint32_t ttl_s; /* for how long each is kept, but the newest */
};
/* Of the topic called name. NULL if out of memory. */
struct history *history_new(struct histories *all, void *owner, struct slice name,
                            const struct history_limits *limits) MUST_CHECK;
/* NULL is allowed. */
void history_free(struct history *h);
/* Somebody may come back to it: it stays for another ttl. */
void history_use(struct history *h);
/* Whether that time is over. */
bool history_is_over(const struct history *h);
/* Forgets its messages. histories_oldest() does not name it again until it is used. */
void history_forget(struct history *h);
/* A message of the topic does not reach clients: nobody recovers anything from before. */
void history_gap(struct history *h);
/* Keeps the message and gives it its position; takes a reference. */
void history_add(struct history *h, struct message *m);

/* What somebody gets who comes back. */
struct missed {
    uint64_t after; /* the messages with a higher number */
    bool repeated;  /* he may have some of them already */
    struct position position; /* his own, until the first of them comes */
};
/* Whether all that has come since is still there. position: text, from a client. */
bool history_find(struct history *h, struct slice position, struct missed *missed);
/* The same for somebody who needs only the last message (B-209), whatever his position is. */
bool history_find_last(struct history *h, struct slice position, struct missed *missed);
/* The newest message, even if it came before a gap; NULL: there is none. */
struct message *history_last(const struct history *h);
/* Whether nothing has been forgotten that came after this number. */
bool history_reaches(const struct history *h, uint64_t number);
/* The first message with a higher number, and the one that follows m; NULL: there is none. */
struct message *history_after(const struct history *h, uint64_t number);
struct message *history_next(const struct history *h, const struct message *m);

/* ---- copies from another gateway (B-211) ---- */

/* The message before m; NULL: there is none. */
struct message *history_previous(const struct history *h, const struct message *m);
/* The number after which the history has every message. */
uint64_t history_start(const struct history *h);
/* Prepares for history_prepend(): forgets what came before the last gap of all histories. False: the history has lost a
 * message since then, so older ones are of no use. */
bool history_begin_copy(struct history *h) MUST_CHECK;
/* Keeps m in front of all others, with this number or the highest free one below; takes a reference. False: no room. */
bool history_prepend(struct history *h, struct message *m, uint64_t number) MUST_CHECK;
/* With the prepended messages it has everything after this number, in spite of the last gap of all histories. */
void history_end_copy(struct history *h, uint64_t start);
/* Takes over what another gateway knows of a clock; c is converted to our numbers. */
void histories_copy_clock(struct histories *all, const struct other_clock *c);

#endif
