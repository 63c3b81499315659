/*
 * conditions.h: lasting states that a part reports to the log, kept for the health checks until the part says that they
 * are over (O-163). As with the log, there is one table for the process. It is for the loop's thread only.
 */
#ifndef BEAMGATE_CONDITIONS_H
#define BEAMGATE_CONDITIONS_H

#include "base/base.h"

enum condition {
    CONDITION_RELOAD,
    CONDITION_COOKIE,
    CONDITION_UPGRADE,
    CONDITION_PUSH,
    CONDITION_SNAPSHOT,
    CONDITION_SNAPSHOT_UNREAD,
    CONDITION_LONG_POLL,
    CONDITION_COLLECTOR
};

struct condition_state {
    uint64_t at_us; /* last condition_set(), by clock_now_us(); 0 marks a free entry */
    char subject[96];
    char reason[200];
};

/* Records that the condition holds for the subject, which may be empty. The texts are cut, and must hold no value that
 * the log would hide. A kind keeps its eight newest subjects. */
void condition_set(enum condition kind, struct slice subject, struct slice reason);
/* Records that it is over. */
void condition_clear(enum condition kind, struct slice subject);
/* Walks the states of a kind: start with *pos = 0. Returns NULL at the end. */
const struct condition_state *condition_next(enum condition kind, size_t *pos);

#endif
