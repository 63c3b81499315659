/*
 * overload.h: the limit on running calls that a function gets by itself when it has collapsed (E-242 to E-246). The
 * rule reads no clock and does no I/O. Its owner tells it what happens, and keeps the limit that it says.
 */
#ifndef BEAMGATE_OVERLOAD_H
#define BEAMGATE_OVERLOAD_H

#include "base/base.h"

enum { OVERLOAD_HISTORY_MINUTES = 10 };

#define OVERLOAD_NO_LIMIT UINT32_MAX

enum overload_phase {
    OVERLOAD_SOUND,     /* no limit */
    OVERLOAD_COLLAPSED, /* one call at a time, until the node has worked off what it has */
    OVERLOAD_CONTROLLED /* as many calls as succeed within the target time */
};

/* At least a second and 16 sent calls, or half of that. */
struct overload_period {
    uint64_t start_us;
    uint64_t success_us;     /* sum of the successes' times */
    uint64_t served_clients; /* set of the clients with a success, as bits by their hash */
    uint64_t lost_clients;   /* the same of those with a lost call */
    uint32_t sent;
    uint32_t successes;
    uint32_t lost;
    uint32_t longest_run; /* most that overload.lost_run has been */
    bool had_limit;
};

/* The best that the periods of one minute have shown. */
struct overload_minute {
    uint64_t number; /* minutes of the clock, from 1; 0: unused */
    uint64_t usual_us;
    double peak;         /* successes a second */
    uint64_t successes;  /* of all its periods */
    uint64_t success_us; /* sum of their times */
};

/* A stretch of time under a limit. */
struct overload_window {
    uint64_t start_us;
    uint64_t success_us; /* sum of the successes' times */
    uint32_t successes;
    uint32_t refusals; /* refused calls; in overload.review, seconds with any */
};

struct overload {
    enum overload_phase phase;
    uint32_t limit;
    uint32_t running;                    /* calls that ran when the last one was sent */
    uint32_t lost_run;                   /* lost calls since the last success */
    uint64_t run_clients;                /* set of their clients */
    struct overload_period half;         /* the half period that runs */
    struct overload_period earlier_half; /* the one before it; start_us 0: none */
    struct overload_minute history[OVERLOAD_HISTORY_MINUTES];

    /* Only under a limit. */
    uint64_t collapsed_us; /* time of the last collapse */
    uint64_t refused_us;   /* time of the last refusal */
    uint64_t usual_us;     /* usual time when the limit began; 0: not known */
    double peak;           /* peak when the limit began */
    uint64_t target_us;
    uint32_t probes;               /* successes of calls that were sent after the collapse */
    struct overload_window step;   /* the target's time, after which the limit is set anew */
    struct overload_window review; /* the minute after which the limit may end */
};

/* How a call has ended. That its caller has left says nothing of the service, so the call is judged by its end too. */
enum overload_end {
    OVERLOAD_RETURNED,
    OVERLOAD_RETURNED_LATE, /* Earlier calls of its channel have delayed its answer beyond its timeout. */
    OVERLOAD_TIMED_OUT,
    OVERLOAD_RAISED
};

struct overload_call {
    enum overload_end end;
    uint64_t sent_us;
    uint64_t client;
};

/* Makes the state of a function that has not been called. */
void overload_init(struct overload *o, uint64_t now_us);
/* Lets time pass, which may change o->limit. All other functions do so too. */
void overload_look(struct overload *o, uint64_t now_us);
/* Counts a call that was sent to a node, with which so many are running. */
void overload_sent(struct overload *o, uint32_t running, uint64_t now_us);
/* Counts the end of such a call. */
void overload_ended(struct overload *o, const struct overload_call *call, uint64_t now_us);
/* Returns whether the function loses the calls of all its clients at the moment, so that a retry would only add to
 * the node's queue. */
bool overload_is_sinking(const struct overload *o);
/* Counts a call that was refused for the limit. */
void overload_refused(struct overload *o, uint64_t now_us);

#endif
